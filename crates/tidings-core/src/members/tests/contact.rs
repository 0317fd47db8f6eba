//! How a member is reached, and what stands against it.

use super::*;
use crate::exchange::Outcome;
use crate::members::peer::Finding;
use crate::status::snapshot::Contact;
use crate::suspicion::evidence::Evidence;

fn evidence() -> Evidence {
    Evidence::new(Duration::from_secs(8), id("a", 1), Some(6.1))
}

fn one_member() -> (Members, NodeId) {
    let (mut world, a) = (World::new(), id("a", 1));
    world.hear(&entry(&a, 1));
    (world.members, a)
}

#[test]
fn contact_counts_failures_until_answered_and_keeps_the_last() {
    let (mut members, a) = one_member();
    members.failed(&a, secs(10), Outcome::Refused);
    members.failed(&a, secs(12), Outcome::TimedOut);
    let failure = members.get(&a).unwrap().contact(secs(15)).failure.unwrap();
    assert_eq!((failure.outcome, failure.ago.as_secs(), failure.consecutive_failures), (Outcome::TimedOut, 3, 2));

    members.answered(&a, Duration::from_micros(1_500));
    let expected = Contact { round_trip: Some(Duration::from_micros(1_500)), ..Contact::default() };
    assert_eq!(members.get(&a).unwrap().contact(secs(15)), expected);
    assert!(members.get(&a).unwrap().cold().is_none(), "who answers and lives costs no more memory");
}

#[test]
fn suspicion_evidence_and_dial_failures_are_independent() {
    let (mut world, a) = (World::new(), id("a", 1));
    world.hear(&entry(&a, 1));
    let (members, mut env) = world.env();
    members.get_mut(&a).unwrap().conclude(&mut env, &a, Finding::Accused(evidence()));
    members.failed(&a, secs(10), Outcome::Refused);
    members.answered(&a, Duration::ZERO);
    assert_eq!(members.get(&a).unwrap().evidence(), Some(&evidence()));
    members.failed(&a, secs(11), Outcome::Refused);
    members.get_mut(&a).unwrap().conclude(&mut env, &a, Finding::Cleared);
    let failures = members.get(&a).unwrap().contact(secs(11)).failure.map(|failure| failure.consecutive_failures);
    assert_eq!((members.get(&a).unwrap().evidence(), failures), (None, Some(1)));
}
