use tidings_driver::core::internal::Carriers;
use tidings_driver::core::{Instant, Node};
use tidings_driver::{Address, Config, Liveness, NodeId, Run};

use super::*;

const NOW: u64 = 1_800_000_000;

/// Returns a cluster whose members `h1`, `h2` and so on have the runs 1, 2 and so on, and these reports.
fn cluster(reports: &[&str]) -> Snapshot {
    let alone = |(number, report): (u32, &&str)| {
        let id = NodeId::new(format!("h{number}"), 1, Address::new(format!("10.0.0.{number}"), 7000));
        let mut node = Node::new(Config::new(id), Carriers::PLAIN_TCP, Instant::ZERO, [7; 32]).unwrap();
        node.publish_agent_report(Instant::ZERO, report).unwrap();

        let mut snapshot = node.snapshot(Instant::ZERO);
        snapshot.members[0].run = Run::new(number);
        snapshot
    };
    let merge = |mut all: Snapshot, one: Snapshot| {
        all.members.extend(one.members);
        all
    };
    (1..).zip(reports).map(alone).reduce(merge).unwrap()
}

fn texts(snapshot: &Snapshot) -> Vec<String> {
    reported(snapshot, NOW).into_iter().map(|warning| warning.text).collect()
}

#[test]
fn broken_links_are_traced_to_their_host_and_direction() {
    let cases: [(&[&str], &str); 6] = [
        (
            &["unreachable=1,0000002/timed-out", "unreachable=1,0000001/timed-out/heard"],
            "packets from h2 to h1 are lost, but not those in the other direction",
        ),
        (
            &["unreachable=1,0000002/timed-out", "unreachable=1,0000001/timed-out"],
            "the link is broken between h1 and h2: timed out",
        ),
        (
            &["unreachable=1,0000003/refused/heard", "unreachable=1,0000003/refused/heard", ""],
            "h3 is live, but cannot be reached by h1 and h2: connection refused",
        ),
        (
            &["", "", "unreachable=1,0000001/timed-out,0000002/timed-out,*"],
            "h3 cannot reach h1, h2 and others: timed out",
        ),
        (
            &["no-udp=1,0000003", "no-udp=1,0000003", "no-udp=1,0000001,0000004", ""],
            "UDP is lossy or blocked between h3 and each of h1, h2 and h4, so they use TCP",
        ),
        (&["no-udp=1,0000002", ""], "UDP is lossy or blocked between h1 and h2, so they use TCP"),
    ];
    for (reports, expected) in cases {
        assert_eq!(texts(&cluster(reports)), [expected]);
    }
}

#[test]
fn reports_by_or_about_ended_runs_are_ignored() {
    let reports = ["unreachable=1,0000001,0000002,0000009 no-udp=1,0000002", "paused=1800000000,5,1"];
    let mut snapshot = cluster(&reports);
    assert_eq!(texts(&snapshot).len(), 3);

    snapshot.members[1].liveness = Liveness::Left;
    assert_eq!(texts(&snapshot), [""; 0]);
}

#[test]
fn wrong_key_names_the_member_that_had_the_address() {
    let mut snapshot = cluster(&["wrong-key=1799999940,10.0.0.3", "wrong-key=1799999990,10.0.0.3", ""]);
    assert_eq!(texts(&snapshot), ["10.0.0.3 has a different encryption key or cluster_id from h1 and h2"]);

    snapshot.members[2].liveness = Liveness::Left;
    let [warning] = &reported(&snapshot, NOW)[..] else { panic!("not one warning") };
    assert_eq!(
        warning.text,
        "10.0.0.3, the address of h3, has a different encryption key or cluster_id from h1 and h2"
    );
    assert_eq!(warning.since, Some(60.0));
}

#[test]
fn incident_is_shown_for_an_hour() {
    let snapshot = cluster(&["isolated=1799999400,12,3", "paused=1799999990,5,1"]);
    let flap = "h1 was cut off from the cluster for about 12s, 10m ago, the last of 3 times";
    assert_eq!(texts(&snapshot), [flap, "h2 was paused for about 5s, less than a minute ago"]);

    assert_eq!([2_999, 3_000, 3_590].map(|later| reported(&snapshot, NOW + later).len()), [2, 1, 0]);
}

#[test]
fn incident_dated_in_the_future_expires_too() {
    let mut snapshot = cluster(&[&format!("paused={0},{0},{0}", u64::MAX)]);
    assert_eq!(texts(&snapshot).len(), 1);

    snapshot.at = Instant::from_secs(3_600);
    assert_eq!(texts(&snapshot), [""; 0]);
}

#[test]
fn many_reports_give_few_sentences() {
    let texts = texts(&cluster(&["isolated=1800000000,9,1"; 50]));
    assert_eq!(texts.len(), MAX_SENTENCES);
    assert!(texts[2].ends_with("ago; and 47 more like this"), "{texts:?}");
}

#[test]
fn agent_whose_peers_were_paused_is_not_blamed() {
    let (isolated, paused) = ("isolated=1799999992,22,1", "paused=1799999990,20,1");
    let is_blamed = |reports: &[&str]| texts(&cluster(reports)).iter().any(|text| text.contains("h1 was cut off"));

    assert!(!is_blamed(&[isolated, paused]) && !is_blamed(&[isolated, paused, paused, ""]));
    assert!(is_blamed(&[isolated, paused, ""]) && is_blamed(&[isolated]));
    assert!(is_blamed(&[isolated, "paused=1799999900,20,1"]) && is_blamed(&[isolated, "paused=1799999990,3,1"]));
}

#[test]
fn local_trouble_of_other_hosts_is_named() {
    let snapshot =
        cluster(&["data-dir-failing=1", "data-dir-slow=1799999990 reload-failed=1", "data-dir-slow=1799999940"]);
    assert_eq!(texts(&snapshot), ["data_dir is slow at h2 and h3", "the last reload failed at h2"]);
    assert_eq!(reported(&snapshot, NOW)[0].since, Some(60.0));
}

#[test]
fn failing_check_has_its_own_age() {
    let id = NodeId::new("h1", 1, Address::new("10.0.0.1", 7000));
    let mut node = Node::new(Config::new(id), Carriers::PLAIN_TCP, Instant::ZERO, [7; 32]).unwrap();
    node.set(Instant::from_secs(100), "agent.failing.web", "status 500", tidings_driver::Lifetime::Forever).unwrap();

    let [warning] = &reported(&node.snapshot(Instant::from_secs(107)), NOW)[..] else { panic!("not one warning") };
    assert_eq!((&*warning.text, warning.since), ("the check web fails at h1", Some(7.0)));
}
