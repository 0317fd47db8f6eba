//! A member that forges every field in which one member speaks about another, under its own name.
//!
//! It appends its claims to each packet of an ordinary node. As protobuf demands, a reader adds them to the packet's lists,
//! and lets them replace its other fields. The numbers of the fields are those of `proto/tidings.proto`.

use std::sync::Arc;

use tidings_core::internal::{KeyValueUpdate, MAX_VERSION, NodeDelta};
use tidings_core::wire::tidings::{
    Broadcast, Entry, Kind, Message, Named, NodeHash, Packet, ProbeOutcome, Range, Report, Status, encode, hash_of,
};
use tidings_core::{Address, Bytes, Node, NodeId, Run, ValueStatus};
use tidings_sim::Random;

use crate::common::returns::informed;

/// What the liar says of each of its victims. By default, nothing.
#[derive(Clone, Debug, Default)]
pub(super) struct Claims {
    /// The status in the victim's entry. Without one, there is no entry.
    pub(super) status: Option<Status>,
    /// Added to the victim's incarnation of the moment.
    pub(super) incarnation: u64,
    /// Added to its highest version, wherever one is named.
    pub(super) version: u64,
    /// Added to the version up to which its tombstones are collected.
    pub(super) collected: u64,
    /// Another run of its name is live.
    pub(super) rival: Option<Rival>,
    /// The entries also stand in a range of a table that lists nobody else.
    pub(super) is_in_range: bool,
    /// The entries also stand among the ended members.
    pub(super) has_ended: bool,
    pub(super) refuses: bool,
    pub(super) is_starved: bool,
    /// The result of a probe that nobody has asked for.
    pub(super) report: Option<ProbeOutcome>,
    /// The reader is to probe the victim.
    pub(super) asks_for_probe: bool,
    /// The victim has written this key.
    pub(super) key: Option<&'static str>,
    /// Offers, requests and updates of versions name the victim.
    pub(super) is_in_lists: bool,
    /// The packet is a parcel for a branch of this depth, or confirms one.
    pub(super) branch: Option<u64>,
    /// The victim is recommended as a synced member and as a server of transfers.
    pub(super) is_recommended: bool,
    pub(super) has_broadcast: bool,
    /// The liar's packets are void after a millisecond, so that readers take their ages at face value.
    pub(super) is_fresh: bool,
    /// The liar says that it would know of recent deaths.
    pub(super) is_informed: bool,
}

/// A run that does not exist.
#[derive(Clone, Copy, Debug)]
pub(super) enum Rival {
    SameId,
    SameAddress,
    Elsewhere,
}

impl Claims {
    /// Draws each claim by itself.
    pub(super) fn draw(random: &mut Random) -> Claims {
        let mut age = || [0, 0, 3_000, 20_000, 600_000][random.index(5)];
        let (silent_ms, failed_ms, age_ms) = (age(), age().min(age()), age());
        let statuses = [
            Status::Live { seen_ms: silent_ms },
            Status::Left { seen_ms: failed_ms },
            Status::Replaced { silent_ms },
            Status::Suspect { silent_ms, failed_ms },
            Status::Dead { silent_ms, failed_ms },
            Status::Dead { silent_ms: 20_000, failed_ms: 0 },
        ];
        let mut raise = || [0, 0, 1, 5_000, 1 << 62][random.index(5)];
        let (incarnation, version, collected) = (raise(), raise(), raise());

        Claims {
            status: sometimes(random, 0.9, &statuses),
            incarnation,
            version,
            collected,
            rival: sometimes(random, 0.3, &[Rival::SameId, Rival::SameAddress, Rival::Elsewhere]),
            is_in_range: random.chance(0.2),
            has_ended: random.chance(0.2),
            refuses: random.chance(0.5),
            is_starved: random.chance(0.5),
            report: sometimes(random, 0.4, &[ProbeOutcome::Failed { age_ms }, ProbeOutcome::Alive { age_ms }]),
            asks_for_probe: random.chance(0.2),
            key: sometimes(random, 0.25, &["forged", "tidings.left"]),
            is_in_lists: random.chance(0.15),
            is_recommended: random.chance(0.15),
            has_broadcast: random.chance(0.15),
            is_fresh: random.chance(0.5),
            is_informed: random.chance(0.5),
            branch: sometimes(random, 0.3, &[0, 2, 7, 64, u64::MAX]),
        }
    }

    /// Returns the bytes to append to the liar's packets. Fields that hold one member name the first victim.
    pub(super) fn about(&self, victims: &[&Node]) -> Vec<u8> {
        let entries: Vec<Entry> = victims.iter().flat_map(|victim| self.entries(victim)).flatten().collect();
        let hashes: Vec<u8> = victims.iter().flat_map(|victim| hash(victim).0.to_le_bytes()).collect();

        let mut packet = field(110, &self.message(victims, &entries));
        if self.refuses {
            packet.extend(field(111, &hashes));
        }
        if self.is_starved {
            // Each has said just now that it has been starved for 9 s.
            let reports = hashes.chunks(8).flat_map(|hash| [hash, &[0, 0, 9, 0, 0, 0]].concat());
            packet.extend(field(113, &reports.collect::<Vec<_>>()));
        }
        if self.is_informed {
            packet.extend(informed(true));
        }
        if self.is_recommended {
            packet.extend(field(116, &[&hashes[..8], &[0; 4]].concat()));
        }

        let versions = self.versions(victims, &entries, &hashes);
        if !versions.is_empty() {
            packet.extend(field(114, &versions));
        }
        packet
    }

    /// Returns the entries of the victim's rival and of the victim.
    fn entries(&self, victim: &Node) -> [Option<Entry>; 2] {
        let id = victim.id();
        let entry = |id: &NodeId, run, status| Entry {
            node: Named::Id(id.clone()),
            run,
            incarnation: victim.incarnation().saturating_add(self.incarnation).min(MAX_VERSION),
            status,
            max_version: self.version_of(victim),
            last_gc_version: self.collected.min(self.version_of(victim)),
        };

        let rival = self.rival.map(|rival| {
            let (generation, address) = match rival {
                Rival::SameId => (id.generation_id(), id.gossip_advertise_addr().clone()),
                Rival::SameAddress => (id.generation_id() + 1, id.gossip_advertise_addr().clone()),
                Rival::Elsewhere => (id.generation_id() + 1, Address::new("nowhere", 7000)),
            };
            let run = Run::new(victim.run().number() ^ 1).expect("a run");
            entry(&NodeId::new(id.name(), generation, address), run, Status::Live { seen_ms: 0 })
        });
        [rival, self.status.map(|status| entry(id, victim.run(), status))]
    }

    fn version_of(&self, victim: &Node) -> u64 {
        (victim.version() + self.version).min(MAX_VERSION)
    }

    /// Returns the forged fields of `TidingsPb`.
    fn message(&self, victims: &[&Node], entries: &[Entry]) -> Vec<u8> {
        let first = hash(victims[0]);
        let mut message = Message { rumours: entries.to_vec(), ..blank() };
        message.void_after_ms = self.is_fresh.into();
        message.ask = self.asks_for_probe.then_some(first);
        message.report = self.report.map(|outcome| Report { target: first, outcome });
        message.delta.node_deltas.extend(victims.iter().filter_map(|victim| self.delta(victim)));
        if self.is_in_range {
            let entries = self.entries(victims[0]).into_iter().flatten().collect();
            message.ranges.push(Range { from: NodeHash(0), to: NodeHash(u64::MAX), entries });
        }
        if self.has_broadcast {
            let body = Bytes::from_static(b"forged");
            message.broadcasts.push(Broadcast { author: first, id: 1, age_ms: 0, wait_ms: None, body });
        }

        // The fields that say who speaks are left as the liar's node has written them.
        let forged = fields_of(message).into_iter().filter(|(number, _)| *number >= 8);
        forged.flat_map(|(number, value)| [varint(number << 3 | value.0), value.1].concat()).collect()
    }

    fn delta(&self, victim: &Node) -> Option<NodeDelta> {
        let version = self.version_of(victim).max(victim.version() + 1);
        let update = KeyValueUpdate { key: self.key?.into(), value: "".into(), version, status: ValueStatus::Set };
        Some(NodeDelta {
            node_id: victim.id().clone(),
            from_version_excluded: 0,
            last_gc_version: self.collected.min(version),
            key_values: vec![update],
            max_version: Some(version),
            sender_complete_version: Some(version),
            run: Some(victim.run()),
        })
    }

    /// Returns the forged fields of `VersionsPb`.
    fn versions(&self, victims: &[&Node], entries: &[Entry], hashes: &[u8]) -> Vec<u8> {
        let mut versions = Vec::new();
        if self.is_in_lists {
            let list = |item: &dyn Fn(&Node) -> Vec<u8>| -> Vec<u8> {
                let tag = |victim: &Node| (hash(victim).0 ^ u64::from(victim.run().number())).to_le_bytes();
                victims.iter().flat_map(|victim| [&tag(victim)[..], &item(victim)].concat()).collect()
            };
            let hints = list(&|victim| varint(self.version_of(victim) + 128));
            let update = |victim: &Node| {
                let key = self.key.unwrap_or("forged");
                let numbers = [victim.version(), 2, self.version.clamp(1, 1 << 61), 4 * key.len() as u64];
                [&numbers.map(varint).concat(), key.as_bytes(), &[0]].concat()
            };
            let deletions = hashes.chunks(8).flat_map(|hash| [hash, &varint(self.collected)].concat());

            // The slice of all members, then `changed`, `asks`, `long`, `updates` and `deletions_known`.
            versions.extend([3 << 3, 1]);
            versions.extend([6, 7, 9].into_iter().flat_map(|number| field(number, &hints)));
            versions.extend(field(8, &list(&update)));
            versions.extend(field(14, &deletions.collect::<Vec<_>>()));
        }
        if let Some(depth) = self.branch {
            versions.extend([varint(15 << 3), varint(depth)].concat());
        }
        if self.is_recommended {
            versions.extend(field(12, hashes));
        }
        if self.has_ended {
            let rumours = fields_of(Message { rumours: entries.to_vec(), ..blank() }).into_iter();
            let ended =
                rumours.filter(|(number, _)| *number == 11).flat_map(|(_, (_, entry))| [vec![1 << 3 | 2], entry]);
            versions.extend(field(20, &ended.flatten().collect::<Vec<_>>()));
        }
        versions
    }
}

fn sometimes<T: Copy>(random: &mut Random, probability: f64, choices: &[T]) -> Option<T> {
    random.chance(probability).then(|| choices[random.index(choices.len())])
}

fn hash(node: &Node) -> NodeHash {
    hash_of(&node.config().cluster_id, node.id())
}

fn blank() -> Message {
    Message::new(Kind::More, NodeHash(1), Run::new(1).expect("a run"), 1)
}

/// Encodes a message, and returns the number of each field, with its wire type and the bytes after its key.
fn fields_of(message: Message) -> Vec<(u64, (u64, Vec<u8>))> {
    let packet = encode(&Packet { cluster_id: Arc::default(), message });
    let mut rest = &packet[..];
    let (_key, _length) = (take_varint(&mut rest), take_varint(&mut rest));

    let mut fields = Vec::new();
    while !rest.is_empty() {
        let key = take_varint(&mut rest);
        let value = rest;
        let length = match key & 7 {
            0 => rest.iter().take_while(|byte| **byte >= 0x80).count() as u64 + 1,
            1 => 8,
            2 => take_varint(&mut rest),
            _ => 4,
        };
        rest = &rest[usize::try_from(length).expect("a short field")..];
        fields.push((key >> 3, (key & 7, value[..value.len() - rest.len()].to_vec())));
    }
    fields
}

fn field(number: u64, bytes: &[u8]) -> Vec<u8> {
    [&varint(number << 3 | 2), &varint(bytes.len() as u64), bytes].concat()
}

fn varint(number: u64) -> Vec<u8> {
    let low = number.to_le_bytes()[0];
    if number < 0x80 { vec![low] } else { [vec![low | 0x80], varint(number >> 7)].concat() }
}

fn take_varint(bytes: &mut &[u8]) -> u64 {
    let byte = *bytes.split_off_first().expect("a whole number");
    if byte < 0x80 { byte.into() } else { u64::from(byte & 0x7f) | take_varint(bytes) << 7 }
}
