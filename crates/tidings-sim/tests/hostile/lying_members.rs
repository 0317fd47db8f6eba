//! One member lies about another, in the dialect of tidings nodes. No node may be reported as ended because of that,
//! and all views must be correct soon after the last lie.

use std::time::Duration;

use crate::common::*;
use tidings_sim::{FaultKind, ForgedStatus, Forgery, Scenario, Who, run};

/// A version or incarnation number that no real node reaches.
const ABSURD: u64 = 1 << 62;
/// A version offset beyond the owner's own writes. A forgery at a version that the owner is about to use is
/// undetectable.
const BEYOND_WHAT_IS_WRITTEN: u64 = 5_000;
/// A version offset that peers still accept in a delta, but that exceeds what the owner catches up with in one step.
const BELIEVED: u64 = (1 << 28) + (1 << 22);
/// The time after the last lie within which the cluster must recover.
const SOON: Duration = Duration::from_secs(30);
const NODES: usize = 8;
/// The index of the member that lies about `VICTIM`.
const LIAR: usize = 7;
const VICTIM: usize = 1;

/// Makes the liar forge `claim` every second for 20 s, while the victim writes. Returns the problems seen during that
/// time, and those that remain 30 s after the last lie.
fn suffers(claim: &Forgery) -> Vec<String> {
    let mut world = cluster(1, NODES, |config| config.dialect = None);
    let all: Vec<usize> = (0..NODES).collect();
    for index in &all {
        set(&mut world, *index, "role", &format!("role of {index}"));
    }
    world.run_until(secs(20));
    for number in 0..20 {
        world.forge(LIAR, VICTIM, claim);
        set(&mut world, VICTIM, "number", &number.to_string());
        world.run_until(world.now() + Duration::from_secs(1));
    }
    let mut wrongs: Vec<String> =
        obituaries(&mut world).into_iter().map(|(index, kind)| format!("node {index}: {kind}")).collect();
    world.run_until(world.now() + SOON);
    if !agree(&world, &all) {
        wrongs.push(format!("the live sets are wrong; a node lacks up to {} members", most_missing(&world, &all)));
    }
    wrongs.extend(wrong_values(&world, &all));
    set(&mut world, VICTIM, "role", "another");
    world.run_until(world.now() + Duration::from_secs(5));
    wrongs.extend(wrong_values(&world, &all).map(|what| format!("after a write: {what}")));
    wrongs
}

#[test]
fn false_death_claims_by_a_member_kill_nobody() {
    for status in [ForgedStatus::Suspect, ForgedStatus::Dead, ForgedStatus::Replaced, ForgedStatus::Left] {
        let claim = Forgery::Entry { status, incarnation: 0, version: 0 };
        assert_eq!(suffers(&claim), [""; 0], "{claim:?}");
    }
}

/// Nodes do not verify a leave with the member unless they have just seen it: otherwise all would dial every leaving
/// node at once.
#[test]
fn farewell_forged_by_a_member_is_reverted() {
    // With an offset of 1, the forged version is one that the victim writes at the same time.
    for version in [1, BEYOND_WHAT_IS_WRITTEN, BELIEVED, ABSURD] {
        let claim = Forgery::Delta { version, collected: 0, key: Some("tidings.left".to_string()) };
        let lasting: Vec<String> = suffers(&claim).into_iter().filter(|wrong| !wrong.ends_with(" left")).collect();
        assert_eq!(lasting, [""; 0], "{claim:?}");
    }
}

#[test]
fn impersonating_a_member_does_not_silence_it() {
    for counter in [1, 1 << 23, ABSURD] {
        let claim = Forgery::Sender { counter };
        assert_eq!(suffers(&claim), [""; 0], "{claim:?}");
    }
}

#[test]
fn forged_versions_do_not_freeze_key_values() {
    for version in [BEYOND_WHAT_IS_WRITTEN, 1 << 23, BELIEVED, ABSURD] {
        let entry = Forgery::Entry { status: ForgedStatus::Live, incarnation: 0, version };
        let delta = Forgery::Delta { version, collected: 0, key: None };
        for claim in [entry, delta] {
            assert_eq!(suffers(&claim), [""; 0], "{claim:?}");
        }
    }
}

#[test]
fn forged_gc_version_removes_no_key_values() {
    for collected in [1, BEYOND_WHAT_IS_WRITTEN, 1 << 23, BELIEVED, ABSURD] {
        for version in [0, collected] {
            let claim = Forgery::Delta { version, collected, key: None };
            assert_eq!(suffers(&claim), [""; 0], "{claim:?}");
        }
    }
}

/// A scenario in which one member raises the incarnation number of another, which is suspected after each of its
/// pauses.
const RAISED: &str = r#"
    nodes = 40
    formed = true
    for = "100s"
    workload = { keys = 1 }
    protocol = { dialect = "tidings" }
    [[fault]]
    kind = "pause"
    at = "41s"
    who = [1]
    for = "2500ms"
    every = "10s"
    times = 5
    [[fault]]
    kind = "forge"
    at = "30s"
    who = [7]
    about = [1]
    every = "100ms"
    times = 700
    claim = { in = "entry" }
"#;

#[test]
#[ignore = "takes a minute"]
fn member_refutes_despite_a_forged_incarnation_number() {
    for incarnation in [1 << 16, ABSURD] {
        for seed in 6..=8 {
            let mut scenario: Scenario = toml::from_str(RAISED).expect("a scenario");
            scenario.seed = seed;
            let claim = Forgery::Entry { status: ForgedStatus::Live, incarnation, version: 0 };
            scenario.faults[1].kind = FaultKind::Forge { about: Who::Nodes(vec![VICTIM]), claim };
            let report = run(&scenario).expect("a valid scenario");
            assert_eq!(report.false_positives, 0, "raised by {incarnation}, seed {seed}");
        }
    }
}
