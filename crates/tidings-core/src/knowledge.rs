//! Everything that a node knows, independent of the dialect.

pub(crate) mod agreement;
pub(crate) mod catch_up;
pub(crate) mod claims;
pub(crate) mod confirmation;

use alloc::string::String;
use alloc::vec::Vec;

use crate::basics::id::hash::{NodeHash, hash_of};
use crate::basics::id::{NodeId, Run};
use crate::basics::rng::Random;
use crate::basics::time::{Instant, LastSeen, Moment};
use crate::config::settings::ReportedSettings;
use crate::config::{Config, Dialect};
use crate::exchange::Source;
use crate::health::{LocalHealth, Policy};
use crate::knowledge::agreement::Agreement;
use crate::knowledge::confirmation::{Confirmation, REPLICAS};
use crate::members::{Env, Members, Provenance};
use crate::messages::Messages;
use crate::pacer::{Handshake, Pacer};
use crate::state::{Claim, Complete, KeyChange, KeyValueUpdate, OwnState};
use crate::status::event::{EventKind, EventQueue};
use crate::status::snapshot::Liveness;
use crate::status::stats::Stats;
use crate::suspicion::{DigestCoverage, PhiDetector};
use crate::transport::pool::Pool;
use catch_up::CatchUp;
use claims::Claims;

/// How much more the readers of a node's events can take. See [`Node::set_event_room`](crate::Node::set_event_room).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub struct EventRoom {
    /// The number of events.
    pub events: usize,
    /// The bytes of their keys and values.
    pub bytes: usize,
}

/// All that a node knows.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Knowledge {
    #[cfg_attr(feature = "record", serde(with = "crate::config::reach::in_checkpoint"))]
    pub(crate) config: Config,
    /// This process's run number.
    pub(crate) run: Run,
    pub(crate) started_at: Instant,
    pub(crate) own: OwnState,
    pub(crate) members: Members,
    /// The hash seed, which keeps peers from choosing values that collide.
    pub(crate) hash_seed: u64,
    pub(crate) events: EventQueue,
    /// The number of rounds so far.
    pub(crate) rounds: u64,
    /// Counters. They affect no decision, so checkpoints omit them.
    #[cfg_attr(feature = "record", serde(skip))]
    pub(crate) stats: Stats,
    pub(crate) confirmation: Confirmation,
    pub(crate) random: Random,
    pub(crate) health: LocalHealth,
    pub(crate) coverage: DigestCoverage,
    /// Which dialect the cluster speaks.
    pub(crate) agreement: Agreement,
    /// Application messages between members.
    pub(crate) messages: Messages,
    /// The outcome of peers' claims about this node's own key-values.
    pub(crate) claims: Claims,
    pub(crate) pacer: Pacer,
    pub(crate) event_room: Option<EventRoom>,
    pub(crate) catch_up: CatchUp,
    pub(crate) pool: Pool,
}

impl Knowledge {
    pub(crate) fn new(config: Config, now: Instant, mut random: Random) -> Knowledge {
        let hash_seed = random.below(u64::MAX);
        let run = random.run();
        Knowledge {
            agreement: Agreement::default(),
            run,
            started_at: now,
            own: OwnState::default(),
            members: Members::new(hash_seed),
            hash_seed,
            events: EventQueue::default(),
            rounds: 0,
            stats: Stats::default(),
            confirmation: Confirmation::default(),
            random,
            health: LocalHealth::default(),
            coverage: DigestCoverage::default(),
            messages: Messages::default(),
            claims: Claims::default(),
            pacer: Pacer::default(),
            event_room: None,
            catch_up: CatchUp::new(),
            pool: Pool::default(),
            config,
        }
    }

    /// Returns what this node may do in its present condition.
    pub(crate) fn policy(&self, now: Instant) -> Policy<'_> {
        self.health.policy(now, &self.config)
    }

    /// Returns the members, and the context needed to change them.
    pub(crate) fn members(&mut self, at: Moment) -> (&mut Members, Env<'_>) {
        let detector = self.detector();
        let has_key = self.pacer.handshake == Handshake::Key;
        let saves_cpu = self.policy(at.now).saves_cpu();
        let Knowledge { members, config, events, stats, .. } = self;
        let source = Source::default();
        let speaker = None;
        (
            members,
            Env {
                now: at.now,
                active: at.active,
                detector,
                has_key,
                saves_cpu,
                source,
                speaker,
                config,
                events,
                stats,
            },
        )
    }

    /// Like `members`, for the reports in a message that `speaker` has sent from the host `source`.
    pub(crate) fn members_reported_by<'a>(
        &'a mut self,
        at: Moment,
        speaker: &'a NodeId,
        source: Source,
    ) -> (&'a mut Members, Env<'a>) {
        let (members, env) = self.members(at);
        (members, Env { source, speaker: Some(speaker), ..env })
    }

    /// Returns the hash of a node in this cluster.
    pub(crate) fn hash_of(&self, id: &NodeId) -> NodeHash {
        hash_of(&self.config.cluster_id, id)
    }

    /// Returns the dialect that this node speaks: that of its config, or else that of the cluster.
    pub(crate) fn dialect(&self) -> Dialect {
        self.config.dialect.unwrap_or(self.agreement.dialect())
    }

    /// Returns the time from which on this node fetches ended members, if it does. That may be before its clock began.
    pub(crate) fn ended_since(&self) -> Option<LastSeen> {
        let window = self.config.fetch_ended_within;
        (!window.is_zero()).then(|| LastSeen::reported(self.started_at, window))
    }

    /// Returns the part of its config that this node tells others.
    pub(crate) fn settings(&self) -> ReportedSettings {
        ReportedSettings::of(&self.config, self.dialect())
    }

    /// Returns the failure detector's current parameters, adjusted for local health and digest coverage.
    pub(crate) fn detector(&self) -> PhiDetector {
        PhiDetector::new(&self.config, self.health.heartbeat_failure_ratio()).with_coverage(self.coverage.share())
    }

    pub(crate) fn emit(&mut self, kind: EventKind) {
        self.events.push(kind, &self.config.limits, &mut self.stats);
    }

    /// Changes this node's own key-values, and emits the changes that users can see.
    pub(crate) fn change_own<T>(
        &mut self,
        at: Moment,
        change: impl FnOnce(&mut OwnState, &mut Vec<KeyChange>) -> T,
    ) -> T {
        let mut changes = Vec::new();
        let result = change(&mut self.own, &mut changes);
        if !changes.is_empty() {
            self.confirmation.wrote(at.now, self.own.state().max_version());
            let node = self.config.node_id.clone();
            self.members(at).1.emit_changes(&node, changes);
        }
        result
    }

    /// Returns the name to demand of the certificate at a peer's address. If the peer is not live, its name is demanded
    /// only half of the time: it may be gone for good, and its name would lock out a successor at that address.
    ///
    /// Protocol: `server-name`.
    pub(crate) fn demanded(&mut self, tls_name: Option<String>, is_live: bool) -> Option<String> {
        let tls_name = tls_name?;
        if is_live || self.random.chance(1, 2) { Some(tls_name) } else { None }
    }

    /// Records that `holder` has this node's key-values up to `version`.
    pub(crate) fn confirm_own(&mut self, at: Moment, holder: &NodeId, version: Complete) {
        self.confirmation.heard(at.now, version.0, &mut self.stats);
        self.confirmation.held_by(&self.members, holder, version);
    }

    /// Returns up to `MAX_COPIES` live members that have shown this node's key-values up to `version`.
    pub(crate) fn holders_of(&self, version: u64) -> impl Iterator<Item = &NodeId> {
        let holders = self.confirmation.live_holders(&self.members);
        holders.filter(move |(held, _)| *held >= Complete(version)).map(|(_, holder)| holder)
    }

    /// Returns the highest version of this node that `REPLICAS` live members hold, or all of them if there are fewer.
    /// With no live member, that is its latest.
    pub(crate) fn replicated_version(&self) -> u64 {
        let mut held = self.confirmation.live_holders(&self.members).map(|(Complete(version), _)| version);
        match self.members.with_liveness(Liveness::Live).take(REPLICAS).count().checked_sub(1) {
            Some(last) => held.nth(last).unwrap_or(0),
            None => self.own.state().max_version(),
        }
    }

    /// Deletes this node's values and collects its tombstones whose grace period is over. Called once per round. With
    /// `has_unmarked`, a collection is followed by [`OwnState::keep_live_above_gc`].
    pub(crate) fn collect_own(&mut self, at: Moment, has_unmarked: bool) {
        let grace = self.config.marked_for_deletion_grace_period;
        self.change_own(at, |own, changes| {
            if own.collect(at.now, grace, changes) && has_unmarked {
                own.keep_live_above_gc();
            }
        });
    }

    /// Refreshes the members that time out between rounds.
    pub(crate) fn refresh_due(&mut self, at: Moment) {
        let (members, mut env) = self.members(at);
        members.refresh_due(&mut env);
    }

    /// Applies a peer's delta for the owner `id`, and notes what the limits kept out. Drops the delta if it is about
    /// this node, an unknown node or another run, or if its versions are implausible and not the owner's proved word.
    pub(crate) fn apply_claim(
        &mut self,
        at: Moment,
        id: &NodeId,
        run: Option<Run>,
        claim: Claim,
        key_values: &[KeyValueUpdate],
        provenance: Provenance,
    ) {
        if *id == self.config.node_id {
            self.stats.own_deltas_rejected += 1;
            return;
        }

        let (members, mut env) = self.members(at);
        let found = members.position_of(id).and_then(|position| Some((position, members.at_position(position)?.1)));
        let Some((position, peer)) = found.filter(|(_, peer)| !peer.is_other_run(run)) else {
            self.stats.deltas_ignored += 1;
            return;
        };

        let last = key_values.last().map_or(0, |last| last.version);
        let highest = last.max(claim.as_of).max(claim.last_gc).max(claim.complete_to.unwrap_or(0));
        if !provenance.is_proved() && !peer.believes_delta(highest, &env) {
            self.stats.versions_refused += 1;
            return;
        }

        // If the sender is not proved and its delta may have holes, accept only versions that were reported before.
        // Otherwise the owner would never hear of a forged one.
        let may_lie = claim.complete_to.is_none() && !provenance.is_proved();
        let shown = if may_lie { peer.heard_version } else { u64::MAX };
        let key_values = &key_values[..key_values.partition_point(|update| update.version <= shown)];

        let complete_before = peer.complete_version;
        let Some(applied) = members.apply(&mut env, position, claim, key_values, provenance) else { return };
        let is_stuck = members.at_position(position).is_some_and(|(_, peer)| peer.complete_version == complete_before);
        let declined = if is_stuck { Some(claim.as_of) } else { None };
        members.note_excess(&mut env, id, applied.excess, declined);

        self.stats.deltas_ignored += u64::from(applied.ignored);
        self.stats.resets += u64::from(applied.reset);
        self.stats.key_values_applied += applied.taken;
        self.stats.entries_skipped += applied.over_limit;
    }
}
