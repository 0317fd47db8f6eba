//! What throttles a node, what makes it congested, and what it remembers.

use core::ops::Range;

use super::*;
use crate::testing::secs;

const LATE: Duration = Duration::from_millis(200);

fn after(round_trip: Duration) -> Answer {
    Answer { round_trip, base: Duration::ZERO, is_datagram: true, hides_queue: false }
}

fn refute(congestion: &mut Congestion, second: u64) {
    congestion.note_refutation(secs(second), NodeHash(second), &BusyMembers::default());
}

/// Gives two answers in each of these seconds, of which every `nth` is `slow`.
fn answer(congestion: &mut Congestion, seconds: Range<u64>, nth: u64, slow: Answer) {
    for half in seconds.start * 2..seconds.end * 2 {
        let answer = if half % nth == nth - 1 { slow } else { after(Duration::ZERO) };
        congestion.note_answer(Instant::from_millis(half * 500), answer);
    }
}

/// Returns a node whose answers have all been quick for 100 s.
fn calm() -> Congestion {
    let mut congestion = Congestion::default();
    answer(&mut congestion, 0..100, 1_000, after(LATE));
    congestion
}

#[test]
fn queue_and_loss_throttle_a_node_without_any_refutation() {
    let after_queue = |slow| {
        let mut congestion = calm();
        congestion.note_loss(secs(100));
        answer(&mut congestion, 100..105, 1, slow);
        assert!(!congestion.is_congested(secs(105)));
        [114, 115].map(|second| congestion.is_throttled(secs(second)))
    };
    assert_eq!(after_queue(after(LATE)), [true, false]);

    assert_eq!(after_queue(after(SLOW)), [false; 2]);
    assert_eq!(after_queue(Answer { is_datagram: false, ..after(LATE) }), [false; 2], "TCP retransmits");
    assert_eq!(after_queue(Answer { base: LATE, ..after(LATE * 2) }), [false; 2], "new members want tokens");
}

#[test]
fn jitter_that_was_there_before_is_no_queue() {
    let mut congestion = Congestion::default();
    answer(&mut congestion, 0..100, 4, after(LATE));
    refute(&mut congestion, 100);
    answer(&mut congestion, 100..110, 3, after(LATE));
    assert!(!congestion.is_throttled(secs(110)));
}

#[test]
fn former_queue_explains_a_silence_only_while_the_host_is_up() {
    let explains = |has_queued: bool, accepted_at: u64, probed: u64| {
        let mut congestion = calm();
        answer(&mut congestion, 100..105, if has_queued { 1 } else { 1_000 }, after(LATE));
        congestion.note_accepted_probe(secs(accepted_at), NodeHash(probed));
        congestion.may_delay(secs(204), NodeHash(1), secs(200))
    };
    assert!(explains(true, 202, 1));

    assert!(!explains(false, 202, 1), "a frozen process, on a link that has never shown a queue");
    assert!(!explains(true, 199, 1), "the host may have vanished since");
    assert!(!explains(true, 202, 2), "another host");
}

#[test]
fn refutations_alone_slow_nothing() {
    let mut congestion = calm();
    (100..110).for_each(|second| refute(&mut congestion, second));
    assert!(!congestion.is_throttled(secs(110)) && !congestion.is_congested(secs(110)));
}

#[test]
fn throttled_node_is_congested_only_while_accusations_prove_false() {
    let mut congestion = calm();
    let mut seconds = alloc::vec::Vec::new();
    for second in 100..160 {
        answer(&mut congestion, second..second + 1, 4, after(LATE));
        congestion.note_loss(secs(second));
        if [120, 125, 150].contains(&second) {
            refute(&mut congestion, second);
        }
        seconds.extend(congestion.congested_since(secs(second)).map(|since| (second, since)));
    }

    let periods = (120..140).map(|second| (second, secs(120))).chain((150..160).map(|second| (second, secs(150))));
    assert!(seconds.into_iter().eq(periods));
}

#[test]
fn refutation_stops_counting_once_its_member_turns_out_to_have_been_paused() {
    let (mut congestion, mut busy) = (calm(), BusyMembers::default());
    let mut pause = |congestion: &mut Congestion, member| {
        busy.hear_own(secs(105), NodeHash(member), Some(Duration::from_secs(4)));
        congestion.forget_refutations_of_busy(secs(105), &busy);
        congestion.note_refutation(secs(105), NodeHash(member), &busy);
        congestion.is_congested(secs(105))
    };
    congestion.note_loss(secs(100));
    answer(&mut congestion, 100..105, 1, after(LATE));
    refute(&mut congestion, 104);
    refute(&mut congestion, 105);

    assert!(pause(&mut congestion, 105));
    assert!(!pause(&mut congestion, 104));
}

#[test]
fn lasting_queue_throttles_only_with_harm_and_never_for_long() {
    let last_throttled = |has_loss: bool, refutations: Range<u64>| {
        let mut congestion = calm();
        let throttled = (100..4_000).filter(|second| {
            if has_loss {
                congestion.note_loss(secs(*second));
            }
            if refutations.contains(second) {
                refute(&mut congestion, *second);
            }
            answer(&mut congestion, *second..second + 1, 2, after(LATE));
            congestion.is_throttled(secs(*second))
        });
        throttled.max()
    };
    assert_eq!(last_throttled(false, 0..0), None);
    assert_eq!(last_throttled(true, 0..0), Some(172), "a minute from the onset, and 10 s for the last answer");
    assert_eq!(last_throttled(true, 1_000..1_001), Some(1_024), "one member has stalled");
    assert_eq!(last_throttled(true, 1_000..1_002), Some(1_129), "a storm");
}

#[test]
fn queue_that_shows_now_and_then_has_only_one_onset() {
    let is_throttled_after = |pause: u64| {
        let mut congestion = calm();
        answer(&mut congestion, 100..110, 1, after(LATE));
        let again = 110 + pause;
        answer(&mut congestion, 110..again, 10_000, after(LATE));
        congestion.note_loss(secs(again));
        answer(&mut congestion, again..again + 5, 1, after(LATE));
        assert!(congestion.is_wary(secs(again + 5)));
        congestion.is_throttled(secs(again + 5))
    };
    assert_eq!([100, 290, 300].map(is_throttled_after), [false, false, true]);
}

#[test]
fn throttle_dates_from_its_first_cause_without_a_gap() {
    let mut congestion = Congestion::default();
    let since = [100, 104, 109].map(|second| {
        congestion.note_hanging_handshakes(secs(second));
        congestion.throttled_since(secs(second))
    });
    assert_eq!(since, [100, 100, 109].map(|second| Some(secs(second))));
    assert_eq!(congestion.throttled_since(secs(114)), None);
}

#[test]
fn window_lasts_only_if_it_is_full_just_after_a_refutation() {
    let mut congestion = Congestion::default();
    assert_eq!(congestion.window(secs(100)), None);
    refute(&mut congestion, 98);
    refute(&mut congestion, 100);
    assert_eq!([100, 101].map(|second| congestion.window(secs(second))), [Some(secs(98)..=secs(100) - SLOW), None]);

    congestion.note_full_window(secs(100));
    assert_eq!([104, 105].map(|second| congestion.is_congested(secs(second))), [true, false]);

    // The dials to a vanished rack keep it full, but do not prolong it.
    congestion.note_full_window(secs(125));
    assert!(congestion.is_throttled(secs(125)) && !congestion.is_congested(secs(125)));
    assert_eq!([129, 130].map(|second| congestion.window(secs(second))), [Some(secs(0)..=secs(129)), None]);
}

#[test]
fn silence_ends_throttling_unless_the_link_still_shows_that_it_is_full() {
    let holds_back = |sign: fn(&mut Congestion)| {
        let mut congestion = calm();
        congestion.note_hanging_handshakes(secs(100));
        sign(&mut congestion);
        congestion.note_full_window(secs(103));
        congestion.note_silence(secs(104));
        [congestion.is_throttled(secs(104)), congestion.window(secs(104)).is_some()]
    };
    assert_eq!(holds_back(|_| ()), [false; 2]);

    assert_eq!(holds_back(|it| it.note_hanging_handshakes(secs(102))), [true; 2]);
    assert_eq!(holds_back(|it| it.note_loss(secs(102))), [true; 2]);
    assert_eq!(holds_back(|it| it.note_crowding_out(secs(102))), [true; 2]);
    assert_eq!(holds_back(|it| refute(it, 102)), [true; 2]);
    assert_eq!(holds_back(|it| answer(it, 102..103, 1, after(LATE))), [true; 2]);
}
