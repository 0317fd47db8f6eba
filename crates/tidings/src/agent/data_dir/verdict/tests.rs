use tidings_tokio::internal::Identity;

use super::super::run::{Owner, Record, Recorder};
use super::*;

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

/// Returns the usual run, with `changes` such as `name=two, seeds=`.
fn run(changes: &str) -> ThisRun {
    let get = |field: &str, usual: &str| {
        let changed = changes.split(", ").find_map(|change| change.strip_prefix(field)?.strip_prefix('='));
        changed.unwrap_or(usual).to_owned()
    };
    let seeds = words(&get("seeds", "seed:7000"));
    let address: tidings_tokio::Address = get("address", "10.0.0.2:7000").parse().unwrap();
    let identity = Identity {
        seed_port: Some(address.port()),
        address,
        origin: Origin { began_seedless: seeds.is_empty(), seeds, has_left: false },
        credentials: words(&get("keys", "old")),
    };
    ThisRun { owner: Owner { name: get("name", "one"), cluster_id: get("id", "default") }, identity }
}

/// Returns what a run leaves that has met the member `peer`.
fn left_by(run: ThisRun) -> LastRun {
    let record = Recorder::new(&run.identity, 0, None).record;
    LastRun { owner: run.owner, record, members: vec!["peer:7000".parse().unwrap()], origin: Some(run.identity.origin) }
}

/// Spells the columns of the manual's table: own keys, drains, shared keys, members, services.
fn row(last: &LastRun, changes: &str) -> String {
    let verdict = judge(last, &run(changes), |ip| ip.is_loopback() || ip.to_string() == "10.9.9.9");
    let own_keys = match (&verdict.own_keys, &verdict.lapsed_host) {
        (Some(_), _) => "SetAside",
        (None, Some(_)) => "Lapse",
        (None, None) => "Kept",
    };
    let drains = if verdict.ends_service_drains { "Host" } else { "Kept" };
    let services = if verdict.drops_services { "Dropped" } else { "Kept" };
    format!("{own_keys} {drains} {:?} {:?} {services}", verdict.shared_keys, verdict.members)
}

const ALL_KEPT: &str = "Kept Kept Kept Expected Kept";
const OTHER_CLUSTER: &str = "SetAside Kept SetAside Dropped Dropped";

#[test]
fn copies_and_moves() {
    for (last, changes, expected) in [
        ("", "", ALL_KEPT),
        ("", "keys=new", ALL_KEPT),
        ("", "keys=new, seeds=peer:7000", ALL_KEPT),
        ("", "keys=new, seeds=other:7000 seed:7000", ALL_KEPT),
        ("", "keys=new, address=10.0.0.2:7001, seeds=seed:7001", ALL_KEPT),
        ("seeds=", "seeds=, keys=new", ALL_KEPT),
        ("", "address=10.0.0.3:7000", "Lapse Kept Kept Expected Kept"),
        ("address=127.0.0.2:7000", "address=127.0.0.3:7000", "Lapse Kept Kept Expected Kept"),
        ("address=127.0.0.1:7000", "", ALL_KEPT),
        ("address=10.9.9.9:7000", "address=one.example:7000", ALL_KEPT),
        ("seeds=", "seeds=, address=10.0.0.3:7000", "Lapse Kept Kept Dropped Dropped"),
        ("", "seeds=", "Kept Kept Withheld Ignored Dropped"),
        ("", "seeds=other:7000", "Kept Kept Withheld DialledLater Dropped"),
        ("", "seeds=other:7000, keys=new old", "Kept Kept Withheld DialledLater Dropped"),
        ("keys=plaintext", "seeds=other:7000, keys=plaintext", "Kept Kept Withheld DialledLater Dropped"),
        ("", "seeds=other:7000, keys=new", OTHER_CLUSTER),
        ("", "seeds=, keys=new", OTHER_CLUSTER),
        ("seeds=", "keys=new", OTHER_CLUSTER),
        ("keys=plaintext", "seeds=other:7000", OTHER_CLUSTER),
        ("", "id=other", "Kept Kept Kept Dropped Dropped"),
        ("", "id=other, seeds=other:7000, keys=new", OTHER_CLUSTER),
        ("", "name=two", "SetAside Host Withheld Dropped Dropped"),
        ("", "name=two, seeds=other:7000, keys=new", "SetAside Host SetAside Dropped Dropped"),
    ] {
        assert_eq!(row(&left_by(run(last)), changes), expected, "{last:?}, then {changes:?}");
    }
}

#[test]
fn what_an_older_directory_lacks_counts_as_unchanged() {
    let older = LastRun { record: Record::default(), ..left_by(run("")) };
    let moved = "address=10.0.0.3:7000, seeds=other:7000, keys=new";
    assert_eq!(row(&older, moved), "Kept Kept Withheld DialledLater Dropped");
    assert_eq!(row(&LastRun { origin: None, ..older }, moved), ALL_KEPT);
}

#[test]
fn move_in_two_steps_is_a_move_unless_the_first_has_reached_a_member() {
    for (has_met, expected) in [(false, OTHER_CLUSTER), (true, "Kept Kept Withheld DialledLater Dropped")] {
        let (last, between) = (left_by(run("")), run("keys=new"));
        assert!(judge(&last, &between, |_| false).is_unproven);
        let mut recorder = Recorder::new(&between.identity, 1, Some(last.record.clone()));
        assert_eq!(recorder.follow(&between.identity, || has_met), has_met);

        assert_eq!(row(&LastRun { record: recorder.record, ..last }, "keys=new, seeds=other:7000"), expected);
    }
}

#[test]
fn reloaded_seed_that_never_answered_keeps_only_the_services() {
    let reloaded = LastRun { origin: left_by(run("")).origin, ..left_by(run("seeds=other:7000")) };
    assert_eq!(row(&reloaded, "seeds=other:7000"), "Kept Kept Withheld DialledLater Kept");
    assert_eq!(row(&reloaded, "seeds=other:7000, keys=new"), OTHER_CLUSTER);
}
