//! The dialect `aiocluster`: creates and processes the contents of Syn, SynAck and Ack.
//!
//! ```text
//! initiator                     responder
//!     | -- Syn: digest ------------> |   hears the initiator's digest
//!     | <-- SynAck: digest, delta -- |   sends its own, and what the initiator lacks
//!     | -- Ack: delta -------------> |   takes what it lacks
//! ```

use alloc::vec::Vec;

use bytes::Bytes;

use crate::basics::id::Address;
use crate::basics::protobuf::Fields;
use crate::basics::time::{Instant, Moment};
use crate::config::settings::ReportedSettings;
use crate::config::{Config, Dialect};
use crate::knowledge::Knowledge;
use crate::reconcile::{Budget, Delta, Known, Lengths, News, NodeDelta, Packed, news_of, pack};
use crate::state::{LEFT_KEY, ValueStatus};
use crate::status::snapshot::Liveness;
use crate::wire::aiocluster::size::{self, Sizes};
use crate::wire::aiocluster::{Digest, EncodedDigest, Envelope, NodeDigest, Outgoing, Subjects};
use crate::wire::claim::DialectClaim;

mod digest;
mod refute;
pub(crate) mod round;
mod sender;
pub(crate) mod unmarked;

use digest::DigestRecipient;
pub(crate) use digest::known_id;
use digest::room_for_two;
pub(crate) use sender::{PROTOCOL_REVISION, Sender};

/// The most members absent from a digest to examine for one delta, beyond the digest's length. The next delta examines
/// others.
const MAX_UNLISTED_SCANNED: usize = 1_024;

/// In a cluster larger than this, the released version is updated once per round, not for each packet from an unmarked
/// peer.
const MAX_MEMBERS_FOR_EAGER_RELEASE: usize = 1_024;

/// A received digest, and the nodes that its entries are about.
pub(crate) struct ReceivedDigest<'a> {
    pub(crate) digest: &'a Digest,
    pub(crate) subjects: Subjects,
}

/// The state that the aiocluster dialect keeps in addition to `Knowledge`.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Aiocluster {
    /// The version up to which this node's key-values may be sent to unmarked peers. `None` means no bound.
    released: Option<u64>,
    digest_truncation_reported: bool,
    /// When this node last moved its heartbeat past a claim.
    stepped_at: Option<Instant>,
}

impl Aiocluster {
    /// Builds the Syn for the address `to`. Unless the address `is_proven`, the Syn does not list the other members,
    /// because the node there may be invented.
    pub(crate) fn syn(&mut self, knowledge: &mut Knowledge, at: Moment, to: &Address, is_proven: bool) -> Bytes {
        let room = room(knowledge, Outgoing::Syn(&EncodedDigest::default()));
        if !is_proven {
            let digest = self.first_digest(knowledge, at, to, room);
            return packet(knowledge, at, Outgoing::Syn(&digest));
        }
        let whole = self.whole_digest(knowledge, at, DigestRecipient::At(to), room);
        let digest = whole.unwrap_or_else(|| self.cut_digest(knowledge, at, DigestRecipient::At(to), room, room));
        packet(knowledge, at, Outgoing::Syn(&digest))
    }

    /// Handles a Syn and returns the SynAck.
    pub(crate) fn answer_syn(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        digest: &Digest,
        mut subjects: Subjects,
        sender: Sender<'_>,
    ) -> Bytes {
        self.hear(knowledge, at, digest, &mut subjects, sender);

        let room = room_in_syn_ack(knowledge);
        let reader = DigestRecipient::Node(sender.id);
        let whole = self.whole_digest(knowledge, at, reader, room);

        // If digest and delta do not both fit, each gets its share. A larger value may take all the room except this
        // node's own entry, because a node that is never dialled receives key-values only in SynAcks.
        let delta_part = if sender.is_marked() { room / 2 } else { room / unmarked::DELTA_SHARE_DIVISOR };
        let own_entry = size::node_digest_len(&self.own_entry(knowledge));
        let budget = Budget {
            usual: whole.as_ref().map_or(0, |whole| room - whole.len()).max(delta_part),
            single: room.saturating_sub(size::digest_len(own_entry, true)),
        };
        let Packed { delta, len, .. } = self.delta(knowledge, at, digest, &subjects, sender, budget);

        let left = room.saturating_sub(len);
        let whole = whole.filter(|whole| whole.len() <= left);
        let own_digest = whole.unwrap_or_else(|| self.cut_digest(knowledge, at, reader, left, room - delta_part));
        packet(knowledge, at, Outgoing::SynAck(&own_digest, &delta))
    }

    /// Handles the SynAck from `dialled`. Returns the Ack, and this node's own version if the peer is up to date with
    /// it after the Ack.
    pub(crate) fn answer_syn_ack(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        dialled: &Address,
        ReceivedDigest { digest, mut subjects }: ReceivedDigest<'_>,
        delta: &Delta,
        sender: Sender<'_>,
    ) -> (Bytes, Option<u64>) {
        self.hear(knowledge, at, digest, &mut subjects, sender);
        apply(knowledge, at, delta, sender);
        if let Some((owner, claim)) = unmarked::claim_of_silence(dialled, digest, delta, sender) {
            knowledge.apply_claim(at, owner, None, claim, &[], sender.provenance_of(owner));
        }

        let room = room(knowledge, Outgoing::Ack(&Delta::default()));
        let budget = Budget::of(room);
        let Packed { delta, .. } = self.delta(knowledge, at, digest, &subjects, sender, budget);

        let own_id = &knowledge.config.node_id;
        let own_version = knowledge.own.state().max_version();
        let is_complete_delta = |own: &NodeDelta| own.node_id == *own_id && own.max_version == Some(own_version);
        let knew = |entry: &NodeDigest| entry.complete_version() >= own_version;
        let is_up_to_date =
            delta.node_deltas.iter().any(is_complete_delta) || subjects.entry_of_reader(digest).is_some_and(knew);
        let held_version = if is_up_to_date { Some(own_version) } else { None };
        (packet(knowledge, at, Outgoing::Ack(&delta)), held_version)
    }

    /// Builds a SynAck that only introduces this node.
    pub(crate) fn introduction(&mut self, knowledge: &mut Knowledge, at: Moment) -> Bytes {
        let digest = EncodedDigest::new(&self.own_entry(knowledge), 0, 0).into_partial();
        packet(knowledge, at, Outgoing::SynAck(&digest, &Delta::default()))
    }

    pub(crate) fn bad_cluster(&mut self, knowledge: &mut Knowledge, at: Moment) -> Bytes {
        packet(knowledge, at, Outgoing::BadCluster)
    }

    /// Expires grace periods, refreshes every member, and forgets those that are due. Called once per
    /// round.
    pub(crate) fn maintain(&mut self, knowledge: &mut Knowledge, at: Moment) {
        knowledge.collect_own(at, unmarked::has_unmarked(&knowledge.members));
        let (members, mut env) = knowledge.members(at);
        members.refresh_all(&mut env);
        self.update_released(knowledge, at);
    }

    /// Gives every live key of this node a new version, so that it is news to everybody. Returns how many there were.
    pub(crate) fn republish(&mut self, knowledge: &mut Knowledge, at: Moment) -> usize {
        let count = knowledge.own.republish();
        self.update_released(knowledge, at);
        count
    }

    /// Recomputes the version up to which unmarked peers may be sent this node's key-values.
    fn update_released(&mut self, knowledge: &mut Knowledge, at: Moment) {
        let Knowledge { own, members, config, stats, .. } = knowledge;
        self.released = unmarked::version_to_release(own.state(), members, at.active, config);
        stats.work.visit(members.len());
    }

    /// Returns the key-values that the sender of `digest` lacks, packed into `budget`.
    fn delta(
        &self,
        knowledge: &mut Knowledge,
        at: Moment,
        digest: &Digest,
        subjects: &Subjects,
        reader: Sender<'_>,
        budget: Budget,
    ) -> Packed {
        let Knowledge { config, run, own, members, random, stats, .. } = knowledge;

        // A node that is absent from a full digest is unknown to the peer. One that is absent from a partial digest was
        // just not asked about.
        let of_own = subjects.entry_of_reader(digest);
        // The reader knows another run under this node's id, and accepts nothing from this run until it learns better.
        let knows_other = of_own.is_some_and(|entry| entry.run.is_some_and(|known| known != *run));
        let known_of_own = of_own.map(NodeDigest::known);
        let mut news: Vec<News<'_>> = Vec::new();
        if (!digest.partial || known_of_own.is_some()) && !knows_other {
            let own = news_of(&config.node_id, Some(*run), own.state(), known_of_own);
            news.extend(own.and_then(|own| news_for(reader, own, known_of_own, self.released, true)));
        }

        let listed = digest.entries.iter().enumerate().filter_map(|(number, entry)| {
            let (id, peer) = members.at_position(subjects.of_entry(number).position()?)?;
            Some((id, peer, Some(entry)))
        });
        // If there are too many, start at a random member so that each has its turn.
        let max_unlisted = if digest.partial { 0 } else { digest.entries.len() + MAX_UNLISTED_SCANNED };
        let begin = if members.stateful_len() > max_unlisted { random.index(members.stateful_len()) } else { 0 };
        let unlisted =
            members.stateful_from(begin).take(max_unlisted).filter(|(position, ..)| !subjects.has_peer(*position));
        let mut looked_at = 0;
        for (id, peer, entry) in listed.chain(unlisted.map(|(_, id, peer)| (id, peer, None))) {
            looked_at += 1;
            // If the reader knows a different run of a member, it cannot use this node's key-values, and its versions
            // are irrelevant.
            if entry.is_some_and(|entry| entry.node_id != *id || peer.is_other_run(entry.run)) {
                continue;
            }
            let known = entry.map(NodeDigest::known);
            if known.is_some_and(|known| peer.has_nothing_above(known))
                || peer.is_scheduled_for_deletion(at.now, config)
            {
                continue;
            }
            // Never send the reader its own key-values.
            if id != reader.id
                && let Some(of_peer) = news_of(id, peer.run(), &peer.state, known)
            {
                let released = if peer.liveness() == Liveness::Live { peer.released_version() } else { None };
                news.extend(news_for(reader, of_peer, known, released, false));
            }
        }

        let packed = pack(&news, budget, &Sizes, random);
        stats.work.visit(looked_at + members.stateful_len().min(max_unlisted));
        stats.work += packed.work;
        stats.deltas_truncated += packed.truncated;
        packed
    }
}

/// Returns the part of `news` that `reader` may be sent. A tidings node may be sent all of it.
fn news_for<'a>(
    reader: Sender<'_>,
    news: News<'a>,
    known: Option<Known>,
    released: Option<u64>,
    is_owner: bool,
) -> Option<News<'a>> {
    if reader.is_marked() { Some(news) } else { unmarked::bound_news(news, known, released, is_owner) }
}

/// Applies the delta of a SynAck or an Ack.
pub(crate) fn apply(knowledge: &mut Knowledge, at: Moment, delta: &Delta, sender: Sender<'_>) {
    for node_delta in &delta.node_deltas {
        knowledge.stats.work.visit(1 + node_delta.key_values.len());
        let id = &node_delta.node_id;
        let run = node_delta.run;
        let mut claim = unmarked::claim_of(node_delta, sender);
        let provenance = sender.provenance_of(id);
        let mut key_values = &*node_delta.key_values;

        // While the cluster speaks the tidings dialect, no heartbeat would expose a forged farewell, so an unproved one
        // is dropped. A node that really leaves says so in that dialect.
        if !provenance.is_proved()
            && let Some(farewell) = key_values.iter().position(|update| *update.key == *LEFT_KEY)
            && knowledge.members.get(id).is_some_and(|peer| peer.pulse.is_by_verdict())
        {
            key_values = &key_values[..farewell];
            claim.complete_to = None;
        }
        knowledge.apply_claim(at, id, run, claim, key_values, provenance);
    }
}

/// Encodes `message` and counts it as sent. Only a Syn or SynAck carries this node's settings and dialect claim.
fn packet(knowledge: &mut Knowledge, at: Moment, message: Outgoing<'_>) -> Bytes {
    let introduces_self = matches!(message, Outgoing::Syn(_) | Outgoing::SynAck(..));
    let settings = if introduces_self { knowledge.settings() } else { ReportedSettings::default() };
    let speaks_tidings = knowledge.config.dialect != Some(Dialect::Aiocluster);
    let dialect = if introduces_self && speaks_tidings { Some(knowledge.agreement.claim(at.now)) } else { None };
    knowledge.stats.packets_sent.count(message.kind());
    let bytes = Bytes::from(envelope(&knowledge.config, message, settings, dialect).to_vec());
    let stats = &mut knowledge.stats;
    stats.work.touch(bytes.len());
    stats.bytes_sent += bytes.len() as u64;
    stats.max_packet_bytes_sent = stats.max_packet_bytes_sent.max(bytes.len() as u64);
    bytes
}

fn envelope<'a>(
    config: &'a Config,
    message: Outgoing<'a>,
    settings: ReportedSettings,
    dialect: Option<DialectClaim>,
) -> Envelope<'a> {
    Envelope { cluster_id: &config.cluster_id, message, protocol_revision: PROTOCOL_REVISION, settings, dialect }
}

/// Returns the length of a packet around an `empty` message, with all length prefixes at their longest.
fn envelope_len(config: &Config, settings: ReportedSettings, empty: Outgoing<'_>) -> usize {
    let dialect = if config.speaks_tidings() { Some(DialectClaim::LONGEST) } else { None };
    envelope(config, empty, settings, dialect).body_len() + size::MAX_PREFIX_GROWTH
}

/// Returns the room for digest and delta in a packet with a message of this kind.
fn room(knowledge: &Knowledge, empty: Outgoing<'_>) -> usize {
    knowledge.config.max_payload_size.saturating_sub(envelope_len(&knowledge.config, knowledge.settings(), empty))
}

fn room_in_syn_ack(knowledge: &Knowledge) -> usize {
    room(knowledge, Outgoing::SynAck(&EncodedDigest::default(), &Delta::default()))
}

/// Returns the minimum `max_payload_size`. A digest must hold this node's own entry and another of the same length, or
/// this node could never ask about a member.
pub(crate) fn smallest_payload(config: &Config) -> usize {
    let settings = ReportedSettings::of(config, Dialect::Aiocluster);
    let envelope = envelope_len(config, settings, Outgoing::SynAck(&EncodedDigest::default(), &Delta::default()));
    (envelope + room_for_two(config)).max(512)
}

/// Returns the size of the largest packet that must be able to carry this key-value of this node: a SynAck whose digest
/// has the entries of sender and reader. An unreachable member receives key-values only in SynAcks.
pub(crate) fn packet_len_with(knowledge: &Knowledge, key: &str, value: &str) -> usize {
    let max = u64::MAX >> 1;
    let header = NodeDelta {
        node_id: knowledge.config.node_id.clone(),
        from_version_excluded: max,
        last_gc_version: max,
        key_values: Vec::new(),
        max_version: Some(max),
        sender_complete_version: Some(max),
        run: Some(knowledge.run),
    };
    let key_value = Sizes.key_value_len(key, value, max, ValueStatus::DeleteAfterTtl);
    let delta = Sizes.node_delta_len(Sizes.node_delta_header_len(&header), key_value);
    let envelope = knowledge.config.max_payload_size - room_in_syn_ack(knowledge);
    envelope + room_for_two(&knowledge.config) + delta
}

#[cfg(test)]
mod tests;
