//! Exchanges by themselves: limits, stages and deadlines.

use core::net::Ipv4Addr;
use core::time::Duration;

use super::*;
use crate::testing::{NOW, id};

const A: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
const B: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));

const TIMEOUTS: ExchangeTimeouts = ExchangeTimeouts {
    connect: Duration::from_secs(3),
    packet: Duration::from_secs(2),
    total: Duration::from_secs(10),
};

fn at(secs: u64) -> Timing<'static> {
    Timing { now: Instant::from_secs(secs), active: Instant::from_secs(secs), timeouts: &TIMEOUTS }
}

fn secs(secs: u64) -> Option<Instant> {
    Some(Instant::from_secs(secs))
}

/// What is overdue at `now`, and which deadline of it has passed.
fn aborted(exchanges: &mut Exchanges, now: Instant) -> Vec<(ExchangeId, Deadline)> {
    for exchange in exchanges.overdue(now) {
        exchanges.abort(exchange);
        exchanges.close(exchange).unwrap();
        exchanges.check().unwrap();
    }
    core::iter::from_fn(|| exchanges.next_abort()).map(|abort| (abort.exchange, abort.deadline)).collect()
}

#[test]
fn accepted_exchanges_are_limited_globally_and_per_peer() {
    let mut exchanges = Exchanges::default();
    let first = exchanges.accept(at(0), Duration::ZERO, A, 3, 2).unwrap();
    exchanges.accept(at(0), Duration::ZERO, A, 3, 2).unwrap();
    assert_eq!(exchanges.accept(at(0), Duration::ZERO, A, 3, 2), None, "two of one address");
    exchanges.accept(at(0), Duration::ZERO, B, 3, 2).unwrap();
    assert_eq!(exchanges.accept(at(0), Duration::ZERO, B, 3, 2), None, "three in all");
    exchanges.close(first).unwrap();
    assert!(exchanges.accept(at(0), Duration::ZERO, A, 3, 2).is_some());
    assert!(exchanges.close(first).is_none(), "closed already");
}

#[test]
fn greedy_peers_cannot_exhaust_the_exchange_slots() {
    let mut exchanges = Exchanges::default();
    let mut accept = |ip: IpAddr| exchanges.accept(at(0), Duration::ZERO, ip, 512, 128).is_some();
    let greedy = [1, 2, 3, 4].map(|number| IpAddr::from([10, 0, 0, number]));
    let taken = (0..200).flat_map(|_| greedy).filter(|ip| accept(*ip)).count();
    assert_eq!(taken, 384, "three quarters");
    let fifth = IpAddr::from([10, 0, 0, 5]);
    assert!(accept(fifth) && !accept(fifth), "one for who has none");
    // All of one /64 are one caller.
    let [first, second, other] =
        [[0xfd00, 0, 0, 0, 0, 0, 0, 1], [0xfd00, 0, 0, 0, 0, 0, 0, 2], [0xfd00, 0, 0, 1, 0, 0, 0, 1]];
    assert!(accept(first.into()) && !accept(second.into()) && accept(other.into()));
}

#[test]
fn silent_peer_times_out_sooner_when_slots_are_scarce() {
    let timeouts = ExchangeTimeouts { packet: Duration::from_secs(6), ..TIMEOUTS };
    let at = |secs| Timing { timeouts: &timeouts, ..at(secs) };
    let mut exchanges = Exchanges::default();
    let mut accept = || exchanges.accept(at(0), Duration::ZERO, A, 4, 9).unwrap();
    let (first, second) = (accept(), accept());
    assert_eq!(exchanges.next_due(), secs(6), "one was open when the second came");
    let third = exchanges.accept(at(0), Duration::ZERO, B, 4, 9).unwrap();
    let dialled = exchanges.dial(at(0), Address::new("h", 1), Purpose::Try, false);
    assert_eq!(exchanges.next_due(), secs(2), "for those that were open before, too");
    assert_eq!(aborted(&mut exchanges, Instant::from_secs(2)), [first, second, third].map(|id| (id, Deadline::Packet)));
    assert_eq!(exchanges.next_due(), secs(3), "what this node dials has its own time");
    exchanges.close(dialled).unwrap();
    exchanges.accept(at(1), Duration::ZERO, A, 4, 9).unwrap();
    assert_eq!(exchanges.next_due(), secs(7), "there is room again");

    // All steps together may have less time than one.
    let timeouts = ExchangeTimeouts { packet: Duration::from_secs(600), ..TIMEOUTS };
    let at = |secs| Timing { timeouts: &timeouts, ..at(secs) };
    let mut exchanges = Exchanges::default();
    let accepted = [A, B].map(|ip| exchanges.accept(at(0), Duration::ZERO, ip, 2, 9).unwrap());
    assert_eq!(exchanges.next_due(), secs(10));
    assert_eq!(aborted(&mut exchanges, Instant::from_secs(10)), accepted.map(|id| (id, Deadline::Total)));
}

#[test]
fn exchange_stage_is_taken_once_by_the_matching_role() {
    let mut exchanges = Exchanges::default();
    let dialled = exchanges.dial(at(0), Address::new("h", 1), Purpose::Try, false);
    assert!(exchanges.take_stage(Via::Accepted(dialled)).is_none());
    assert!(matches!(exchanges.take_stage(Via::Dialled(dialled)), Some((Stage::SynAck { .. }, _))));
    assert!(matches!(exchanges.take_stage(Via::Dialled(dialled)), Some((Stage::Close { .. }, _))));
    assert_eq!((exchanges.dialled(), exchanges.accepted()), (1, 0));
}

#[test]
fn closing_an_exchange_returns_its_last_stage() {
    let mut exchanges = Exchanges::default();
    let accepted = exchanges.accept(at(0), Duration::ZERO, A, 9, 9).unwrap();
    assert!(matches!(exchanges.take_stage(Via::Accepted(accepted)), Some((Stage::Syn { .. }, _))));
    let from = id("a", 1);
    exchanges.introduce(Via::Accepted(accepted), &from);
    assert_eq!(exchanges.peer(accepted), Some(&from));
    exchanges.wait_for(
        Via::Accepted(accepted),
        Stage::Ack { from, protocol_revision: 1, proof: Proof::Presence, asked_at: NOW },
        None,
    );
    let closed = exchanges.close(accepted).unwrap();
    assert_eq!(exchanges.peer(accepted), None);
    assert!(matches!(closed, Closed { stage: Stage::Ack { .. }, measures_reach: false, .. }));

    let dialled = exchanges.dial(at(0), Address::new("h", 1), Purpose::Try, true);
    assert!(exchanges.close(dialled).is_some_and(|closed| closed.measures_reach));
    assert_eq!((exchanges.dialled(), exchanges.accepted()), (0, 0));
    // Of what is closed nothing is expected, and nothing is kept.
    exchanges.wait_for(Via::Dialled(dialled), Stage::Syn { accepted_at: NOW, may_have_waited: Duration::ZERO }, None);
    assert!(exchanges.take_stage(Via::Dialled(dialled)).is_none() && exchanges.close(dialled).is_none());
}

#[test]
fn address_counts_as_being_dialled_until_it_answers() {
    let mut exchanges = Exchanges::default();
    let (here, there) = (Address::new("h", 1), Address::new("h", 2));
    let dialled = exchanges.dial(at(0), here.clone(), Purpose::Try, false);
    assert!(exchanges.is_dialling(&here) && !exchanges.is_dialling(&there));
    exchanges.take_stage(Via::Dialled(dialled)).unwrap();
    assert!(!exchanges.is_dialling(&here));
}

#[test]
fn dialled_exchange_has_connect_and_per_packet_timeouts() {
    let mut exchanges = Exchanges::default();
    assert_eq!(exchanges.next_due(), None);
    let slow = exchanges.dial(at(0), Address::new("slow", 1), Purpose::Try, false);
    let silent = exchanges.dial(at(0), Address::new("silent", 1), Purpose::Try, false);
    assert_eq!(exchanges.next_due(), secs(3));
    exchanges.connected(at(2), silent);
    exchanges.check().unwrap();
    exchanges.connected(at(3), silent);
    assert_eq!(aborted(&mut exchanges, Instant::from_nanos(2_999_999_999)), []);
    assert_eq!(aborted(&mut exchanges, Instant::from_secs(3)), [(slow, Deadline::Connect)]);
    assert_eq!(exchanges.next_due(), secs(4), "connected once");
    exchanges.begin_step(at(3), silent);
    assert_eq!(exchanges.next_due(), secs(5));
    assert_eq!(aborted(&mut exchanges, Instant::from_nanos(4_999_999_999)), []);
    assert_eq!(aborted(&mut exchanges, Instant::from_secs(5)), [(silent, Deadline::Packet)]);
    assert_eq!(exchanges.next_due(), None);
}

#[test]
fn exchange_has_an_overall_deadline() {
    let mut exchanges = Exchanges::default();
    let accepted = exchanges.accept(at(0), Duration::ZERO, A, 9, 9).unwrap();
    assert_eq!(exchanges.next_due(), secs(2));
    for now in 1..10 {
        exchanges.begin_step(at(now), accepted);
        exchanges.check().unwrap();
    }
    assert_eq!(exchanges.next_due(), secs(10), "not at 11");
    assert_eq!(aborted(&mut exchanges, Instant::from_secs(10)), [(accepted, Deadline::Total)]);

    // Also where connecting alone could take longer.
    let hasty = ExchangeTimeouts { total: Duration::from_secs(1), ..TIMEOUTS };
    let now = Timing { now: Instant::from_secs(20), active: Instant::from_secs(20), timeouts: &hasty };
    let dialled = exchanges.dial(now, Address::new("h", 1), Purpose::Try, false);
    exchanges.connected(now, dialled);
    assert_eq!(aborted(&mut exchanges, Instant::from_secs(21)), [(dialled, Deadline::Total)]);
}

#[test]
fn abort_reports_the_timeout_that_expired() {
    let mut exchanges = Exchanges::default();
    let dialled = exchanges.dial(at(1), Address::new("h", 1), Purpose::Try, false);
    let abort = |exchanges: &mut Exchanges| {
        exchanges.abort(dialled);
        exchanges.next_abort().map(|abort| (abort.deadline, abort.after))
    };
    exchanges.connected(at(2), dialled);
    assert_eq!(abort(&mut exchanges), Some((Deadline::Packet, TIMEOUTS.packet)));
    exchanges.begin_step(at(10), dialled);
    assert_eq!(abort(&mut exchanges), Some((Deadline::Total, TIMEOUTS.total)));
}

#[test]
fn overdue_exchanges_are_sorted_and_exclude_closed_ones() {
    let mut exchanges = Exchanges::default();
    let accept = |exchanges: &mut Exchanges, now| exchanges.accept(at(now), Duration::ZERO, A, 9, 9).unwrap();
    let [first, second, third] = [4, 2, 3].map(|now| accept(&mut exchanges, now));
    exchanges.close(third).unwrap();
    assert_eq!(exchanges.overdue(Instant::from_secs(9)), [second, first]);
    exchanges.begin_step(at(9), third);
    exchanges.connected(at(9), third);
    exchanges.abort(third);
    exchanges.check().unwrap();
    assert_eq!((exchanges.next_due(), exchanges.aborts().len()), (secs(4), 0));
}

#[test]
fn exchanges_with_extended_deadlines_do_not_time_out() {
    let mut exchanges = Exchanges::default();
    let accepted = exchanges.accept(at(0), Duration::ZERO, A, 9, 9).unwrap();
    exchanges.extend_deadlines_to(Instant::from_secs(5));
    assert_eq!((exchanges.next_due(), exchanges.overdue(Instant::from_nanos(4_999_999_999))), (secs(5), Vec::new()));
    assert_eq!(exchanges.overdue(Instant::from_secs(5)), [accepted]);
}

#[test]
fn unpolled_abort_occupies_an_exchange_slot() {
    let mut exchanges = Exchanges::default();
    let accepted = exchanges.accept(at(0), Duration::ZERO, A, 1, 1).unwrap();
    exchanges.introduce(Via::Accepted(accepted), &id("a", 1));
    exchanges.abort(accepted);
    exchanges.close(accepted).unwrap();
    assert_eq!(exchanges.accept(at(0), Duration::ZERO, B, 1, 1), None);
    assert_eq!(exchanges.next_abort().and_then(|abort| abort.peer), Some(id("a", 1)));
    assert!(exchanges.accept(at(0), Duration::ZERO, B, 1, 1).is_some());
}
