//! Decides which ended members a group holds: a pure function of the members' past and the time.
//!
//! A *backend* is a member of the group other than this node. An *outage* begins when the last live backend ends.

use std::time::Duration;

use tidings_core::Instant;

use super::attendance::{Presence, Return};

/// Backends that end within this time of each other may have a common cause.
const COMMON_CAUSE_WINDOW: Duration = Duration::from_secs(60);
/// How long the others stay held after a backend has restarted. Operators start agents one by one.
const HOLD_AFTER_RESTART: Duration = Duration::from_secs(60);
/// How long they stay held after a backend has answered again. With gossip back, all that run answer within seconds.
const HOLD_AFTER_RECONNECT: Duration = Duration::from_secs(15);

/// The past of one present or former backend.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Past {
    pub(super) presence: Presence,
    /// When it stopped satisfying the condition, if it did so while it was live.
    pub(super) withdrew: Option<Instant>,
}

/// What the decision depends on, besides the backends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Situation {
    pub(super) now: Instant,
    /// Until when this node was a member of the group itself.
    pub(super) served_until: Instant,
    /// Set while this node is isolated.
    pub(super) isolation: Option<Isolation>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Isolation {
    pub(super) since: Instant,
    /// The latest sign of life of any backend.
    pub(super) last_answer: Instant,
}

/// Which endings a group does not believe yet.
#[derive(Debug)]
pub(super) struct Doubts {
    /// When the last new name joined. It has replaced the backends that had ended by then.
    latest_join: Instant,
    outage: Option<Outage>,
    /// Set while this node is isolated, but still lists a backend as live.
    isolation: Option<Isolation>,
}

#[derive(Clone, Copy, Debug)]
struct Outage {
    /// The range of endings that belong to the outage.
    first: Instant,
    last: Instant,
    /// When it is over, once backends return.
    over: Instant,
}

enum Step {
    Withdrew,
    Ended { onset: Instant },
    Returned(Return),
}

impl Doubts {
    pub(super) fn new(backends: &[&Past], situation: Situation) -> Doubts {
        let latest_join = backends.iter().map(|past| past.presence.joined).max().unwrap_or_default();

        // In a pair, a kill and a rejecting firewall look the same. A node that serves can do without one backend.
        let needed = |outage: &Outage| if situation.served_until >= outage.last { 2 } else { 1 };
        let outage = last_outage(backends, latest_join)
            .filter(|outage| situation.now < outage.over && outage.count_affected(backends) >= needed(outage));

        let has_live = backends.iter().any(|past| past.withdrew.is_none() && past.presence.ended().is_none());
        Doubts { latest_join, outage, isolation: if has_live { situation.isolation } else { None } }
    }

    /// Returns whether an ending at this time belongs to an outage that is not over.
    pub(super) fn is_in_outage(&self, ended: Instant) -> bool {
        self.outage.is_some_and(|outage| outage.covers(ended))
    }

    /// Returns when the outage will be over, unless further backends end or return.
    pub(super) fn outage_over_at(&self) -> Instant {
        self.outage.map_or(Instant::FAR_FUTURE, |outage| outage.over)
    }

    /// Returns whether a death at this time waits for an answer from another backend. Without one, this node may be
    /// cut off and still finding out.
    pub(super) fn awaits_answer(&self, died: Instant) -> bool {
        let Some(Isolation { since, last_answer }) = self.isolation else { return false };
        died > last_answer && died >= self.latest_join.max(since - COMMON_CAUSE_WINDOW)
    }
}

impl Outage {
    fn covers(&self, ended: Instant) -> bool {
        (self.first..=self.last).contains(&ended)
    }

    fn count_affected(&self, backends: &[&Past]) -> usize {
        backends.iter().filter(|past| past.presence.absences.iter().any(|absence| self.covers(absence.since))).count()
    }
}

/// Replays the backends' past, and returns the latest outage.
///
/// Each backend counts as live before it joined, so a new name cancels all earlier outages.
fn last_outage(backends: &[&Past], latest_join: Instant) -> Option<Outage> {
    let mut live = backends.len();
    let mut outage: Option<Outage> = None;

    for (at, step) in steps(backends) {
        outage = outage.filter(|outage| at < outage.over);
        match step {
            Step::Withdrew => live -= 1,
            Step::Ended { onset } => {
                live -= 1;
                if live == 0 {
                    // A link that flaps continues the outage, or only the backends that got through would be held.
                    let first = outage.map_or(latest_join.max(onset - COMMON_CAUSE_WINDOW), |old| old.first);
                    outage = Some(Outage { first, last: at, over: Instant::FAR_FUTURE });
                }
            }
            Step::Returned(Return { is_restart, .. }) => {
                live += 1;
                if let Some(outage) = &mut outage {
                    outage.over = at + if is_restart { HOLD_AFTER_RESTART } else { HOLD_AFTER_RECONNECT };
                }
            }
        }
    }
    outage
}

/// Returns all that happened to the backends while they were in the group, in order.
fn steps(backends: &[&Past]) -> Vec<(Instant, Step)> {
    let mut steps = Vec::new();
    for Past { presence, withdrew } in backends {
        let until = withdrew.unwrap_or(Instant::FAR_FUTURE);
        let mut is_live = true;
        for absence in presence.absences.iter().take_while(|absence| absence.since < until) {
            steps.push((absence.since, Step::Ended { onset: absence.onset }));
            let returned = absence.returned.filter(|returned| returned.at <= until);
            steps.extend(returned.map(|returned| (returned.at, Step::Returned(returned))));
            is_live = returned.is_some();
        }
        if is_live && withdrew.is_some() {
            steps.push((until, Step::Withdrew));
        }
    }

    // The sort is stable, so each backend's steps stay in order.
    steps.sort_by_key(|(at, _)| *at);
    steps
}

#[cfg(test)]
mod tests {
    use super::super::attendance::Absence;
    use super::*;

    #[test]
    fn new_name_ends_the_wait_for_an_answer_even_if_its_sign_of_life_is_older() {
        let at = |seconds| Instant::ZERO + Duration::from_secs(seconds);
        let backend = |joined, absences| Past { presence: Presence { joined, absences }, withdrew: None };
        let died = at(84);
        let dead = backend(at(0), vec![Absence { since: died, onset: died, returned: None }]);
        let isolation = Some(Isolation { since: at(85), last_answer: at(83) });
        let situation = Situation { now: at(88), served_until: Instant::ZERO, isolation };

        let awaits_beside = |live: Past| Doubts::new(&[&dead, &live], situation).awaits_answer(died);
        assert!(awaits_beside(backend(at(0), Vec::new())));
        assert!(!awaits_beside(backend(at(87), Vec::new())));
    }
}
