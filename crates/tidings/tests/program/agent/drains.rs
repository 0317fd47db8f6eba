//! Tests of `tidings drain` and `undrain`.

use std::{fs, thread};

use rustix::process::Signal;
use serde_json::Value;

use super::Agent;
use super::checks::{Service, answer};
use super::instances::{PLAIN, TWO, published, states, waits_for};
use crate::support::eventually;

#[track_caller]
pub(super) fn drain(agent: &Agent, words: &[&str]) {
    let drained = agent.run(&[&["drain"], words].concat());
    assert_eq!(drained.code, Some(0), "{drained:?}");
    assert_eq!(drained.err.contains("ends if the agent restarts"), !cfg!(feature = "data-dir"), "{drained:?}");
}

#[test]
fn every_host_shows_why_an_instance_a_service_or_a_host_is_drained() {
    let one = Agent::start("one", &[&TWO[..], &["--set", "service.mail=h:25"]].concat());
    let two = Agent::joining("two", &one, &["--set", "service.orders=h:80"]);
    waits_for(&one, "blue serving, green serving, default serving");

    drain(&one, &["orders", "blue", "--reason", "deploy"]);
    waits_for(&two, "blue drained deploy, green serving, default serving");
    assert_eq!(published(&two, PLAIN), "127.0.0.1:82");

    drain(&one, &["ORDERS", "--reason", "index"]);
    waits_for(&two, "blue drained deploy, green drained index, default serving");
    assert_eq!([published(&two, PLAIN), published(&two, "service.mail")], [Value::Null, "h:25".into()]);
    assert!(one.run(&["undrain", "orders"]).err.contains(&format!(" undrain --api={} orders blue\n", one.api())));

    drain(&one, &["--force", "--reason", "new\x1b[2Jkernel"]);
    waits_for(&two, "blue drained deploy, green drained new\x1b[2Jkernel, default serving");
    for command in [&["members"][..], &["services", "orders"]] {
        let table = two.run(command).out;
        assert!(table.contains("kernel") && !table.contains('\x1b'), "{table}");
    }

    assert_eq!(one.run(&["undrain"]).code, Some(0));
    assert_eq!(states(&one), "blue drained deploy, green serving, default serving");
    one.set("mode", "maintenance");
    assert_eq!(states(&one), "blue drained deploy, green drained, default serving");
}

#[test]
fn mistakes_are_refused_and_change_nothing() {
    let one = Agent::start("one", &TWO);
    for command in ["drain", "undrain"] {
        one.run(&[command, "oders"]).failed(1, &["unknown-service", "tidings services"]);
        one.run(&[command, "orders", "red"]).failed(1, &["unknown-instance", "blue, green"]);
        one.run(&[command, "orders", ""]).failed(1, &["1 to 63"]);
    }
    one.run(&["drain", "orders", "blue", "--reason", &"x".repeat(201)]).failed(1, &["shorten"]);
    one.call("PUT", "/v1/drain?id=blue", b"").is_problem(400, "bad-query", "needs a service");
    one.call("PUT", "/v1/drain?name=orders", b"").is_problem(400, "bad-query", "service");
    one.call("PUT", "/v1/drain", b"").is_problem(409, "last-instance", "--force");
    one.run(&["drain", "orders"]).failed(1, &["last-instance"]);

    let misspelt = one.run(&["set", "mode", "maintainance"]);
    assert!(misspelt.code == Some(0) && misspelt.err.contains("drains nothing"), "{misspelt:?}");
    assert!(one.notice("mode-misspelt").is_some());
    one.run(&["set", "mode", "main"]).done();
    one.run(&["drain"]).failed(1, &["other-mode"]);
    one.run(&["undrain"]).done();
    assert_eq!((&*states(&one), published(&one, "mode")), ("blue serving, green serving", "main".into()));

    drain(&one, &["orders", "blue"]);
    one.run(&["drain", "orders", "green"]).failed(1, &["last-instance"]);
}

#[test]
fn drain_outlasts_renewals_reloads_and_its_registration() {
    let settings = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    let one = Agent::start("one", &["--config", settings.path().to_str().unwrap()]);
    let reload = |text: &str| {
        fs::write(&settings, text).unwrap();
        assert_eq!(one.run(&["reload", "--settings"]).code, Some(0));
    };
    one.set("service.orders?ttl_s=600", "h:80");
    drain(&one, &["orders", "--force"]);

    one.set("service.orders?ttl_s=600", "h:80");
    reload("key_values.'service.Orders' = 'h:80'");
    assert_eq!([published(&one, PLAIN), published(&one, "service.Orders")], [Value::Null, Value::Null]);
    assert_eq!((&*states(&one), &one.get("/v1/keys/service.orders")["value"]), ("default drained", &"h:80".into()));

    reload("");
    one.set("service.orders?ttl_s=0.05", "h:80");
    waits_for(&one, "* left still drained");
    assert_eq!(one.get("/v1/services/orders")["total"], 0, "a retired service must raise no alert");
    one.run(&["undrain", "orders"]).done();
    assert_eq!(states(&one), "");
}

#[test]
fn undrained_instance_serves_only_after_a_new_probe() {
    let service = Service::new();
    let check = service.check("timeout = '1h'").replace("here", "h:80");
    let one = thread::scope(|scope| {
        scope.spawn(|| answer(service.probe(), 200));
        Agent::start("one", &["--checks", &check])
    });
    waits_for(&one, "default serving");
    drain(&one, &["orders", "default", "--force"]);
    answer(service.probe(), 200);
    let _begun_before = service.probe();
    assert_eq!(states(&one), "default drained");

    let undrain = |wait| one.run(&["undrain", "orders", "default", "--wait", wait]);
    undrain("10ms").failed(1, &["no result yet"]);
    answer(service.probe(), 503);
    eventually("the failure", || states(&one).find("failing"));
    undrain("10ms").failed(1, &["does not serve", "503"]);

    answer(service.probe(), 200);
    undrain("1m").done();
    assert_eq!(published(&one, PLAIN), "h:80");
}

#[test]
fn end_of_a_hosts_drain_lists_nothing_before_a_new_probe() {
    let service = Service::new();
    let check = service.check("timeout = '1h'").replace("here", "h:80");
    let one = thread::scope(|scope| {
        scope.spawn(|| answer(service.probe(), 200));
        Agent::start("one", &["--checks", &check])
    });

    let endings: [&[&str]; 4] =
        [&["undrain"], &["delete", "mode"], &["set", "mode", "blue"], &["set", "mode", "maintenance", "--ttl", "1ms"]];
    for ending in endings {
        waits_for(&one, "default serving");
        let _begun_before = service.probe();
        one.set("mode", "maintenance");
        one.run(ending).done();

        eventually("the drain's end", || (published(&one, "mode") != "maintenance").then_some(()));
        assert_eq!(
            (&*states(&one), published(&one, "agent.absent")),
            ("", "orders/default=starting".into()),
            "{ending:?}"
        );
        answer(service.probe(), 200);
    }
    waits_for(&one, "default serving");
    assert_eq!(published(&one, "agent.absent"), Value::Null);
}

#[test]
fn lapsed_instance_can_be_drained_and_a_typo_cannot() {
    let one = Agent::start("one", &["--set", "agent.instance.orders/green=h:2"]);
    one.set("agent.instance.orders/blue?ttl_s=0.05", "h:1");
    waits_for(&one, "green serving");

    assert_eq!(one.run(&["drain", "orders", "blue"]).code, Some(0));
    one.set("agent.instance.orders/blue?ttl_s=600", "h:1");
    assert_eq!(states(&one), "blue drained, green serving");
    one.run(&["drain", "orders", "bleu", "--force"])
        .failed(1, &["unknown-instance", " agent.drain.orders/bleu REASON"]);
}

#[test]
fn drain_names_what_still_serves_at_its_address() {
    let same = ["--set", "agent.instance.orders/twin=127.0.0.1:81", "--set", "service.admin=127.0.0.1:81"];
    let one = Agent::start("one", &[&TWO[..], &same].concat());

    let warnings = one.run(&["drain", "orders", "blue"]).err;
    for name in ["admin", "orders/twin"] {
        assert!(warnings.contains(&format!("127.0.0.1:81 still gets requests as {name} at one")), "{warnings}");
    }
    assert!(!one.run(&["drain", "orders", "green"]).err.contains("still gets"));
}

#[test]
fn drain_fails_and_stands_while_no_other_member_confirms_it() {
    let one = Agent::start("one", &TWO);
    let two = Agent::joining("two", &one, &[]);
    one.waits_for("two", "live");
    waits_for(&two, "blue serving, green serving");

    two.process.signal(Signal::STOP);
    let unconfirmed = one.run(&["drain", "orders", "blue"]);
    two.process.signal(Signal::CONT);
    unconfirmed.failed(1, &["the drain stands", "no other member has confirmed it"]);
    assert_eq!(states(&one), "blue drained, green serving");

    eventually("a confirmed drain", || (one.run(&["drain", "orders", "blue"]).code == Some(0)).then_some(()));
    assert_eq!(published(&two, "agent.drain.orders/blue"), "");
}

#[test]
fn drain_fails_and_stands_while_another_member_serves_on_its_host() {
    let one = Agent::start("one", &TWO);
    let program = Agent::joining("program", &one, &["--set", "service.orders=127.0.0.1:90"]);
    waits_for(&one, "blue serving, green serving, default serving");
    assert_eq!(one.run(&["drain", "orders", "blue"]).code, Some(0), "an instance's drain is about nothing else");

    for words in [&["drain", "orders"][..], &["drain"]] {
        one.run(words)
            .failed(1, &["the drain stands", "127.0.0.1:90 still gets requests as orders at program", "--force"]);
        assert_eq!(states(&one), "blue drained, green drained, default serving");
    }
    let forced = one.run(&["drain", "--force"]);
    assert!(forced.code == Some(0) && forced.err.contains("127.0.0.1:90 still gets requests"), "{forced:?}");

    assert_eq!(program.run(&["drain", "--force"]).code, Some(0));
    waits_for(&one, "blue drained, green drained, default drained");
    assert_eq!(one.run(&["drain"]).code, Some(0));
}

#[test]
fn undrain_says_what_changed_and_what_still_drains() {
    let one = Agent::start("one", &TWO);
    let undrain = || one.run(&["undrain", "orders", "blue"]).out;
    assert!(undrain().starts_with("nothing changed"));

    drain(&one, &["--force"]);
    assert!(undrain().starts_with("nothing changed") && undrain().contains("its host is drained"));
    drain(&one, &["orders", "blue"]);
    assert!(undrain().contains("its host is still drained"));

    assert!(one.run(&["undrain"]).done().starts_with("undrained"));
    assert_eq!(one.call("DELETE", "/v1/drain?explain=true", b"").json["changed"], false);
    assert!(one.run(&["undrain", "--json"]).done().contains(r#""changed":false"#));
}

#[test]
fn every_drain_is_logged_with_the_lack_of_a_data_directory() {
    let one = Agent::start("one", &[&TWO[..], &["--data-dir", "none"]].concat());
    one.set("agent.drain.orders/blue", "by key");
    assert!(one.process.logs("orders/blue is drained").contains("by key"));
    one.process.logs("ends if the agent restarts");

    one.run(&["undrain", "orders", "blue"]).done();
    one.process.logs("the drain of orders/blue has ended");
    let drained = one.run(&["drain", "--force", "--reason", "kernel"]);
    assert!(drained.code == Some(0) && drained.err.contains("ends if the agent restarts"), "{drained:?}");
    assert!(one.process.logs("this host is drained").contains("kernel"));
}

#[cfg(feature = "data-dir")]
mod stored {
    use std::time::Duration;

    use super::*;
    use crate::agent::data_dir::{Directory, FULL};
    use crate::support::http_client;

    const INSTANCES: [(&str, &str, &str); 2] =
        [("blue", "agent.instance.orders/blue", "h:1"), ("default", PLAIN, "h:2")];

    #[test]
    fn full_disk_refuses_a_drain() {
        let directory = Directory::new();
        directory.agent(&TWO).run(&["drain", "orders", "blue"]).done();
        let one = directory.limited_agent(FULL, &TWO);
        for command in [&["drain", "--force"][..], &["drain", "orders", "--force"], &["undrain", "orders", "blue"]] {
            one.run(command).failed(1, &["not-stored"]);
        }
        assert_eq!(states(&one), "blue drained, green serving");
    }

    /// `tests/data-dirs/README.md` says how the sample was made.
    #[test]
    fn sample_keeps_its_instances_and_drains() {
        let directory = Directory::from_sample("1-drains");
        let flags = "--service-hold 100years --set agent.instance.orders/red=10.0.0.1:83";
        let one = directory.agent(&Vec::from_iter(flags.split(' ')));
        waits_for(
            &one,
            "blue drained deploy, green drained kernel, red drained kernel, gone left still drained: retired",
        );
        let stock = one.get("/v1/services/stock")["instances"].take();
        let fields = |instance: &Value| ["id", "state", "address"].map(|field| instance[field].clone());
        assert_eq!(
            [fields(&stock[0]), fields(&stock[1])],
            [["w1", "held", "10.0.0.2:81"], ["w2", "held", "10.0.0.2:82"]]
        );

        assert_eq!(one.run(&["undrain"]).code, Some(0));
        waits_for(&one, "blue drained deploy, red drained, green serving, gone left still drained: retired");
        assert_eq!([published(&one, PLAIN), published(&one, "service.web")], ["10.0.0.1:82", "10.0.0.1:80"]);
        assert_eq!(fields(&one.get("/v1/services/mail")["instances"][0]), ["default", "drained", "10.0.0.1:25"]);
        assert_eq!(published(&one, "agent.drain.mail/*"), "full spool");
    }

    #[test]
    fn removing_a_setting_ends_only_the_drain_that_it_made() {
        let (directory, settings) = (Directory::new(), tempfile::Builder::new().suffix(".toml").tempfile().unwrap());
        let flags = ["--config", settings.path().to_str().unwrap()];
        directory.agent(&flags).set(PLAIN, "h:80");
        let reload = |one: &Agent, text: &str| {
            fs::write(&settings, text).unwrap();
            assert_eq!(one.run(&["reload", "--settings"]).code, Some(0));
        };

        for (setting, words) in [("mode = 'maintenance'", &[][..]), ("'agent.drain.orders/*' = ''", &["orders"])] {
            let setting = format!("key_values.{setting}");
            let mut one = directory.agent(&flags);
            reload(&one, &setting);
            assert_eq!(states(&one), "default drained");
            reload(&one, "");
            assert_eq!(states(&one), "default serving");

            reload(&one, &setting);
            one.run(&[&["undrain"], words].concat()).done();
            one.run(&[&["drain", "--force"], words].concat()).done();
            reload(&one, "");
            assert_eq!(states(&one), "default drained", "{setting}");

            drop(one);
            one = directory.agent(&flags);
            assert_eq!(states(&one), "default drained", "{setting}");
            one.run(&[&["undrain"], words].concat()).done();
        }
    }

    #[test]
    fn undrain_gives_the_mode_back_even_after_a_restart() {
        let directory = Directory::new();
        let flags = ["--set", "mode=configured"];
        for mode in ["configured", "blue"] {
            let one = directory.agent(&flags);
            if mode == "blue" {
                one.set("mode", mode);
            }
            (0..2).for_each(|_| _ = one.run(&["drain", "--force"]).done());
            drop(one);

            let one = directory.agent(&flags);
            assert_eq!(published(&one, "mode"), "maintenance");
            one.run(&["undrain"]).done();
            drop(one);
            assert_eq!(crate::agent::data_dir::values(&directory.agent(&flags)), serde_json::json!({"mode": mode}));
        }
    }

    #[test]
    fn lapse_is_logged_and_published_until_it_is_retired_even_across_restarts() {
        let directory = Directory::new();
        let one = directory.agent(&[]);
        let lapses = |one: &Agent, expected: Value| {
            eventually("the lapses", || (published(one, "agent.absent") == expected).then_some(()));
        };
        one.set("agent.instance.orders/blue?ttl_s=0.05", "h:1");
        assert!(one.process.logs("orders/blue has lapsed").contains("WARN"));
        lapses(&one, "orders/blue=lapsed".into());
        assert_eq!((one.get("/v1/services")["services"].as_array().unwrap().len(), &*states(&one)), (0, ""));

        one.set("service.mail?ttl_s=1", "h:25");
        drop(one);
        let one = directory.agent(&[]);
        lapses(&one, "mail/default=lapsed orders/blue=lapsed".into());

        one.set("service.mail", "h:25");
        one.run(&["delete", "agent.instance.orders/blue"]).done();
        assert_eq!(published(&one, "agent.absent"), Value::Null);
        drop(one);
        assert_eq!(published(&directory.agent(&[]), "agent.absent"), Value::Null);
    }

    #[test]
    fn a_few_kills_undo_no_drain() {
        kill_among_drains(3);
    }

    #[test]
    #[ignore = "the step `kills` runs it"]
    fn hundred_kills_undo_no_drain() {
        kill_among_drains(100);
    }

    fn kill_among_drains(kills: u64) {
        let directory = Directory::new();
        let mut one = directory.agent(&[]);
        INSTANCES.iter().for_each(|(_, key, address)| one.set(&format!("{key}?ttl_s=3600"), address));

        for kill in 0..kills {
            INSTANCES
                .iter()
                .for_each(|(id, ..)| _ = one.call("PUT", &format!("/v1/drain?service=orders&id={id}&force=true"), b""));
            let api = one.api();
            let acknowledged = thread::scope(|scope| {
                let renew = |(_, key, address): &(_, _, &str)| {
                    succeeds("PUT", &format!("{api}/v1/keys/{key}?ttl_s=3600"), address)
                };
                scope.spawn(move || INSTANCES.iter().cycle().all(renew));
                let drains = scope.spawn(|| toggle_drains(&api));
                thread::sleep(Duration::from_millis(10 + kill * 37 % 90));
                one.process.signal(Signal::KILL);
                drains.join().unwrap()
            });

            drop(one);
            one = directory.agent(&[]);
            for ((id, _, address), is_drained) in INSTANCES.into_iter().zip(acknowledged) {
                let Some(is_drained) = is_drained else { continue };
                let expected = format!("{id} {}", if is_drained { "drained" } else { "serving" });
                assert!(states(&one).contains(&expected), "kill {kill}: {} lacks {expected}", states(&one));
                assert!(!is_drained || published(&one, PLAIN) != address, "kill {kill}");
            }
        }
    }

    /// Returns whether each instance was drained when the agent stopped answering, unless its request was under way.
    fn toggle_drains(api: &str) -> [Option<bool>; 2] {
        let mut is_drained = [Some(true); 2];
        for (position, (id, ..)) in INSTANCES.into_iter().enumerate().cycle() {
            let drains = is_drained[position].take() == Some(false);
            let url = format!("{api}/v1/drain?service=orders&id={id}&force=true");
            if !succeeds(if drains { "PUT" } else { "DELETE" }, &url, "") {
                break;
            }
            is_drained[position] = Some(drains);
        }
        is_drained
    }

    /// Returns `false` if the agent is gone.
    fn succeeds(method: &str, url: &str, body: &str) -> bool {
        let request = ureq::http::Request::builder().method(method).uri(url).body(body).unwrap();
        http_client().run(request).inspect(|response| assert_eq!(response.status(), 200, "{url}")).is_ok()
    }
}
