//! Digests: creates them for a peer, fits them into a packet, and processes received ones entry by entry.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::{Address, NodeId, Run};
use crate::basics::identity::Proof;
use crate::basics::time::{Instant, Moment, millis};
use crate::config::Config;
use crate::config::limits::MAX_VERSION;
use crate::knowledge::Knowledge;
use crate::members::{Claimant, Env, Members, NodeReport, Peer, Provenance, Rank, ReportedVersions, UnlistedNode};
use crate::reconcile::Known;
use crate::status::event::EventKind;
use crate::status::snapshot::Liveness;
use crate::wire::aiocluster::size;
use crate::wire::aiocluster::{Digest, EncodedDigest, FRESH_MS, NodeDigest, Subject, Subjects};

use super::{Aiocluster, MAX_MEMBERS_FOR_EAGER_RELEASE, Sender, unmarked};

/// The most members that the first packet to an unproven address mentions.
const MAX_FIRST_DIGEST_MEMBERS: usize = 4;

/// The recipient of a digest: a known node, or only an address.
#[derive(Clone, Copy)]
pub(super) enum DigestRecipient<'a> {
    At(&'a Address),
    Node(&'a NodeId),
}

/// A lower bound on the bytes of a digest entry, which has a name, a host and a port.
const MIN_ENTRY_LEN: usize = 16;

/// Returns the size of a digest with two entries, each as long as this node's own entry can become.
pub(super) fn room_for_two(config: &Config) -> usize {
    let entry = NodeDigest {
        node_id: config.node_id.clone(),
        heartbeat: MAX_VERSION,
        last_gc_version: MAX_VERSION,
        max_version: MAX_VERSION,
        complete_version: Some(MAX_VERSION),
        run: Run::new(Run::END - 1),
        released_version: Some(MAX_VERSION),
        silence_ms: None,
    };
    size::digest_len(2 * size::node_digest_len(&entry), true)
}

/// Converts a silence to its digest form: rounded up, and omitted if it is short.
fn silence_ms(silence: Duration) -> Option<u64> {
    if silence > Duration::from_millis(FRESH_MS) { Some(millis(silence)) } else { None }
}

/// Builds the entry for a forgotten node, with the numbers that a Python relay showed for it.
fn unlisted_entry(unlisted: UnlistedNode<'_>) -> NodeDigest {
    NodeDigest {
        node_id: unlisted.id.clone(),
        heartbeat: unlisted.heartbeat,
        last_gc_version: unlisted.last_gc_version,
        max_version: unlisted.max_version,
        complete_version: None,
        run: None,
        released_version: None,
        silence_ms: None,
    }
}

/// Looks up a known id by its encoded form. Also returns whether it belongs to a member or to this node.
pub(crate) fn known_id(members: &Members, own: &NodeId, encoded: &[u8]) -> Option<(NodeId, Subject)> {
    if let Some((position, id)) = members.by_encoded(encoded) {
        return Some((id.clone(), Subject::Peer(position)));
    }
    if encoded == own.encoded() { Some((own.clone(), Subject::Reader)) } else { None }
}

impl NodeDigest {
    /// Returns the versions of the node that the entry's sender holds.
    pub(crate) fn known(&self) -> Known {
        Known::new(self.complete_version(), self.last_gc_version)
    }

    /// Converts the entry to a report for the members.
    #[inline]
    pub(crate) fn report(&self, sender: Sender<'_>) -> NodeReport<'_> {
        let provenance = sender.provenance_of(&self.node_id);
        let (said, unsaid) = match (provenance, self.silence_ms) {
            (Provenance::Own(_), _) => (Some(0), 0),
            (Provenance::Relay, Some(said)) => (Some(said), 0),
            (Provenance::Relay, None) => (Some(0), FRESH_MS),
            (Provenance::UnmarkedRelay, _) => (None, 0),
        };
        let allowance = Duration::from_millis(unsaid) + sender.transit;

        NodeReport {
            id: &self.node_id,
            // aiocluster peers know nothing of run numbers.
            run: if sender.is_marked() { self.run } else { None },
            provenance,
            written: sender.written,
            silence: said.map(|said| Duration::from_millis(said) + allowance),
            allowance,
            is_declared_live: false,
            heartbeat: self.heartbeat,
            versions: ReportedVersions {
                max: self.max_version,
                complete: self.complete_version(),
                last_gc: self.last_gc_version,
                released: self.released_version,
            },
        }
    }
}

/// Returns whether an entry is about this process, at an address that it advertised before.
fn is_former_self(own: &NodeId, run: Run, entry: &NodeDigest) -> bool {
    entry.run == Some(run)
        && entry.node_id.name_bytes() == own.name_bytes()
        && entry.node_id.generation_id() < own.generation_id()
}

/// Builds the entries of a digest for one reader at one time.
struct EntryBuilder<'a> {
    now: Instant,
    reader: DigestRecipient<'a>,
    /// Whether the reader could be any member, because none is known at its address. The address may be a seed's alias,
    /// for example.
    may_be_anyone: bool,
}

impl<'a> EntryBuilder<'a> {
    fn new(members: &Members, env: &Env<'_>, reader: DigestRecipient<'a>) -> EntryBuilder<'a> {
        let may_be_anyone = match reader {
            DigestRecipient::At(address) => members.at(address).next().is_none(),
            DigestRecipient::Node(_) => false,
        };
        EntryBuilder { now: env.now, reader, may_be_anyone }
    }

    /// Returns whether `id` is the reader.
    fn is_for(&self, id: &NodeId) -> bool {
        match self.reader {
            DigestRecipient::At(address) => id.gossip_advertise_addr() == address,
            DigestRecipient::Node(node) => id == node,
        }
    }

    /// Returns whether the reader is known and is not a tidings node.
    fn is_for_python(&self, members: &Members) -> bool {
        match self.reader {
            DigestRecipient::At(address) => members.at(address).any(|(_, peer)| !peer.is_marked()),
            DigestRecipient::Node(node) => members.get(node).is_some_and(|peer| !peer.is_marked()),
        }
    }

    /// Returns the reader if it is known, or the members at its address.
    fn readers<'m>(&self, members: &'m Members) -> impl Iterator<Item = (&'m NodeId, &'m Peer)> {
        let (at, node) = match self.reader {
            DigestRecipient::At(address) => (Some(members.at(address)), None),
            DigestRecipient::Node(node) => (None, members.get_full(node)),
        };
        at.into_iter().flatten().chain(node)
    }

    /// Returns the reader if digests for other peers no longer list it.
    fn unlisted_reader<'m>(&self, members: &'m Members) -> impl Iterator<Item = (&'m NodeId, &'m Peer)> {
        let node = match self.reader {
            DigestRecipient::Node(node) if !members.is_listed(node) => members.get_full(node),
            DigestRecipient::Node(_) | DigestRecipient::At(_) => None,
        };
        node.into_iter()
    }

    /// Builds a member's entry. The versions and the heartbeat that it shows depend on whether the member is the
    /// reader.
    #[inline]
    fn entry(&self, id: &NodeId, peer: &Peer) -> NodeDigest {
        let (max_version, complete_version) =
            unmarked::versions_to_show(peer, || self.may_be_anyone || self.is_for(id));
        // The tidings dialect relays no heartbeats, so after a switch each node has a different last heartbeat of a
        // dead member. Send 0, because a peer would take a higher one for a sign of life.
        let has_died = peer.has_ended() && peer.liveness() == Liveness::Dead && !self.is_for(id);
        NodeDigest {
            node_id: id.clone(),
            heartbeat: if has_died { 0 } else { peer.pulse.heartbeat() },
            last_gc_version: peer.last_gc_version,
            max_version,
            complete_version,
            run: peer.run(),
            released_version: peer.released_version(),
            silence_ms: silence_ms(peer.silence(self.now)),
        }
    }
}

/// Builds a claimant's entry. It shows the highest version heard of as held, so that peers do not send key-values
/// that do not count yet.
fn claimant_entry(claimant: &Claimant, at: Moment) -> NodeDigest {
    NodeDigest {
        node_id: claimant.id().clone(),
        heartbeat: claimant.pulse().heartbeat(),
        last_gc_version: 0,
        max_version: claimant.heard_version(),
        complete_version: None,
        run: claimant.run(),
        released_version: None,
        silence_ms: silence_ms(claimant.pulse().silence(at.now)),
    }
}

impl Aiocluster {
    pub(super) fn own_entry(&self, knowledge: &Knowledge) -> NodeDigest {
        let state = knowledge.own.state();
        NodeDigest {
            node_id: knowledge.config.node_id.clone(),
            heartbeat: knowledge.own.heartbeat,
            last_gc_version: state.last_gc_version(),
            max_version: state.max_version(),
            complete_version: None,
            run: Some(knowledge.run),
            released_version: self.released,
            silence_ms: None,
        }
    }

    /// Returns the full digest for `reader`, or `None` if it exceeds `room`. It has this node's own entry and those of
    /// all listed members. A reader that has long been dead still gets its own entry, which it needs if it restarted
    /// with the same generation. Claimants follow, and for a Python reader as many unlisted nodes as fit.
    pub(super) fn whole_digest(
        &self,
        knowledge: &mut Knowledge,
        at: Moment,
        reader: DigestRecipient<'_>,
        room: usize,
    ) -> Option<EncodedDigest> {
        let own_entry = self.own_entry(knowledge);
        let begin = knowledge.members.claimants_begin(&mut knowledge.random);
        let (members, env) = knowledge.members(at);
        if members.listed_len() * MIN_ENTRY_LEN > room {
            return None;
        }

        let builder = EntryBuilder::new(members, &env, reader);
        let mut digest = EncodedDigest::new(&own_entry, members.listed_len(), room);
        env.stats.work.visit(members.listed_len() + members.claimants_looked_at());
        for (id, peer) in builder.unlisted_reader(members).chain(members.listed()) {
            digest.push(&builder.entry(id, peer));
            if digest.len() > room {
                env.stats.work.touch(digest.len());
                return None;
            }
        }

        // Claimants must follow the current runs of their names.
        for claimant in members.claimants(&env, begin) {
            digest.push(&claimant_entry(claimant, at));
        }

        if builder.is_for_python(members) {
            let is_reader = |unlisted: &UnlistedNode<'_>| matches!(builder.reader, DigestRecipient::Node(node) if node == unlisted.id);
            for unlisted in members.unlisted_nodes().filter(|unlisted| !is_reader(unlisted)) {
                env.stats.work.visit(1);
                if !digest.push_within(&unlisted_entry(unlisted), room) {
                    break;
                }
            }
        }

        env.stats.work.touch(digest.len());
        if digest.len() <= room { Some(digest) } else { None }
    }

    /// Returns a partial digest for `reader` that fits `room`: this node's own entry, the reader's, and then the others
    /// by [`Rank`]. The order within a rank is random, so that each member has its turn. Emits `DigestTruncated` once,
    /// but not when a single large value has left less than the `usual` room.
    pub(super) fn cut_digest(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        reader: DigestRecipient<'_>,
        room: usize,
        usual: usize,
    ) -> EncodedDigest {
        let own_entry = self.own_entry(knowledge);
        // Draw from a copy of the generator while the members are borrowed.
        let mut random = knowledge.random.clone();
        let (members, env) = knowledge.members(at);

        let builder = EntryBuilder::new(members, &env, reader);
        let mut digest = EncodedDigest::new(&own_entry, members.listed_len(), room).into_partial();
        for (id, peer) in builder.readers(members) {
            digest.push_within(&builder.entry(id, peer), room);
        }

        let begin = members.claimants_begin(&mut random);
        let mut claimants: Vec<_> =
            members.claimants(&env, begin).map(|claimant| claimant_entry(claimant, at)).collect();
        let count = members.listed_len() + claimants.len() + 1;
        let mut looked_at = members.claimants_looked_at();

        'full: for rank in Rank::ALL {
            let mut drawn = 0;
            let of_rank = members.ranked_len(rank);
            loop {
                looked_at += 1;
                let waiting = if rank == Rank::Suspect { claimants.len() } else { 0 };
                let entry = if random.chance(waiting, of_rank - drawn + waiting) {
                    claimants.swap_remove(random.index(waiting))
                } else {
                    let Some((id, peer)) = members.draw(rank, drawn, &mut random) else { break };
                    drawn += 1;
                    if builder.is_for(id) {
                        continue;
                    }
                    builder.entry(id, peer)
                };
                if !digest.push_within(&entry, room) {
                    break 'full;
                }
            }
        }

        env.stats.work.visit(looked_at);
        env.stats.work.touch(digest.len());
        knowledge.random = random;
        self.report_truncation(knowledge, count.saturating_sub(digest.count()), room >= usual);
        digest
    }

    /// Returns the digest for an unproven address: this node's own entry, and those of the members that advertise the
    /// address.
    pub(super) fn first_digest(
        &self,
        knowledge: &mut Knowledge,
        at: Moment,
        to: &Address,
        room: usize,
    ) -> EncodedDigest {
        let own_entry = self.own_entry(knowledge);
        let (members, env) = knowledge.members(at);
        let builder = EntryBuilder::new(members, &env, DigestRecipient::At(to));
        let mut digest = EncodedDigest::new(&own_entry, MAX_FIRST_DIGEST_MEMBERS, room).into_partial();
        for (id, peer) in members.at(to).filter(|(id, _)| members.is_listed(id)).take(MAX_FIRST_DIGEST_MEMBERS) {
            digest.push_within(&builder.entry(id, peer), room);
        }
        digest
    }

    /// Counts a truncated digest. Emits `DigestTruncated` for the first one that had the usual room.
    fn report_truncation(&mut self, knowledge: &mut Knowledge, left_out: usize, had_usual_room: bool) {
        knowledge.stats.digests_truncated += 1;
        if had_usual_room && !self.digest_truncation_reported {
            self.digest_truncation_reported = true;
            let max_payload_size = knowledge.config.max_payload_size;
            knowledge.emit(EventKind::DigestTruncated { left_out, max_payload_size });
        }
    }

    /// Processes a digest: the nodes that it lists, their heartbeats, and the version of this node that the sender
    /// holds.
    pub(super) fn hear(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        digest: &Digest,
        subjects: &mut Subjects,
        sender: Sender<'_>,
    ) {
        let mut live_listed = 0;
        let mut is_name_taken = false;
        knowledge.stats.work.visit(digest.entries.len());
        knowledge.members.expect(subjects.strangers(), &knowledge.config);

        let run = knowledge.run;
        let (mut members, mut env) = knowledge.members_reported_by(at, sender.id, sender.source);
        for (number, entry) in digest.entries.iter().enumerate() {
            let mut report = entry.report(sender);
            match subjects.of_entry(number) {
                Subject::Peer(position) => {
                    live_listed += usize::from(members.is_live_at(position));
                    members.hear_of_peer(&mut env, position, &report);
                }
                Subject::Stranger if !is_former_self(&env.config.node_id, run, entry) => {
                    is_name_taken |= entry.node_id.name() == env.config.node_id.name();
                    if let Some(position) = members.hear_of_stranger(&mut env, &report) {
                        subjects.admitted(number, position);
                    }
                }
                // An entry about a former address of this process is about this node.
                Subject::Reader | Subject::Stranger => {
                    // After the current run of its name, this node is listed as a claimant, of which the sender holds
                    // nothing.
                    if is_name_taken && sender.is_marked() {
                        report.versions.complete = 0;
                    }
                    is_name_taken = true;
                    self.refute(knowledge, at, sender.id, &report);
                    (members, env) = knowledge.members_reported_by(at, sender.id, sender.source);
                }
            }
        }

        // Count only proved senders, not unsolicited packets: a flood of short digests would delay all deaths.
        if sender.proof > Proof::Presence {
            let live = if digest.partial { knowledge.members.live_len() } else { live_listed };
            knowledge.coverage.digest_heard(live_listed, live);
        }
        if sender.is_marked() && !digest.partial && sender.proof > Proof::Presence {
            knowledge.members.take_votes(sender.id, digest.entries.iter().map(|entry| &entry.node_id));
        }

        let of_me = subjects.entry_of_reader(digest);
        if of_me.is_some() || !digest.partial {
            let version = of_me.map_or(0, NodeDigest::complete_version);
            let own_version = knowledge.own.state().max_version();
            knowledge.members.hear_holding(sender.id, at.active, version, own_version);
        }

        if !sender.is_marked() {
            if of_me.is_some() {
                knowledge.own.keep_live_above_gc();
            }
            if knowledge.members.len() <= MAX_MEMBERS_FOR_EAGER_RELEASE {
                self.update_released(knowledge, at);
            }
        }
    }
}
