//! Competition for a name or a table entry, in aiocluster's dialect: one real node among peers with scripted packets.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use tidings_core::internal::{Carriers, Delta, NodeIo, Via};
use tidings_core::wire::aiocluster::{Digest, Message, NodeDigest, Packet, encode};
use tidings_core::{
    Address, Config, Dialect, EventKind, Instant, Node, NodeId, Outcome, PeerIdentity, ReportedSettings, Run,
};

const HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
const OTHER_HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

fn id(name: &str, generation: u64) -> NodeId {
    NodeId::new(name, generation, Address::new(format!("{name}-{generation}"), 7000))
}

/// A fake tidings process, whose packets the test builds.
#[derive(Clone)]
struct Peer {
    id: NodeId,
    run: Option<Run>,
    /// The other processes that its digests list as live.
    lists: Vec<Peer>,
}

impl Peer {
    fn new(name: &str, generation: u64, run: u32) -> Peer {
        Peer { id: id(name, generation), run: Run::new(run), lists: Vec::new() }
    }

    /// Returns the peer's digest entry, with a heartbeat that rises once a second.
    fn entry(&self, now: Instant) -> NodeDigest {
        NodeDigest {
            node_id: self.id.clone(),
            heartbeat: now.saturating_duration_since(Instant::ZERO).as_secs(),
            last_gc_version: 0,
            max_version: 0,
            complete_version: None,
            run: self.run,
            released_version: None,
            silence_ms: None,
        }
    }

    fn digest(&self, now: Instant) -> Digest {
        let entries = std::iter::once(self).chain(&self.lists).map(|peer| peer.entry(now)).collect();
        Digest { entries, partial: false }
    }
}

fn peers(prefix: &str, count: u32) -> Vec<Peer> {
    (1..=count).map(|number| Peer::new(&format!("{prefix}{number}"), 1, number)).collect()
}

/// The node under test, which has no seeds.
struct Observer {
    node: Node,
    now: Instant,
}

impl Observer {
    fn new(seed: u8, change: impl Fn(&mut Config)) -> Observer {
        let mut config = Config::new(id("observer", 1));
        config.dialect = Some(Dialect::Aiocluster);
        change(&mut config);
        let now = Instant::from_secs(1_000);
        Observer { node: Node::new(config, Carriers::PLAIN_TCP, now, [seed; 32]).expect("a valid config"), now }
    }

    /// Passes a message to the node, and ends the exchange.
    fn give(&mut self, via: Via, message: Message) {
        let (Via::Accepted(exchange) | Via::Dialled(exchange)) = via;
        let cluster_id = self.node.config().cluster_id.as_str().into();
        let packet =
            Packet { cluster_id, protocol_revision: 1, settings: ReportedSettings::default(), dialect: None, message };
        let reply = self.node.handle_packet(self.now, via, &encode(&packet), &PeerIdentity::default());
        assert_eq!(reply.rejected, None);
        self.node.handle_closed(self.now, exchange, Outcome::Done);
    }

    fn hear(&mut self, host: IpAddr, digest: Digest) {
        let exchange = self.node.accept(self.now, host).expect("there is room for an exchange");
        self.give(Via::Accepted(exchange), Message::Syn { digest });
    }

    /// Makes the peer dial in with enough rising heartbeats to be live before the node has dialled it.
    fn meet(&mut self, peer: &Peer) {
        for ago in [3, 2, 1] {
            self.hear(HOST, peer.digest(self.now - Duration::from_secs(ago)));
        }
        assert!(self.node.is_live(&peer.id), "{}", peer.id);
    }

    /// Runs for a second, in which each of `running` dials in once and answers the node's dials. Returns the largest
    /// number of addresses that the node dialled at once.
    fn second(&mut self, running: &[Peer]) -> usize {
        for peer in running {
            self.hear(HOST, peer.digest(self.now));
        }
        let (end, mut most) = (self.now + Duration::from_secs(1), 0);
        while let Some(due) = self.node.poll_timeout().filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.node.handle_timeout(self.now);
            let dials: Vec<_> = std::iter::from_fn(|| self.node.poll_transmit()).collect();
            most = most.max(dials.len());
            for dial in dials {
                match running.iter().find(|peer| *peer.id.gossip_advertise_addr() == dial.to) {
                    Some(peer) => {
                        let answer = Message::SynAck { digest: peer.digest(self.now), delta: Delta::default() };
                        self.give(Via::Dialled(dial.exchange), answer);
                    }
                    None => self.node.handle_closed(self.now, dial.exchange, Outcome::Failed),
                }
            }
        }
        self.now = end;
        most
    }

    fn seconds(&mut self, count: u32, running: &[Peer]) -> usize {
        (0..count).map(|_| self.second(running)).max().unwrap_or(0)
    }

    fn events(&mut self) -> Vec<EventKind> {
        std::iter::from_fn(|| self.node.poll_event()).map(|event| event.kind).collect()
    }

    fn knows(&self, peer: &Peer) -> bool {
        self.node.node_state(&peer.id).is_some()
    }
}

/// The observer itself votes for the holder that it already knows.
#[test]
fn majority_decides_name_conflicts_and_later_run_wins_ties() {
    let (earlier, later) = (4, 6);
    let cases = [(earlier, 2, 0, true), (earlier, 2, 1, false), (later, 2, 1, true), (later, 1, 1, false)];
    for (generation, for_rival, for_holder, rival_wins) in cases {
        let (holder, rival) = (Peer::new("twin", 5, 100), Peer::new("twin", generation, 200));
        // The observer asks everybody in each round, so it has all votes before it decides.
        let mut observer = Observer::new(1, |config| config.gossip_count = 5);
        observer.seconds(5, std::slice::from_ref(&holder));
        let mut running = peers("voter", for_rival + for_holder);
        for (number, voter) in (0..).zip(&mut running) {
            voter.lists = vec![if number < for_rival { rival.clone() } else { holder.clone() }];
        }
        running.extend([holder.clone(), rival.clone()]);
        observer.seconds(20, &running);
        let told = observer.events();
        let has_won = told.contains(&EventKind::NodeRestarted { old: holder.id, new: rival.id });
        assert_eq!(has_won, rival_wins, "generation {generation}, {for_rival} to {for_holder} + 1: {told:?}");
    }
}

#[test]
fn outvoted_later_process_returns_only_with_a_majority() {
    let (later, earlier) = (Peer::new("twin", 5, 100), Peer::new("twin", 4, 200));
    let mut observer = Observer::new(1, |config| config.gossip_count = 5);
    observer.seconds(5, std::slice::from_ref(&later));
    for (loser, winner) in [(&later, &earlier), (&earlier, &later)] {
        let voters = peers("voter", 2).into_iter().map(|voter| Peer { lists: vec![winner.clone()], ..voter });
        let running: Vec<Peer> = voters.chain([later.clone(), earlier.clone()]).collect();
        observer.seconds(60, &running);
        let mut told = observer.events();
        told.retain(|event| matches!(event, EventKind::NodeRestarted { .. }));
        assert_eq!(told, [EventKind::NodeRestarted { old: loser.id.clone(), new: winner.id.clone() }]);
    }
}

/// Extra dials are reserved for members whose state is in doubt.
#[test]
fn new_members_cause_no_extra_dials() {
    for seed in 1..=5 {
        let mut observer = Observer::new(seed, |_| ());
        let members = peers("member", 8);
        for member in &members {
            observer.meet(member);
        }
        assert_eq!(observer.seconds(5, &members), observer.node.config().gossip_count, "seed {seed}");
    }
}

#[test]
fn a_member_that_has_moved_causes_no_extra_dials() {
    for seed in 1..=5 {
        let mut observer = Observer::new(seed, |_| ());
        let mut members = peers("member", 8);
        observer.seconds(10, &members);
        // The first member is away for a while, and then dials in from its new address.
        observer.seconds(15, &members[1..]);
        members[0].id = id(members[0].id.name(), 2);
        observer.meet(&members[0]);
        let told = observer.events();
        assert!(told.iter().any(|event| matches!(event, EventKind::NodeMoved { .. })), "seed {seed}: {told:?}");
        assert_eq!(observer.seconds(5, &members), observer.node.config().gossip_count, "seed {seed}");
    }
}

#[test]
fn reports_of_long_ended_strangers_are_ignored_and_counted() {
    let mut observer = Observer::new(1, |_| ());
    let relay = Peer::new("relay", 1, 100);
    let (departed, mut digest) = (peers("departed", 3), relay.digest(observer.now));
    let silent = |peer: &Peer| NodeDigest { silence_ms: Some(600_000), ..peer.entry(observer.now) };
    digest.entries.extend(departed.iter().map(silent));
    observer.hear(HOST, digest);
    assert!(observer.knows(&relay) && !departed.iter().any(|peer| observer.knows(peer)));
    assert_eq!(observer.node.stats().departed_ignored, 3);
}

/// If the odd table entry changed hands with each packet, its node would never stay long enough to become live.
#[test]
fn two_hosts_split_newcomer_slots_without_flapping() {
    let mut observer = Observer::new(1, |config| config.limits.max_nodes = 7);
    let [first, second] = ["first", "second"].map(|name| Peer { lists: peers(name, 10), ..Peer::new(name, 1, 100) });
    let places = |observer: &Observer| {
        [&first, &second].map(|relay| relay.lists.iter().chain([relay]).filter(|peer| observer.knows(peer)).count())
    };
    observer.hear(HOST, first.digest(observer.now));
    assert_eq!(places(&observer), [7, 0]);
    observer.hear(OTHER_HOST, second.digest(observer.now));
    assert_eq!(places(&observer), [4, 3]);
}
