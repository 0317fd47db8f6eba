//! What a newcomer takes as its goal.

use tidings_core::internal::{Carriers, NodeIo, Via};
use tidings_core::wire::tidings::{Entry, Kind, Message};
use tidings_core::{Address, Config, Dialect, Instant, Node};

use crate::peers::*;

#[test]
fn newcomer_awaits_the_seeds_own_keys_even_if_its_table_was_overtaken() {
    for max_version in [0, 4] {
        let mut config = Config::new(id("node", 1));
        config.dialect = Some(Dialect::Tidings);
        // This is not the address that the seed advertises, so its answer proves nothing.
        config.seeds = vec![Address::new("service", 7000)];
        let mut node = Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [1; 32]).expect("a valid config");
        let now = node.poll_timeout().expect("a round is due");
        node.handle_timeout(now);
        let dial = node.poll_transmit().expect("the node dials its seed");

        let mut seed = Peer::new(id("seed", 1), 1);
        let own = Entry { max_version, ..entry(&seed.id, seed.run, 0, LIVE) };
        let table = Message { own: Some(own.clone()), rumours: vec![own], ..seed.message(Kind::Answer) };

        // Another newcomer, which holds none of the seed's keys, names it. Then a later message of the seed arrives.
        let mut other = Peer::new(id("other", 1), 2);
        other.says = vec![entry(&seed.id, seed.run, 0, LIVE)];
        let mut world = World { node, now, peers: vec![other], opened: Vec::new() };
        world.call(0);
        world.exchange(Message { own: None, ..seed.message(Kind::Open) });

        world.give(Via::Dialled(dial.exchange), table);
        assert_eq!(world.node.is_synced(), max_version == 0);
    }
}
