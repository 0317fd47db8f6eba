//! Mistakes of a programmer's first hour, and how the library points them out. Nodes run in virtual time.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use futures_lite::future::block_on;
use tidings_sim::runtime::{Builder, Cluster, Sim};
use tidings_tokio::{Change, Config};

const MINUTE: Duration = Duration::from_secs(60);

fn node(name: &str, port: u16) -> Builder {
    Cluster::builder(name).listen(("test", port)).seed("test:7000")
}

fn start(sim: &mut Sim, builder: Builder) -> Cluster {
    sim.block_on(MINUTE, builder.start()).expect("the node starts")
}

/// The compiler does the checking here.
#[test]
#[deny(unfulfilled_lint_expectations)]
fn handle_that_is_dropped_at_once_causes_a_warning() {
    #[expect(unused_must_use, reason = "this is the mistake")]
    let forgetful = async {
        node("a", 7000).start().await?;
        Ok::<_, tidings_tokio::StartError>(())
    };
    Sim::new(1).block_on(MINUTE, forgetful).expect("the node starts");
}

#[test]
fn panic_in_the_condition_of_changes_reaches_the_reader_and_spares_the_node() {
    let mut sim = Sim::new(1);
    let one = start(&mut sim, node("one", 7000));
    let mut changes = one.changes(|member| member.get("weight").expect("a weight") != "0");
    assert!(catch_unwind(AssertUnwindSafe(|| block_on(changes.next()))).is_err());

    one.set("weight", 1).expect("the node runs");
    assert!(matches!(sim.block_on(MINUTE, async move { changes.next().await }), Some(Change::Added(_))));
}

#[test]
fn wait_that_fails_names_a_conflict_of_names() {
    let mut sim = Sim::new(1);
    let nodes = [("seed", 7000), ("web", 7001), ("web", 7002)].map(|(name, port)| start(&mut sim, node(name, port)));
    sim.run_until(MINUTE, || !nodes[0].conflicts().is_empty());

    let seed = nodes[0].clone();
    let error =
        sim.block_on(MINUTE, async move { seed.wait_for_members(3, MINUTE / 60).await }).unwrap_err().to_string();
    for part in [r#"two processes use the name "web""#, "test:7001", "test:7002", "give each its own"] {
        assert!(error.contains(part), "{error}");
    }
}

#[test]
fn advice_for_a_large_key_value_works_at_the_first_attempt() {
    for (key_bytes, value_bytes) in [(1, 100_000), (70_000, 1), (1, 65_500), (30_000, 50_000)] {
        let (key, value) = ("k".repeat(key_bytes), "v".repeat(value_bytes));
        let mut sim = Sim::new(1);
        let advice = start(&mut sim, node("cautious", 7002)).set(&key, &value).unwrap_err().to_string();

        let advised = |setting: &str| -> Option<usize> {
            let number = advice.split_once(setting)?.1.split_once("at least ")?.1;
            number.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok()
        };
        let advised = ["max_key_bytes", "max_value_bytes", "max_payload_size", "max_packet_bytes"].map(advised);
        let follow = move |config: &mut Config| {
            let (payload, decode) = (&mut config.max_payload_size, &mut config.limits.decode);
            let settings =
                [&mut decode.max_key_bytes, &mut decode.max_value_bytes, payload, &mut decode.max_packet_bytes];
            settings.into_iter().zip(advised).for_each(|(setting, advised)| *setting = advised.unwrap_or(*setting));
        };

        let [one, two] =
            [("one", 7000), ("two", 7001)].map(|(name, port)| start(&mut sim, node(name, port).config(follow)));
        assert!(one.set(&key, &value).is_ok(), "{key_bytes} and {value_bytes} bytes, with {advised:?}");
        sim.run_until(MINUTE, || two.member("one").is_some_and(|one| one.get(&key) == Some(&value)));
    }
}

#[test]
fn hook_uses_its_node_without_keeping_it_running() {
    let mut sim = Sim::new(1);
    let builder = node("one", 7000);
    let (weak, in_hook) = (builder.weak_handle(), builder.weak_handle());
    let builder = builder.on_join(move |new| {
        in_hook.upgrade().expect("the node runs").set("greeted", new.name()).expect("a valid key");
    });
    assert!(weak.upgrade().is_none());

    let (one, two) = (start(&mut sim, builder), start(&mut sim, node("two", 7001)));
    sim.run_until(MINUTE, || two.member("one").is_some_and(|one| one.get("greeted") == Some("two")));
    drop(one);
    assert!(weak.upgrade().is_none());
    sim.run_until(MINUTE, || two.live_nodes().len() == 1);
}
