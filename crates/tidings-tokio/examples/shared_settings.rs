//! Settings that any member may write, where the last writer wins.
//!
//! A member writes only its own keys. So a writer publishes the setting as its own key, with a stamp, and readers take
//! the value with the highest stamp. Every member also copies the winner to its own keys, so that a setting outlives
//! its writer. That suits a few dozen small settings: each node holds one copy of them for each member.
//!
//! Run it with `cargo run -p tidings-tokio --example shared_settings`. `cargo test` with the same arguments tests it in
//! virtual time.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::time::{Duration, UNIX_EPOCH};

use tidings_driver::{Cluster, Member, Runtime, SetError, VersionedValue, WriteError};
use tidings_tokio::Tokio;

const PREFIX: &str = "setting/";

/// Splits `STAMP VALUE`. The greatest pair wins, so the value decides between equal stamps.
fn parse(text: &str) -> Option<(u64, &str)> {
    let (stamp, value) = text.split_once(' ')?;
    Some((stamp.parse().ok()?, value))
}

/// The winning stamp and value of a key, among all members that this node knows.
fn latest<R: Runtime>(cluster: &Cluster<R>, key: &str) -> Option<(u64, String)> {
    let snapshot = cluster.snapshot();
    let (stamp, value) = snapshot.members.iter().filter_map(|member| parse(member.get(key)?)).max()?;
    Some((stamp, value.to_owned()))
}

fn get<R: Runtime>(cluster: &Cluster<R>, name: &str) -> Option<String> {
    latest(cluster, &format!("{PREFIX}{name}")).map(|(_, value)| value)
}

/// Writes a setting. Its stamp is the current time, raised above all stamps seen so far, so that a member with a slow
/// clock can still overwrite a value.
fn set<R: Runtime>(cluster: &Cluster<R>, name: &str, value: &str) -> Result<(), WriteError> {
    let key = format!("{PREFIX}{name}");
    let now = R::wall_clock().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let above = latest(cluster, &key).map_or(0, |(stamp, _)| stamp.saturating_add(1));
    publish(cluster, &key, (above.max(u64::try_from(now).unwrap_or(u64::MAX)), value))
}

/// Sets this node's own key, unless that already has a later value. Several tasks may call this at once.
fn publish<R: Runtime>(cluster: &Cluster<R>, key: &str, (stamp, value): (u64, &str)) -> Result<(), WriteError> {
    loop {
        let own = cluster.get_versioned(key).filter(VersionedValue::is_readable);
        if own.as_ref().and_then(|own| parse(&own.value)) >= Some((stamp, value)) {
            return Ok(());
        }
        match cluster.compare_and_set(key, own.map(|own| own.version), format!("{stamp} {value}")) {
            Err(WriteError::Refused(SetError::VersionMismatch { .. })) => {}
            result => return result.map(drop),
        }
    }
}

/// Copies later values from other members, until the node stops.
async fn adopt<R: Runtime>(cluster: Cluster<R>) -> Result<(), WriteError> {
    let mut changes = cluster.changes(|_: &Member| true).key_prefix(PREFIX).ignore_other_keys();
    while let Some(change) = changes.next().await {
        for (key, held) in change.member().state.iter_prefix(PREFIX) {
            parse(&held.value).map_or(Ok(()), |stamped| publish(&cluster, key, stamped))?;
        }
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let node = |name| Cluster::<Tokio>::builder(name).cluster_id("shared-settings").local();
    let one = node("one").start().await?;
    let two = node("two").seed(one.local_addr()).start().await?;
    for member in [&one, &two] {
        tokio::spawn(adopt(member.clone()));
    }
    for (writer, reader, level) in [(&one, &two, "info"), (&two, &one, "debug")] {
        set(writer, "log-level", level)?;
        reader.wait_for(|_| get(reader, "log-level").as_deref() == Some(level), Duration::from_secs(30)).await?;
        println!("{} wrote log-level={level}, and {} reads it", writer.name(), reader.name());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::BTreeMap;
    use std::rc::Rc;

    use tidings_sim::runtime::{Sim, Simulated};

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);
    const NAMES: [&str; 3] = ["one", "two", "three"];

    type Nodes = Rc<RefCell<BTreeMap<&'static str, Cluster<Simulated>>>>;

    fn start() -> (Sim, Nodes) {
        let (mut sim, nodes) = (Sim::new(1), Nodes::default());
        for name in NAMES {
            let nodes = Rc::clone(&nodes);
            sim.host(name, move || {
                let nodes = Rc::clone(&nodes);
                async move {
                    let builder = Cluster::<Simulated>::builder(name).listen(format!("{name}:7000"));
                    let cluster = builder.seeds(["one:7000", "two:7000"]).start().await?;
                    nodes.borrow_mut().insert(name, cluster.clone());
                    Ok::<(), Box<dyn Error>>(adopt(cluster).await?)
                }
            });
        }
        sim.run_for(MINUTE);
        (sim, nodes)
    }

    fn colours(nodes: &Nodes) -> [String; 3] {
        NAMES.map(|name| get(&nodes.borrow()[name], "colour").unwrap_or_default())
    }

    #[test]
    fn later_write_wins_after_partition_and_survives_restarts() {
        let (mut sim, nodes) = start();
        sim.partition(["one"], ["two", "three"]);
        for (writer, colour) in [("two", "red"), ("one", "blue")] {
            set(&nodes.borrow()[writer], "colour", colour).unwrap();
            sim.run_for(MINUTE);
        }
        assert_eq!(colours(&nodes), ["blue", "red", "red"]);
        sim.heal();
        sim.run_for(MINUTE);
        assert_eq!(colours(&nodes), ["blue"; 3]);

        for name in NAMES {
            sim.crash(name);
            sim.restart(name);
            sim.run_for(MINUTE);
        }
        assert_eq!(colours(&nodes), ["blue"; 3]);
    }

    #[test]
    fn value_from_a_fast_clock_can_be_overwritten() {
        let (mut sim, nodes) = start();
        publish(&nodes.borrow()["one"], "setting/colour", (u64::MAX / 2, "red")).unwrap();
        sim.run_for(MINUTE);
        set(&nodes.borrow()["two"], "colour", "green").unwrap();
        sim.run_for(MINUTE);
        assert_eq!(colours(&nodes), ["green"; 3]);
    }
}
