//! The faults that a test injects. Each is logged.

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime};

use super::engine::{self, Carrier};
use super::executor::Delay;
use super::log::fault;
use super::sim::{Sim, TEST};
use crate::net::{Latency, LinkConfig};

/// # Faults
impl Sim {
    /// Makes `name` resolve to the addresses of these hosts, in this order, like a headless service of Kubernetes.
    /// Another call replaces the list. With an empty list, the name is not found.
    ///
    /// # Panics
    ///
    /// Panics if one of the hosts does not exist, or if `name` is that of a host or is an address.
    #[track_caller]
    pub fn set_name<'a>(&mut self, name: &str, hosts: impl IntoIterator<Item = &'a str>) {
        let names = Vec::from_iter(hosts);
        let hosts = self.indexes(&names);
        fault(TEST, format_args!("{name} resolves to {names:?}"));
        engine::existing(|engine| engine.names.remove(name));
        let is_taken = engine::existing(|engine| engine.resolve(name).is_ok());
        assert!(!is_taken, "name {name:?}: it is a host or an address; choose another one");
        if !hosts.is_empty() {
            engine::existing(|engine| engine.names.insert(name.to_owned(), hosts));
        }
    }

    /// Gives a host a new address, and returns it. The host's name resolves to it from now on. Packets to the old address
    /// are lost, and so are those of the host's open connections.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn change_address(&mut self, name: &str) -> IpAddr {
        let host = self.index(name);
        let address = engine::existing(|engine| engine.change_address(host));
        fault(host, format_args!("the address changes to {address}"));
        address
    }

    /// Sets the wall clock of a host, which runs on from there. The test's own calls read that of the host `test`.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn set_wall_clock(&mut self, name: &str, time: SystemTime) {
        let host = self.index(name);
        let (by, direction) = match time.duration_since(engine::existing(|engine| engine.wall_clock_of(host))) {
            Ok(by) => (by, "forward"),
            Err(error) => (error.duration(), "back"),
        };
        fault(host, format_args!("the wall clock is set {direction} by {by:?}"));
        engine::existing(|engine| engine.wall_clocks.insert(host, time - engine.elapsed()));
    }

    /// Asks the process on a host to stop, as `SIGTERM` does: its [`stop_requested`](super::stop_requested) completes. Let
    /// time pass, and [`is_running`](Sim::is_running) tells whether it has ended.
    ///
    /// A process that has never waited for the request [crashes](Sim::crash), like one without a signal handler.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn request_stop(&mut self, name: &str) {
        let host = self.index(name);
        fault(host, format_args!("the process is asked to stop"));
        if !engine::existing(|engine| engine.request_stop(host)) {
            self.crash(name);
        }
    }

    /// Kills the process on a host. Its connections are reset, and new ones are refused until a
    /// [`restart`](Sim::restart). To simulate the loss of the whole machine, [partition](Sim::partition) it off first.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn crash(&mut self, name: &str) {
        let host = self.index(name);
        if self.is_running(name) {
            fault(host, format_args!("the process crashes"));
        }
        engine::existing(|engine| engine.kill(host));
        self.executor.stop(host);
    }

    /// Restarts the software of a host. If it is still running, it [crashes](Sim::crash) first.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn restart(&mut self, name: &str) {
        self.crash(name);
        self.start(self.index(name));
    }

    /// Stops the process on a host until [`resume`](Sim::resume), as a long garbage collection or `SIGSTOP` does. Time goes
    /// on, and packets still arrive, but none of its code runs. [`crash`](Sim::crash) ends the pause.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn pause(&mut self, name: &str) {
        let host = self.index(name);
        fault(host, format_args!("the process pauses"));
        self.executor.pause(host);
    }

    /// Resumes a [paused](Sim::pause) process.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn resume(&mut self, name: &str) {
        let host = self.index(name);
        fault(host, format_args!("the process resumes"));
        self.executor.resume(host);
    }

    /// Drops all packets between the hosts in `one` and those in `other`, in both directions, until
    /// [`heal`](Sim::heal). A host in neither group still reaches both, and nodes on both sides then hear of each other
    /// through it. If the test has a node of its own, put its host `test` into one of the groups.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn partition<'a>(&mut self, one: impl IntoIterator<Item = &'a str>, other: impl IntoIterator<Item = &'a str>) {
        let (one, other) = (Vec::from_iter(one), Vec::from_iter(other));
        fault(TEST, format_args!("a partition separates {one:?} from {other:?}"));
        let (one, other) = (self.indexes(&one), self.indexes(&other));
        cut(&one, &other);
        cut(&other, &one);
    }

    /// Like [`partition`](Sim::partition), but drops only the packets from the hosts in `from` to those in `to`. Datagrams
    /// and the bytes of open connections still travel the other way. New connections hang, whichever side dials.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn cut<'a>(&mut self, from: impl IntoIterator<Item = &'a str>, to: impl IntoIterator<Item = &'a str>) {
        let (from, to) = (Vec::from_iter(from), Vec::from_iter(to));
        fault(TEST, format_args!("packets from {from:?} to {to:?} are dropped"));
        cut(&self.indexes(&from), &self.indexes(&to));
    }

    /// Drops the packets of one carrier between the hosts in `one` and those in `other`, in both directions, until
    /// [`heal`](Sim::heal), as a firewall does. Connections hang; they are not refused. The groups may overlap.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn block<'a>(
        &mut self,
        carrier: Carrier,
        one: impl IntoIterator<Item = &'a str>,
        other: impl IntoIterator<Item = &'a str>,
    ) {
        let (one, other) = (Vec::from_iter(one), Vec::from_iter(other));
        fault(TEST, format_args!("{carrier:?} is blocked between {one:?} and {other:?}"));
        let other = self.indexes(&other);
        for one in self.indexes(&one) {
            engine::existing(|engine| {
                for other in &other {
                    engine.blocked.insert((carrier, one, *other));
                    engine.blocked.insert((carrier, *other, one));
                }
            });
        }
    }

    /// Ends all partitions, cuts and blocks. The loss rate does not change.
    pub fn heal(&mut self) {
        fault(TEST, format_args!("all partitions, cuts and blocks end"));
        engine::existing(|engine| {
            engine.network.heal();
            engine.blocked.clear();
        });
    }

    /// Sets the probability that a packet is lost, from 0 to 1. TCP sends lost packets again, so they arrive late.
    ///
    /// # Panics
    ///
    /// Panics if `loss` is not a probability.
    #[track_caller]
    pub fn set_loss(&mut self, loss: f64) {
        assert!((0.0..=1.0).contains(&loss), "loss: {loss} is not from 0 to 1");
        fault(TEST, format_args!("packets are lost with probability {loss}"));
        self.configure(LinkConfig { loss, ..self.links });
    }

    /// Delays tasks as a busy machine does. Each time that a task could run, it first waits with this `probability`, for a
    /// random time of up to `longest`, while other tasks go on. By default, no task is delayed.
    ///
    /// # Panics
    ///
    /// Panics if `probability` is not from 0 to 1.
    #[track_caller]
    pub fn set_task_delay(&mut self, probability: f64, longest: Duration) {
        assert!((0.0..=1.0).contains(&probability), "probability: {probability} is not from 0 to 1");
        fault(TEST, format_args!("tasks are up to {longest:?} late with probability {probability}"));
        self.executor.set_delay(Delay { probability, longest });
    }

    /// Sets the latency of packets, evenly distributed over this range.
    ///
    /// # Panics
    ///
    /// Panics if the range is empty.
    #[track_caller]
    pub fn set_latency(&mut self, latency: RangeInclusive<Duration>) {
        let (min, max) = latency.into_inner();
        assert!(min <= max, "latency: {min:?} is longer than {max:?}");
        fault(TEST, format_args!("packets take {min:?} to {max:?}"));
        self.configure(LinkConfig { latency: Latency { min, max, tail: 0.0 }, ..self.links });
    }

    /// Sets all properties of the links, including bandwidth, reordering and latencies with a tail.
    pub fn set_links(&mut self, links: LinkConfig) {
        fault(TEST, format_args!("the links change to {links:?}"));
        self.configure(links);
    }

    fn configure(&mut self, links: LinkConfig) {
        self.links = links;
        engine::existing(|engine| engine.network.configure(links));
    }
}

fn cut(from: &[usize], to: &[usize]) {
    for from in from {
        engine::existing(|engine| to.iter().for_each(|to| engine.network.cut(*from, *to)));
    }
}
