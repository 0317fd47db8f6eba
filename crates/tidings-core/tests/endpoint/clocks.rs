//! Callers whose clock is wrong, or who poll at a fixed rate.

use std::time::Duration;

use tidings_core::Channels::{Streams, StreamsAndDatagrams};
use tidings_core::internal::{Input, NodeIo};
use tidings_core::{
    Channels, Endpoint, EventKind, Instant, Lifetime, MessageError, MessageKind, Output, TestNetwork, Warning,
};

use crate::common::{SECOND, address, config, events, live, network, node_id, start, warnings};

const HOUR: Duration = Duration::from_secs(3_600);
const UNIX_TIME: Duration = Duration::from_secs(1_800_000_000);

/// Returns a cluster with a shared map, whose clocks have room to step back.
fn cluster(size: usize, channels: Channels) -> TestNetwork {
    cluster_with(size, channels, |_| true)
}

fn cluster_with(size: usize, channels: Channels, detects_lateness: impl Fn(usize) -> bool) -> TestNetwork {
    let mut net = network(1);
    net.stall(HOUR * 10);
    for index in 0..size {
        let mut config = config(node_id(index), channels, None);
        config.node.detect_lateness = detects_lateness(index);
        start(&mut net, config);
        let now = net.now();
        net[index].enable_shared_map(now, &[]).unwrap();
    }
    net.run_for(SECOND * 15);
    assert_eq!(live(&net), vec![size; size]);
    net
}

/// Sets the first member's clock back by an hour. It reads the clock right before and after, so it can measure the step.
fn step_back(net: &mut TestNetwork) {
    for lag in [Duration::ZERO, HOUR] {
        net.set_lag(0, lag);
        let now = net.clock(0);
        assert!(net[0].node_mut().receive(now).is_none());
    }
}

/// Returns a cluster whose first member has got over a step of an hour.
fn after_step() -> TestNetwork {
    let mut net = cluster(3, StreamsAndDatagrams);
    step_back(&mut net);
    net.run_for(SECOND * 15);
    net
}

/// Kills the last of four members, and checks that the others find this death and no other.
fn assert_kill_is_found(net: &mut TestNetwork) {
    net.crash(3);
    net.run_for(SECOND * 30);
    assert_eq!(live(net), [3, 3, 3]);
    for event in (0..3).flat_map(|host| events(net, host)) {
        assert!(!matches!(&event, EventKind::NodeDied { node, .. } if node.name() != "n3"), "{event}");
    }
}

#[test]
fn killed_member_goes_beside_a_clock_that_stepped_back() {
    for channels in [StreamsAndDatagrams, Streams] {
        let mut net = cluster(4, channels);
        step_back(&mut net);
        assert_kill_is_found(&mut net);

        let warnings = warnings(&net, 0);
        assert!(matches!(warnings[..], [Warning::ClockSteppedBack(HOUR)]), "{warnings:?}");
        assert_eq!(net[0].datagrams_refused(), 0);
    }
}

#[test]
fn killed_member_goes_after_one_call_from_the_far_future() {
    let calls: [fn(&mut Endpoint, Instant); 4] = [
        Endpoint::handle_timeout,
        |endpoint, now| endpoint.handle_datagram(now, address(99), &mut [0; 50]),
        |endpoint, now| assert!(endpoint.node_mut().set(now, "key", "value", Lifetime::Forever).is_ok()),
        |endpoint, now| assert!(endpoint.set_shared(now, UNIX_TIME, "key", "value").is_ok()),
    ];
    for call in calls {
        for wrong in [Instant::ZERO + UNIX_TIME, Instant::FAR_FUTURE] {
            let mut net = cluster(4, StreamsAndDatagrams);
            call(&mut net[0], wrong);
            assert_kill_is_found(&mut net);
            assert!(matches!(warnings(&net, 0)[..], [Warning::ClockSteppedBack(_)]));
        }
    }
}

#[test]
fn repeated_calls_with_unix_time_do_not_use_up_the_clock() {
    let mut net = cluster(4, StreamsAndDatagrams);
    for _ in 0..12 {
        let now = net.now();
        net[0].node_mut().receive(now + UNIX_TIME);
        net.run_for(SECOND * 5);
    }
    assert_kill_is_found(&mut net);
}

#[test]
fn stale_inputs_among_current_ones_are_no_step() {
    let mut net = cluster(2, StreamsAndDatagrams);
    for _ in 0..10 {
        let now = net.now();
        let node = net[0].node_mut();
        let deadline = node.poll_timeout();
        node.receive(Instant::ZERO);
        assert_eq!(node.poll_timeout(), deadline);
        node.receive(now - HOUR);
        net.run_for(SECOND);
    }
    assert_eq!(warnings(&net, 0), []);
    assert_eq!(net[0].node().snapshot(net.now()).at, net.now());
}

#[test]
fn bare_node_gets_over_a_step_by_its_timer_alone() {
    let net = cluster(1, Streams);
    let mut node = net[0].node().clone();
    node.set(net.now(), "lease", "held", Lifetime::For(SECOND * 10)).unwrap();

    let mut now = net.now() - HOUR;
    node.handle_timeout(now);
    while node.get("lease").is_some() {
        let next = node.poll_timeout().unwrap();
        assert!(now < next && next <= now + SECOND * 2, "{next:?} after {now:?}");
        now = next;
        node.handle_timeout(now);
    }
    assert_eq!(now, net.now() - HOUR + SECOND * 10);
}

#[test]
fn reads_follow_the_new_clock() {
    let mut net = after_step();
    let now = net.clock(0);
    let node = net[0].node_mut();
    node.set(now, "key", "value", Lifetime::Forever).unwrap();

    assert_eq!(node.snapshot(now).at, node.get_versioned("key").unwrap().changed_at);
    assert_eq!(node.unconfirmed_for(now + SECOND), Some(SECOND));
    assert_eq!(node.member(now, "n0").unwrap().unchanged_for, SECOND * 30);
    assert!((5..8).contains(&node.member(now + SECOND * 5, "n1").unwrap().silent_for.unwrap().as_secs()));

    let due = node.poll_timeout().unwrap();
    node.receive(due + SECOND);
    assert_eq!(node.busy_since(due + SECOND), Some(due));
    assert_eq!(node.busy_since(due + SECOND * 60), None);
}

#[test]
fn deadline_of_a_query_is_on_the_new_clock() {
    let mut net = after_step();
    let now = net.now();
    net[1].node_mut().query(now, b"?", SECOND * 5).unwrap();
    net.run_for(SECOND * 2);

    let now = net.clock(0);
    let node = net[0].node_mut();
    let query = node.receive(now).unwrap();
    let MessageKind::Query { until, .. } = query.kind else { panic!("{query:?}") };
    assert!(now < until && until < now + SECOND * 5);
    node.answer(now, &query, b"!").unwrap();
    assert_eq!(node.answer(until, &query, b"!"), Err(MessageError::NotAsked));
}

#[test]
fn shared_map_works_on_the_new_clock() {
    let mut net = after_step();
    let now = net.clock(0);
    let writer = &mut net[0];
    let entry = writer.set_shared(now, UNIX_TIME, "flag", "on").unwrap();
    let request = writer.ask_for_shared_copies(now, &entry, 2).unwrap();
    net.run_for(SECOND * 5);

    assert!(net.outputs(0).contains(&Output::SharedCopied(request)));
    assert_eq!(net[0].node().snapshot(net.clock(0)).at, net.now());
}

/// Runs the first three members' timers at a fixed rate. A fourth is deaf: it gets no input, but its outputs are drained.
fn poll(net: &mut TestNetwork, interval: Duration, seconds: u32) {
    let end = net.now() + SECOND * seconds;
    while net.now() < end {
        net.stall(interval);
        let now = net.now();
        for host in 0..net.running().count() {
            // The network drains each endpoint that was borrowed.
            let endpoint = &mut net[host];
            if host < 3 {
                endpoint.handle_timeout(now);
            }
        }
        while let Some(flight) = net.flights().pop_front() {
            if flight.to < 3 && !matches!(flight.input, Input::Dialled(_, Some(3))) {
                net.deliver(flight);
            }
        }
    }
}

#[test]
fn polling_at_a_fixed_rate_warns_once_and_names_the_cure() {
    for interval in [70, 500, 1_000].map(Duration::from_millis) {
        let mut net = cluster_with(3, StreamsAndDatagrams, |index| index != 1);
        poll(&mut net, interval, 40);

        assert_eq!(warnings(&net, 0), [Warning::CpuStarved, Warning::FixedRate(interval)]);
        assert!(warnings(&net, 0)[1].to_string().contains("set detect_lateness to false"));
        assert_eq!(warnings(&net, 1), []);
    }
}

#[test]
fn fast_polling_causes_no_warning_and_stalls_cause_one() {
    let mut net = cluster(3, StreamsAndDatagrams);
    poll(&mut net, Duration::from_millis(16), 20);
    assert_eq!(warnings(&net, 0), []);

    for _ in 0..12 {
        net.stall(SECOND * 2);
        net.run_for(SECOND * 4);
    }
    assert!(net[0].node().stats().timers_late >= 12);
    assert_eq!(warnings(&net, 0), [Warning::CpuStarved]);
}

#[test]
fn deaf_member_goes_within_a_minute_when_polled_at_a_fixed_rate() {
    for (millis, channels) in
        [100, 500, 1_000, 1_010].into_iter().flat_map(|it| [(it, StreamsAndDatagrams), (it, Streams)])
    {
        let mut net = cluster(4, channels);
        poll(&mut net, Duration::from_millis(millis), 60);
        assert_eq!(live(&net)[..3], [3, 3, 3], "every {millis} ms, {channels:?}");
    }
}

#[test]
fn vanished_host_goes_within_a_minute_when_polled_at_a_fixed_rate() {
    for (millis, channels, detects_lateness) in
        [(1_000, StreamsAndDatagrams, true), (500, Streams, true), (1_000, Streams, true), (1_000, Streams, false)]
    {
        let mut net = cluster_with(4, channels, |_| detects_lateness);
        net.crash(3);
        net.flights().clear();
        poll(&mut net, Duration::from_millis(millis), 60);
        assert_eq!(live(&net), [3, 3, 3], "every {millis} ms, {channels:?}");
    }
}
