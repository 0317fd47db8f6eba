//! What an endpoint guards against without its driver's help.

use std::time::Duration;

use tidings_core::Channels::StreamsAndDatagrams;
use tidings_core::internal::{Carriers, Input};
use tidings_core::{Address, Batch, Config, Instant, Keys, Lifetime, Node, TestNetwork};

use crate::common::{SECOND, add, address, formed, keys, live, network, node_id, warnings};

#[test]
fn writes_fail_once_the_node_leaves() {
    let mut net = formed(1, StreamsAndDatagrams, None);
    let now = net.now();
    let node = net[0].node_mut();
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
    let mut net = formed(1, StreamsAndDatagrams, Some(keys("1")));
    let now = net.now();
    let node = net[0].node_mut();
    let published = node.get_versioned(Keys::PUBLISHED_AS).cloned();

    node.delete_after_ttl(now, Keys::PUBLISHED_AS).unwrap();
    node.delete(now, Keys::PUBLISHED_AS).unwrap();
    node.write(now, &Batch::new().set(Keys::PUBLISHED_AS, "secret")).unwrap();
    node.set(now, Keys::PUBLISHED_AS, "secret", Lifetime::For(Duration::from_secs(1))).unwrap();
    net.run_for(SECOND * 3);

    assert_eq!(net[0].node().get_versioned(Keys::PUBLISHED_AS), published.as_ref());
    for host in 0..3 {
        let now = net.now();
        net[host].set_keys(now, keys("1 2")).unwrap();
        assert_eq!(net[host].node().get(Keys::PUBLISHED_AS).as_deref(), Some(&*keys("1 2").ids()));
    }
}

/// Runs a lone member for 10 s. The dials to its seed's name lead in turn to these members, or are refused.
fn with_seed_name(targets: &[Option<usize>]) -> TestNetwork {
    let mut net = network(1);
    add(&mut net, StreamsAndDatagrams, None);
    net[0].node_mut().set_seeds(vec![Address::new("members", 7000)]).unwrap();

    let mut targets = targets.iter().cycle();
    let end = net.now() + Duration::from_secs(10);
    while net.now() < end {
        net.tick(end);
        while let Some(mut flight) = net.flights().pop_front() {
            if let Input::Dialled(_, to) = &mut flight.input {
                *to = *targets.next().unwrap();
            }
            net.deliver(flight);
        }
    }
    net
}

#[test]
fn node_whose_seed_name_leads_only_to_itself_warns_and_begins_a_cluster() {
    let net = with_seed_name(&[Some(0)]);
    assert!(net[0].node().is_synced());
    assert!(matches!(&warnings(&net, 0)[..], [warning] if warning.to_string().contains("set_first")));
}

#[test]
fn node_whose_seed_name_has_another_address_stays_unsynced() {
    let targets = [[Some(0); 19].as_slice(), &[None]].concat();
    assert!(!with_seed_name(&targets)[0].node().is_synced());
}

/// The secret behind address tokens derives from the seed, as do the seeds of the node's hashes.
#[test]
fn debug_text_of_a_node_shows_nothing_of_its_seed_but_the_run() {
    let text = |seed| {
        let node = Node::new(Config::new(node_id(0)), Carriers::PLAIN_TCP, Instant::ZERO, [seed; 32]).unwrap();
        format!("{node:?}").replace(&format!("{:?}", node.run()), "")
    };
    assert_eq!(text(1), text(2));
    assert!(text(1).contains("n0"));
}

#[test]
fn flood_of_datagrams_is_cut_off_and_harms_no_member() {
    let mut net = formed(1, StreamsAndDatagrams, None);
    for _ in 0..100 {
        for _ in 0..500 {
            let now = net.now();
            net[0].handle_datagram(now, address(99), &mut [0xff; 20]);
        }
        net.run_for(Duration::from_millis(10));
    }

    let read = net[0].node().stats().rejected.malformed;
    assert!((10_000..=11_000).contains(&read), "{read}");
    assert!(net[0].datagrams_refused() >= 50_000 - read);
    net.run_for(SECOND * 10);
    assert_eq!(live(&net), [3, 3, 3]);
}
