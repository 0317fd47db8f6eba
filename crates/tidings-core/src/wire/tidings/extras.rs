//! The fields of a packet that stand outside its message.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::protobuf::Sink;
use crate::basics::time::millis;
use crate::wire::reader::{Value, read_fields};
use crate::wire::tidings::{NodeHash, tag};

/// The maximum number of nodes in [`Refusing`]. Any further nodes are judged by their silence.
const MAX_REFUSING: usize = 32;

/// A packet lists this many of them even if it has no room. They speed up verdicts, and cost eight bytes each.
const MIN_REFUSING: usize = 8;

/// The maximum number of nodes in [`BusyMembers`].
pub(crate) const MAX_BUSY_MEMBERS: usize = 16;

/// The encoded length of a [`BusyMember`].
const BUSY_LEN: usize = 14;

/// The most bytes that the key and the length of the list of busy members take.
const BUSY_HEAD: usize = 4;

/// The fields of one packet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Extras<'a> {
    pub(crate) refusing: Refusing<'a>,
    /// For how long the sender has been short of processor time, if it is.
    pub(crate) busy_for: Option<Duration>,
    pub(crate) busy_members: BusyMembers<'a>,
    pub(crate) unsynced: Option<Unsynced>,
    /// The sum of the ids of the sender's broadcasts, if it holds any.
    pub(crate) broadcast_sum: Option<u64>,
    /// Whether the sender says that it would know of recent deaths.
    pub(crate) is_informed: bool,
}

/// Says that the sender is not synced, so that its table is no goal for a newcomer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unsynced {
    pub(crate) lead: Option<SyncedMember>,
}

/// A synced member that the sender has heard of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SyncedMember {
    pub(crate) member: NodeHash,
    /// The time since that member sent a message as a synced one.
    pub(crate) age_ms: u64,
}

/// The nodes whose ports refuse connections, according to the sender.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Refusing<'a>(&'a [u8]);

/// Other members that are short of processor time, according to the sender.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BusyMembers<'a>(&'a [u8]);

/// A member that has said that it is short of processor time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BusyMember {
    pub(crate) member: NodeHash,
    /// The time since the member said so.
    pub(crate) age: Duration,
    pub(crate) busy_for: Duration,
}

impl<'a> Extras<'a> {
    /// Finds the fields in a packet that has been decoded.
    pub(crate) fn of(packet: &'a [u8]) -> Extras<'a> {
        let mut found = Extras::default();
        let _ = read_fields("TidingsPacketPb", packet, |tag, value| {
            match (tag, value) {
                (tag::REFUSING, Value::Bytes(hashes)) => found.refusing = Refusing(hashes),
                (tag::BUSY_MS, Value::Varint(0)) => found.busy_for = None,
                (tag::BUSY_MS, Value::Varint(ms)) => found.busy_for = Some(Duration::from_millis(ms)),
                (tag::BUSY_MEMBERS, Value::Bytes(list)) => found.busy_members = BusyMembers(list),
                (tag::UNSYNCED, Value::Bytes(lead)) => {
                    found.unsynced = Some(Unsynced { lead: SyncedMember::decode(lead) })
                }
                (tag::BROADCAST_SUM, Value::Fixed64(sum)) => found.broadcast_sum = Some(sum),
                (tag::INFORMED, Value::Varint(flag)) => found.is_informed = flag != 0,
                _ => {}
            }
            Ok(())
        });
        found
    }

    /// Appends the fields to a packet. Busy members, and refusing ones beyond the first few, get only what is left of
    /// `room` bytes.
    pub(super) fn put(packet: &mut Vec<u8>, extras: &OutgoingExtras, room: usize) {
        let refusing = MAX_REFUSING.min(MIN_REFUSING + room.saturating_sub(packet.len()) / 8);
        packet.packed(tag::REFUSING, extras.refusing.iter().take(refusing).map(|node| node.0.to_le_bytes()));
        packet.uint(tag::BUSY_MS, extras.busy_for.map_or(0, |time| millis(time).max(1)));
        if let Some(Unsynced { lead }) = extras.unsynced {
            let lead = lead.map(SyncedMember::encode).unwrap_or_default();
            packet.head(tag::UNSYNCED, lead.len());
            packet.raw(&lead);
        }
        packet.fixed64(tag::BROADCAST_SUM, extras.broadcast_sum);
        packet.uint(tag::INFORMED, extras.is_informed);
        let fitting = room.saturating_sub(packet.len() + BUSY_HEAD) / BUSY_LEN;
        packet.packed(
            tag::BUSY_MEMBERS,
            extras.busy_members.iter().take(fitting.min(MAX_BUSY_MEMBERS)).map(BusyMember::encode),
        );
    }
}

/// The fields of a packet that this node sends; see [`Extras`].
#[derive(Clone, Debug, Default)]
pub(crate) struct OutgoingExtras {
    pub(crate) refusing: Vec<NodeHash>,
    pub(crate) busy_for: Option<Duration>,
    pub(crate) busy_members: Vec<BusyMember>,
    pub(crate) unsynced: Option<Unsynced>,
    pub(crate) broadcast_sum: Option<u64>,
    pub(crate) is_informed: bool,
}

impl SyncedMember {
    fn encode(self) -> Vec<u8> {
        let age_ms = u32::try_from(self.age_ms).unwrap_or(u32::MAX);
        [self.member.0.to_le_bytes().as_slice(), &age_ms.to_le_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<SyncedMember> {
        let (member, rest) = bytes.split_first_chunk()?;
        let age_ms = u32::from_le_bytes(*rest.first_chunk()?).into();
        Some(SyncedMember { member: NodeHash(u64::from_le_bytes(*member)), age_ms })
    }
}

impl Refusing<'_> {
    pub(crate) fn contains(self, node: NodeHash) -> bool {
        self.0.as_chunks().0.iter().take(MAX_REFUSING).any(|hash| *hash == node.0.to_le_bytes())
    }
}

impl BusyMembers<'_> {
    pub(crate) fn iter(self) -> impl Iterator<Item = BusyMember> {
        self.0.as_chunks::<BUSY_LEN>().0.iter().take(MAX_BUSY_MEMBERS).map(BusyMember::decode)
    }
}

impl BusyMember {
    fn encode(&self) -> [u8; BUSY_LEN] {
        let [a, b, c, d, e, f, g, h] = self.member.0.to_le_bytes();
        let [i, j] = u16::try_from(millis(self.age)).unwrap_or(u16::MAX).to_le_bytes();
        let [k, l, m, n] = u32::try_from(self.busy_for.as_secs()).unwrap_or(u32::MAX).to_le_bytes();
        [a, b, c, d, e, f, g, h, i, j, k, l, m, n]
    }

    fn decode(&[hash @ .., i, j, k, l, m, n]: &[u8; BUSY_LEN]) -> BusyMember {
        BusyMember {
            member: NodeHash(u64::from_le_bytes(hash)),
            age: Duration::from_millis(u16::from_le_bytes([i, j]).into()),
            busy_for: Duration::from_secs(u32::from_le_bytes([k, l, m, n]).into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsynced_survives_encoding_with_and_without_a_lead() {
        let lead = Some(SyncedMember { member: NodeHash(u64::MAX - 1), age_ms: 70_000 });
        for unsynced in [None, Some(Unsynced { lead: None }), Some(Unsynced { lead })] {
            let mut packet = Vec::new();
            Extras::put(&mut packet, &OutgoingExtras { unsynced, ..OutgoingExtras::default() }, 0);
            assert_eq!(Extras::of(&packet).unsynced, unsynced);
        }
    }

    #[test]
    fn only_a_packet_that_says_so_is_informed() {
        for (is_informed, len) in [(false, 0), (true, 3)] {
            let mut packet = Vec::new();
            Extras::put(&mut packet, &OutgoingExtras { is_informed, ..OutgoingExtras::default() }, 0);
            assert_eq!((Extras::of(&packet).is_informed, packet.len()), (is_informed, len));
        }
    }

    #[test]
    fn refusing_nodes_beyond_eight_need_room() {
        let extras = OutgoingExtras { refusing: (0..40).map(NodeHash).collect(), ..OutgoingExtras::default() };
        for (room, expected) in [(0, 8), (80, 18), (1_000, 32)] {
            let mut packet = Vec::new();
            Extras::put(&mut packet, &extras, room);
            let read = Extras::of(&packet).refusing;
            assert_eq!(extras.refusing.iter().filter(|node| read.contains(**node)).count(), expected);
        }
    }

    #[test]
    fn extras_round_trip_and_busy_list_fits_remaining_space() {
        let busy = |number| BusyMember {
            member: NodeHash(u64::MAX - number),
            age: Duration::from_millis(9_000 + number),
            busy_for: Duration::from_secs(100_000),
        };
        let busy_for = Some(Duration::from_millis(1_500));
        let extras = OutgoingExtras {
            refusing: [NodeHash(3)].into(),
            busy_for,
            busy_members: (0..20).map(busy).collect(),
            ..OutgoingExtras::default()
        };
        for (room, expected) in [(0, 0), (50, 2), (1_000, MAX_BUSY_MEMBERS)] {
            let mut packet = Vec::new();
            Extras::put(&mut packet, &extras, room);
            let read = Extras::of(&packet);
            assert!(read.refusing.contains(NodeHash(3)) && read.busy_for == busy_for);
            assert_eq!(read.busy_members.iter().collect::<Vec<_>>(), extras.busy_members[..expected]);
            assert!(expected == 0 || packet.len() <= room);
        }
    }
}
