//! What the manual promises about broadcasts and messages, checked through the methods of `Cluster`.

use std::ops::Range;
use std::time::Duration;

use futures_lite::future::{block_on, poll_once};
use tidings_driver::Transport;
use tidings_sim::runtime::{Builder, Cluster, Sim};

use super::pods::Pods;
use super::{MINUTE, SECOND};

/// Members on the hosts `n0`, `n1` and so on, with round trips of up to 40 ms. The first two are the seeds.
struct Hosts {
    sim: Sim,
    names: Vec<String>,
    pods: Pods,
}

impl Hosts {
    fn quiet(seed: u64, count: usize, transport: Transport) -> Hosts {
        let names = (0..count).map(|index| format!("n{index}")).collect();
        let mut hosts = Hosts { sim: Sim::new(seed), names, pods: Pods::default() };
        hosts.sim.set_latency(SECOND / 100..=SECOND / 50);

        for index in 0..count {
            hosts.start(index, &format!("n{index}"), transport);
        }

        hosts.sim.run_for(25 * SECOND);
        hosts
    }

    /// Starts the member with this index on a new host.
    fn start(&mut self, index: usize, host: &str, transport: Transport) {
        let configure = move |builder: Builder| builder.seeds(["n0:7000", "n1:7000"]).transport(transport);
        self.pods.start_on(&mut self.sim, host, &self.names[index], configure);
    }

    /// Runs a test in a cluster with datagrams, and in one without.
    fn on_each_transport(count: usize, test: impl Fn(Hosts)) {
        for (seed, transport) in [(1, Transport::Auto), (2, Transport::Tcp)] {
            eprintln!("{transport:?}");
            test(Hosts::quiet(seed, count, transport));
        }
    }

    fn node(&self, index: usize) -> Cluster {
        self.pods.node(&self.names[index])
    }

    fn broadcast(&self, author: usize, count: usize, bytes: usize) {
        for _ in 0..count {
            self.node(author).broadcast(vec![7; bytes]).expect("within the limits");
        }
    }

    /// Empties the inboxes of these members, and checks that each had `count` messages.
    #[track_caller]
    fn assert_read(&self, members: Range<usize>, count: usize) {
        let read = |node: Cluster| std::iter::from_fn(|| block_on(poll_once(node.receive()))?).count();
        let counts: Vec<usize> = members.map(|index| read(self.node(index))).collect();
        assert_eq!(counts, vec![count; counts.len()]);
    }

    fn partition(&mut self, one: Range<usize>, other: Range<usize>) {
        self.sim.partition(self.names[one].iter().map(String::as_str), self.names[other].iter().map(String::as_str));
    }

    fn stall(&mut self, members: Range<usize>, time: Duration) {
        self.names[members.clone()].iter().for_each(|name| self.sim.pause(name));
        self.sim.run_for(time);
        self.names[members].iter().for_each(|name| self.sim.resume(name));
    }

    /// Lets a member leave, and returns how long that took.
    fn leave(&mut self, index: usize) -> Duration {
        let node = self.node(index);
        let began = self.sim.elapsed();
        assert!(!self.sim.block_on(MINUTE, async move { node.leave().await }).timed_out);
        self.sim.crash(&self.names[index]);
        self.sim.elapsed() - began
    }

    /// Sends a message for each pair of sender and recipient at once. Returns the time until all have arrived.
    fn send_all(&mut self, pairs: impl Iterator<Item = (usize, usize)>) -> Duration {
        let send = |(from, to): (Cluster, Cluster)| async move {
            let result = from.send(&to.id(), "hello").await;
            assert_eq!(result, Ok(()), "from {} to {}", from.name(), to.name());
        };
        let mut sends: Vec<_> = pairs.map(|(from, to)| Box::pin(send((self.node(from), self.node(to))))).collect();

        let began = self.sim.elapsed();
        while !sends.is_empty() {
            sends.retain_mut(|send| block_on(poll_once(send)).is_none());
            self.sim.run_for(SECOND / 100);
        }
        self.sim.elapsed() - began
    }
}

#[test]
fn busy_member_gets_all_broadcasts_under_writes() {
    Hosts::on_each_transport(6, |mut hosts| {
        for step in 0..70 {
            for index in 0..6 {
                hosts.node(index).set("step", step).expect("a short value");
            }
            if step == 5 {
                hosts.stall(5..6, SECOND * 2 / 5);
            } else if step >= 10 && step % 2 == 0 {
                hosts.broadcast(0, 1, 20);
            }
            hosts.sim.run_for(SECOND / 10);
        }

        hosts.sim.run_for(5 * SECOND);
        hosts.assert_read(1..6, 30);
    });
}

#[test]
fn members_that_were_cut_off_get_the_broadcast() {
    for (first_away, seconds) in [(7, 5), (4, 15)] {
        Hosts::on_each_transport(8, |mut hosts| {
            hosts.partition(0..first_away, first_away..8);
            hosts.broadcast(0, 1, 20);
            hosts.sim.run_for(seconds * SECOND);

            hosts.sim.heal();
            hosts.sim.run_for(5 * SECOND);
            hosts.assert_read(1..8, 1);
        });
    }
}

#[test]
fn broadcasts_outlive_an_author_that_leaves_at_once() {
    for (count, bytes) in [(1, 20), (100, 1_200)] {
        Hosts::on_each_transport(8, |mut hosts| {
            hosts.broadcast(7, count, bytes);
            assert!(hosts.leave(7) < SECOND);

            hosts.sim.run_for(5 * SECOND);
            hosts.assert_read(0..7, count);
        });
    }
}

#[test]
fn broadcast_arrives_after_its_author_was_replaced() {
    Hosts::on_each_transport(4, |mut hosts| {
        hosts.partition(0..1, 1..4);
        hosts.broadcast(3, 1, 20);
        hosts.sim.run_for(4 * SECOND);

        hosts.sim.restart("n3");
        hosts.sim.heal();
        hosts.partition(0..1, 1..3);
        let (reader, author) = (hosts.node(0), hosts.node(3).id());
        hosts.sim.run_until(10 * SECOND, || reader.node_state(&author).is_none());

        hosts.sim.heal();
        hosts.sim.run_for(5 * SECOND);
        hosts.assert_read(0..3, 1);
    });
}

#[test]
fn burst_of_long_broadcasts_arrives_whole() {
    Hosts::on_each_transport(3, |mut hosts| {
        hosts.broadcast(0, 90, 1_000);
        hosts.sim.run_for(5 * SECOND);
        hosts.assert_read(1..3, 90);
    });
}

#[test]
fn greatest_promised_volume_reaches_members_that_keep_stalling() {
    Hosts::on_each_transport(12, |mut hosts| {
        for step in 0..30 {
            if step == 20 {
                (0..4).for_each(|author| hosts.broadcast(author, 64, 1_200));
            }
            hosts.stall(9..12, SECOND / 4);
            hosts.sim.run_for(SECOND / 4);
        }

        hosts.assert_read(0..4, 192);
        hosts.assert_read(4..12, 256);
    });
}

#[test]
fn late_burst_does_not_use_up_the_quota_of_the_next() {
    let mut hosts = Hosts::quiet(1, 2, Transport::Auto);
    hosts.broadcast(0, 100, 20);
    hosts.stall(1..2, 14 * SECOND);
    hosts.sim.run_for(47 * SECOND);

    hosts.broadcast(0, 100, 20);
    hosts.sim.run_for(5 * SECOND);
    hosts.assert_read(1..2, 200);
}

#[test]
fn restarted_member_does_not_get_a_broadcast_again() {
    Hosts::on_each_transport(3, |mut hosts| {
        hosts.broadcast(0, 1, 20);
        hosts.sim.run_for(SECOND / 5);
        hosts.assert_read(1..3, 1);

        hosts.sim.restart("n2");
        hosts.sim.run_for(25 * SECOND);
        hosts.assert_read(1..3, 0);
    });
}

#[test]
fn restarted_member_exchanges_messages_with_all_at_once() {
    let mut hosts = Hosts::quiet(1, 24, Transport::Auto);
    let mut times = Vec::new();
    for (newcomer, down_ms) in [(2, 0), (3, 1_000), (4, 3_000)] {
        hosts.sim.crash(&hosts.names[newcomer]);
        hosts.sim.run_for(Duration::from_millis(down_ms));
        hosts.sim.restart(&hosts.names[newcomer]);
        hosts.sim.run_for(SECOND / 100);
        let node = hosts.node(newcomer);
        hosts.sim.run_until(MINUTE, || node.live_nodes().len() == 24);

        let there = hosts.send_all((0..24).map(|other| (newcomer, other)));
        let back = hosts.send_all((0..24).map(|other| (other, newcomer)));
        times.push(there + back);
    }
    assert!(times.iter().all(|time| *time < SECOND), "{times:?}");
}

#[test]
fn all_members_can_send_to_a_newcomer_at_once() {
    let mut hosts = Hosts::quiet(1, 24, Transport::Tcp);
    hosts.sim.restart("n23");
    hosts.sim.run_for(6 * SECOND);

    let time = hosts.send_all((0..23).map(|other| (other, 23)));
    assert!(time < SECOND, "{time:?}");
}

#[test]
fn replacement_gets_a_broadcast_while_its_predecessor_is_still_listed() {
    let mut hosts = Hosts::quiet(1, 2, Transport::Auto);
    let predecessor = hosts.node(1).id();
    // Peers wait longer for a member that was busy just before it went silent.
    for _ in 0..3 {
        hosts.stall(1..2, SECOND / 2);
        hosts.sim.run_for(SECOND / 2);
    }
    hosts.sim.pause("n1");
    hosts.start(1, "spare", Transport::Auto);
    hosts.sim.run_for(3 * SECOND);

    hosts.broadcast(0, 1, 20);
    hosts.sim.run_for(5 * SECOND);
    assert!(hosts.node(0).live_nodes().contains(&predecessor));
    hosts.assert_read(1..2, 1);
}

#[test]
fn member_that_stalls_after_a_long_pause_pulls_broadcasts_within_five_seconds() {
    for cycle in [SECOND / 10, SECOND / 4, SECOND] {
        Hosts::on_each_transport(8, |mut hosts| {
            hosts.sim.pause("n7");
            hosts.sim.run_for(22 * SECOND);
            (0..2).for_each(|author| hosts.broadcast(author, 90, 1_000));
            hosts.sim.run_for(3 * SECOND);
            hosts.sim.resume("n7");

            let end = hosts.sim.elapsed() + 5 * SECOND;
            while hosts.sim.elapsed() < end {
                hosts.sim.run_for(cycle * 2 / 5);
                hosts.stall(7..8, cycle * 3 / 5);
            }
            hosts.assert_read(7..8, 180);
        });
    }
}

#[test]
fn flood_of_one_member_displaces_no_message_of_another() {
    let mut hosts = Hosts::quiet(1, 2, Transport::Auto);
    let small_inbox = |builder: Builder| builder.config(|config| config.limits.max_queued_message_bytes = 1 << 20);
    hosts.pods.start(&mut hosts.sim, "reader", move |builder| small_inbox(builder.seed("n0:7000")));
    hosts.sim.run_for(10 * SECOND);
    let (faulty, quiet, reader) = (hosts.node(0), hosts.node(1), hosts.pods.node("reader"));
    let senders = || Vec::from_iter(std::iter::from_fn(|| block_on(poll_once(reader.receive()))?).map(|it| it.from));

    quiet.broadcast("before").expect("within the limits");
    assert_eq!((0..1_000).filter(|_| faulty.broadcast(vec![7; 1_000]).is_ok()).count(), 100);
    quiet.broadcast("after").expect("within the limits");
    hosts.sim.run_for(5 * SECOND);
    assert_eq!(senders().iter().filter(|from| **from == quiet.id()).count(), 2);

    let (to, sender) = (reader.id(), quiet.clone());
    let accepted = hosts.sim.block_on(MINUTE, async move {
        let mut accepted = 0;
        while faulty.send(&to, vec![7; 10_000]).await.is_ok() {
            accepted += 1;
        }
        sender.send(&to, vec![7; 10_000]).await.expect("half of the inbox is free");
        accepted
    });
    assert!((45..=52).contains(&accepted), "{accepted}");
    assert_eq!(senders().last(), Some(&quiet.id()));
}
