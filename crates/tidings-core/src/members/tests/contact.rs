//! How a member is reached, and what stands against it.

use super::*;
use crate::evidence::Evidence;
use crate::exchange::Outcome;
use crate::snapshot::Contact;

fn evidence() -> Evidence {
    Evidence::new(Duration::from_secs(8), id("a", 1), Some(6.1))
}

fn peer() -> Peer {
    let (mut world, a) = (World::new(), id("a", 1));
    world.hear(&entry(&a, 1));
    world.members.get(&a).unwrap().clone()
}

#[test]
fn failures_count_up_until_it_answers_and_the_last_one_is_kept() {
    let mut peer = peer();
    peer.failed(secs(10), Outcome::Refused);
    peer.failed(secs(12), Outcome::TimedOut);
    let failure = peer.contact(secs(15)).failure.unwrap();
    assert_eq!((failure.outcome, failure.ago.as_secs(), failure.consecutive_failures), (Outcome::TimedOut, 3, 2));

    peer.answered(Duration::from_micros(1_500));
    let expected = Contact { round_trip: Some(Duration::from_micros(1_500)), ..Contact::default() };
    assert_eq!(peer.contact(secs(15)), expected);
    assert!(peer.aside().is_none(), "who answers and lives costs no more memory");
}

#[test]
fn what_stands_against_a_node_and_how_it_is_reached_are_two_things() {
    let mut peer = peer();
    peer.aside_mut().evidence = Some(evidence());
    peer.failed(secs(10), Outcome::Refused);
    peer.answered(Duration::ZERO);
    assert_eq!(peer.evidence(), Some(&evidence()));
    peer.failed(secs(11), Outcome::Refused);
    peer.clear_aside(|aside| aside.evidence = None);
    let failures = peer.contact(secs(11)).failure.map(|failure| failure.consecutive_failures);
    assert_eq!((peer.evidence(), failures), (None, Some(1)));
}
