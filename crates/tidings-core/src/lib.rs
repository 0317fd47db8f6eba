//! The protocol core of tidings: cluster membership, failure detection and replicated key-values by gossip, as a pure
//! state machine without I/O.
//!
//! A [`Node`] holds the complete protocol state of one member. It reads no clock, opens no socket, starts no thread
//! and uses no global random numbers. The caller passes in the time and the packets, and takes out packets and
//! events. So the same code runs on any async runtime, in a simulator and in a fuzzer. Unless you write your own
//! driver, use `tidings-tokio` or `tidings-smol`.
//!
//! # The contract
//!
//! - **Inputs** are the `handle_*` methods and [`accept`](Node::accept). They take the current time first. If it runs
//!   backwards, the latest time counts.
//! - **Outputs** are the `poll_*` methods. After any input or command, drain [`poll_transmit`](Node::poll_transmit),
//!   [`poll_abort`](Node::poll_abort), [`poll_event`](Node::poll_event) and [`poll_response`](Node::poll_response), in this
//!   order, then read [`poll_timeout`](Node::poll_timeout) again.
//! - **An exchange** is a short conversation on one connection, in which the peers take turns. On the wire, each packet
//!   follows its length ([`wire::frame`]). The node opens an exchange by returning a [`Transmit`]. Once the connection
//!   is established, call [`handle_connected`](Node::handle_connected), which tells you whether to send the packet. If
//!   a peer connects, call [`accept`](Node::accept). The [`Reply`] to each packet says what to send and whether to read
//!   on. An exchange ends either with your call to [`handle_closed`](Node::handle_closed), or with an [`Abort`] from
//!   the node, which enforces all deadlines ([`ExchangeTimeouts`]). The only timer you need is the one for
//!   `poll_timeout`.
//! - **Late packets.** The node dates the first packet of a connection by the call to `accept`. When you dial, stop the
//!   kernel from retransmitting for longer than [`ExchangeTimeouts::packet`]; on Linux, set `TCP_USER_TIMEOUT`.
//! - **Datagrams** are optional. After [`set_max_datagram_bytes`](Node::set_max_datagram_bytes), also drain
//!   [`poll_datagram`](Node::poll_datagram), and pass what arrives to [`handle_datagram`](Node::handle_datagram). Most
//!   exchanges then need no connection.
//! - **Killed processes** are found sooner after [`detect_refusals`](Node::detect_refusals), which keeps a few
//!   connections open.
//! - **Without datagrams**, [`reuse_connections`](Node::reuse_connections) saves a handshake for nearly every exchange.
//! - **Determinism**: the same config, seed and inputs produce the same outputs, byte for byte.
//!
//! # A whole run loop
//!
//! Three nodes exchange packets without any runtime. The network is a function call, and time is a number.
//!
//! ```
//! use std::{collections::BTreeMap, net::IpAddr, time::Duration};
//! use tidings_core::{Address, Config, Instant, Lifetime, Next, Node, NodeId, Outcome, PeerIdentity, Transmit, Via};
//!
//! const LOCALHOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
//!
//! // One exchange: what a driver does with sockets, from the Syn to the close of both sides.
//! fn exchange(now: Instant, nodes: &mut BTreeMap<Address, Node>, dialler: &Address, syn: Transmit) {
//!     let peer = PeerIdentity::default();
//!     let dialled = syn.exchange;
//!     let Some(accepted) = nodes.get_mut(&syn.to).and_then(|node| node.accept(now, LOCALHOST)) else {
//!         nodes.get_mut(dialler).unwrap().handle_closed(now, dialled, Outcome::Refused);
//!         return;
//!     };
//!     assert!(nodes.get_mut(dialler).unwrap().handle_connected(now, dialled));
//!     let (mut packet, mut at_dialler) = (syn.packet, false);
//!     loop {
//!         let (address, via) = match at_dialler {
//!             true => (dialler, Via::Dialled(dialled)),
//!             false => (&syn.to, Via::Accepted(accepted)),
//!         };
//!         let reply = nodes.get_mut(address).unwrap().handle_packet(now, via, &packet, &peer);
//!         at_dialler = !at_dialler;
//!         match (reply.packet, reply.next) {
//!             (Some(answer), _) => packet = answer,
//!             (None, Next::Read) => unreachable!("a side that reads on has said something"),
//!             (None, Next::Close) => break,
//!         }
//!     }
//!     nodes.get_mut(dialler).unwrap().handle_closed(now, dialled, Outcome::Done);
//!     nodes.get_mut(&syn.to).unwrap().handle_closed(now, accepted, Outcome::Done);
//! }
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let mut nodes = BTreeMap::new();
//! for number in 1..=3_u8 {
//!     let address = Address::new("127.0.0.1", 7000 + u16::from(number));
//!     let mut config = Config::new(NodeId::new(format!("simple{number}"), 1, address.clone()));
//!     config.cluster_id = "simple".into();
//!     config.seeds = vec![Address::new("127.0.0.1", 7001)];
//!     let mut node = Node::new(config, Instant::ZERO, [number; 32])?;
//!     node.set(Instant::ZERO, "number", &number.to_string(), Lifetime::Forever)?;
//!     nodes.insert(address, node);
//! }
//!
//! // The loop: sleep until the earliest deadline, wake that node, carry its packets.
//! let mut now = Instant::ZERO;
//! while now < Instant::ZERO + Duration::from_secs(10) {
//!     let due = nodes.iter().filter_map(|(address, node)| Some((node.poll_timeout()?, address.clone()))).min();
//!     let Some((deadline, address)) = due else { break };
//!     now = deadline;
//!     nodes.get_mut(&address).unwrap().handle_timeout(now);
//!     // Each input may have made any node want to open exchanges, so this goes on until none of them does.
//!     while let Some((dialler, syn)) =
//!         nodes.iter_mut().find_map(|(address, node)| Some((address.clone(), node.poll_transmit()?)))
//!     {
//!         exchange(now, &mut nodes, &dialler, syn);
//!     }
//!     // A real network may be slow; this one is not.
//!     assert!(nodes.values_mut().all(|node| node.poll_abort().is_none()));
//! }
//!
//! for node in nodes.values_mut() {
//!     assert_eq!(node.live_nodes().len(), 3);
//!     for id in node.live_nodes() {
//!         let state = node.node_state(&id).unwrap();
//!         assert_eq!(state.get("number"), Some(&id.name()["simple".len()..]));
//!     }
//!     while let Some(event) = node.poll_event() {
//!         println!("{:>3} {}", event.sequence, event.kind);
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Recording
//!
//! With the feature `record`, the module `record` writes a node's inputs to a byte stream and replays them. Use it to
//! examine a problem from production step by step, and to turn it into a test.
//!
//! # Sources
//!
//! Reconciliation follows Scuttlebutt ("Efficient Reconciliation and Flow Control for Anti-Entropy Protocols", van
//! Renesse, Dumitriu, Gough, Thomas, 2008). Failure detection in mixed clusters is phi-accrual ("The φ Accrual
//! Failure Detector", Hayashibara, Défago, Yared, Katayama, 2004). The wire format, names and defaults shared with
//! "aiocluster node" means a node of Python aiocluster 1.1.0.
#![no_std]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;
#[cfg(any(test, feature = "std"))]
extern crate std;

mod basics;
mod config;
mod dialect;
mod exchange;
pub mod invariants;
mod knowledge;
mod members;
mod messages;
mod node;
mod pacer;
pub mod reconcile;
#[cfg(feature = "record")]
pub mod record;
mod state;
mod status;
pub mod suspicion;
#[cfg(test)]
mod testing;
mod transport;
pub mod wire;

pub use basics::error::ConfigError;
pub use basics::id::{Address, DialRule, HostNameError, NodeId, ParseAddressError, ParseDialRuleError, Run};
pub use basics::identity::{CertificateNames, PeerIdentity};
pub use basics::time::Instant;
pub use basics::work::Work;
pub use config::limits::{DecodeLimits, Limits, MAX_BROADCAST_BYTES, MAX_VERSION};
pub use config::settings::{Settings, SettingsRange};
pub use config::{Config, DetectionConfig, Dialect, ExchangeTimeouts, FailureDetectorConfig};
pub use exchange::{Abort, Deadline, ExchangeId, Next, Outcome, Rejected, Reply, Transmit, Via, caller_network};
pub use knowledge::EventRoom;
pub use members::ForgetError;
pub use members::conflict::Conflict;
pub use messages::{Message, MessageError, MessageId, MessageKind, Response};
pub use node::{DialError, Node};
pub use pacer::Handshake;
#[cfg(feature = "json")]
pub use state::JsonError;
pub use state::{
    AUTHORITIES_KEY, Batch, ENTRY_OVERHEAD, KeyValueUpdate, Lifetime, NodeState, RESERVED_PREFIX, SetError,
    ValueStatus, VersionedValue,
};
pub use status::event::{Event, EventKind};
pub use status::placement::owners_among;
pub use status::snapshot::{Contact, DialFailure, Liveness, Member, Snapshot};
pub use status::stats::{PacketCounts, RejectedCounts, Stats};
pub use suspicion::evidence::Evidence;
pub use transport::datagrams::{Carried, Datagram, Recipient};
pub use wire::claim::DialectClaim;
