//! Hosts with an agent each. Arguments that name several hosts separate them by spaces.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tempfile::TempDir;
use tidings_driver::core::Limits;
use tidings_driver::network::{MemoryNetwork, Network};
use tidings_services::internal::{Catalogue, Lookup, Saved};
use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
const KEY: &str = "service.orders";
/// The only seed. It offers nothing.
pub(crate) const SEED: &str = "seed";

#[derive(Default)]
struct Host {
    agent: Option<(Cluster, Catalogue)>,
    keys: BTreeMap<&'static str, String>,
    limits: Limits,
    /// What its agent has stored, and when.
    file: (Saved, Duration),
}

pub(crate) struct Site {
    hosts: BTreeMap<String, Host>,
    cut_off: String,
    folder: TempDir,
    network: MemoryNetwork,
    sim: Sim,
}

impl Site {
    pub(crate) fn new(seed: u64, servers: &str, clients: &str) -> Site {
        let mut site = Site {
            hosts: BTreeMap::new(),
            cut_off: String::new(),
            folder: tempfile::tempdir().expect("a folder"),
            network: MemoryNetwork::new(),
            sim: Sim::new(seed),
        };
        site.start(SEED);
        site.start(clients);
        site.add_servers(servers);
        site.run(8);
        site
    }

    pub(crate) fn add_servers(&mut self, names: &str) {
        names.split_whitespace().for_each(|name| self.set(name, KEY, Some(&format!("{name}:80"))));
        self.start(names);
    }

    /// Starts those of the agents that do not run.
    pub(crate) fn start(&mut self, names: &str) {
        for name in names.split_whitespace() {
            let host = self.hosts.entry(name.to_owned()).or_default();
            if host.agent.is_some() {
                continue;
            }

            // Its former agent may still be leaving.
            let _ = self.network.host(name);
            self.network.crash(name);
            let limits = host.limits.clone();
            let builder = Cluster::builder(name)
                .config(move |config| config.limits = limits)
                .network(self.network.host(name))
                .seed(self.network.host(SEED).local_addr())
                .key_values(host.keys.clone())
                .fetch_ended_within(HOUR)
                .remember_members(self.folder.path().join(name));
            let mut saved = host.file.0.clone();
            saved.add_age(self.sim.elapsed() - host.file.1);

            self.cut(&self.cut_off.clone());
            let agent = self.sim.block_on(HOUR, async move {
                let cluster = builder.start().await.expect("the address is free");
                let catalogue = Catalogue::start::<Simulated>(&cluster.to_any(), HOUR);
                catalogue.restore(saved);
                (cluster, catalogue)
            });
            self.host(name).agent = Some(agent);
        }
    }

    /// Starts an agent that has no room for the seed's keys, and so keeps waiting for them.
    pub(crate) fn start_without_sync(&mut self, name: &str) {
        ["1", "2", "3", "4", "5"].into_iter().for_each(|key| self.set(SEED, key, Some("")));
        self.run(1);
        self.host(name).limits.max_keys_per_node = 4;
        self.start(name);
    }

    pub(crate) fn is_synced(&self, name: &str) -> bool {
        self.hosts[name].agent.as_ref().is_some_and(|(cluster, _)| cluster.is_synced())
    }

    /// Lets the agents store their instances, and begin to leave.
    pub(crate) fn stop(&mut self, names: &str) {
        for name in names.split_whitespace() {
            let Some((cluster, catalogue)) = self.host(name).agent.take() else { continue };
            self.host(name).file = (catalogue.save(), self.sim.elapsed());
            self.sim.block_on(HOUR, async { Simulated::spawn(async move { _ = cluster.leave().await }) });
        }
    }

    pub(crate) fn kill(&mut self, names: &str) {
        for name in names.split_whitespace() {
            self.network.crash(name);
            self.host(name).agent = None;
        }
    }

    pub(crate) fn drain(&mut self, name: &str) {
        self.set(name, "mode", Some("maintenance"));
    }

    /// Sets the list of a host's instances.
    pub(crate) fn list(&mut self, name: &str, instances: &str) {
        self.set(name, "agent.service.orders", Some(instances));
    }

    pub(crate) fn withdraw(&mut self, names: &str) {
        names.split_whitespace().for_each(|name| self.set(name, KEY, None));
    }

    /// Cuts the gossip between these hosts and all others, and ends any earlier cut.
    pub(crate) fn cut(&mut self, names: &str) {
        names.clone_into(&mut self.cut_off);
        let others = self.hosts.keys().filter(|host| !names.split(' ').any(|name| name == *host));
        others.clone().map(String::as_str).chain(names.split_whitespace()).for_each(|name| _ = self.network.host(name));
        self.network.heal();
        self.network.partition(names.split_whitespace(), others);
    }

    /// Lets time pass. The agents store their instances every five seconds.
    pub(crate) fn run(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.sim.run_for(SECOND);
            let now = self.sim.elapsed();
            for host in self.hosts.values_mut().filter(|_| now.as_secs().is_multiple_of(5)) {
                if let Some((_, catalogue)) = &host.agent {
                    host.file = (catalogue.save(), now);
                }
            }
        }
    }

    pub(crate) fn runs(&self, name: &str) -> bool {
        self.hosts.get(name).is_some_and(|host| host.agent.is_some())
    }

    /// Returns the hosts that an agent lists, or `None` if it cannot tell.
    pub(crate) fn answer(&self, name: &str) -> Option<BTreeSet<String>> {
        match self.hosts[name].agent.as_ref()?.1.service("orders") {
            Lookup::Found(instances) => Some(instances.iter().map(|it| it.address().host().to_owned()).collect()),
            Lookup::Unknown => Some(BTreeSet::new()),
            Lookup::NoAnswer => None,
        }
    }

    /// Checks an agent's answer now, and after each of so many seconds.
    #[track_caller]
    pub(crate) fn keeps(&mut self, seconds: u32, name: &str, expected: &str) {
        for second in 0..=seconds {
            self.run(second.min(1));
            let answer = self.answer(name).map(|hosts| Vec::from_iter(hosts).join(" "));
            assert_eq!(answer.as_deref(), Some(expected), "after {second} s");
        }
    }

    fn set(&mut self, name: &str, key: &'static str, value: Option<&str>) {
        let host = self.host(name);
        host.keys.remove(key);
        host.keys.extend(value.map(|value| (key, value.to_owned())));
        match (&host.agent, value) {
            (Some((cluster, _)), Some(value)) => _ = cluster.set(key, value).expect("the node runs"),
            (Some((cluster, _)), None) => _ = cluster.delete(key).expect("the node runs"),
            (None, _) => {}
        }
    }

    fn host(&mut self, name: &str) -> &mut Host {
        self.hosts.entry(name.to_owned()).or_default()
    }
}
