//! Everything that a node knows, independent of the dialect.

pub(crate) mod claims;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::agreement::Agreement;
use crate::config::Config;
use crate::confirmation::Confirmation;
use crate::event::{EventKind, EventQueue};
use crate::exchange::Source;
use crate::id::{NodeId, Run};
use crate::members::{Env, Members, Word};
use crate::messages::Messages;
use crate::rng::Random;
use crate::settings::Settings;
use crate::state::{Claim, KeyChange, KeyValueUpdate, OwnState};
use crate::stats::Stats;
use crate::suspicion::{Detector, DigestCoverage, LocalHealth};
use crate::time::Moment;
use claims::Claims;

/// All that a node knows.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Knowledge {
    pub(crate) config: Config,
    pub(crate) cluster_id: Arc<str>,
    /// What it tells others of its config.
    pub(crate) settings: Settings,
    /// Which process this is.
    pub(crate) run: Run,
    pub(crate) own: OwnState,
    pub(crate) members: Members,
    /// Keeps peers from choosing what collides.
    pub(crate) hash_seed: u64,
    /// Where what is heard now comes from.
    pub(crate) source: Source,
    /// Who says it, once that is known.
    pub(crate) speaker: Option<NodeId>,
    pub(crate) events: EventQueue,
    /// How many rounds it has had, up to some.
    pub(crate) first_rounds: u8,
    /// See [`Node::detect_refusals`](crate::Node::detect_refusals).
    pub(crate) detects_refusals: bool,
    /// They decide nothing, so a checkpoint goes without.
    #[cfg_attr(feature = "record", serde(skip))]
    pub(crate) stats: Stats,
    pub(crate) confirmation: Confirmation,
    pub(crate) random: Random,
    pub(crate) health: LocalHealth,
    pub(crate) coverage: DigestCoverage,
    /// Which dialect the cluster speaks.
    pub(crate) agreement: Agreement,
    /// What users send to each other.
    pub(crate) messages: Messages,
    /// What peers claimed to hold of its own key-values.
    pub(crate) claims: Claims,
}

impl Knowledge {
    pub(crate) fn new(config: Config, mut random: Random) -> Knowledge {
        let agreement = Agreement::new(config.dialect);
        let hash_seed = random.below(u64::MAX);
        let run = random.run();
        Knowledge {
            cluster_id: Arc::from(config.cluster_id.as_str()),
            settings: Settings::of(&config, agreement.dialect()),
            agreement,
            run,
            own: OwnState::default(),
            members: Members::new(config.node_id.clone(), hash_seed),
            hash_seed,
            source: Source::default(),
            speaker: None,
            events: EventQueue::new(&config.limits),
            first_rounds: 0,
            detects_refusals: false,
            stats: Stats::default(),
            confirmation: Confirmation::default(),
            random,
            health: LocalHealth::default(),
            coverage: DigestCoverage::default(),
            messages: Messages::default(),
            claims: Claims::default(),
            config,
        }
    }

    /// The members beside what a change of them needs.
    pub(crate) fn members(&mut self, at: Moment) -> (&mut Members, Env<'_>) {
        let detector = self.detector();
        let Knowledge { members, config, events, stats, source, speaker, .. } = self;
        let (source, speaker) = (*source, speaker.as_ref());
        (members, Env { now: at.now, active: at.active, detector, source, speaker, config, events, stats })
    }

    /// What the others' silence is held against now.
    pub(crate) fn detector(&self) -> Detector {
        Detector::new(&self.config, self.health.failure_ratio()).with_coverage(self.coverage.share())
    }

    pub(crate) fn emit(&mut self, kind: EventKind) {
        self.events.push(kind, &mut self.stats);
    }

    pub(crate) fn emit_own_changes(&mut self, at: Moment, changes: Vec<KeyChange>) {
        if !changes.is_empty() {
            self.confirmation.wrote(at.now, self.own.state().max_version());
        }
        let node = self.config.node_id.clone();
        let (_, mut env) = self.members(at);
        env.emit_changes(&node, changes);
    }

    /// The name that the certificate at a peer's address has to hold. Whoever was there may have gone for good, and its
    /// certificate with it: a name that nobody there shows would keep out its successor. So it is not always demanded.
    pub(crate) fn demanded(&mut self, tls_name: Option<String>, is_live: bool) -> Option<String> {
        tls_name.filter(|_| is_live || self.random.chance(1, 2))
    }

    /// Another node has this node's key-values up to this version.
    pub(crate) fn own_is_confirmed(&mut self, at: Moment, version: u64) {
        self.confirmation.heard(at.now, version, &mut self.stats);
    }

    /// Deletes the own keys whose lifetime is over.
    pub(crate) fn expire_lifetimes(&mut self, at: Moment) {
        let mut changes = Vec::new();
        self.own.expire_lifetimes(at.now, &mut changes);
        self.emit_own_changes(at, changes);
    }

    /// Between rounds: looks at the nodes whose silence is too long by now.
    pub(crate) fn refresh_due(&mut self, at: Moment) {
        let (members, mut env) = self.members(at);
        members.refresh_due(&mut env);
    }

    /// Takes in what a peer says of the key-values of one other node. True: some of it is over a limit here.
    pub(crate) fn apply_claim(
        &mut self,
        at: Moment,
        id: &NodeId,
        run: Option<Run>,
        claim: Claim,
        key_values: &[KeyValueUpdate],
        word: Word,
    ) -> bool {
        let (members, mut env) = self.members(at);
        let found = members.position_of(id).and_then(|position| Some((position, members.at_position(position)?.1)));
        let Some((position, peer)) = found.filter(|(_, peer)| !peer.is_other_run(run)) else {
            self.stats.deltas_ignored += 1;
            return false;
        };
        let last = key_values.last().map_or(0, |last| last.version);
        let highest = last.max(claim.as_of).max(claim.last_gc).max(claim.complete_to.unwrap_or(0));
        if !word.is_proved() && !peer.believes_delta(highest, &env) {
            self.stats.versions_refused += 1;
            return false;
        }
        // Who may have holes tells of nothing that it has not shown before: else the owner would never hear of a lie.
        let may_lie = claim.complete_to.is_none() && !word.is_proved();
        let shown = if may_lie { peer.heard_version } else { u64::MAX };
        let key_values = &key_values[..key_values.partition_point(|update| update.version <= shown)];
        let Some(applied) = members.apply(&mut env, position, claim, key_values, word) else { return false };
        self.stats.deltas_ignored += u64::from(applied.ignored);
        self.stats.resets += u64::from(applied.reset);
        self.stats.key_values_applied += applied.taken;
        self.stats.entries_skipped += applied.over_limit;
        applied.over_limit > 0
    }
}
