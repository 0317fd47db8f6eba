//! Whatever copies come, and however late: at most once to the user, and within bounds.

use alloc::collections::BTreeSet;
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::basics::time::{Instant, Moment};
use crate::testing::{id, secs};
use crate::wire::tidings::Broadcast;

const NAMES: [&str; 3] = ["a", "b", "c"];

fn moment(now: Instant) -> Moment {
    Moment { now, active: now }
}

fn at(now: Instant) -> Moment {
    Moment { now, active: now }
}

fn message(id: u64, body: &'static str) -> UserMessage {
    UserMessage { id, body: Bytes::from_static(body.as_bytes()), answers: None }
}

fn outgoing(id: u64, due: u64) -> Outgoing {
    Outgoing { id, body: Bytes::from_static(b"body"), answers: None, due: secs(due) }
}

fn limits(max_queued_message_bytes: usize) -> Limits {
    Limits { max_queued_message_bytes, ..Limits::default() }
}

fn with(limits: &Limits) -> Config {
    Config { limits: limits.clone(), ..Config::new(id("own", 1)) }
}

#[derive(Clone, Debug)]
enum Step {
    Sent { from: usize, id: u64 },
    OutgoingExtras { from: usize, id: u64 },
    Read,
    Wait { millis: u64 },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..NAMES.len(), 0..20_u64).prop_map(|(from, id)| Step::Sent { from, id }),
        4 => (0..NAMES.len(), 0..20_u64).prop_map(|(from, id)| Step::OutgoingExtras { from, id }),
        2 => Just(Step::Read),
        1 => (0..60_u64).prop_map(|millis| Step::Wait { millis }),
    ]
}

proptest! {
    #[test]
    fn inbox_stays_bounded_and_never_delivers_duplicates(steps in prop::collection::vec(step(), 0..300)) {
        // Some six messages fit, and three of one member.
        let limits = limits(1_200);
        let (mut messages, mut now, mut read) = (Messages::default(), secs(1), BTreeSet::new());
        let mut refused = 0;
        for step in steps {
            match step {
                Step::Sent { from, id: number } => {
                    let sender = &id(NAMES[from], 1);
                    let body = Bytes::from(vec![0, u8::try_from(number).unwrap()]);
                    let message = UserMessage { id: number, body, answers: None };
                    refused += usize::from(messages.take(at(now), sender, &message, &with(&limits)).is_err());
                }
                Step::OutgoingExtras { from, id: number } => {
                    let body = Bytes::from(vec![1, u8::try_from(number).unwrap()]);
                    let author = NodeHash(from as u64);
                    let broadcast = Broadcast { author, id: number, age_ms: 0, wait_ms: None, body: body.clone() };
                    if messages.broadcasts.hear(moment(now), author, &broadcast, Duration::ZERO) == Noted::New {
                        let message = Message { from: id(NAMES[from], 1), body, kind: MessageKind::Broadcast };
                        messages.deliver(message, &limits);
                    }
                }
                Step::Read => if let Some(message) = messages.receive() {
                    prop_assert!(read.insert((message.from.name().to_string(), message.body.clone())), "{message:?}");
                },
                Step::Wait { millis } => now += Duration::from_millis(millis),
            }
            prop_assert_eq!(messages.check(&limits), Ok(()));
        }
        // What was refused was not taken: its sender may try again.
        prop_assert!(messages.unread() + read.len() <= 120 && refused < 300);
    }
}

#[test]
fn duplicates_are_detected_throughout_the_retry_period() {
    let (mut messages, from, mut config) = (Messages::default(), id("a", 1), with(&Limits::default()));
    config.exchange_timeouts.total = Duration::from_secs(120);
    for (second, number) in [(1, 1), (100, 2), (110, 1)] {
        assert_eq!(messages.take(at(secs(second)), &from, &message(number, "body"), &config), Ok(()));
    }
    assert_eq!(messages.unread(), 2);
}

#[test]
fn long_retries_do_not_lower_the_rate_of_messages() {
    let (mut messages, from, mut config) = (Messages::default(), id("a", 1), with(&Limits::default()));
    config.exchange_timeouts.total = Duration::from_secs(3_600);
    for number in 0..=u64::from(DIRECT.of_one) {
        assert_eq!(messages.take(at(secs(number / 1_000)), &from, &message(number, "body"), &config), Ok(()));
        assert!(messages.receive().is_some());
    }
}

#[test]
fn refused_message_is_accepted_on_retry() {
    let limits = limits(400);
    let (mut messages, from) = (Messages::default(), id("a", 1));
    let sender = &from;
    assert_eq!(messages.take(at(secs(1)), sender, &message(1, "first"), &with(&limits)), Ok(()));
    assert_eq!(messages.take(at(secs(1)), sender, &message(2, "second"), &with(&limits)), Err(Refusal::Full));
    assert_eq!(messages.receive().map(|message| message.body), Some(Bytes::from_static(b"first")));
    assert_eq!(messages.take(at(secs(2)), sender, &message(2, "second"), &with(&limits)), Ok(()));
    assert_eq!(messages.take(at(secs(2)), sender, &message(1, "first"), &with(&limits)), Ok(()), "a copy, and no news");
    assert_eq!(messages.unread(), 1);
}

#[test]
fn messages_go_in_order_one_exchange_per_member() {
    let (mut outbox, to) = (Outbox::default(), NodeHash(1));
    for id in 1..=3 {
        assert!(outbox.push(to, outgoing(id, 10), secs(0)));
    }
    assert_eq!(outbox.take_due(secs(0)), [to]);
    assert_eq!(outbox.take_due(secs(5)), [], "an exchange is open");
    let ids =
        |outbox: &Outbox, room| outbox.batch(to, secs(5), room).iter().map(|message| message.id).collect::<Vec<_>>();
    assert_eq!(ids(&outbox, 80), [1, 2]);
    outbox.exchange_over(secs(5), to);
    assert_eq!(outbox.acknowledged(secs(5), to, &[1, 2], None), [1, 2]);
    assert_eq!((outbox.take_due(secs(5)), ids(&outbox, 80)), (vec![to], vec![3]), "the rest follows at once");
    assert_eq!(outbox.expire(secs(10)), [(3, None)]);
    assert_eq!((outbox.next_due(), outbox.check()), (None, Ok(())));
}

#[test]
fn a_message_counts_as_refused_only_if_its_last_try_was() {
    let (mut messages, to) = (Messages::default(), NodeHash(1));
    for id in 1..=3 {
        assert!(messages.outbox.push(to, outgoing(id, 10 * id), secs(0)));
    }
    assert_eq!(messages.outbox.take_due(secs(0)), [to]);
    messages.acknowledged(at(secs(0)), to, &[], Some(Refusal::Full));
    messages.outbox.exchange_over(secs(0), to);
    messages.expire(at(secs(10)));
    assert_eq!(messages.outbox.take_due(secs(10)), [to]);
    // The member may have taken the others now.
    messages.expire(at(secs(20)));
    messages.end();
    let results = core::iter::from_fn(|| messages.next_response()).map(|response| match response {
        Response::Sent { message: MessageId(id), result } => (id, result),
        other => panic!("{other}"),
    });
    let errors = [(1, MessageError::InboxFull), (2, MessageError::NoAnswer), (3, MessageError::NoAnswer)];
    assert_eq!(results.collect::<Vec<_>>(), errors.map(|(id, error)| (id, Err(error))));
}

#[test]
fn waiting_answer_does_not_block_later_messages() {
    let (mut outbox, to) = (Outbox::default(), NodeHash(1));
    assert!(outbox.push(to, Outgoing { answers: Some(7), ..outgoing(1, 600) }, secs(0)));
    assert!(outbox.push(to, outgoing(2, 10), secs(0)));
    assert_eq!(outbox.take_due(secs(0)), [to]);
    assert_eq!(outbox.next_due(), Some(secs(10)));
    assert_eq!((outbox.expire(secs(10)), outbox.next_due()), (vec![(2, None)], Some(secs(600))));
    assert_eq!(outbox.check(), Ok(()));
}

#[test]
fn failed_delivery_is_retried_with_backoff() {
    let (mut outbox, to, mut now) = (Outbox::default(), NodeHash(1), secs(0));
    assert!(outbox.push(to, outgoing(1, 60), now));
    let mut tries = 0;
    while now < secs(60) {
        tries += outbox.take_due(now).len();
        outbox.exchange_over(now, to);
        now = outbox.next_due().unwrap();
    }
    assert!((30..40).contains(&tries), "{tries}");
}

#[test]
fn outbox_size_is_bounded() {
    let mut outbox = Outbox::default();
    let body = Bytes::from(vec![0; 1 << 20]);
    let large = |id| Outgoing { id, body: body.clone(), answers: None, due: secs(9) };
    let taken = (0..20).filter(|id| outbox.push(NodeHash(*id), large(*id), secs(0))).count();
    assert_eq!((taken, outbox.check()), (15, Ok(())));
}

#[test]
fn broadcast_retransmission_is_limited_by_count_and_age() {
    let mut broadcasts = Broadcasts::default();
    let send = |broadcasts: &mut Broadcasts, id, len| {
        broadcasts.send(moment(secs(0)), NodeHash(1), id, Bytes::from(vec![0; len]), None)
    };
    assert!(send(&mut broadcasts, 1, 1_200) && send(&mut broadcasts, 2, 900) && send(&mut broadcasts, 3, 100));
    let told = |broadcasts: &mut Broadcasts, now| {
        broadcasts.push(now, 2, |_, _| true).iter().map(|broadcast| broadcast.id).collect::<Vec<_>>()
    };
    assert_eq!(told(&mut broadcasts, secs(1)), [1]);
    assert_eq!(told(&mut broadcasts, secs(1)), [2, 3]);
    assert_eq!(told(&mut broadcasts, secs(1)), [1]);
    assert_eq!(told(&mut broadcasts, secs(21)), [] as [u64; 0], "two had one time left, and are too old");
}

#[test]
fn broadcasts_per_minute_are_limited() {
    let mut broadcasts = Broadcasts::default();
    let mut send = |id, now| broadcasts.send(moment(secs(now)), NodeHash(1), id, Bytes::new(), None);
    assert_eq!((0..200).filter(|id| send(*id, 1)).count(), 100);
    assert!(!send(200, 61) && send(200, 62));
}

#[test]
fn forged_broadcasts_do_not_use_up_a_members_quota() {
    let mut broadcasts = Broadcasts::default();
    let mut hear = |teller, author, id| {
        let broadcast = Broadcast { author: NodeHash(author), id, age_ms: 0, wait_ms: None, body: Bytes::new() };
        broadcasts.hear(moment(secs(1)), NodeHash(teller), &broadcast, Duration::ZERO)
    };
    let liar = 1_000;
    assert_eq!((0..300).filter(|id| hear(liar, 1, *id) == Noted::New).count(), 200);
    assert_eq!((hear(liar, 1, 200), hear(1, 1, 200), hear(liar, 1, 200)), (Noted::TooMany, Noted::New, Noted::Known));
    // Nor does it keep this node from sending, in however many names.
    assert!((200..16_384).all(|id| hear(liar, 1 + id / 200, id) == Noted::New));
    assert_eq!(hear(liar, 129, 0), Noted::TooMany);
    assert!(broadcasts.send(moment(secs(1)), NodeHash(0), 1, Bytes::new(), None));
    assert_eq!(broadcasts.check(), Ok(()));
}

#[test]
fn expired_query_is_neither_forwarded_nor_delivered() {
    let mut broadcasts = Broadcasts::default();
    assert!(broadcasts.send(moment(secs(1)), NodeHash(1), 1, Bytes::new(), Some(secs(3))));
    assert_eq!(broadcasts.push(secs(2), 9, |_, _| true).first().and_then(|query| query.wait_ms), Some(1_000));
    assert_eq!(broadcasts.push(secs(3), 9, |_, _| true), []);
    let late = |wait_ms| Broadcast { author: NodeHash(2), id: 1, age_ms: 0, wait_ms, body: Bytes::new() };
    let mut hear = |wait_ms| broadcasts.hear(moment(secs(3)), NodeHash(2), &late(wait_ms), Duration::ZERO);
    assert_eq!((hear(Some(0)), hear(Some(1))), (Noted::Known, Noted::New));
}

#[test]
fn query_accepts_one_timely_answer_per_member() {
    let (mut messages, from) = (Messages::default(), id("a", 1));
    messages.queries.begin(7, secs(5));
    let answer = |id| UserMessage { answers: Some(7), ..message(id, "answer") };
    for id in 1..=3 {
        assert_eq!(messages.take(at(secs(1)), &from, &answer(id), &with(&Limits::default())), Ok(()));
    }
    messages.expire(at(secs(5)));
    messages.take(at(secs(5)), &id("b", 1), &answer(4), &with(&Limits::default())).unwrap();
    let responses: Vec<Response> = core::iter::from_fn(|| messages.next_response()).collect();
    let query = MessageId(7);
    let body = Bytes::from_static(b"answer");
    assert_eq!(responses, [Response::Answer { query, from, body }, Response::QueryEnded { query }]);
    assert_eq!(messages.unread(), 0);
}

#[test]
fn relayed_broadcast_keeps_its_age() {
    let broadcast = Broadcast { author: NodeHash(1), id: 1, age_ms: 5_000, wait_ms: None, body: Bytes::new() };
    let hear = |waited: u64| {
        let mut broadcasts = Broadcasts::default();
        broadcasts.hear(moment(secs(100)), NodeHash(2), &broadcast, Duration::from_secs(5 + waited));
        broadcasts.push(secs(100), 1, |_, _| true).first().map(|told| told.age_ms)
    };
    assert_eq!([0, 14, 15].map(hear), [Some(5_000), Some(19_000), None]);
}
