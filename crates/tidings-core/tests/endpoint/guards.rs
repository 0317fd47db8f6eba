//! What an endpoint guards against without its driver's help.

use std::time::Duration;

use tidings_core::Channels::StreamsAndDatagrams;
use tidings_core::{Address, Batch, Keys, Lifetime};

use crate::net::{Input, Net, address, keys};

#[test]
fn writes_fail_once_the_node_leaves() {
    let mut net = Net::formed(1, StreamsAndDatagrams, None);
    let now = net.now;
    let node = net.members[0].endpoint.node_mut();
    node.set(now, "early", "1", Lifetime::Forever).unwrap();
    node.leave(now);
    let version = node.version();

    let errors = [
        node.check_set("late", "1", Lifetime::Forever).err(),
        node.set(now, "late", "1", Lifetime::Forever).err(),
        node.delete_after_ttl(now, "early").err(),
        node.delete(now, "early").err(),
        node.write(now, &Batch::new().delete("early")).err(),
    ];
    for error in errors {
        assert!(error.expect("the write fails").to_string().contains("has left"));
    }
    assert_eq!(node.version(), version);
}

#[test]
fn published_key_ids_survive_all_writes() {
    let mut net = Net::formed(1, StreamsAndDatagrams, Some(keys("1")));
    let now = net.now;
    let node = net.members[0].endpoint.node_mut();
    let published = node.get_versioned(Keys::PUBLISHED_AS).cloned();

    node.delete_after_ttl(now, Keys::PUBLISHED_AS).unwrap();
    node.delete(now, Keys::PUBLISHED_AS).unwrap();
    node.write(now, &Batch::new().set(Keys::PUBLISHED_AS, "secret")).unwrap();
    node.set(now, Keys::PUBLISHED_AS, "secret", Lifetime::For(Duration::from_secs(1))).unwrap();
    net.run(3.0);

    assert_eq!(net.members[0].endpoint.node().get_versioned(Keys::PUBLISHED_AS), published.as_ref());
    for member in &mut net.members {
        member.endpoint.set_keys(net.now, keys("1 2")).unwrap();
        assert_eq!(member.endpoint.node().get(Keys::PUBLISHED_AS).as_deref(), Some(&*keys("1 2").ids()));
    }
}

/// Runs a lone member for 10 s. The dials to its seed's name lead in turn to these members, or are refused.
fn with_seed_name(targets: &[Option<usize>]) -> Net {
    let mut net = Net::new(1);
    net.add(StreamsAndDatagrams, None);
    net.members[0].endpoint.node_mut().set_seeds(vec![Address::new("members", 7000)]).unwrap();

    let mut targets = targets.iter().cycle();
    let end = net.now + Duration::from_secs(10);
    while net.now < end {
        net.tick(end);
        while let Some((index, mut input)) = net.pending.pop_front() {
            if let Input::Dialled(_, to) = &mut input {
                *to = *targets.next().unwrap();
            }
            net.deliver(index, input);
        }
    }
    net
}

#[test]
fn node_whose_seed_name_leads_only_to_itself_warns_and_begins_a_cluster() {
    let member = &with_seed_name(&[Some(0)]).members[0];
    assert!(member.endpoint.node().is_synced());
    assert!(matches!(&member.warnings[..], [warning] if warning.to_string().contains("set_first")));
}

#[test]
fn node_whose_seed_name_has_another_address_stays_unsynced() {
    let targets = [[Some(0); 19].as_slice(), &[None]].concat();
    assert!(!with_seed_name(&targets).members[0].endpoint.node().is_synced());
}

#[test]
fn flood_of_datagrams_is_cut_off_and_harms_no_member() {
    let mut net = Net::formed(1, StreamsAndDatagrams, None);
    for _ in 0..100 {
        for _ in 0..500 {
            net.members[0].endpoint.handle_datagram(net.now, address(99), &mut [0xff; 20]);
        }
        net.run(0.01);
    }

    let read = net.members[0].endpoint.node().stats().rejected.malformed;
    assert!((10_000..=11_000).contains(&read), "{read}");
    assert!(net.members[0].endpoint.datagrams_refused() >= 50_000 - read);
    net.run(10.0);
    assert_eq!(net.live(), [3, 3, 3]);
}
