//! Decides which of two runs with the same name counts.
//!
//! For each name, one run counts, called the *holder*. Any other run of that name is a *challenger* and is ignored
//! until this rule lets it replace the holder. The rule considers who reports the challenger, and whether the holder
//! is still alive.

use crate::basics::id::{NodeId, Run};
use crate::basics::identity::Proof;
use crate::basics::time::LastSeen;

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
    pub(crate) fn is_proved(self) -> bool {
        matches!(self, Provenance::Own(Proof::Address | Proof::Certificate))
    }

    /// Returns whether the report is trusted beyond its heartbeat: it comes from a tidings node or the node itself.
    pub(crate) fn is_trusted(self) -> bool {
        self != Provenance::UnmarkedRelay
    }
}

/// What is known about the holder or the challenger.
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

/// The history of the contest between holder and challenger.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct History {
    /// The challenger held the name before, and the holder has taken its place.
    pub(super) was_replaced: bool,
    /// The holder was never live, but has not been known for long enough to count as silent.
    pub(super) is_holder_new: bool,
    /// The holder is listed as live.
    pub(super) is_holder_live: bool,
    /// The user has seen key-values of the holder.
    pub(super) is_holder_shown: bool,
    /// The holder has replaced another run.
    pub(super) is_holder_successor: bool,
    /// Other nodes report the holder as replaced.
    pub(super) is_holder_said_replaced: bool,
    /// The challenger was last seen before this node first heard of the holder.
    pub(super) predates_holder: bool,
    /// Probes decide the challenger's liveness, so no heartbeats are relayed and no votes are cast.
    pub(super) is_by_verdict: bool,
    /// The challenger has kept showing signs of life for a long time.
    pub(super) has_stayed_alive: bool,
    /// So have both runs.
    pub(super) both_stayed_alive: bool,
    /// The two runs are known to be in conflict.
    pub(super) is_conflict_known: bool,
    /// More members vote for the challenger than for the holder.
    pub(super) has_majority: bool,
}

/// The decision about a name that two runs claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ruling {
    /// The holder keeps the name.
    Holds,
    /// The challenger replaces the holder.
    Yields,
}

/// Returns the two standings with only the signs of life and proofs that count in this contest.
pub(super) fn weigh<'a>(
    mut holder: Standing<'a>,
    mut challenger: Standing<'a>,
    history: History,
) -> (Standing<'a>, Standing<'a>) {
    let (generation, rival) = (holder.id.generation_id(), challenger.id.generation_id());
    // The last heartbeats of a new holder's predecessor may still be spreading. So the holder gets time to show signs of
    // life if anything suggests that it is the later run, or if the user would notice a wrong replacement.
    let seems_later = holder.proof.is_some() || history.is_holder_successor || generation > rival;
    let is_worth_waiting = seems_later || history.is_holder_shown;
    holder.beats |= history.is_holder_new && is_worth_waiting;
    // A kernel retransmits an answer after its process has ended. Only a later question shows who is there now.
    let is_same_address = challenger.id.gossip_advertise_addr() == holder.id.gossip_advertise_addr();
    challenger.proof.take_if(|_| is_same_address && rival < generation && history.predates_holder);
    // A peer that relays the challenger may not have heard of the holder. So its report counts only if the challenger
    // was seen later, or if it is the later generation and the holder is reported as replaced. The generation alone is
    // not enough: the holder's own predecessor has the later one if the clock was set back.
    let is_successor = history.is_holder_said_replaced && rival > generation && !history.was_replaced;
    // Ages that come with heartbeats can be seconds too high. To wait for a better one would report the death of a
    // holder that has only restarted or moved.
    let goes_by_ages = history.is_by_verdict || !history.is_holder_live;
    if goes_by_ages && challenger.seen <= holder.seen && !is_successor {
        if history.is_by_verdict {
            // A replaced run's last messages arrive late, and prove nothing once the holder has been heard again.
            // So do those of an earlier run at the address of a holder that has proved itself. Clocks can be set back,
            // so the generations only break a tie.
            let is_earlier = (challenger.seen, rival) < (holder.seen, generation);
            let is_predecessor = is_same_address && is_earlier && holder.proof > Some(Proof::Presence);
            challenger.proof = challenger.proof.filter(|_| !history.was_replaced && !is_predecessor);
        }
        challenger.beats &= challenger.proof.is_some();
    }
    (holder, challenger)
}

/// Decides whether the challenger replaces the holder, given the standings from [`weigh`].
///
/// - A challenger that shows no signs of life and has not proved itself never wins.
/// - A silent holder loses to any running challenger. A former holder without proof must first stay alive for a long
///   time, because its last heartbeats may still be in transit. So must an earlier generation, if heartbeats decide.
/// - A live holder never loses to hearsay. It loses to an answer at its own address (so it is no longer there), to a
///   later run with a certificate, or to a stronger proof than its own. Any proof beats hearsay.
/// - If both have proved themselves, a former holder wins only if it is the later run, so that two processes behind one
///   address do not alternate. At two addresses without certificates the majority decides, because anybody can answer
///   under any name at an address of their own. A run that was voted out needs a majority to return.
pub(super) fn rule(holder: Standing<'_>, challenger: Standing<'_>, history: History) -> Ruling {
    let yields = |yields| if yields { Ruling::Yields } else { Ruling::Holds };
    let proof = challenger.proof.filter(|proof| *proof > Proof::Presence);
    if proof.is_none() && !challenger.beats {
        return Ruling::Holds;
    }
    if !holder.beats {
        let is_earlier = challenger.id.generation_id() < holder.id.generation_id();
        let may_have_ended = history.was_replaced || (is_earlier && !history.is_by_verdict);
        return yields(!may_have_ended || history.has_stayed_alive || proof.is_some());
    }
    let Some(proof) = proof else { return Ruling::Holds };
    let is_there_instead = challenger.id.gossip_advertise_addr() == holder.id.gossip_advertise_addr();
    let is_up_to_votes =
        history.is_conflict_known && !history.is_by_verdict && !is_there_instead && proof != Proof::Certificate;
    if history.was_replaced && holder.proof > Some(Proof::Presence) && !is_up_to_votes {
        return yields(is_later(challenger, holder));
    }
    let is_better = Some(proof) > holder.proof.filter(|proof| *proof > Proof::Presence);
    let is_certified_successor = proof == Proof::Certificate && is_later(challenger, holder);
    yields(
        is_there_instead || is_better || is_certified_successor || (history.both_stayed_alive && history.has_majority),
    )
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
        is_holder_new: false,
        is_holder_live: false,
        is_holder_shown: false,
        is_holder_successor: false,
        is_holder_said_replaced: false,
        predates_holder: false,
        is_by_verdict: false,
        is_conflict_known: false,
        has_majority: false,
    };

    #[test]
    fn hearsay_never_takes_the_place_of_a_run_that_beats() {
        let (holder, higher) = (at("a", 1), at("a", 9));
        for history in [NEW, History { both_stayed_alive: true, has_majority: true, ..NEW }] {
            for proof in [None, Some(Proof::Presence)] {
                let challenger = standing(&higher, true, proof);
                assert_eq!(rule(standing(&holder, true, PROVED), challenger, history), Ruling::Holds);
                assert_eq!(rule(standing(&holder, true, None), challenger, history), Ruling::Holds);
            }
        }
    }

    #[test]
    fn who_answers_at_the_address_takes_it_whatever_the_generations_are() {
        for generation in [1, 9] {
            let (holder, challenger) = (at("a", 5), at("a", generation));
            let ruling = rule(standing(&holder, true, PROVED), standing(&challenger, false, PROVED), NEW);
            assert_eq!(ruling, Ruling::Yields);
        }
    }

    #[test]
    fn two_processes_behind_one_address_do_not_take_turns() {
        let (low, high) = (at("a", 1), at("a", 2));
        let replaced = History { was_replaced: true, ..NEW };
        assert_eq!(rule(standing(&high, true, PROVED), standing(&low, true, PROVED), replaced), Ruling::Holds);
        assert_eq!(rule(standing(&low, true, PROVED), standing(&high, true, PROVED), replaced), Ruling::Yields);
    }

    #[test]
    fn at_another_address_an_answer_is_no_proof_against_one_that_has_its_own() {
        let (holder, elsewhere) = (at("a", 1), at("b", 9));
        let challenger = standing(&elsewhere, true, PROVED);
        assert_eq!(rule(standing(&holder, true, PROVED), challenger, NEW), Ruling::Holds);
        assert_eq!(rule(standing(&holder, true, None), challenger, NEW), Ruling::Yields, "hearsay alone held it");
        let long = History { both_stayed_alive: true, ..NEW };
        assert_eq!(rule(standing(&holder, true, PROVED), challenger, long), Ruling::Holds);
        let majority = History { has_majority: true, ..long };
        assert_eq!(rule(standing(&holder, true, PROVED), challenger, majority), Ruling::Yields);
    }

    #[test]
    fn a_certificate_is_proof_at_any_address_for_a_later_run() {
        let (holder, later, earlier) = (at("a", 5), at("b", 6), at("c", 4));
        let certified = Some(Proof::Certificate);
        let ruling = |id| rule(standing(&holder, true, certified), standing(id, true, certified), NEW);
        assert_eq!((ruling(&later), ruling(&earlier)), (Ruling::Yields, Ruling::Holds));
    }

    #[test]
    fn the_place_of_a_silent_run_is_free_for_whoever_beats_or_answers() {
        let (holder, other) = (at("a", 5), at("b", 9));
        let ruling = |beats, proof| rule(standing(&holder, false, PROVED), standing(&other, beats, proof), NEW);
        assert_eq!((ruling(true, None), ruling(false, PROVED)), (Ruling::Yields, Ruling::Yields));
        assert_eq!((ruling(false, None), ruling(false, Some(Proof::Presence))), (Ruling::Holds, Ruling::Holds));
    }

    #[test]
    fn the_last_heartbeats_of_a_replaced_run_bring_it_back_to_nothing() {
        let (holder, replaced) = (at("a", 2), at("a", 1));
        let history = History { was_replaced: true, ..NEW };
        let stragglers = standing(&replaced, true, None);
        assert_eq!(rule(standing(&holder, false, None), stragglers, history), Ruling::Holds);
        let long = History { has_stayed_alive: true, ..history };
        assert_eq!(rule(standing(&holder, false, None), stragglers, long), Ruling::Yields);
    }

    #[test]
    fn a_new_holder_is_waited_for_only_with_a_reason() {
        let (earlier, later) = (at("a", 1), at("a", 2));
        let beats = |holder, proof, challenger, history| {
            weigh(standing(holder, false, proof), standing(challenger, true, None), history).0.beats
        };
        let new = History { is_holder_new: true, ..NEW };
        assert!(!beats(&earlier, None, &later, new));
        assert!(beats(&earlier, Some(Proof::Presence), &later, new));
        assert!(beats(&earlier, None, &later, History { is_holder_successor: true, ..new }));
        assert!(beats(&later, None, &earlier, new));
        assert!(beats(&earlier, None, &later, History { is_holder_shown: true, ..new }));
        assert!(!beats(&later, PROVED, &earlier, NEW), "it has had its time");
    }

    #[test]
    fn hearsay_of_a_challenger_counts_if_it_is_newer_or_names_a_successor() {
        let (earlier, holder, later) = (at("a", 1), at("a", 2), at("a", 3));
        let beats = |id, seen, history| {
            let challenger = Standing { seen: LastSeen::at(secs(seen)), ..standing(id, true, None) };
            weigh(standing(&holder, false, None), challenger, history).1.beats
        };
        let probed = History { is_by_verdict: true, ..NEW };
        for history in [NEW, probed] {
            assert!(!beats(&later, 10, history) && beats(&later, 11, history), "{history:?}");
        }
        assert!(beats(&later, 10, History { is_holder_live: true, ..NEW }), "heartbeats suffice to prevent a death");
        let replaced = History { is_holder_said_replaced: true, ..probed };
        assert!(beats(&later, 10, replaced) && !beats(&earlier, 10, replaced));
        assert!(!beats(&later, 10, History { was_replaced: true, ..replaced }), "a predecessor is no successor");
    }

    #[test]
    fn an_answer_from_before_the_holder_was_seen_at_that_address_proves_nothing() {
        let (holder, history) = (at("a", 2), History { is_by_verdict: true, ..NEW });
        for generation in [1, 3] {
            let id = at("a", generation);
            let ruling = |seen| {
                let challenger = Standing { seen: LastSeen::at(secs(seen)), ..standing(&id, true, PROVED) };
                let (holder, challenger) = weigh(standing(&holder, true, PROVED), challenger, history);
                rule(holder, challenger, history)
            };
            assert_eq!((ruling(9), ruling(11)), (Ruling::Holds, Ruling::Yields), "generation {generation}");
        }
    }

    #[test]
    fn an_earlier_run_must_answer_a_question_asked_after_the_holder_appeared() {
        let (earlier, holder, later) = (at("a", 1), at("a", 2), at("a", 3));
        let ruling = |id, predates_holder| {
            let history = History { is_holder_new: true, predates_holder, ..NEW };
            let (holder, challenger) = weigh(standing(&holder, false, None), standing(id, false, PROVED), history);
            rule(holder, challenger, history)
        };
        assert_eq!((ruling(&earlier, true), ruling(&earlier, false)), (Ruling::Holds, Ruling::Yields));
        assert_eq!(ruling(&later, true), Ruling::Yields);
    }

    #[test]
    fn of_one_id_the_higher_run_number_is_the_later_one() {
        let id = at("a", 1);
        let run = |number| Standing { run: Run::new(number), ..standing(&id, true, PROVED) };
        assert!(is_later(run(2), run(1)) && !is_later(run(1), run(2)) && !is_later(run(1), run(1)));
    }
}
