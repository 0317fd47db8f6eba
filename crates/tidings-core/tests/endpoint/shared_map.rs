//! The shared map on endpoints.

use std::time::Duration;

use tidings_core::{
    Batch, Channels, EventKind, Lifetime, MapError, MapHandover, Output, SetError, SharedEntry, TestNetwork,
};

use crate::common::{SECOND, add, formed, network};

const UNIX_TIME: Duration = Duration::from_secs(1_800_000_000);

fn participants() -> TestNetwork {
    let mut net = formed(1, Channels::StreamsAndDatagrams, None);
    for host in 0..3 {
        let now = net.now();
        net[host].enable_shared_map(now, &[]).unwrap();
    }
    net.run_for(SECOND * 5);
    net
}

fn other_outputs(net: &TestNetwork, host: usize) -> Vec<Output> {
    let is_other = |output: &&Output| !matches!(output, Output::Event(_) | Output::Warning { .. });
    net.outputs(host).iter().filter(is_other).cloned().collect()
}

#[test]
fn write_is_confirmed_and_reaches_a_newcomer_before_its_map_opens() {
    let mut net = participants();
    let (now, writer) = (net.now(), &mut net[1]);
    let entry = writer.set_shared(now, UNIX_TIME, "flag", "on").unwrap();
    let request = writer.ask_for_shared_copies(now, &entry, 2).unwrap();
    let cancelled = writer.ask_for_shared_copies(now, &entry, 1).unwrap();
    writer.cancel_shared_copies(cancelled);
    net.run_for(SECOND * 70);

    add(&mut net, Channels::StreamsAndDatagrams, None);
    let now = net.now();
    net[3].enable_shared_map(now, &[]).unwrap();
    net.run_for(SECOND * 10);

    let [Output::SharedChange(change), Output::SharedMapOpened] = &other_outputs(&net, 3)[..] else {
        panic!("{:?}", other_outputs(&net, 3));
    };
    assert_eq!((&*change.key, change.value.as_deref(), change.stamp), ("flag", Some("on"), Some(1_800_000_000_000)));
    let expected = [Output::SharedMapOpened, Output::SharedChange(change.clone()), Output::SharedCopied(request)];
    assert_eq!(other_outputs(&net, 1), expected);
    assert!(net.running().all(|endpoint| endpoint.node().unread_messages() == 0));
}

#[test]
fn keys_of_the_map_are_refused_once_it_is_on() {
    let mut net = participants();
    add(&mut net, Channels::StreamsAndDatagrams, None);
    let now = net.now();
    for key in ["cluster.shared", "cluster.shared/0"] {
        let node = net[0].node_mut();
        let refusal = Some(SetError::ReservedKey { key: key.into() });
        assert_eq!(node.set(now, key, "x", Lifetime::Forever).err(), refusal);
        assert_eq!(node.delete(now, key).err(), refusal);
        assert_eq!(node.write(now, &Batch::new().set(key, "x")).err(), refusal);

        net[3].node_mut().set(now, key, "x", Lifetime::Forever).unwrap();
    }
}

#[test]
fn calls_out_of_turn_are_refused() {
    let mut net = network(1);
    add(&mut net, Channels::Streams, None);
    let (now, endpoint) = (net.now(), &mut net[0]);
    let invalid = SharedEntry::new("", None, 1);
    assert_eq!(endpoint.enable_shared_map(now, &[invalid]).unwrap_err().field, "saved");
    assert_eq!(endpoint.delete_shared(now, UNIX_TIME, "k"), Err(MapError::Disabled));

    endpoint.enable_shared_map(now, &[]).unwrap();
    assert_eq!(endpoint.enable_shared_map(now, &[]).unwrap_err().field, "shared_map");
    assert_eq!(endpoint.delete_shared(now, UNIX_TIME, "k"), Err(MapError::NotOpen));
    endpoint.node_mut().leave(now);
    assert_eq!(endpoint.delete_shared(now, UNIX_TIME, "k"), Err(MapError::Stopped));
}

fn has_left(net: &TestNetwork, host: usize) -> bool {
    let is_end =
        |output: &Output| matches!(output, Output::Event(it) if matches!(it.kind, EventKind::LeaveFinished { .. }));
    net.outputs(host).iter().any(is_end)
}

#[test]
fn leave_hands_the_map_over_or_soon_gives_up() {
    for has_successor in [true, false] {
        let mut net = network(1);
        net.set_latency(SECOND / 100..=SECOND / 100);
        add(&mut net, Channels::StreamsAndDatagrams, None);
        let saved =
            Vec::from_iter((0..20).map(|key| SharedEntry::new(key.to_string(), Some("v".repeat(16_000).into()), 1)));
        let now = net.now();
        net[0].enable_shared_map(now, &saved).unwrap();
        add(&mut net, Channels::StreamsAndDatagrams, None);
        net.run_for(SECOND * 5);

        let now = net.now();
        if has_successor {
            net[1].enable_shared_map(now, &[]).unwrap();
            net.run_until(SECOND, |net| net[0].shared_map().unwrap().stats().participants == 2);
        }
        let now = net.now();
        net[0].node_mut().leave(now);
        assert_eq!(net[0].node_mut().set(now, "late", "1", Lifetime::Forever), Err(SetError::Left));
        net.run_until(SECOND * 2, |net| has_left(net, 0));
        assert_eq!(net[1].shared_map().map(|map| map.stats().values), has_successor.then_some(20));
        let handover = if has_successor { MapHandover::Complete } else { MapHandover::NoSuccessor };
        assert_eq!(net[0].shared_map().unwrap().handover(), Some(handover));
        assert_eq!(net[1].node().left_nodes().len(), 1);
    }
}
