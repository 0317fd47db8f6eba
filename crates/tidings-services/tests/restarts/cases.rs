//! Restarts that have one right answer.

use crate::site::Site;

/// Returns a site with the servers a, b and c, and a client whose agent has stopped.
fn without_client() -> Site {
    let mut site = Site::new(1, "a b c", "client");
    site.stop("client");
    site.run(2);
    site
}

#[test]
fn only_server_lists_itself_while_it_is_cut_off() {
    let mut site = Site::new(1, "a", "");
    site.cut("a");
    for _ in 0..2 {
        site.kill("a");
        site.run(1);
        site.start("a");
        site.keeps(6, "a", "a");
    }

    site.drain("a");
    assert_eq!(site.answer("a"), None);
}

#[test]
fn agent_that_never_knew_its_cluster_cannot_tell() {
    let mut site = Site::new(1, "", "");
    site.cut("a");
    site.add_servers("a");
    site.run(6);
    site.kill("a");
    site.run(1);
    site.start("a");
    assert_eq!(site.answer("a"), None);
}

#[test]
fn service_is_gone_after_most_members_withdrew_it_and_left() {
    let mut site = without_client();
    site.withdraw("a b c");
    site.run(1);
    site.stop("a b c");
    site.run(5);
    site.start("client");
    site.run(5);
    site.keeps(5, "client", "");
}

#[test]
fn drained_survivor_shows_that_the_others_have_retired() {
    let mut site = without_client();
    site.stop("a b");
    site.run(6);
    site.drain("c");
    site.run(1);
    site.start("client");
    site.run(2);
    site.keeps(5, "client", "");
}

#[test]
fn stopped_agents_are_held_for_a_minute_after_one_returns() {
    let mut site = Site::new(1, "a b c", "client");
    site.stop("a b c");
    site.run(3);
    site.stop("client");
    site.run(2);
    site.start("client");
    site.keeps(5, "client", "a b c");

    site.start("a");
    site.keeps(58, "client", "a b c");
    site.run(4);
    site.keeps(0, "client", "a");
}

#[test]
fn hold_that_had_yet_to_begin_does_so_unless_a_member_returns() {
    for (returning, expected) in [("", "a b"), ("b", "b")] {
        let mut site = Site::new(1, "a b", "client");
        for (name, pause) in [("a", 8), ("b", 1), ("client", 2)] {
            site.stop(name);
            site.run(pause);
        }
        site.start("client");
        site.start(returning);
        site.keeps(5, "client", "b");
        site.run(4);
        site.keeps(3, "client", expected);
    }
}

#[test]
fn client_that_missed_a_deploy_drops_the_retired_at_once() {
    // The survivor restarts long ago, or before the others go.
    for (before, after, pause) in [("b c", "", 61), ("", "b c", 3)] {
        let mut site = without_client();
        site.stop(before);
        site.stop("a");
        site.run(3);
        site.start("a");
        site.run(8);
        site.stop(after);
        site.run(pause);

        site.start("client");
        site.run(4);
        site.keeps(3, "client", "a");
    }
}

#[test]
fn own_instance_says_nothing_about_hosts_behind_a_cut() {
    let mut site = Site::new(1, "a b c", "");
    site.cut("a seed");
    site.run(25);
    site.stop("a");
    site.run(6);
    site.start("a");
    site.keeps(70, "a", "a b c");
}

#[test]
fn own_start_counts_as_a_return() {
    let mut site = Site::new(1, "a b c", "");
    site.stop("a b c");
    site.run(6);
    site.start("a");
    site.keeps(55, "a", "a b c");
    site.drain("a");
    site.run(10);
    site.keeps(0, "a", "");
}

#[test]
fn unsynced_agent_lists_the_replacement_of_a_dead_server() {
    let mut site = Site::new(1, "a", "client");
    site.kill("client a");
    site.run(10);
    site.add_servers("new");
    site.run(2);

    site.start_without_sync("client");
    site.run(3);
    site.keeps(3, "client", "new");
    assert!(!site.is_synced("client"));
}

#[test]
fn stored_instances_of_one_member_are_judged_one_by_one() {
    for later in ["blue=serving,a:80 green=drained,second:80", "blue=serving,a:80 green=failing", "blue=serving,a:80"] {
        let mut site = Site::new(1, "a", "client");
        site.list("a", "blue=serving,a:80 green=serving,second:80");
        site.run(2);
        site.keeps(0, "client", "a second");
        site.stop("client");

        site.list("a", later);
        site.run(2);
        site.stop("a");
        site.run(2);
        site.start("client");
        site.run(4);
        site.keeps(10, "client", "a");
    }
}
