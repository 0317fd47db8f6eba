//! The bounds within which one instance replaces another.

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const LEASE: Duration = Duration::from_secs(100);
const BLUE: &str = "agent.instance.orders/blue";
const GREEN: &str = "agent.instance.orders/green";

fn host_with_blue() -> Host {
    let mut host = Host::new(new_node(ROOMY.0, ROOMY.1));
    host.set(BLUE, "h:1", Some(LEASE));
    host
}

fn marks(host: &Host) -> usize {
    absences(&host.member()).values().filter(|absence| **absence == Absence::Lapsed).count()
}

#[test]
fn successor_starts_later_and_overlaps_briefly() {
    for (head_start, overlap, expected) in [(1, 0, 1), (2, 0, 0), (5, 4, 0), (5, 5, 1), (60, 15, 0), (60, 16, 1)] {
        let mut host = host_with_blue();
        host.wait(head_start * SECOND);
        host.set(GREEN, "h:2", None);
        host.wait(overlap * SECOND);
        host.set(BLUE, "h:1", Some(LEASE));
        host.wait(LEASE);
        assert_eq!(marks(&host), expected, "{head_start} s alone, {overlap} s side by side");
    }
}

#[test]
fn starting_successor_has_a_minute_and_clears_a_mark_only_by_serving() {
    let mut host = host_with_blue();
    host.wait(LEASE - SECOND);
    host.handle(&[Input::Checks(&[GREEN.to_owned()])]);
    host.wait(59 * SECOND);
    assert_eq!(marks(&host), 0);
    host.wait(SECOND);
    assert_eq!(marks(&host), 1);

    let red = "agent.instance.orders/red";
    host.handle(&[Input::Checks(&[red.to_owned()])]);
    assert_eq!(marks(&host), 1);
    host.handle(&[Input::Probe { key: red, round: 0, result: Ok("h:3") }]);
    assert_eq!(marks(&host), 0);
}

#[test]
fn blue_and_green_can_take_turns() {
    let mut host = host_with_blue();
    host.wait(MINUTE);
    for key in [GREEN, BLUE, GREEN] {
        host.set(key, "h:1", Some(LEASE));
        host.wait(MINUTE);
        assert_eq!(marks(&host), 0);
    }
}

#[test]
fn long_reasons_push_no_mark_out() {
    let mut host = Host::new(new_node(ROOMY.0, ROOMY.1));
    for id in 0..40 {
        host.handle(&[Input::Abandoned { key: &format!("agent.instance.orders/{id}"), reason: &"ü =,".repeat(50) }]);
    }
    assert_eq!(marks(&host), 40);
}

#[test]
fn id_that_ended_drained_succeeds_only_those_that_outlasted_it() {
    for (green_lease, expected) in [(LEASE / 2, 1), (LEASE * 2, 0)] {
        let mut host = host_with_blue();
        host.set(GREEN, "h:2", Some(green_lease));
        host.set("agent.drain.orders/blue", "", None);
        host.wait(LEASE + MINUTE);
        host.delete("agent.drain.orders/blue");
        host.set(BLUE, "h:1", None);
        host.wait(LEASE);
        assert_eq!(marks(&host), expected, "{green_lease:?}");
    }
}
