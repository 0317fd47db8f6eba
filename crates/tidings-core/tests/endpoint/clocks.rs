//! Callers whose clock is wrong, or who poll at a fixed rate.

use std::time::Duration;

use tidings_core::Channels::{Streams, StreamsAndDatagrams};
use tidings_core::{Channels, Endpoint, EventKind, Instant, Lifetime, MessageError, MessageKind, Output, Warning};

use crate::net::{Input, Net, address};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
const UNIX_TIME: Duration = Duration::from_secs(1_800_000_000);

/// Returns a cluster with a shared map, whose clocks have room to step back.
fn cluster(size: usize, channels: Channels) -> Net {
    let mut net = Net::new(1);
    net.now += HOUR * 10;
    for index in 0..size {
        net.add(channels, None);
        net.members[index].endpoint.enable_shared_map(net.now, &[]).unwrap();
    }
    net.run(15.0);
    assert_eq!(net.live(), vec![size; size]);
    net
}

/// Returns a cluster whose first member has got over a step of an hour.
fn after_step() -> Net {
    let mut net = cluster(3, StreamsAndDatagrams);
    net.members[0].lag = HOUR;
    net.run(15.0);
    net
}

/// Kills the last of four members, and checks that the others find this death and no other.
fn assert_kill_is_found(net: &mut Net) {
    net.kill(3);
    net.run(30.0);
    assert_eq!(net.live()[..3], [3, 3, 3]);
    for event in net.members[..3].iter().flat_map(|member| &member.events) {
        assert!(!matches!(event, EventKind::NodeDied { node, .. } if node.name() != "n3"), "{event}");
    }
}

#[test]
fn killed_member_goes_beside_a_clock_that_stepped_back() {
    for channels in [StreamsAndDatagrams, Streams] {
        let mut net = cluster(4, channels);
        net.members[0].lag = HOUR;
        assert_kill_is_found(&mut net);

        let warnings = &net.members[0].warnings;
        assert!(matches!(warnings[..], [Warning::ClockSteppedBack(HOUR)]), "{warnings:?}");
        assert_eq!(net.members[0].endpoint.datagrams_refused(), 0);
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
            call(&mut net.members[0].endpoint, wrong);
            assert_kill_is_found(&mut net);
            assert!(matches!(net.members[0].warnings[..], [Warning::ClockSteppedBack(_)]));
        }
    }
}

#[test]
fn repeated_calls_with_unix_time_do_not_use_up_the_clock() {
    let mut net = cluster(4, StreamsAndDatagrams);
    for _ in 0..12 {
        net.members[0].endpoint.node_mut().receive(net.now + UNIX_TIME);
        net.run(5.0);
    }
    assert_kill_is_found(&mut net);
}

#[test]
fn stale_inputs_among_current_ones_are_no_step() {
    let mut net = cluster(2, StreamsAndDatagrams);
    for _ in 0..10 {
        let node = net.members[0].endpoint.node_mut();
        let deadline = node.poll_timeout();
        node.receive(Instant::ZERO);
        assert_eq!(node.poll_timeout(), deadline);
        node.receive(net.now - HOUR);
        net.run(1.0);
    }
    assert_eq!(net.members[0].warnings, []);
    assert_eq!(net.members[0].endpoint.node().snapshot(net.now).at, net.now);
}

#[test]
fn bare_node_gets_over_a_step_by_its_timer_alone() {
    let net = cluster(1, Streams);
    let mut node = net.members[0].endpoint.node().clone();
    node.set(net.now, "lease", "held", Lifetime::For(SECOND * 10)).unwrap();

    let mut now = net.now - HOUR;
    node.handle_timeout(now);
    while node.get("lease").is_some() {
        let next = node.poll_timeout().unwrap();
        assert!(now < next && next <= now + SECOND * 2, "{next:?} after {now:?}");
        now = next;
        node.handle_timeout(now);
    }
    assert_eq!(now, net.now - HOUR + SECOND * 10);
}

#[test]
fn reads_follow_the_new_clock() {
    let mut net = after_step();
    let now = net.clock(0);
    let node = net.members[0].endpoint.node_mut();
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
    net.members[1].endpoint.node_mut().query(net.now, b"?", SECOND * 5).unwrap();
    net.run(2.0);

    let now = net.clock(0);
    let node = net.members[0].endpoint.node_mut();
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
    let writer = &mut net.members[0].endpoint;
    let entry = writer.set_shared(now, UNIX_TIME, "flag", "on").unwrap();
    let request = writer.ask_for_shared_copies(now, &entry, 2).unwrap();
    net.run(5.0);

    assert!(net.members[0].other_outputs.contains(&Output::SharedCopied(request)));
    assert_eq!(net.members[0].endpoint.node().snapshot(net.clock(0)).at, net.now);
}

/// Runs the first three members' timers at a fixed rate. The host of any other member has vanished.
fn poll(net: &mut Net, interval: Duration, seconds: u32) {
    let end = net.now + SECOND * seconds;
    while net.now < end {
        net.now += interval;
        for member in &mut net.members[..3] {
            member.endpoint.handle_timeout(net.now);
        }
        net.collect();
        while let Some((index, input)) = net.pending.pop_front() {
            if index < 3 && !matches!(input, Input::Dialled(_, Some(3))) {
                net.deliver(index, input);
            }
        }
    }
}

#[test]
fn polling_at_a_fixed_rate_warns_once_and_names_the_cure() {
    for interval in [70, 500, 1_000].map(Duration::from_millis) {
        let mut net = cluster(3, StreamsAndDatagrams);
        net.members[1].endpoint.node_mut().detect_lateness(net.now, false);
        poll(&mut net, interval, 40);

        assert_eq!(net.members[0].warnings, [Warning::FixedRate(interval)]);
        assert!(net.members[0].warnings[0].to_string().contains("detect_lateness(now, false)"));
        assert_eq!(net.members[1].warnings, []);
    }
}

#[test]
fn fast_polling_and_stalls_cause_no_warning() {
    let mut net = cluster(3, StreamsAndDatagrams);
    poll(&mut net, Duration::from_millis(16), 20);
    for _ in 0..12 {
        net.now += SECOND * 2;
        net.run(4.0);
    }
    assert!(net.members[0].endpoint.node().stats().timers_late >= 12);
    assert_eq!(net.members[0].warnings, []);
}

#[test]
fn vanished_host_goes_within_a_minute_when_polled_at_a_fixed_rate() {
    for (millis, channels) in
        [100, 500, 1_000, 1_010].into_iter().flat_map(|it| [(it, StreamsAndDatagrams), (it, Streams)])
    {
        let mut net = cluster(4, channels);
        poll(&mut net, Duration::from_millis(millis), 60);
        assert_eq!(net.live()[..3], [3, 3, 3], "every {millis} ms, {channels:?}");
    }
}
