//! The lies that a stranger can tell, and how it encodes them in digests and deltas.

use serde::{Deserialize, Serialize};
use tidings_core::internal::{KeyValueUpdate, NodeDelta};
use tidings_core::wire::aiocluster::NodeDigest;
use tidings_core::{Address, NodeId, Run, ValueStatus};

use super::Actor;
use crate::world::forgery::raised;

/// A lie.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "lie", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Lie {
    /// Claims a higher heartbeat and version for a node than the stranger has heard.
    Raise {
        /// The amount added to the heartbeat.
        #[serde(default)]
        heartbeat: u64,
        /// The amount added to the version.
        #[serde(default)]
        version: u64,
    },
    /// Claims a new heartbeat for a node with each packet, even if the node is dead.
    Beat {},
    /// Claims that another run of a node exists, with a new heartbeat in each packet.
    Run {
        /// The generation of that run.
        generation: ForgedGeneration,
        /// The address of that run.
        at: ForgedAddress,
    },
    /// Claims that a node has left, by forging its key `tidings.left`.
    Farewell {},
    /// Claims that a node has set its key `forged`.
    Keys {
        /// The distance between the key's version and the highest version heard.
        above: u64,
    },
    /// Claims that a node is a tidings node with this run number, or an aiocluster node if it is 0.
    Revision {
        /// The run number.
        revision: u32,
    },
    /// Claims that nonexistent nodes exist. If they do not all fit in a packet, each packet contains the next ones.
    Invent {
        /// The number of nodes.
        nodes: u32,
        /// Whether they have a new heartbeat in each packet. Otherwise, it never changes.
        #[serde(default)]
        beat: bool,
    },
}

/// The generation of a forged run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ForgedGeneration {
    /// One second higher than the real run's, and the same in each packet: a single run that stays live.
    Higher,
    /// Higher by one more second in each packet: a new run each time.
    Newer,
    /// One second lower than the real run's.
    Lower,
    /// The same as the real run's, but at another address.
    Same,
}

/// The address of a forged run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ForgedAddress {
    /// The address of the real run.
    Owner,
    /// An unused address.
    Nobody,
    /// The stranger's own address, with the stranger's `tls_name`. If the stranger claims to be its victim
    /// (`as_owner`), it claims to be this run.
    Stranger,
}

/// A version offset beyond anything that an owner writes during a lie, so that the owner notices the forgery. Relayed
/// key-values are not signed (docs/protocol.md), so a forgery at a version that the owner is about to use is
/// undetectable.
pub(crate) const BEYOND_WHAT_IS_WRITTEN: u64 = 5_000;

/// The maximum number of invented nodes per packet. More would exceed the packet size that nodes accept.
const MOST_A_PACKET: u32 = 2_500;

/// The key that a node sets to announce that it is leaving.
const LEFT: &str = "tidings.left";
/// One second in the unit of generations, which is nanoseconds.
const SECOND: u64 = 1_000_000_000;

impl Actor {
    /// Builds the false entries of a digest.
    pub(super) fn false_entries(&mut self, victim: Option<&NodeDigest>) -> Vec<NodeDigest> {
        let mut entries: Vec<NodeDigest> = Vec::new();
        for lie in self.stranger.lies.clone() {
            if let Lie::Invent { nodes, beat } = lie {
                let heartbeat = if beat { self.heartbeat } else { 1 };
                let begin = if nodes > MOST_A_PACKET { self.numbers_told % nodes } else { 0 };
                let some = (0..nodes.min(MOST_A_PACKET)).map(|number| (begin + number) % nodes);
                entries.extend(some.map(|number| self.invented(number, heartbeat)));
                self.numbers_told = begin + MOST_A_PACKET;
            }
            let Some(heard) = victim else { continue };
            let about_heard = |entries: &mut Vec<NodeDigest>, change: &dyn Fn(&mut NodeDigest)| {
                // Merge several lies about one node into one entry.
                match entries.iter_mut().find(|entry| entry.node_id == heard.node_id) {
                    Some(entry) => change(entry),
                    None => {
                        let mut entry = self.shown(heard);
                        change(&mut entry);
                        entries.push(entry);
                    }
                }
            };
            match lie {
                Lie::Raise { heartbeat, version } => about_heard(&mut entries, &|entry| {
                    entry.heartbeat = raised(entry.heartbeat, heartbeat);
                    entry.max_version = raised(entry.max_version, version);
                }),
                Lie::Beat {} => {
                    let beats = self.heartbeat;
                    about_heard(&mut entries, &|entry| entry.heartbeat = raised(entry.heartbeat, beats));
                }
                Lie::Revision { revision } => about_heard(&mut entries, &|entry| entry.run = Run::new(revision)),
                Lie::Run { generation, at } => {
                    let entry = self.forged_run(heard, generation, at);
                    self.forged.insert(entry.node_id.clone());
                    entries.push(entry);
                }
                Lie::Farewell {} | Lie::Keys { .. } | Lie::Invent { .. } => {}
            }
        }
        entries
    }

    /// Builds the forged key-values of a delta.
    pub(super) fn false_news(&self, victim: Option<&NodeDigest>) -> Vec<NodeDelta> {
        let Some(heard) = victim else { return Vec::new() };
        let of_victim = |key: &str, value: &str, above: u64| {
            let from = heard.complete_version();
            let version = raised(from, above);
            let update = KeyValueUpdate { key: key.into(), value: value.into(), version, status: ValueStatus::Set };
            NodeDelta {
                node_id: heard.node_id.clone(),
                from_version_excluded: from,
                last_gc_version: heard.last_gc_version,
                key_values: vec![update],
                max_version: Some(version),
                sender_complete_version: self.stranger.is_marked.then_some(version),
                run: heard.run,
            }
        };
        let lies = self.stranger.lies.iter().filter_map(|lie| match lie {
            Lie::Farewell {} => Some(of_victim(LEFT, "", BEYOND_WHAT_IS_WRITTEN)),
            Lie::Keys { above } => Some(of_victim("forged", "by a stranger", *above)),
            _ => None,
        });
        lies.collect()
    }

    fn invented(&self, number: u32, heartbeat: u64) -> NodeDigest {
        let node_id = NodeId::new(format!("invented{number}"), 1, nowhere(number));
        NodeDigest { node_id, heartbeat, ..self.own_entry() }
    }

    fn forged_run(&self, heard: &NodeDigest, generation: ForgedGeneration, at: ForgedAddress) -> NodeDigest {
        let (id, own) = (&heard.node_id, &self.stranger.id);
        let generation = match generation {
            ForgedGeneration::Higher => raised(id.generation_id(), SECOND),
            ForgedGeneration::Newer => {
                raised(id.generation_id(), self.lies_told.saturating_add(1).saturating_mul(SECOND))
            }
            ForgedGeneration::Lower => id.generation_id().saturating_sub(SECOND),
            ForgedGeneration::Same => id.generation_id(),
        };
        let (address, tls_name) = match at {
            ForgedAddress::Owner => (id.gossip_advertise_addr().clone(), id.tls_name()),
            ForgedAddress::Nobody => (nowhere(u32::MAX), id.tls_name()),
            ForgedAddress::Stranger => (own.gossip_advertise_addr().clone(), own.tls_name()),
        };
        let node_id = NodeId::with_tls_name(id.name(), generation, address, tls_name.map(str::to_string));
        NodeDigest { node_id, ..self.own_entry() }
    }
}

/// Returns an address that no host has.
fn nowhere(number: u32) -> Address {
    let [_, high, middle, low] = number.to_be_bytes();
    Address::new(format!("192.{high}.{middle}.{low}"), 7000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lies_round_trip_through_text() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Lies {
            lies: Vec<Lie>,
        }
        let lies = Lies {
            lies: vec![
                Lie::Raise { heartbeat: 3 << 30, version: 0 },
                Lie::Beat {},
                Lie::Run { generation: ForgedGeneration::Higher, at: ForgedAddress::Nobody },
                Lie::Farewell {},
                Lie::Keys { above: 5 },
                Lie::Revision { revision: 1 },
                Lie::Invent { nodes: 7, beat: true },
            ],
        };
        let text = toml::to_string(&lies).unwrap();
        assert_eq!(toml::from_str::<Lies>(&text).unwrap(), lies, "{text}");
    }
}
