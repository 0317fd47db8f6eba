//! Whatever was opened with a key ends with it, even a transfer that its peer never finishes.

use std::time::Duration;

use tidings_core::Channels::StreamsAndDatagrams;
use tidings_core::internal::{Keeping, Link, LinkPhase, Next, Reply};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, Packet, Status, encode, hash_of};
use tidings_core::{ConnectionId, Endpoint, Instant, Lifetime, Output, Run};

use crate::common::{SECOND, address, config, keys, node_id, random};

/// `VersionsPb` with `pull_bytes` of 16 KiB, as the last field of a packet.
const ASKS_FOR_A_PIECE: [u8; 7] = [0x92, 0x07, 4, 0x50, 0x80, 0x80, 0x01];

/// An endpoint, and a modified member that asks it for the same key again and again in one transfer.
struct Transfer {
    endpoint: Endpoint,
    now: Instant,
    connection: ConnectionId,
    peer: Link,
    requests: u64,
    /// The peer has stopped reading, so writes to it never complete.
    is_clogged: bool,
    closed_at: Option<Instant>,
}

impl Transfer {
    fn open(own_keys: Option<&str>, peers_key: Option<&str>, total: Duration) -> Transfer {
        let mut config = config(node_id(0), StreamsAndDatagrams, own_keys.map(keys));
        config.node.exchange_timeouts.total = total;
        config.allow_plaintext = true;
        let mut peer = Link::dialled(1 << 20);
        if let Some(key) = peers_key {
            let Ok(()) = peer.use_keys(&keys(key), &config.node.cluster_id, &mut random(2));
        }

        let now = Instant::ZERO;
        let mut endpoint = Endpoint::new(config, now, random(1)).unwrap();
        let connection = endpoint.accept(now, address(1)).unwrap();
        let mut transfer =
            Transfer { endpoint, now, connection, peer, requests: 0, is_clogged: false, closed_at: None };
        transfer.carry();
        transfer.peer.handshake().unwrap();
        transfer
    }

    /// Carries the bytes of both sides.
    fn carry(&mut self) {
        if let Some(bytes) = self.peer.poll_write() {
            self.endpoint.handle_read(self.now, self.connection, &bytes);
        }
        while let Some(output) = self.endpoint.poll_output(self.now) {
            match output {
                Output::Write { connection, bytes } if connection == self.connection && !self.is_clogged => {
                    self.peer.receive(&bytes);
                    self.endpoint.handle_written(self.now, connection);
                }
                Output::Close { connection } if connection == self.connection => self.closed_at = Some(self.now),
                _ => {}
            }
        }
    }

    /// Lets a second pass, in which the endpoint writes a value and the peer asks for it. Returns whether it has arrived.
    fn reads_news(&mut self) -> bool {
        self.requests += 1;
        let news = format!("news {};{}", self.requests, "x".repeat(6_000));
        self.endpoint.node_mut().set(self.now, "secret", &news, Lifetime::Forever).unwrap();
        if self.peer.phase() == LinkPhase::OurTurn {
            self.ask();
        }
        self.carry();
        let piece = self.peer.poll_packet().unwrap();

        let end = self.now + SECOND;
        while self.now < end {
            self.now = self.endpoint.poll_timeout().min(end);
            self.endpoint.handle_timeout(self.now);
            self.carry();
        }
        piece.is_some_and(|piece| piece.windows(10).any(|part| part == &news.as_bytes()[..10]))
    }

    fn ask(&mut self) {
        let cluster_id = self.endpoint.node().config().cluster_id.as_str();
        let (run, kind) = (Run::new(1).unwrap(), if self.requests == 1 { Kind::Open } else { Kind::More });
        let mut message = Message::new(kind, hash_of(cluster_id, &node_id(1)), run, self.requests);
        let (node, status) = (Named::Id(node_id(1)), Status::Live { seen_ms: 0 });
        message.own = Some(Entry { node, run, incarnation: 0, status, max_version: 0, last_gc_version: 0 });
        message.wants = vec![hash_of(cluster_id, &node_id(0))];

        let packet = [&encode(&Packet { cluster_id: cluster_id.into(), message })[..], &ASKS_FOR_A_PIECE].concat();
        let reply = Reply { packet: Some(packet.clone().into()), next: Next::Read, rejected: None };
        if kind == Kind::Open { self.peer.open(&packet) } else { self.peer.reply(&reply, Keeping::default()) }.unwrap();
    }

    /// Returns for how many seconds the peer reads new values, up to a minute. The endpoint loads `new` in each of them.
    fn seconds_read_with(&mut self, new: &str) -> usize {
        let reads = |_: &usize| {
            self.endpoint.force_set_keys(self.now, keys(new)).unwrap();
            self.reads_news()
        };
        (0..60).take_while(reads).count()
    }
}

#[test]
fn open_transfer_ends_with_its_key_and_not_before() {
    for (total, grace) in [(10, 10), (3_600, 20)] {
        for (first, peers_key, still_accepted) in [(Some("1"), Some("1"), "2 1"), (None, None, "2 -")] {
            let mut transfer = Transfer::open(first, peers_key, SECOND * total);
            assert_eq!(transfer.seconds_read_with(still_accepted), 60);

            assert_eq!(transfer.seconds_read_with("2"), grace);
            assert_eq!(transfer.closed_at, Some(Instant::from_secs(60 + grace as u64)));
            assert_eq!(transfer.endpoint.node().live_nodes(), [node_id(0)]);
        }
    }
}

#[test]
fn first_key_ends_a_transfer_in_plaintext() {
    let mut transfer = Transfer::open(None, None, SECOND * 10);
    assert!((0..5).all(|_| transfer.reads_news()));
    assert_eq!(transfer.seconds_read_with("1"), 10);
}

#[test]
fn evicted_peer_cannot_keep_its_connection_by_not_reading() {
    let mut transfer = Transfer::open(Some("1"), Some("1"), SECOND * 3_600);
    assert!(transfer.reads_news());
    transfer.is_clogged = true;
    transfer.endpoint.force_set_keys(transfer.now, keys("2")).unwrap();

    assert!(!(0..30).any(|_| transfer.reads_news()));
    assert_eq!(transfer.closed_at, Some(Instant::from_secs(21)));
}
