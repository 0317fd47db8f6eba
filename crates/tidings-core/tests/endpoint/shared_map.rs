//! The shared map on endpoints.

use std::time::Duration;

use tidings_core::{Batch, Channels, Lifetime, MapError, Output, SetError, SharedEntry};

use crate::net::Net;

const UNIX_TIME: Duration = Duration::from_secs(1_800_000_000);

fn participants() -> Net {
    let mut net = Net::formed(1, Channels::StreamsAndDatagrams, None);
    for member in &mut net.members {
        member.endpoint.enable_shared_map(net.now, &[]).unwrap();
    }
    net.run(5.0);
    net
}

#[test]
fn write_is_confirmed_and_reaches_a_newcomer_before_its_map_opens() {
    let mut net = participants();
    let writer = &mut net.members[1].endpoint;
    let entry = writer.set_shared(net.now, UNIX_TIME, "flag", "on").unwrap();
    let request = writer.ask_for_shared_copies(net.now, &entry, 2).unwrap();
    let cancelled = writer.ask_for_shared_copies(net.now, &entry, 1).unwrap();
    writer.cancel_shared_copies(cancelled);
    net.run(70.0);

    net.add(Channels::StreamsAndDatagrams, None);
    net.members[3].endpoint.enable_shared_map(net.now, &[]).unwrap();
    net.run(10.0);

    let [Output::SharedChange(change), Output::SharedMapOpened] = &net.members[3].other_outputs[..] else {
        panic!("{:?}", net.members[3].other_outputs);
    };
    assert_eq!((&*change.key, change.value.as_deref(), change.stamp), ("flag", Some("on"), Some(1_800_000_000_000)));
    let expected = [Output::SharedMapOpened, Output::SharedChange(change.clone()), Output::SharedCopied(request)];
    assert_eq!(net.members[1].other_outputs, expected);
    assert!(net.members.iter().all(|member| member.endpoint.node().unread_messages() == 0));
}

#[test]
fn keys_of_the_map_are_refused_once_it_is_on() {
    let mut net = participants();
    net.add(Channels::StreamsAndDatagrams, None);
    for key in ["cluster.shared", "cluster.shared/0"] {
        let node = net.members[0].endpoint.node_mut();
        let refusal = Some(SetError::ReservedKey { key: key.into() });
        assert_eq!(node.set(net.now, key, "x", Lifetime::Forever).err(), refusal);
        assert_eq!(node.delete(net.now, key).err(), refusal);
        assert_eq!(node.write(net.now, &Batch::new().set(key, "x")).err(), refusal);

        net.members[3].endpoint.node_mut().set(net.now, key, "x", Lifetime::Forever).unwrap();
    }
}

#[test]
fn calls_out_of_turn_are_refused() {
    let mut net = Net::new(1);
    net.add(Channels::Streams, None);
    let (now, endpoint) = (net.now, &mut net.members[0].endpoint);
    let invalid = SharedEntry { key: "".into(), value: None, stamp: 1 };
    assert_eq!(endpoint.enable_shared_map(now, &[invalid]).unwrap_err().field, "saved");
    assert_eq!(endpoint.delete_shared(now, UNIX_TIME, "k"), Err(MapError::Disabled));

    endpoint.enable_shared_map(now, &[]).unwrap();
    assert_eq!(endpoint.enable_shared_map(now, &[]).unwrap_err().field, "shared_map");
    assert_eq!(endpoint.delete_shared(now, UNIX_TIME, "k"), Err(MapError::NotOpen));
    endpoint.node_mut().leave(now);
    assert_eq!(endpoint.delete_shared(now, UNIX_TIME, "k"), Err(MapError::Stopped));
}
