//! False claims that a member puts into its messages, in the dialect of tidings nodes.

use serde::{Deserialize, Serialize};
use tidings_core::internal::{KeyValueUpdate, MAX_VERSION, NodeDelta};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, NodeHash, Status, hash_of};
use tidings_core::{Node, Run, ValueStatus};

/// A false claim about a node. Its numbers are added to those of the node itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "in", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Forgery {
    /// A forged membership entry, as nodes gossip them.
    Entry {
        /// The node's status.
        #[serde(default)]
        status: ForgedStatus,
        /// The amount added to its incarnation number.
        #[serde(default)]
        incarnation: u64,
        /// The amount added to the highest version of its key-values.
        #[serde(default)]
        version: u64,
    },
    /// A delta that claims to hold all of the node's key-values.
    Delta {
        /// The amount added to the version up to which they are complete.
        #[serde(default)]
        version: u64,
        /// The amount added to the version up to which tombstones have been collected.
        #[serde(default)]
        collected: u64,
        /// The only key in the delta, at its highest version. By default, there is none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<String>,
    },
    /// A forged sender: the message claims to come from the node.
    Sender {
        /// The amount added to the highest message counter that the liar has heard of the node.
        #[serde(default)]
        counter: u64,
    },
}

/// The status that a false entry gives to a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ForgedStatus {
    /// The node is live, which is true.
    #[default]
    Live,
    /// The node is suspected of being dead.
    Suspect,
    /// The node is dead.
    Dead,
    /// Another run of the same name has replaced the node.
    Replaced,
    /// The node has left.
    Left,
}

/// A [`Forgery`] resolved against the victim's current state, ready to be put into a message.
#[derive(Clone, Debug)]
pub(crate) enum Forged {
    Entry(Entry),
    Delta(NodeDelta),
    Sender { hash: NodeHash, run: Run, counter: u64 },
}

impl Forgery {
    /// Returns whether the claim may inflate the victim's incarnation, version or counter at a node that believes it.
    pub(crate) fn raises_numbers(&self) -> bool {
        !matches!(self, Forgery::Entry { incarnation: 0, version: 0, .. })
    }

    /// Builds the claim that `liar` makes about `node`, from the current state of both.
    pub(crate) fn about(&self, node: &Node, liar: &Node) -> Forged {
        let state = node.node_state(node.id());
        let (max_version, last_gc_version) =
            state.map_or((0, 0), |state| (state.max_version(), state.last_gc_version()));
        match self {
            Forgery::Entry { status, incarnation, version } => Forged::Entry(Entry {
                node: Named::Id(node.id().clone()),
                run: node.run(),
                incarnation: raised(node.incarnation(), *incarnation),
                status: match status {
                    ForgedStatus::Live => Status::Live { seen_ms: 0 },
                    ForgedStatus::Suspect => Status::Suspect { silent_ms: 3_000, failed_ms: 0 },
                    ForgedStatus::Dead => Status::Dead { silent_ms: 3_000, failed_ms: 0 },
                    ForgedStatus::Replaced => Status::Replaced { silent_ms: 0 },
                    ForgedStatus::Left => Status::Left { seen_ms: 0 },
                },
                max_version: raised(max_version, *version),
                last_gc_version,
            }),
            Forgery::Delta { version, collected, key } => {
                let version = raised(max_version, *version);
                let forged = |key: &String| KeyValueUpdate {
                    key: key.as_str().into(),
                    value: "forged".into(),
                    version,
                    status: ValueStatus::Set,
                };
                Forged::Delta(NodeDelta {
                    node_id: node.id().clone(),
                    from_version_excluded: 0,
                    last_gc_version: raised(last_gc_version, *collected),
                    key_values: key.iter().map(forged).collect(),
                    max_version: Some(version),
                    sender_complete_version: Some(version),
                    run: Some(node.run()),
                })
            }
            Forgery::Sender { counter } => {
                let heard = liar.heartbeats().find(|(id, _)| *id == node.id()).map_or(0, |(_, heard)| heard);
                let hash = hash_of(&node.config().cluster_id, node.id());
                Forged::Sender { hash, run: node.run(), counter: raised(heard, *counter) }
            }
        }
    }
}

impl Forged {
    /// Returns whether a message of this kind can carry the claim. A forged sender goes into messages that open an
    /// exchange, which anybody can send. Other claims go into all other messages.
    pub(crate) fn fits(&self, kind: Kind) -> bool {
        matches!(self, Forged::Sender { .. }) == matches!(kind, Kind::Open | Kind::Probe)
    }

    pub(crate) fn put_into(self, message: &mut Message) {
        match self {
            Forged::Entry(entry) => message.rumours.push(entry),
            Forged::Delta(delta) => {
                // Remove any true delta about the node, because the receiver would use only the first.
                message.delta.node_deltas.retain(|other| other.node_id != delta.node_id);
                message.delta.node_deltas.push(delta);
            }
            Forged::Sender { hash, run, counter } => {
                (message.sender, message.run, message.counter, message.own) = (hash, run, counter, None);
            }
        }
    }
}

pub(crate) fn raised(number: u64, by: u64) -> u64 {
    number.saturating_add(by).min(MAX_VERSION)
}
