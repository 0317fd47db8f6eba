//! Peers' claims about a node's own numbers, after a restart or as a lie, and how the node corrects them.

use super::*;

#[test]
fn remote_updates_to_own_values_are_ignored() {
    let (mut a, b) = (node("a"), id("b", 1));
    own_set(&mut a, "k", "mine");
    for sender in [ours(&b), python(&b)] {
        a.apply(at(1), &whole(&id("a", 1), vec![set("k", "forged", 9), set("l", "forged", 10)]), sender);
    }
    assert_eq!((keys(&a, &id("a", 1)), a.stats.own_deltas_rejected), ("k=mine".into(), 2));
    assert_eq!((a.own.state().max_version(), events(&mut a)), (1, vec![]));
}

#[test]
fn restart_with_same_generation_skips_past_replicated_versions() {
    let (mut a, mut b, mut c) = (node("a"), node("b"), node("c"));
    for (key, value) in [("k", "1"), ("k", "2"), ("old", "3")] {
        own_set(&mut a, key, value);
    }
    a.own.heartbeat = 500;
    exchange(1, &mut a, &mut b);
    exchange(1, &mut b, &mut c);
    events(&mut b);

    let mut a = node("a");
    own_set(&mut a, "k", "new");
    exchange(2, &mut a, &mut b);
    assert_eq!(keys(&b, &id("a", 1)), "k=new");
    assert_eq!((a.stats.republished, b.stats.resets), (1, 1));
    assert!(a.own.heartbeat > 500, "{}", a.own.heartbeat);
    let told: Vec<String> = events(&mut b);
    assert_eq!(told.len(), 2, "k changed, and what is not there any more is deleted: {told:?}");
    // And over a relay that only knows the earlier run.
    exchange(3, &mut b, &mut c);
    assert_eq!(keys(&c, &id("a", 1)), "k=new");
    exchange(4, &mut a, &mut c);
    assert_eq!((keys(&c, &id("a", 1)), a.stats.republished), ("k=new".into(), 1), "once is enough");
}

/// Node `b`, holding three keys and a high heartbeat of an earlier run of `a`.
fn peer_of_a_first_run() -> Gossip {
    let (mut a, mut b) = (node("a"), node("b"));
    ["k", "l", "m"].iter().for_each(|key| own_set(&mut a, key, "first run"));
    a.own.heartbeat = 500;
    exchange(1, &mut a, &mut b);
    b
}

#[test]
fn heartbeat_reveals_a_restart_when_versions_do_not() {
    for keys_of_the_second_run in [1, 3, 5] {
        let (mut a, mut b) = (node("a"), peer_of_a_first_run());
        ["k", "x", "y", "z", "m"][..keys_of_the_second_run].iter().for_each(|key| own_set(&mut a, key, "second run"));
        exchange_as(0, 2, &mut a, &mut b);
        exchange_as(0, 3, &mut a, &mut b);
        assert_eq!(keys(&b, &id("a", 1)), keys(&a, &id("a", 1)));
        assert_eq!(a.stats.republished, 1);
    }
}

#[test]
fn run_number_reveals_a_restart_regardless_of_versions() {
    for keys_of_the_second_run in [1, 3, 5] {
        let (mut a, mut b) = (node("a"), peer_of_a_first_run());
        a.knowledge.run = run(2);
        ["k", "x", "y", "z", "m"][..keys_of_the_second_run].iter().for_each(|key| own_set(&mut a, key, "second run"));
        // It dials, and may be anybody; then it is dialled.
        exchange(2, &mut a, &mut b);
        assert_eq!(keys(&b, &id("a", 1)), "k=first run l=first run m=first run");
        exchange(3, &mut b, &mut a);
        exchange(4, &mut b, &mut a);
        assert_eq!(keys(&b, &id("a", 1)), keys(&a, &id("a", 1)));
        assert_eq!(a.stats.republished, 0);
    }
}

#[test]
fn own_counters_advance_only_past_strictly_higher_claims() {
    let (mut a, b) = (node("a"), id("b", 1));
    own_set(&mut a, "k", "v");
    hear(&mut a, at(1), &said_of_a(1, 0, 1), ours(&b));
    assert_eq!((a.own.heartbeat, a.own.state().max_version(), a.stats.republished), (1, 1, 0));
    hear(&mut a, at(1), &said_of_a(1, 0, 2), ours(&b));
    assert_eq!((a.own.heartbeat, a.stats.republished), (1, 1));
    assert_eq!(a.own.state().max_version(), 2 + VERSION_JUMP_MARGIN + 2, "the floor, and one key above it");
    hear(&mut a, at(1), &said_of_a(2, 0, 0), ours(&b));
    assert_eq!((a.own.heartbeat, a.stats.republished), (3, 1));
}

#[test]
fn a_peer_that_holds_a_corrupt_higher_version_is_corrected() {
    let (mut a, mut b) = (node("a"), node("b"));
    own_set(&mut a, "k", "mine");
    exchange(1, &mut a, &mut b);
    // Somebody forged the owner's word.
    let forged = id("a", 1);
    b.apply(at(2), &whole(&forged, vec![set("k", "forged", 70)]), ours(&forged));
    assert_eq!(keys(&b, &forged), "k=forged");
    exchange(3, &mut b, &mut a);
    exchange(4, &mut a, &mut b);
    assert_eq!((keys(&a, &forged), keys(&b, &forged)), ("k=mine".into(), "k=mine".into()));
    assert!(a.own.state().last_gc_version() > 70);
}

#[test]
fn own_version_overtakes_plausible_claims_and_refuses_others() {
    let (mut a, b) = (node("a"), id("b", 1));
    own_set(&mut a, "k", "v");
    let state = a.own.state().clone();
    for said in [said_of_a(1, 0, 1 + MAX_CLAIM_AHEAD + 1), said_of_a(1, 1 + MAX_CLAIM_AHEAD + 1, 1)] {
        hear(&mut a, at(1), &said, ours(&b));
        assert_eq!(a.own.state(), &state, "{said:?}");
    }
    assert_eq!((a.stats.versions_refused, a.stats.republished), (2, 0));
    let told = events(&mut a);
    assert!(told.len() == 1 && told[0].contains("refused"), "{told:?}");

    let claim = 1 + MAX_CLAIM_AHEAD;
    for second in (1..).step_by(10).take(4) {
        let before = a.own.state().max_version();
        hear(&mut a, at(second), &said_of_a(1, 0, claim), ours(&b));
        let step = a.own.state().max_version() - before;
        assert!(step < OWN_VERSIONS_STEP + SECOND_HAND_STEP, "others believe it: {step}");
    }
    assert!(a.own.state().last_gc_version() > claim);
    assert_eq!(keys(&a, &id("a", 1)), "k=v");
}

#[test]
fn own_heartbeat_overtakes_a_claim_in_bounded_steps() {
    let (mut a, liar) = (node("a"), id("liar", 1));
    let start = a.own.heartbeat;
    for second in 1..=20 {
        for _ in 0..50 {
            let claim = said_of_a(u64::MAX >> 1, 0, 0);
            hear(&mut a, at(second), &claim, ours(&liar));
        }
        assert_eq!(a.own.heartbeat, start + second * OWN_HEARTBEAT_STEP);
    }
    assert_eq!(events(&mut a).len(), 1);
    let next = a.own.heartbeat + 7;
    hear(&mut a, at(30), &said_of_a(next, 0, 0), ours(&liar));
    assert_eq!(a.own.heartbeat, next + 1);
}

#[test]
fn owner_corrects_forged_counters_that_a_peer_accepted() {
    let (mut a, mut b, liar) = (node("a"), node("b"), id("liar", 1));
    own_set(&mut a, "k", "v");
    (1..6).for_each(|now| exchange(now, &mut a, &mut b));
    let step = SECOND_HAND_STEP;
    let (heartbeat, version) = (a.own.heartbeat + step, a.own.state().max_version() + step);
    let of_a = NodeDigest { max_version: version, run: Some(a.run), ..entry(&id("a", 1), heartbeat) };
    hear(&mut b, at(6), &digest_of([entry(&liar, 1), of_a]), ours(&liar));
    assert_eq!(b.members.get(&id("a", 1)).unwrap().pulse.heartbeat(), heartbeat, "it is believed");
    (6..12).for_each(|now| exchange(now, &mut a, &mut b));
    let peer = b.members.get(&id("a", 1)).unwrap();
    assert_eq!(
        (peer.pulse.heartbeat(), peer.liveness(), b.stats.versions_refused),
        (a.own.heartbeat, Liveness::Live, 0)
    );
    assert_eq!((peer.state.max_version(), keys(&b, &id("a", 1)).as_str()), (a.own.state().max_version(), "k=v"));
    assert!(a.own.state().max_version() > version);
}

#[test]
fn republishing_on_repeated_claims_is_rate_limited() {
    let (mut a, liar) = (node("a"), id("liar", 1));
    own_set(&mut a, "k", "v");
    for second in 1..=40 {
        for _ in 0..5 {
            let version = a.own.state().max_version() + 1;
            hear(&mut a, at(second), &said_of_a(1, 0, version), ours(&liar));
        }
    }
    assert_eq!(a.stats.republished, 10);
}

#[test]
fn higher_heartbeat_claim_triggers_republish_only_from_python_peers() {
    let (mut a, b) = (node("a"), id("b", 1));
    own_set(&mut a, "k", "v");
    let own_run = a.run;
    let said = |run| {
        let of_a = NodeDigest { max_version: 1, run, ..entry(&id("a", 1), 10) };
        digest_of([entry(&b, 1), of_a])
    };
    hear(&mut a, at(1), &said(Some(own_run)), ours(&b));
    assert_eq!((a.own.heartbeat, a.stats.republished), (11, 0));
    let mut a = node("a");
    own_set(&mut a, "k", "v");
    hear(&mut a, at(1), &said(None), python(&b));
    assert_eq!((a.own.heartbeat, a.stats.republished), (11, 1));
}

#[test]
fn key_values_of_a_duplicate_id_are_not_exchanged() {
    let (mut a, owner, asker) = (node("a"), id("owner", 1), id("asker", 1));
    a.apply_known(&owner);
    let known = NodeDigest { run: Some(run(2)), ..entry(&owner, 1) };
    let (_, delta) = of_synack(answer_syn(&mut a, at(1), &digest_of([entry(&asker, 1), known]), ours(&asker)));
    assert!(delta.node_deltas.iter().all(|sent| sent.node_id != owner), "{delta:?}");
    let mut other = whole(&owner, vec![set("k", "other", 2)]);
    other.node_deltas[0].run = Some(run(2));
    a.apply(at(2), &other, ours(&asker));
    assert_eq!((keys(&a, &owner).as_str(), a.stats.deltas_ignored), ("k=v", 1));
}

#[test]
fn versions_forged_by_unmarked_stranger_are_shown_to_owner() {
    let (mut a, owner, stranger) = (node("a"), id("owner", 1), id("stranger", 1));
    a.apply_known(&owner);
    // Its digest shows nothing of what its delta holds.
    hear(&mut a, at(1), &digest_of([NodeDigest { run: None, ..entry(&stranger, 1) }]), python(&stranger));
    a.apply(at(1), &whole(&owner, vec![set("k", "forged", 900)]), python(&stranger));
    assert_eq!(keys(&a, &owner), "k=v");
    // What it shows is shown to the owner.
    let of_owner = NodeDigest { max_version: 900, ..entry(&owner, 1) };
    let digest = digest_of([NodeDigest { run: None, ..entry(&stranger, 1) }, of_owner]);
    hear(&mut a, at(2), &digest, python(&stranger));
    let Message::Syn { digest } = read(&a.syn(at(2), owner.gossip_advertise_addr())) else { panic!() };
    let shown = digest.entries.iter().find(|entry| entry.node_id == owner).unwrap();
    assert_eq!((shown.max_version, shown.complete_version), (900, Some(1)));
}
