//! A view of the whole cluster at one moment. Snapshots share key-values instead of copying them.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use crate::basics::id::{Address, NodeId, Run};
use crate::basics::time::Instant;
use crate::config::settings::{ReportedSettings, SettingsRange};
use crate::exchange::Outcome;
use crate::state::NodeState;
use crate::suspicion::evidence::Evidence;

/// Everything that this node knew at one moment. A snapshot never changes.
///
/// ```
/// # use tidings_core::{Address, Config, Instant, Lifetime, Node, NodeId};
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let config = Config::new(NodeId::new("one", 1, Address::new("127.0.0.1", 7001)));
/// # let mut node = Node::new(config, tidings_core::internal::Carriers::PLAIN_TCP, Instant::ZERO, [7; 32])?;
/// node.set(Instant::ZERO, "role", "web", Lifetime::Forever)?;
/// let snapshot = node.snapshot(Instant::from_secs(60));
///
/// for member in snapshot.with_value("role", "web") {
///     println!("{} at {} has been {} for {:?}", member.name(), member.address(), member.liveness, member.unchanged_for);
/// }
/// assert!(snapshot.member("one").is_some_and(|one| one.is_live() && one.get("role") == Some("web")));
/// assert_eq!(snapshot.live().count(), 1);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Snapshot {
    /// The sequence number of the last event included in this snapshot. The next event continues from here without a
    /// gap.
    pub sequence: u64,
    /// The time of the snapshot on this node's clock, which is the caller's unless that has stepped back.
    pub at: Instant,
    /// The cluster's id.
    pub cluster_id: Arc<str>,
    /// This node's id.
    pub self_id: NodeId,
    /// All known nodes including this one, in order of id. Each name occurs once, with the run that this node
    /// accepts. This node's own name always refers to this node.
    pub members: Vec<Member>,
}

impl Snapshot {
    /// Looks up a member by name.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<&Member> {
        let index = self.members.binary_search_by(|member| member.name().cmp(name)).ok()?;
        self.members.get(index)
    }

    /// Looks up a member by its exact id, that is, a particular run of a node.
    #[must_use]
    pub fn get(&self, id: &NodeId) -> Option<&Member> {
        self.member(id.name()).filter(|member| member.id == *id)
    }

    /// The live members, including this node unless it has left.
    pub fn live(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_live())
    }

    /// The live members that have this key, with any value.
    pub fn with_key<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a Member> {
        self.live().filter(move |member| member.get(key).is_some())
    }

    /// The live members that have this key with this value.
    pub fn with_value<'a>(&'a self, key: &'a str, value: &'a str) -> impl Iterator<Item = &'a Member> {
        self.live().filter(move |member| member.get(key) == Some(value))
    }

    /// The smallest and largest settings among the live members, including this node. All nodes of a cluster should
    /// have the same settings. `None` if this node has left and no other node is live.
    #[must_use]
    pub fn settings_range(&self) -> Option<SettingsRange> {
        SettingsRange::of(self.live().filter_map(|member| member.settings))
    }
}

/// A member as known to this node at one moment: its state, the reasons for it, and its key-values.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Member {
    /// The member's identity.
    pub id: NodeId,
    /// Whether the member is live.
    pub liveness: Liveness,
    /// How long `liveness` has had its current value.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub unchanged_for: Duration,
    /// Why the member is suspected or dead. `None` if it is neither, or if this node has never seen it live.
    pub evidence: Option<Evidence>,
    /// How long the member has been silent, according to all nodes that reported on it. This never underestimates the
    /// silence, but may include the time that messages were in transit. `None` for this node itself.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::optional_seconds"))]
    pub silent_for: Option<Duration>,
    /// How this node hears from the member, and whether it can reach it.
    pub contact: Contact,
    /// How strongly the member is suspected of being dead. In [`Dialect::Aiocluster`](crate::Dialect) this is phi: its
    /// silence divided by the mean interval between its heartbeats, or `None` until two heartbeats have been seen. In
    /// [`Dialect::Tidings`](crate::Dialect) it is the strength of this node's evidence, or 0. `None` for this node itself,
    /// and for dead members, whose last value is in `evidence`.
    pub phi: Option<f64>,
    /// Identifies the member's process. `None` if unknown, as for aiocluster nodes.
    pub run: Option<Run>,
    /// The member's highest known heartbeat.
    pub heartbeat: u64,
    /// The settings that the member reported in its last exchange with this node. `None` if it has not reported any,
    /// as for aiocluster nodes.
    pub settings: Option<ReportedSettings>,
    /// For how long the member has been CPU-starved; see [`Node::busy_since`](crate::Node::busy_since).
    /// `None` if it is not, or if this node has not heard that it said so within the last 10 s.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::optional_seconds"))]
    pub busy_for: Option<Duration>,
    /// The member's key-values.
    #[cfg_attr(feature = "serde", serde(rename = "keys", serialize_with = "keys"))]
    pub state: Arc<NodeState>,
}

impl Member {
    /// The member's name, which stays the same across restarts.
    #[must_use]
    pub fn name(&self) -> &str {
        self.id.name()
    }

    /// The address where other nodes reach the member.
    #[must_use]
    pub fn address(&self) -> &Address {
        self.id.gossip_advertise_addr()
    }

    /// Whether the member is live. This includes suspected members until they are declared dead.
    #[must_use]
    #[inline]
    pub fn is_live(&self) -> bool {
        self.liveness.is_live()
    }

    /// Whether the member is live, but this node only hears about it from others: its last dials, at least three, have
    /// failed. Dials that failed before the member came back to life do not count.
    #[must_use]
    pub fn is_out_of_reach(&self) -> bool {
        const MAX_FAILURES: u32 = 2;
        let is_failing = |failure: DialFailure| failure.consecutive_failures > MAX_FAILURES;
        self.is_live() && self.contact.failure.is_some_and(is_failing)
    }

    /// Why TCP does not reach this live member, even if UDP does: its last connections, at least three, have failed, and
    /// the last of them within two minutes. Large values need TCP.
    #[must_use]
    pub fn failing_connections(&self) -> Option<Outcome> {
        const RECENT: Duration = Duration::from_secs(120);
        let failure = self.contact.connection_failure?;
        let keeps_failing = failure.consecutive_failures >= 3 && failure.ago <= RECENT;
        if self.is_live() && keeps_failing { Some(failure.outcome) } else { None }
    }

    /// The value of one of the member's keys. `None` if the key does not exist or is deleted.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        self.state.get(key)
    }

    /// Decodes the value of one of the member's keys from JSON. `None` if the key does not exist or is deleted.
    ///
    /// # Errors
    /// Returns an error if the value is not valid JSON or does not match the type.
    #[cfg(feature = "json")]
    pub fn get_json<T: serde::de::DeserializeOwned>(&self, key: &str) -> Result<Option<T>, crate::state::JsonError> {
        self.state.get_json(key)
    }
}

/// Whether a member takes part in the cluster. The `Display` form is a lower-case word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum Liveness {
    /// The member shows signs of life.
    Live,
    /// The member is live but accused of being dead. Unless it refutes this, it is declared dead. Only in
    /// [`Dialect::Tidings`](crate::Dialect).
    Suspect,
    /// The member is silent, or has not yet been seen live. In [`Dialect::Aiocluster`](crate::Dialect), a new node needs
    /// two heartbeats to count as live.
    Dead,
    /// The member has left gracefully.
    Left,
}

impl Liveness {
    /// Whether this is `Live` or `Suspect`.
    #[must_use]
    #[inline]
    pub const fn is_live(self) -> bool {
        matches!(self, Liveness::Live | Liveness::Suspect)
    }
}

impl fmt::Display for Liveness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Liveness::Live => "live",
            Liveness::Suspect => "suspect",
            Liveness::Dead => "dead",
            Liveness::Left => "left",
        })
    }
}

/// How this node hears from a member, and whether it can reach it.
#[derive(Clone, Debug, Default, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Contact {
    /// The node that reported the member's last sign of life, or the member itself if it contacted this node. `None`
    /// for this node itself.
    #[cfg_attr(feature = "serde", serde(serialize_with = "name_of"))]
    pub heard_from: Option<NodeId>,
    /// The round-trip time of the last request that the member answered, without the time to connect.
    /// `None` if the member has not answered yet.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::optional_seconds"))]
    pub round_trip: Option<Duration>,
    /// Why this node cannot reach the member at its advertised address. `None` if the last attempt succeeded, or
    /// there was none since the member joined or came back to life. Timeouts are not recorded while this node is
    /// congested, because they then say nothing about the member.
    pub failure: Option<DialFailure>,
    /// Like `failure`, for TCP alone: an answer over UDP does not clear it. Connections can be rare, so mind its age.
    pub connection_failure: Option<DialFailure>,
    /// Whether the member answers over TCP but not over UDP, so that this node now uses only TCP with it.
    pub datagrams_fail: bool,
}

/// Why dialling a member or a seed fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct DialFailure {
    /// The outcome of the last attempt.
    pub outcome: Outcome,
    /// How long ago that was.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub ago: Duration,
    /// The number of failures since the last answer.
    pub consecutive_failures: u32,
}

impl DialFailure {
    /// Creates the record of a failed dial.
    #[must_use]
    pub const fn new(outcome: Outcome, ago: Duration, consecutive_failures: u32) -> DialFailure {
        DialFailure { outcome, ago, consecutive_failures }
    }
}

/// Serialises an id as its name, which is unique within a snapshot.
#[cfg(feature = "serde")]
fn name_of<S: serde::Serializer>(id: &Option<NodeId>, serializer: S) -> Result<S::Ok, S::Error> {
    serde::Serialize::serialize(&id.as_ref().map(NodeId::name), serializer)
}

/// The keys that can be read, each with its value.
#[cfg(feature = "serde")]
fn keys<S: serde::Serializer>(state: &NodeState, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(state.iter().map(|(key, held)| (key, &*held.value)))
}
