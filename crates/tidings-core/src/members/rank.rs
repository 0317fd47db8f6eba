//! Ranks members by importance, for packets that cannot list all of them.

use crate::members::{Env, Peer};
use crate::status::snapshot::Liveness;

/// How important it is to tell others about a node, most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// Live, and its heartbeat has just risen here, or this node lacks some of its key-values.
    News,
    /// Live, without a recent heartbeat.
    Live,
    /// Recently died or left, or is a claimant.
    Suspect,
    /// Ended long ago, or was never live here.
    Rest,
}

impl Rank {
    pub(crate) const COUNT: usize = 4;

    /// All ranks, most important first.
    pub(crate) const ALL: [Rank; Rank::COUNT] = [Rank::News, Rank::Live, Rank::Suspect, Rank::Rest];
}

/// For how many rounds a heartbeat counts as news.
const NEWS_ROUNDS: u32 = 2;

/// How long a death or farewell counts as recent, in multiples of `max_interval`.
const SUSPECT_INTERVALS: u32 = 3;

impl Peer {
    /// Returns how important it is to tell others about the peer.
    pub(crate) fn rank(&self, env: &Env<'_>) -> Rank {
        if self.liveness() == Liveness::Live {
            let news = env.config.gossip_interval * NEWS_ROUNDS;
            let is_news = self.pulse.last_beat().is_some_and(|at| env.active <= at + news);
            // Peers send key-values only for the members that a partial digest lists. A member that has left no longer
            // beats, so its farewell would never be asked for.
            let is_behind = self.heard_version > self.complete_version;
            return if is_news || is_behind { Rank::News } else { Rank::Live };
        }
        let is_suspect = self.was_live() && env.now <= self.since() + env.config.max_interval() * SUSPECT_INTERVALS;
        if is_suspect { Rank::Suspect } else { Rank::Rest }
    }
}
