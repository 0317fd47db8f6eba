//! Tests clusters under turmoil's partitions, crashes and packet loss.
#![cfg(test)]

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;
use std::sync::mpsc::channel;
use std::time::Duration;

use futures_lite::future::{block_on, poll_once};
use tidings_driver::{Liveness, Runtime, StartError, Transport};
use tidings_turmoil::{Builder, Cluster, Turmoil, simulation};
use turmoil::{IpVersion, Sim};

const NAMES: [&str; 3] = ["a", "b", "c"];
const MINUTE: Duration = Duration::from_secs(60);

/// Three hosts with one node each.
struct Hosts {
    sim: Sim<'static>,
    nodes: Rc<RefCell<BTreeMap<&'static str, Cluster>>>,
}

impl Hosts {
    fn start(mut builder: turmoil::Builder, configure: impl Fn(Builder) -> Builder + Clone + 'static) -> Hosts {
        let mut hosts = Hosts { sim: builder.tick_duration(Duration::from_millis(5)).build(), nodes: Rc::default() };
        for name in NAMES {
            let (nodes, configure) = (Rc::clone(&hosts.nodes), configure.clone());
            hosts.sim.host(name, move || {
                let builder = Cluster::builder(name).listen(format!("{name}:7000")).seeds(["a:7000", "b:7000"]);
                let (builder, nodes) = (configure(builder), Rc::clone(&nodes));
                async move {
                    let node = builder.start().await?;
                    nodes.borrow_mut().insert(name, node);
                    pending().await
                }
            });
        }
        hosts.until(|hosts| hosts.live() == [3; 3]);
        hosts
    }

    fn node(&self, name: &str) -> Cluster {
        self.nodes.borrow()[name].clone()
    }

    /// Returns the number of live members that each node sees.
    fn live(&self) -> [usize; 3] {
        NAMES.map(|name| self.nodes.borrow().get(name).map_or(0, |node| node.live_nodes().len()))
    }

    /// Steps until the condition holds, and returns how long that took.
    #[track_caller]
    fn until(&mut self, condition: impl Fn(&Hosts) -> bool) -> Duration {
        let start = self.sim.elapsed();
        while !condition(self) {
            assert!(self.sim.elapsed() - start < MINUTE, "not within a minute; live: {:?}", self.live());
            self.sim.step().unwrap();
        }
        self.sim.elapsed() - start
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.sim.elapsed() + time;
        self.until(|hosts| hosts.sim.elapsed() >= end);
    }
}

#[test]
fn partition_silences_peers_and_keys_sync_after_repair() {
    for (version, transport) in [(IpVersion::V4, Transport::default()), (IpVersion::V6, Transport::Tcp)] {
        let mut builder = simulation(1);
        builder.ip_version(version);
        let mut hosts = Hosts::start(builder, move |builder| builder.transport(transport));
        hosts.run_for(Duration::from_secs(10));
        assert_eq!(hosts.node("a").stats().driver.datagrams_sent > 0, transport != Transport::Tcp);

        hosts.sim.partition("a", "c");
        hosts.sim.partition("b", "c");
        hosts.node("c").set("written", "apart").unwrap();
        let took = hosts.until(|hosts| hosts.live()[..2] == [2, 2]);
        let evidence = hosts.node("a").member("c").unwrap().evidence.unwrap();
        assert!(!evidence.port_refuses && took > Duration::from_secs(3), "after {took:?}: {evidence}");

        hosts.sim.repair("a", "c");
        hosts.sim.repair("b", "c");
        hosts.until(|hosts| hosts.live() == [3; 3] && hosts.node("a").member("c").unwrap().get("written").is_some());
    }
}

#[test]
fn crashed_host_restarts_as_new_run_despite_retained_handle() {
    let (sender, died) = channel();
    let mut hosts = Hosts::start(simulation(2), move |builder| {
        let sender = sender.clone();
        builder.on_died(move |death| drop(sender.send(format!("{death:?}"))))
    });
    let before = hosts.node("c");
    hosts.sim.crash("c");
    assert!(!before.is_running());
    hosts.until(|hosts| hosts.live()[..2] == [2, 2]);
    hosts.run_for(Duration::from_millis(10));
    assert_eq!(died.try_iter().count(), 2);

    hosts.sim.bounce("c");
    hosts.until(|hosts| hosts.live() == [3; 3]);
    let after = hosts.node("a").member("c").unwrap();
    assert!(after.run != Some(before.run()) && after.id.generation_id() > before.id().generation_id(), "{after:?}");
}

#[test]
fn held_seed_returns_after_its_release() {
    for (seconds, transport) in [(15, Transport::default()), (55, Transport::Tcp)] {
        let mut hosts = Hosts::start(simulation(8), move |builder| builder.transport(transport));
        hosts.sim.hold("a", "b");
        hosts.sim.hold("a", "c");
        hosts.node("a").set("written", "held").unwrap();
        hosts.run_for(Duration::from_secs(seconds));
        assert_eq!(hosts.live()[1..], [2, 2]);
        hosts.sim.release("a", "b");
        hosts.sim.release("a", "c");
        hosts.until(|hosts| hosts.live() == [3; 3] && hosts.node("c").member("a").unwrap().get("written").is_some());
    }
}

#[test]
fn turmoil_client_is_refused_at_closed_ports_and_can_join_and_leave() {
    let mut hosts = Hosts::start(simulation(3), |builder| builder);
    hosts.sim.client("visitor", async {
        let closed = Turmoil::connect((turmoil::lookup("a"), 1).into()).await;
        assert_eq!(closed.unwrap_err().kind(), std::io::ErrorKind::ConnectionRefused);
        let builder = Cluster::builder("visitor").listen("0.0.0.0:0").advertise("visitor:0");
        let node = builder.seeds(["nobody:7000", "c:7000"]).start().await?;
        node.wait_for_members(4, MINUTE).await?;
        node.leave().await;
        Ok(())
    });
    hosts.until(|hosts| hosts.node("a").member("visitor").is_some_and(|member| member.liveness == Liveness::Left));
}

#[test]
fn handle_uses_simulated_time_between_steps() {
    let mut hosts = Hosts::start(simulation(4), |builder| builder);
    hosts.run_for(Duration::from_secs(30));
    let lag = hosts
        .sim
        .elapsed()
        .abs_diff(hosts.node("a").now().saturating_duration_since(tidings_driver::core::Instant::ZERO));
    assert!(lag < Duration::from_secs(1), "{lag:?}");
    assert_eq!(hosts.node("a").busy_for(), None);
}

#[test]
fn same_seed_gives_the_same_run() {
    let run = |seed| {
        let mut builder = simulation(seed);
        builder.fail_rate(0.02);
        let mut hosts = Hosts::start(builder, |builder| builder);
        hosts.sim.bounce("b");
        hosts.run_for(Duration::from_secs(20));
        format!("{:?}", NAMES.map(|name| (hosts.node(name).snapshot(), hosts.node(name).stats())))
    };
    assert_eq!(run(5), run(5));
    assert_ne!(run(5), run(6));
}

#[test]
fn simulated_node_ignores_the_real_machines_addresses() -> turmoil::Result {
    let mut sim = simulation(7).build();
    sim.client("a", async {
        for advertise in ["auto", "interface:lo", "network:127.0.0.0/8"] {
            let error = Cluster::builder("a").listen("0.0.0.0:7000").advertise(advertise).start().await.unwrap_err();
            let way_out = if advertise == "auto" { "advertise" } else { "advertise the host's name" };
            assert!(error.to_string().contains(way_out), "{advertise}: {error}");
        }
        Ok(())
    });
    sim.run()
}

/// The calls of a `Balancer` pass timers on in this way.
#[test]
fn timer_outlives_the_host_that_first_awaited_it() -> turmoil::Result {
    const WAIT: Duration = Duration::from_secs(2);
    for crashes in [false, true] {
        let mut sim = simulation(8).build();
        let (sender, timers) = channel();
        sim.host("a", move || {
            let sender = sender.clone();
            async move {
                let deadline = Turmoil::now() + WAIT;
                let mut timer = Turmoil::timer()(deadline);
                assert!(poll_once(&mut timer).await.is_none());
                sender.send((deadline, timer)).unwrap();
                if crashes { pending().await } else { Ok(()) }
            }
        });
        sim.step()?;
        if crashes {
            sim.crash("a");
        }

        let (deadline, timer) = timers.try_recv()?;
        sim.client("b", async move {
            timer.await;
            assert!((deadline..deadline + WAIT / 100).contains(&Turmoil::now()));
            Ok(())
        });
        sim.run()?;
    }
    Ok(())
}

#[test]
fn a_node_does_not_start_outside_a_simulation() {
    let error = block_on(Cluster::builder("a").start()).unwrap_err();
    assert!(matches!(&error, StartError::Runtime(why) if why.to_string().contains("turmoil")), "{error}");
}

#[test]
fn stream_has_the_traits_of_tokio() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    let mut sim = simulation(1).simulation_duration(MINUTE).build();
    sim.host("server", async || {
        let node = Cluster::builder("server").listen("server:7000").start().await?;
        let mut stream = node.listen("echo")?.accept().await.unwrap();
        let mut received = Vec::new();
        stream.read_to_end(&mut received).await?;
        stream.write_all(&received).await?;
        stream.shutdown().await?;
        pending().await
    });
    sim.client("client", async {
        let node = Cluster::builder("client").listen("client:7000").seed("server:7000").start().await?;
        node.wait_for_members(2, MINUTE).await?;
        let mut stream = node.connect(&node.member("server").unwrap().id, "echo").await?;
        stream.write_all(&[7; 100_000]).await?;
        stream.shutdown().await?;
        let mut echo = Vec::new();
        stream.read_to_end(&mut echo).await?;
        assert!(echo == [7; 100_000]);
        Ok(())
    });
    sim.run().unwrap();
}
