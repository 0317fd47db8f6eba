//! How long the survivors need when many members end at once, or when they themselves can hardly run.

use crate::common::{mean_of, run_formed};

/// Without `mass-failure`, it takes 14 s.
#[test]
fn last_tenth_finds_all_vanished_hosts_within_13_s() {
    let story = "nodes = 100\nfor = '45s'\nfault = [{ kind = 'crash', power = true, at = '25s', who = '90' }]";
    let slowest = mean_of(0..6, story, |report| {
        assert_eq!(report.detection_s.count, 90 * 10);
        report.detection_s.max
    });
    assert!(slowest < 12.6, "{slowest}");
}

/// Without `orphan-call`, it takes half a minute.
#[test]
fn starved_nodes_find_members_that_were_killed_with_their_watchers() {
    let story = "nodes = 80\nfor = '70s'\nfault = [{ kind = 'crash', at = '35s', who = '20' }]
        hosts.quota = [{ who = 'all', at = '25s', time = '8ms' }]";
    let slowest = mean_of(0..4, story, |report| {
        assert_eq!(report.detection_s.count, 20 * 60);
        report.detection_s.max
    });
    assert!(slowest < 24.0, "{slowest}");
}

/// Without `news-share`, offers crowd out the probes, and it takes 45 s.
#[test]
fn starved_writers_find_a_vanished_host() {
    let story = "nodes = 30\nfor = '85s'\nfault = [{ kind = 'crash', power = true, at = '35s', who = '1' }]
        workload.keys = 2\nworkload.writes_per_s = 10\nhosts.quota = [{ who = 'all', at = '25s', time = '4ms' }]";
    let slowest = mean_of(0..3, story, |report| {
        assert_eq!(report.detection_s.count, 29);
        report.detection_s.max
    });
    assert!(slowest < 32.0, "{slowest}");
}

/// Without `stalled-verdict`, they list it for ever.
#[test]
fn nodes_that_run_half_a_second_in_twenty_give_up_on_a_vanished_host() {
    let report = run_formed(
        "nodes = 3\nfor = '200s'\nchecks = 'off'\nprotocol.dead_grace = '60s'
        fault = [{ kind = 'crash', power = true, at = '40s', who = [2] },
                 { kind = 'pause', at = '25s', who = [0, 1], for = '19500ms', every = '20s', times = 9 }]",
    );
    assert_eq!(report.detection_s.count, 2);
}
