//! Groups on real threads, with conditions that block or panic, or with a full blocking pool.

use std::collections::HashSet;
use std::error::Error;
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;

use tidings_driver::Runtime;
use tidings_tokio::network::MemoryNetwork;
use tidings_tokio::{Cluster, Group, Member, StartError, Tokio};
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(60);

fn names(group: &Group) -> String {
    group.load().iter().map(Member::name).collect::<Vec<_>>().join(" ")
}

async fn pair() -> Result<(Cluster, Cluster), StartError> {
    let network = MemoryNetwork::new();
    let one = Cluster::builder("one").network(network.host("one")).start().await?;
    let two = Cluster::builder("two").network(network.host("two")).seed(one.local_addr()).start().await?;
    Ok((one, two))
}

#[tokio::test]
async fn blocked_condition_stops_neither_gossip_nor_readers() -> Result<(), Box<dyn Error>> {
    let (one, two) = pair().await?;
    let (release, gate) = mpsc::channel::<()>();
    let gate = Mutex::new(gate);
    let group = one.group(move |member| {
        if member.get("role") == Some("slow") {
            let _released = gate.lock().expect("no holder panics").recv_timeout(PATIENCE);
        }
        member.get("role").is_some()
    });

    for key in ["role", "later"] {
        two.wait_for_copies(two.set(key, "slow")?, 1, PATIENCE).await?;
    }
    one.set("role", "quick")?;
    let seen = group.load();
    assert_eq!(names(&group), "one");

    drop(release);
    timeout(PATIENCE, group.changed(&seen)).await?;
    assert_eq!(names(&group), "one two");
    Ok(())
}

#[tokio::test]
async fn panicking_condition_leaves_out_only_that_member() -> Result<(), Box<dyn Error>> {
    let (one, two) = pair().await?;
    one.set("port", 80)?;
    let group = one.group(|member| member.get("port").expect("a careless condition") == "80");
    one.wait_for_members(2, PATIENCE).await?;
    assert_eq!(names(&group), "one");

    two.set("port", 80)?;
    one.wait_for_key("two", "port", PATIENCE).await?;
    assert_eq!(names(&group), "one two");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_thread_reads_its_own_writes() -> Result<(), Box<dyn Error>> {
    let (one, _two) = pair().await?;
    let group = one.group(|_| true);
    let write_and_read = |key| {
        for value in (0..500).map(|number| format!("{number}")) {
            one.set(key, value.as_str()).expect("the node runs");
            assert_eq!(group.load().get("one").and_then(|own| own.get(key)), Some(value.as_str()));
        }
    };

    thread::scope(|scope| {
        for key in ["a", "b", "c"] {
            scope.spawn(move || write_and_read(key));
        }
    });
    Ok(())
}

fn with_full_pool(test: impl Future<Output = Result<(), Box<dyn Error>>>) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build()?;
    let (_release, gate) = mpsc::channel::<()>();
    runtime.spawn_blocking(move || gate.recv());
    runtime.block_on(async { timeout(PATIENCE, test).await? })
}

#[test]
fn one_thread_keeps_groups_current_while_the_pool_is_full() -> Result<(), Box<dyn Error>> {
    with_full_pool(async {
        let network = MemoryNetwork::new();
        let one = Cluster::builder("one").network(network.host("one")).start().await?;
        let threads = Arc::new(Mutex::new(HashSet::new()));
        let seen = Arc::clone(&threads);
        let group = one.group(move |member| {
            seen.lock().expect("no holder panics").insert(thread::current().id());
            member.name() == "two"
        });

        let two = Cluster::builder("two").network(network.host("two")).seed(one.local_addr()).start().await?;
        for key in ["a", "b", "c"] {
            two.set(key, "set")?;
            one.wait_for_key("two", key, 2 * PATIENCE).await?;
            assert_eq!(group.load()[0].get(key), Some("set"));
        }
        assert_eq!(threads.lock().expect("no holder panics").len(), 2, "this thread, and one of the node");
        Ok(())
    })
}

#[test]
fn names_resolve_while_the_pool_is_full() -> Result<(), Box<dyn Error>> {
    with_full_pool(async {
        assert_ne!(Tokio::resolve("localhost", 7000).await?, []);
        Ok(())
    })
}
