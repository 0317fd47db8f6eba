//! What counts as congestion, and what a node remembers of it.

use core::ops::Range;

use super::*;
use crate::testing::secs;

const LATE: Duration = Duration::from_millis(200);

fn after(round_trip: Duration) -> Answer {
    Answer { round_trip, base: Duration::ZERO, is_datagram: true, is_excused: false }
}

/// Gives signs at these milliseconds from these members, and loses an exchange that was sent at `lost_at`.
fn after_signs(mut congestion: Congestion, signs: [(u64, u64); 3], lost_at: u64, busy: &Busy) -> Congestion {
    for (at, member) in signs {
        congestion.note_sign(Instant::from_millis(at), NodeHash(member), busy);
    }
    congestion.note_loss(Instant::from_millis(signs[2].0), Instant::from_millis(lost_at));
    congestion
}

fn seconds_congested(signs: [(u64, u64); 3], lost_at: u64) -> usize {
    let congestion = after_signs(Congestion::default(), signs, lost_at, &Busy::default());
    (12..100).filter(|second| congestion.is_congested(secs(*second))).count()
}

/// Gives two answers in each of these seconds, of which every `nth` is slow.
fn answer(congestion: &mut Congestion, seconds: Range<u64>, nth: u64) {
    for half in seconds.start * 2..seconds.end * 2 {
        let delay = if half % nth == nth - 1 { LATE } else { Duration::ZERO };
        congestion.note_answer(Instant::from_millis(half * 500), after(delay));
    }
}

/// Returns a node that has had a spell from 100 s on. Every `calm`th answer was slow before, and every third one during it.
fn after_spell(calm: u64) -> Congestion {
    let mut congestion = Congestion::default();
    answer(&mut congestion, 0..100, calm);
    congestion = after_signs(congestion, [(100_000, 1), (101_000, 2), (102_000, 3)], 101_000, &Busy::default());
    answer(&mut congestion, 102..110, 3);
    congestion
}

#[test]
fn congestion_needs_three_spaced_signs_and_an_own_loss() {
    assert_eq!(seconds_congested([(10_000, 1), (11_000, 2), (12_000, 1)], 11_000), 10);

    assert_eq!(seconds_congested([(10_000, 1), (10_900, 2), (11_800, 3)], 11_000), 0);
    assert_eq!(seconds_congested([(10_000, 1), (13_000, 2), (16_000, 3)], 11_000), 0);
    assert_eq!(seconds_congested([(10_000, 1), (11_000, 2), (12_000, 3)], 9_000), 0);
    assert_eq!(seconds_congested([(10_000, 1), (11_000, 2), (12_000, 3)], 23_000), 0);
}

#[test]
fn sign_stops_counting_once_its_member_turns_out_to_have_been_paused() {
    let (mut congestion, mut busy) = (Congestion::default(), Busy::default());
    for second in 10..20 {
        congestion.note_sign(secs(second), NodeHash(second), &busy);
        congestion.note_loss(secs(second), secs(second));
        assert_eq!(congestion.state(secs(second)), State::Clear);
        busy.hear_own(secs(second), NodeHash(second), Some(Duration::from_secs(4)));
    }
}

#[test]
fn node_that_has_seen_a_queue_reacts_to_one_slow_answer_for_a_while() {
    let mut congestion = after_spell(1_000);
    assert_eq!(congestion.state(secs(115)), State::Congested { since: secs(102) });
    assert_eq!(congestion.state(secs(200)), State::Wary);

    assert!(!congestion.note_answer(secs(200), after(SLOW)));
    assert!(congestion.note_answer(secs(201), after(LATE)));
    assert_eq!(congestion.state(secs(210)), State::Congested { since: secs(201) });

    assert!(!congestion.note_answer(secs(1_100), after(LATE)));
    assert_eq!(congestion.state(secs(1_100)), State::Clear);
}

#[test]
fn one_sign_suffices_while_exchanges_fail_and_datagrams_queue() {
    let state = |sign_at: u64, lost_at: u64, slow: Answer| {
        let mut congestion = Congestion::default();
        answer(&mut congestion, 0..100, 1_000);
        congestion.note_sign(secs(sign_at), NodeHash(1), &Busy::default());
        congestion.note_loss(secs(lost_at), secs(lost_at));
        (170..180).for_each(|second| _ = congestion.note_answer(secs(second), slow));
        assert_eq!(congestion.state(secs(200)), State::Clear);
        congestion.state(secs(195))
    };
    assert_eq!(state(130, 169, after(LATE)), State::Wary);

    assert_eq!(state(100, 169, after(LATE)), State::Clear, "the sign is old");
    assert_eq!(state(130, 150, after(LATE)), State::Clear, "no exchange fails");
    assert_eq!(state(130, 169, Answer { is_datagram: false, ..after(LATE) }), State::Clear, "TCP retransmits");
    assert_eq!(state(130, 169, Answer { is_excused: true, ..after(LATE) }), State::Clear, "members were paused");
    assert_eq!(state(130, 169, Answer { base: LATE, ..after(LATE * 2) }), State::Clear, "new members want tokens");
}

#[test]
fn few_quick_answers_do_not_prove_that_a_link_is_steady() {
    let answers =
        |calm| Answers { recent: [(secs(0), Tally { all: 60, slow: 2 }); 2], calm: Tally { all: calm, slow: 0 } };
    assert!(!answers(30).show_queue());
    assert!(answers(300).show_queue());
}

#[test]
fn jitter_that_was_there_before_is_no_queue() {
    assert_eq!(after_spell(4).state(secs(113)), State::Clear);
}

#[test]
fn lasting_storm_shows_a_queue_on_a_jittery_link_too() {
    let mut congestion = after_spell(4);
    for second in 110..130 {
        congestion.note_sign(secs(second), NodeHash(second), &Busy::default());
        congestion.note_loss(secs(second), secs(second));
        answer(&mut congestion, second..second + 1, 3);
    }
    assert_eq!(congestion.state(secs(200)), State::Wary);
}

#[test]
fn slow_answers_without_loss_end_the_wariness() {
    let mut congestion = after_spell(1_000);
    answer(&mut congestion, 200..240, 2);
    assert_eq!(congestion.state(secs(260)), State::Clear);
}
