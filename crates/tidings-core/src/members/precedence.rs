//! Decides which of two processes with the same name counts as the member.
//!
//! A member restarts, and reports about its old and its new process arrive in any order. Or two hosts use one name by
//! mistake. Each process is a *run*: this node lists the *current run*, and ignores the other, the *claimant*, until
//! this rule lets it take over. The rule considers who reports the claimant, and whether the current run is still
//! alive.
//!
//! Runs are ordered by one rule, [`is_dated_since`]; see "Runs of a name" in docs/protocol.md. [`weigh`] and [`rule`]
//! decide the rest: runs overlap in deploys and conflicts, and aiocluster's relays give no dates.

use crate::basics::id::{NodeId, Run};
use crate::basics::identity::Proof;
use crate::basics::time::{Instant, LastSeen};
use crate::members::{Env, NodeReport};

/// Whether a report is first-hand or relayed, and by whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Provenance {
    /// The node itself, in a direct exchange.
    Own(Proof),
    /// Another tidings node.
    Relay,
    /// An aiocluster node, about another node.
    UnmarkedRelay,
}

impl Provenance {
    /// Returns whether the report comes from the node itself, with proof. Only such a report may lower known values.
    ///
    /// Protocol: `proof`.
    pub(crate) fn is_proved(self) -> bool {
        matches!(self, Provenance::Own(Proof::Address | Proof::Certificate))
    }

    /// Returns whether the report is trusted beyond its heartbeat: it comes from a tidings node or the node itself.
    pub(crate) fn is_trusted(self) -> bool {
        self != Provenance::UnmarkedRelay
    }
}

/// What is known about the current run or the claimant.
#[derive(Clone, Copy, Debug)]
pub(super) struct Standing<'a> {
    pub(super) id: &'a NodeId,
    pub(super) run: Option<Run>,
    /// Whether the run shows signs of life.
    pub(super) beats: bool,
    pub(super) seen: LastSeen,
    /// The run's recent proof that it is running, if any.
    pub(super) proof: Option<Proof>,
}

/// The history of the contest between current run and claimant.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct History {
    /// The claimant held the name before, and the current run has taken its place.
    pub(super) was_replaced: bool,
    /// Other nodes report the current run as replaced, or heartbeats decide and the current run is still listed as
    /// live. To wait for a better age of the claimant would then report the death of a member that has only restarted
    /// or moved.
    pub(super) is_successor_expected: bool,
    /// Probes decide the claimant's liveness, so no heartbeats are relayed and no votes are cast.
    pub(super) is_by_verdict: bool,
    /// The claimant has kept showing signs of life for a long time.
    pub(super) has_stayed_alive: bool,
    /// Both runs have kept showing signs of life for a long time.
    pub(super) both_stayed_alive: bool,
    /// The two runs are known to be in conflict.
    pub(super) is_conflict_known: bool,
    /// More members vote for the claimant than for the current run.
    pub(super) has_majority: bool,
    /// The current run is accused, and only nodes with the cluster's key can prove themselves.
    pub(super) is_suspect_under_key: bool,
    /// Only nodes with the cluster's key can call, and this node cannot afford to dial each caller that has restarted.
    pub(super) believes_callers: bool,
}

/// The decision about a name that two runs claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ruling {
    /// The current run keeps the name.
    Holds,
    /// The claimant replaces the current run.
    Yields,
}

/// Returns whether `report` shows that its run was alive at `first_heard` (in active time) or later, even if it was
/// produced at the earliest possible instant.
///
/// The current run had started when this node first heard of it. So a claimant that passes did not end before the
/// current run began, whatever the clocks and addresses. A pause of this process only makes a report seem older.
///
/// Protocol: `dated-proof`.
pub(super) fn is_dated_since(env: &Env<'_>, report: &NodeReport<'_>, first_heard: Instant) -> bool {
    let Some(seen) = report.last_seen() else {
        // aiocluster's relays never state an age. A tidings node omits it only if it has no sign of life to report.
        return report.provenance == Provenance::UnmarkedRelay;
    };
    let age = seen.silence(env.now);
    age <= env.active.saturating_duration_since(first_heard)
}

/// Returns the claimant's standing, without signs of life and proof if those may stem from a run that has ended.
///
/// A run that overlapped with the current run may have ended first, and nobody probes a claimant. So a second-hand
/// report counts only if the claimant was seen after the current run, unless a successor is expected. If probes decide,
/// a replaced run must have been seen later even if it has a proof.
///
/// Protocol: `overlapping-runs`.
pub(super) fn weigh<'a>(current: Standing<'_>, claimant: Standing<'a>, history: History) -> Standing<'a> {
    let is_second_hand = claimant.proof.is_none() && !history.is_successor_expected;
    let must_outlast = is_second_hand || (history.was_replaced && history.is_by_verdict);
    if must_outlast && claimant.seen <= current.seen {
        return Standing { beats: false, proof: None, ..claimant };
    }
    claimant
}

/// Decides whether the claimant replaces the current run, given its standing from [`weigh`].
///
/// - A claimant that shows no signs of life and has not proved itself never wins.
/// - A silent current run loses to any running claimant. A replaced run without proof must first stay alive for a long
///   time, because its last heartbeats may still be in transit. So must an earlier generation, if heartbeats decide.
/// - A live current run never loses to a second-hand report. It loses to an answer at its own address (so it is no
///   longer there), to a later run with a certificate, or to a stronger proof than its own. Any proof beats a
///   second-hand report. Under a key, a suspect loses to any later run that has proved itself, and a CPU-starved node
///   needs no proof of a [restart](is_restart).
/// - If both have proved themselves, a replaced run wins only if it is the later run, so that two processes behind one
///   address do not alternate. At two addresses without certificates the majority decides, because anybody can answer
///   under any name at an address of their own. A run that was voted out needs a majority to return.
///
/// Protocol: `precedence`, `replacement`.
pub(super) fn rule(current: Standing<'_>, claimant: Standing<'_>, history: History) -> Ruling {
    let yields = |yields| if yields { Ruling::Yields } else { Ruling::Holds };
    let proof = claimant.proof.filter(|proof| *proof > Proof::Presence);
    if proof.is_none() && !claimant.beats {
        return Ruling::Holds;
    }

    if !current.beats {
        let is_earlier = claimant.id.generation_id() < current.id.generation_id();
        let may_have_ended = history.was_replaced || (is_earlier && !history.is_by_verdict);
        return yields(!may_have_ended || history.has_stayed_alive || proof.is_some());
    }

    let Some(proof) = proof else { return yields(history.believes_callers && is_restart(current, claimant, history)) };
    let is_there_instead = claimant.id.gossip_advertise_addr() == current.id.gossip_advertise_addr();
    let is_up_to_votes =
        history.is_conflict_known && !history.is_by_verdict && !is_there_instead && proof != Proof::Certificate;
    if history.was_replaced && current.proof > Some(Proof::Presence) && !is_up_to_votes {
        return yields(is_later(claimant, current));
    }

    let is_better = Some(proof) > current.proof.filter(|proof| *proof > Proof::Presence);
    let is_successor = (proof == Proof::Certificate || history.is_suspect_under_key) && is_later(claimant, current);
    yields(is_there_instead || is_better || is_successor || (history.both_stayed_alive && history.has_majority))
}

/// Returns whether a claimant that has only called this node looks like the current run's restart, and would win the
/// name by answering a dial. A member that has moved is no restart, and nor is a run that is known to overlap with the
/// current run.
///
/// Protocol: `restarted-caller`.
fn is_restart(current: Standing<'_>, claimant: Standing<'_>, history: History) -> bool {
    let is_successor = claimant.id.generation_id() > current.id.generation_id() && claimant.run != current.run;
    let has_called_last = claimant.proof.is_some() && claimant.seen > current.seen;
    let may_overlap = history.was_replaced || history.is_conflict_known || current.proof > Some(Proof::Presence);
    history.is_by_verdict && is_successor && has_called_last && !may_overlap
}

/// Returns whether `a` is the later run. All nodes get the same answer.
pub(super) fn is_later(a: Standing<'_>, b: Standing<'_>) -> bool {
    (a.id.generation_id(), a.run, a.id) > (b.id.generation_id(), b.run, b.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::basics::id::Address;
    use crate::testing::secs;

    fn at(host: &str, generation: u64) -> NodeId {
        NodeId::new("n", generation, Address::new(host, 7000))
    }

    fn standing(id: &NodeId, beats: bool, proof: Option<Proof>) -> Standing<'_> {
        Standing { id, run: None, beats, seen: LastSeen::at(secs(10)), proof }
    }

    const PROVED: Option<Proof> = Some(Proof::Address);
    const NEW: History = History {
        was_replaced: false,
        has_stayed_alive: false,
        both_stayed_alive: false,
        is_successor_expected: false,
        is_by_verdict: false,
        is_conflict_known: false,
        has_majority: false,
        is_suspect_under_key: false,
        believes_callers: false,
    };

    #[test]
    fn second_hand_report_never_replaces_a_heartbeating_run() {
        let (current, higher) = (at("a", 1), at("a", 9));
        for history in [NEW, History { both_stayed_alive: true, has_majority: true, ..NEW }] {
            for proof in [None, Some(Proof::Presence)] {
                let claimant = standing(&higher, true, proof);
                assert_eq!(rule(standing(&current, true, PROVED), claimant, history), Ruling::Holds);
                assert_eq!(rule(standing(&current, true, None), claimant, history), Ruling::Holds);
            }
        }
    }

    #[test]
    fn run_answering_at_the_address_wins_regardless_of_generation() {
        for generation in [1, 9] {
            let (current, claimant) = (at("a", 5), at("a", generation));
            let ruling = rule(standing(&current, true, PROVED), standing(&claimant, false, PROVED), NEW);
            assert_eq!(ruling, Ruling::Yields);
        }
    }

    #[test]
    fn processes_sharing_an_address_do_not_flap() {
        let (low, high) = (at("a", 1), at("a", 2));
        let replaced = History { was_replaced: true, ..NEW };
        assert_eq!(rule(standing(&high, true, PROVED), standing(&low, true, PROVED), replaced), Ruling::Holds);
        assert_eq!(rule(standing(&low, true, PROVED), standing(&high, true, PROVED), replaced), Ruling::Yields);
    }

    #[test]
    fn claimant_elsewhere_needs_a_majority_against_a_proven_current_run() {
        let (current, elsewhere) = (at("a", 1), at("b", 9));
        let claimant = standing(&elsewhere, true, PROVED);
        assert_eq!(rule(standing(&current, true, PROVED), claimant, NEW), Ruling::Holds);
        assert_eq!(
            rule(standing(&current, true, None), claimant, NEW),
            Ruling::Yields,
            "a second-hand report alone held it"
        );
        let long = History { both_stayed_alive: true, ..NEW };
        assert_eq!(rule(standing(&current, true, PROVED), claimant, long), Ruling::Holds);
        let majority = History { has_majority: true, ..long };
        assert_eq!(rule(standing(&current, true, PROVED), claimant, majority), Ruling::Yields);
    }

    #[test]
    fn certified_later_run_wins_at_any_address() {
        let (current, later, earlier) = (at("a", 5), at("b", 6), at("c", 4));
        let certified = Some(Proof::Certificate);
        let ruling = |id| rule(standing(&current, true, certified), standing(id, true, certified), NEW);
        assert_eq!((ruling(&later), ruling(&earlier)), (Ruling::Yields, Ruling::Holds));
    }

    #[test]
    fn silent_run_yields_to_an_active_claimant() {
        let (current, other) = (at("a", 5), at("b", 9));
        let ruling = |beats, proof| rule(standing(&current, false, PROVED), standing(&other, beats, proof), NEW);
        assert_eq!((ruling(true, None), ruling(false, PROVED)), (Ruling::Yields, Ruling::Yields));
        assert_eq!((ruling(false, None), ruling(false, Some(Proof::Presence))), (Ruling::Holds, Ruling::Holds));
    }

    #[test]
    fn late_heartbeats_do_not_restore_a_replaced_run() {
        let (current, replaced) = (at("a", 2), at("a", 1));
        let history = History { was_replaced: true, ..NEW };
        let stragglers = standing(&replaced, true, None);
        assert_eq!(rule(standing(&current, false, None), stragglers, history), Ruling::Holds);
        let long = History { has_stayed_alive: true, ..history };
        assert_eq!(rule(standing(&current, false, None), stragglers, long), Ruling::Yields);
    }

    #[test]
    fn relayed_claimant_wins_if_newer_or_a_named_successor() {
        let (current, rival) = (at("a", 2), at("a", 3));
        let beats = |seen, history| {
            let claimant = Standing { seen: LastSeen::at(secs(seen)), ..standing(&rival, true, None) };
            weigh(standing(&current, false, None), claimant, history).beats
        };
        let probed = History { is_by_verdict: true, ..NEW };
        for history in [NEW, probed] {
            assert!(!beats(10, history) && beats(11, history), "{history:?}");
        }
        let replaced = History { is_successor_expected: true, ..probed };
        assert!(beats(10, replaced));
        assert!(!beats(10, History { was_replaced: true, ..replaced }), "a predecessor is no successor");
    }

    #[test]
    fn higher_run_number_is_later_for_the_same_id() {
        let id = at("a", 1);
        let run = |number| Standing { run: Run::new(number), ..standing(&id, true, PROVED) };
        assert!(is_later(run(2), run(1)) && !is_later(run(1), run(2)) && !is_later(run(1), run(1)));
    }
}
