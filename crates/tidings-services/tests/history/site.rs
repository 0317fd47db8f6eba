//! Hosts with two checked instances each, and an observer that stores its history as an agent does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_driver::EventKind;
use tidings_driver::core::Lifetime;
use tidings_driver::internal::{notices, publish_agent_report};
use tidings_services::internal::history::{History, Record};
use tidings_services::internal::keys::{Absence, absences};
use tidings_services::internal::problems::{Problem, Problems, Sources, forget, forget_everywhere, is_command};
use tidings_services::internal::registry::{Input, Registrations, Registry};
use tidings_services::internal::{Catalogue, Warning};
use tidings_services::{Offer, Services};
use tidings_sim::runtime::{Builder, Cluster, Runtime, Sim, Simulated, stop_requested};

pub(crate) const OBSERVER: &str = "observer";
/// The only seed. Nothing happens to it.
const SEED: &str = "seed";
pub(crate) const HOSTS: [&str; 5] = ["a", "b", "c", "d", "e"];
pub(crate) const IDS: [&str; 2] = ["w1", "w2"];
const LEASE: Duration = Duration::from_secs(10);
const HOUR: Duration = Duration::from_secs(3_600);

/// What the hosts' processes share with the test.
#[derive(Default)]
struct Shared {
    agents: BTreeMap<&'static str, Arc<Registrations>>,
    nodes: BTreeMap<&'static str, Cluster>,
    catalogue: Option<Catalogue>,
    offers: BTreeMap<String, Offer>,
    observer: Option<Cluster>,
    history: Option<History>,
    /// Why checks fail, by host and id. That outlasts a restart of the agent.
    failures: BTreeMap<(String, String), String>,
    /// What each host's agent publishes when it starts, in this order.
    stored: BTreeMap<String, Vec<(String, String)>>,
    /// The instances whose leases have expired when a host's agent next starts.
    expired: BTreeMap<&'static str, Vec<String>>,
    /// The checks that an operator has removed from the settings, by host and id.
    removed: BTreeSet<(String, String)>,
    file: BTreeMap<String, String>,
    /// The members whose end the observer's node has reported, each with that time.
    reported: Vec<(String, u64)>,
}

#[derive(Clone, Default)]
struct Handle(Arc<Mutex<Shared>>);

impl Handle {
    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().expect("no panic")
    }

    /// Returns the ids of the checks in a host's settings.
    fn checks(&self, host: &str) -> Vec<&'static str> {
        IDS.into_iter().filter(|id| !self.lock().removed.contains(&(host.to_owned(), (*id).to_owned()))).collect()
    }

    fn store(&self, history: &History) {
        let mut record = history.record();
        if record.has_started() && record.take_changes().is_none_or(|keys| !keys.is_empty()) {
            let entries = record.keys().into_iter().filter_map(|key| Some((key.to_string(), record.entry(&key)?)));
            self.lock().file = entries.collect();
        }
    }
}

pub(crate) struct Site {
    shared: Handle,
    /// With the seed and the observer.
    hosts: Vec<&'static str>,
    publishers: Vec<String>,
    cut_off: Vec<&'static str>,
    /// The host and the key of each lease that is being renewed.
    leases: BTreeSet<(&'static str, String)>,
    folder: TempDir,
    pub(crate) sim: Sim,
}

impl Site {
    /// With an odd seed, the observer fetches the members that ended before its start.
    pub(crate) fn new(seed: u64) -> Site {
        Site::with_hosts(seed, &HOSTS)
    }

    /// Has only the hosts `a` and `b`, and so runs faster.
    pub(crate) fn small(seed: u64) -> Site {
        Site::with_hosts(seed, &HOSTS[..2])
    }

    pub(crate) fn with_hosts(seed: u64, hosts: &[&'static str]) -> Site {
        let (shared, folder, mut sim) = (Handle::default(), tempfile::tempdir().expect("a folder"), Sim::new(seed));
        sim.host(SEED, || async {
            let _node = start(SEED, |builder| builder).await;
            std::future::pending::<()>().await;
        });
        for &name in hosts {
            let shared = shared.clone();
            sim.host(name, move || serve(name, shared.clone()));
        }
        let (handle, path) = (shared.clone(), folder.path().join("members"));
        let window = if seed % 2 == 1 { HOUR } else { Duration::ZERO };
        sim.host(OBSERVER, move || observe(handle.clone(), path.clone(), window));

        let hosts = [hosts, &[SEED, OBSERVER]].concat();
        let mut site =
            Site { shared, hosts, publishers: Vec::new(), cut_off: Vec::new(), leases: BTreeSet::new(), folder, sim };
        site.run(30.0);
        site
    }

    pub(crate) fn run(&mut self, seconds: f64) {
        let mut left = Duration::from_secs_f64(seconds);
        while !left.is_zero() {
            for (host, key) in &self.leases {
                self.write(host, key, Some("worker:80"), Lifetime::For(LEASE));
            }
            let step = left.min(LEASE / 3);
            self.sim.run_for(step);
            left -= step;
        }
    }

    /// Lets time pass at no cost: all processes stand still meanwhile, and the workers' leases cover that.
    pub(crate) fn skip(&mut self, seconds: u64) {
        let time = Duration::from_secs(seconds);
        for (host, key) in &self.leases {
            self.write(host, key, Some("worker:80"), Lifetime::For(time + LEASE));
        }
        let mut running = self.hosts.clone();
        running.extend(self.publishers.iter().map(String::as_str));
        running.retain(|host| self.sim.is_running(host));

        running.iter().for_each(|host| self.sim.pause(host));
        self.sim.run_for(time);
        running.iter().for_each(|host| self.sim.resume(host));
    }

    /// Starts a worker that keeps renewing the lease of `instance`, which is `SERVICE/ID`.
    pub(crate) fn start_worker(&mut self, host: &'static str, instance: &str) {
        self.leases.insert((host, format!("agent.instance.{instance}")));
        self.run(0.1);
    }

    pub(crate) fn stop_worker(&mut self, host: &'static str, instance: &str) {
        assert!(self.leases.remove(&(host, format!("agent.instance.{instance}"))));
    }

    /// Starts a program that offers a service through the library, and leaves when it is asked to stop.
    pub(crate) fn start_program(&mut self, name: &str, service: &'static str) -> Offer {
        let (shared, own_name) = (self.shared.clone(), name.to_owned());
        self.sim.host(name, move || {
            let (shared, name) = (shared.clone(), own_name.clone());
            async move {
                let node = start(&name, |builder| builder).await;
                let offer = Services::new(&node).offer(service, "0.0.0.0:80").expect("a valid offer");
                shared.lock().offers.insert(name, offer);
                stop_requested().await;
                node.leave().await;
            }
        });
        self.run(0.5);
        self.shared.lock().offers.remove(name).expect("the program has started")
    }

    /// Starts a program that only publishes a key.
    pub(crate) fn start_publisher(&mut self, name: &str, key: &'static str, value: &'static str) {
        let own_name = name.to_owned();
        self.publishers.push(name.to_owned());
        self.sim.host(name, move || {
            let name = own_name.clone();
            async move {
                let _node = start(&name, |builder| builder.key_value(key, value)).await;
                std::future::pending::<()>().await;
            }
        });
    }

    /// Restarts a host's agent cleanly. It comes back with the marks of these `lapsed` instances, as from a data directory.
    pub(crate) fn restart_with_marks(&mut self, host: &'static str, down_for: f64, lapsed: &[String]) {
        let (own, others) = std::mem::take(&mut self.leases).into_iter().partition(|(at, _)| *at == host);
        self.leases = others;
        self.stop(host);
        self.run(down_for);

        self.shared.lock().expired.insert(host, lapsed.to_vec());
        self.sim.restart(host);
        self.sim.run_for(Duration::from_millis(10));
        self.leases.extend::<BTreeSet<_>>(own);
        self.run(0.1);
    }

    /// Returns the instances that a running host has marked as lapsed.
    pub(crate) fn marks(&self, host: &str) -> Vec<String> {
        let own = self.shared.lock().nodes[host].member(host).expect("itself");
        let lapsed = absences(&own).into_iter().filter(|(_, absence)| *absence == Absence::Lapsed);
        lapsed.map(|((service, id), _)| format!("{service}/{id}")).collect()
    }

    /// Takes a host's link down for 6 s and up for 8 s.
    pub(crate) fn flap(&mut self, host: &'static str) {
        self.cut(host, true);
        self.run(6.0);
        self.cut(host, false);
        self.run(8.0);
    }

    /// Starts a program whose offer panics before anybody has seen it serve, and which leaves 3 s later.
    pub(crate) fn start_broken_program(&mut self, name: &'static str, service: &'static str) {
        self.sim.host(name, move || async move {
            let node = start(name, |builder| builder).await;
            panic_with(Services::new(&node).offer(service, "0.0.0.0:80").expect("a valid offer"));
            Simulated::sleep(Duration::from_secs(3)).await;
            node.leave().await;
        });
    }

    /// Leaves the stopped observer only the addresses of its members, as earlier versions store them.
    pub(crate) fn remove_member_ids(&self) {
        std::fs::remove_file(self.folder.path().join("members.last")).expect("the observer has stored members");
    }

    /// Makes the observer's node drop a member, as it does an hour after the member's end.
    pub(crate) fn drop_member(&mut self, name: &str) {
        let node = self.observer();
        node.forget(&node.member(name).expect("a member").id).expect("it has ended");
    }

    /// Runs `tidings forget` at the observer.
    pub(crate) fn forget(&self, name: &str) {
        let forgotten = forget(&self.observer().to_any(), Some(&self.catalogue()), Some(&self.history()), name);
        forgotten.unwrap_or_else(|error| panic!("{error}"));
    }

    /// Returns the observer's list, with its isolation and the driver's notices, as an agent has it.
    pub(crate) fn problems(&self) -> Problems {
        let (node, catalogue, history) = (self.observer(), self.catalogue(), self.history());
        let mut warnings = history.notices();
        warnings
            .extend(notices(&node).into_iter().map(|it| Warning::new(it.topic.code, it.text, None, it.topic.advice)));
        if node.reachable_ratio() < 0.5 {
            warnings.push(Warning::new("isolated", "isolated".to_owned(), None, ""));
        }
        Problems::of(Sources {
            is_current: node.is_synced(),
            snapshot: &node.snapshot(),
            cluster: Some(&node.to_any()),
            seeds: &node.seeds(),
            catalogue: Some(&catalogue),
            history: Some(&history),
            notices: warnings,
            now_ms: now(),
        })
    }

    /// Runs the commands of a problem's advice, each where the advice says. Returns their number.
    pub(crate) fn follow(&mut self, problem: &Problem) -> usize {
        let mut host = "";
        for line in problem.advice.lines() {
            match Vec::from_iter(line.split(' '))[..] {
                ["tidings", "forget", "--everywhere", name] => {
                    let node = self.observer().to_any();
                    forget_everywhere(&node, Some(&self.catalogue()), &self.history(), name).expect(line);
                }
                ["tidings", "reload", "--settings"] => self.remove_failing_checks(host),
                ["tidings", "delete", key] => {
                    assert!(self.agent(host).delete(key).expect("it runs").is_some(), "{line}")
                }
                ["tidings", "drain", service, id] => self.store(host, &format!("agent.drain.{service}/{id}"), Some("")),
                ["tidings", ..] => panic!("an unknown command: {line}"),
                [.., "run", "on", name] => host = name.trim_end_matches(':'),
                [.., "stop", name, "then", "run", "here:"] => {
                    self.sim.request_stop(name.trim_end_matches(','));
                    self.run(5.0);
                }
                _ => {}
            }
        }
        problem.advice.lines().filter(|line| is_command(line)).count()
    }

    /// Writes a key that outlasts a restart of the agent, as a data directory does. The agent need not run.
    pub(crate) fn store(&self, host: &str, key: &str, value: Option<&str>) {
        let mut shared = self.shared.lock();
        let stored = shared.stored.entry(host.to_owned()).or_default();
        stored.retain(|(other, _)| other != key);
        stored.extend(value.map(|value| (key.to_owned(), value.to_owned())));
        drop(shared);

        if self.sim.is_running(host) {
            let agent = self.agent(host);
            let written =
                value.map_or_else(|| agent.delete(key).map(drop), |it| agent.set(key, it, Lifetime::Forever).map(drop));
            written.expect("the agent runs");
        }
    }

    /// Stops a host's agent cleanly, and waits until it has ended.
    pub(crate) fn stop(&mut self, host: &str) {
        self.sim.request_stop(host);
        while self.sim.is_running(host) {
            self.run(0.5);
        }
    }

    pub(crate) fn observer(&self) -> Cluster {
        self.shared.lock().observer.clone().expect("the observer has started")
    }

    /// Sets the ids of a host's checked instances of `orders`.
    pub(crate) fn set_checks(&self, host: &str, ids: &[&str]) {
        let keys = Vec::from_iter(ids.iter().map(|id| format!("agent.instance.orders/{id}")));
        self.agent(host).handle(&[Input::Checks(&keys)]).expect("the agent runs");
    }

    /// Removes a checked instance that was added to [`IDS`], with its drain.
    pub(crate) fn remove_check(&self, host: &str, id: &str) {
        self.set_checks(host, &self.shared.checks(host));
        for prefix in ["agent.instance", "agent.failing.agent.instance", "agent.drain"] {
            self.write(host, &format!("{prefix}.orders/{id}"), None, Lifetime::Forever);
        }
    }

    fn remove_failing_checks(&self, host: &str) {
        for id in IDS {
            let instance = (host.to_owned(), id.to_owned());
            if self.shared.lock().failures.remove(&instance).is_some() {
                self.shared.lock().removed.insert(instance);
                self.remove_check(host, id);
            }
        }
    }

    pub(crate) fn now(&self) -> u64 {
        now()
    }

    pub(crate) fn cut(&mut self, name: &'static str, is_cut: bool) {
        self.cut_off.retain(|other| *other != name);
        self.cut_off.extend(is_cut.then_some(name));
        self.sim.heal();
        for &name in &self.cut_off {
            self.sim.partition(
                [name],
                self.hosts
                    .iter()
                    .copied()
                    .chain(self.publishers.iter().map(String::as_str))
                    .filter(|other| *other != name),
            );
        }
    }

    /// Publishes the agent's report on itself.
    pub(crate) fn report(&self, host: &str, report: &str) {
        publish_agent_report(&self.shared.lock().nodes[host], report).expect("the agent runs");
    }

    pub(crate) fn write(&self, host: &str, key: &str, value: Option<&str>, lifetime: Lifetime) {
        self.agent(host).write(&[(key, value.map(|value| (value, lifetime)))]).expect("the agent runs");
    }

    /// Changes a key behind the back of the host's agent, as peers see it if the rest of a write is late.
    pub(crate) fn write_alone(&self, host: &str, key: &str, value: Option<&str>) {
        let node = &self.shared.lock().nodes[host];
        match value {
            Some(value) => node.set(key, value).map(drop),
            None => node.delete(key).map(drop),
        }
        .expect("the agent runs");
    }

    /// Drains an instance of `orders` for this reason, or with `None` undrains it.
    pub(crate) fn drain(&self, host: &str, id: &str, reason: Option<&str>) {
        self.write(host, &format!("agent.drain.orders/{id}"), reason, Lifetime::Forever);
    }

    /// Gives the check of an instance a result: `None` if it passes, or else its reason.
    pub(crate) fn probe(&self, host: &str, id: &str, failure: Option<&str>) {
        if IDS.contains(&id) && !self.shared.checks(host).contains(&id) {
            return;
        }
        self.set_failure(host, id, failure);
        probe(&self.agent(host), host, id, failure);
    }

    /// Sets what the check of an instance finds when its agent starts.
    pub(crate) fn set_failure(&self, host: &str, id: &str, failure: Option<&str>) {
        let instance = (host.to_owned(), id.to_owned());
        match failure {
            Some(reason) => self.shared.lock().failures.insert(instance, reason.to_owned()),
            None => self.shared.lock().failures.remove(&instance),
        };
    }

    /// Restarts an instance under a drain. Its program needs this long after the undrain.
    pub(crate) fn deploy(&mut self, host: &str, id: &str, reason: &str, seconds: f64) {
        self.drain(host, id, Some(reason));
        self.run(1.0);
        self.probe(host, id, Some("connection refused"));
        self.drain(host, id, None);
        self.probe(host, id, Some("connection refused"));
        self.run(seconds);
        self.probe(host, id, None);
    }

    pub(crate) fn catalogue(&self) -> Catalogue {
        self.shared.lock().catalogue.clone().expect("the observer has started")
    }

    pub(crate) fn history(&self) -> History {
        self.shared.lock().history.clone().expect("the observer has started")
    }

    pub(crate) fn ask(&self, question: Value) -> Value {
        json!(self.history().answer(&serde_json::from_value(question).expect("a question")))
    }

    pub(crate) fn reported(&self) -> Vec<(String, u64)> {
        self.shared.lock().reported.clone()
    }

    fn agent(&self, host: &str) -> Arc<Registrations> {
        Arc::clone(&self.shared.lock().agents[host])
    }
}

/// Drops an offer as the panic of its task does.
pub(crate) fn panic_with(offer: Offer) {
    let task = std::panic::AssertUnwindSafe(move || {
        let _offer = offer;
        std::panic::resume_unwind(Box::new("a bug"));
    });
    assert!(std::panic::catch_unwind(task).is_err());
}

fn now() -> u64 {
    Simulated::wall_clock()
        .duration_since(UNIX_EPOCH)
        .ok()
        .and_then(|it| it.as_millis().try_into().ok())
        .expect("a time")
}

async fn start(name: &str, more: impl FnOnce(Builder) -> Builder) -> Cluster {
    let builder = Cluster::builder(name).listen("0.0.0.0:7000").advertise(format!("{name}:7000"));
    more(builder.seed(format!("{SEED}:7000"))).start().await.expect("the port is free")
}

fn probe(agent: &Registrations, host: &str, id: &str, failure: Option<&str>) {
    let (key, address) = (format!("agent.instance.orders/{id}"), format!("{host}:800{}", &id[1..]));
    let result = failure.map_or(Ok(&*address), Err);
    agent.handle(&[Input::Probe { key: &key, round: agent.round(&key), result }]).expect("the agent runs");
}

async fn serve(name: &'static str, shared: Handle) {
    let node = start(name, |builder| builder).await;
    let agent = Registrations::new(&node, Registry::default());
    publish_agent_report(&node, "software=0.1.0").expect("the agent runs");
    shared.lock().nodes.insert(name, node.clone());
    let stored = shared.lock().stored.get(name).cloned().unwrap_or_default();
    for (key, value) in stored {
        agent.set(&key, &value, Lifetime::Forever).expect("the agent runs");
    }
    let expired = shared.lock().expired.remove(name).unwrap_or_default();
    for instance in expired {
        let lease = Lifetime::For(Duration::from_nanos(1));
        agent.set(&format!("agent.instance.{instance}"), "worker:80", lease).expect("the agent runs");
    }
    let ids = shared.checks(name);
    let keys = Vec::from_iter(ids.iter().map(|id| format!("agent.instance.orders/{id}")));
    agent.handle(&[Input::Checks(&keys)]).expect("the agent runs");
    for id in ids {
        let failure = shared.lock().failures.get(&(name.to_owned(), id.to_owned())).cloned();
        probe(&agent, name, id, failure.as_deref());
    }
    shared.lock().agents.insert(name, Arc::clone(&agent));
    Simulated::spawn(agent.keep_expiring::<Simulated>());

    stop_requested().await;
    node.leave().await;
}

async fn observe(shared: Handle, members: std::path::PathBuf, window: Duration) {
    let node = start(OBSERVER, |builder| builder.fetch_ended_within(window).remember_members(members)).await;
    let mut record = Record::default();
    shared.lock().file.iter().for_each(|(key, value)| record.restore(key, value).expect("an entry of this version"));
    let catalogue = Catalogue::start::<Simulated>(&node.to_any(), HOUR);
    let history = History::start::<Simulated>(&node.to_any(), Some(catalogue.clone()), async { record });
    shared.lock().catalogue = Some(catalogue);
    shared.lock().observer = Some(node.clone());
    shared.lock().history = Some(history.clone());

    let (mut events, witness) = (node.subscribe(), shared.clone());
    Simulated::spawn(async move {
        while let Some(Ok(event)) = events.next().await {
            if let EventKind::NodeDied { node, .. }
            | EventKind::NodeLeft { node }
            | EventKind::NodeRestarted { old: node, .. } = &event.kind
            {
                witness.lock().reported.push((node.name().to_owned(), now()));
            }
        }
    });

    while Simulated::timeout(Duration::from_secs(3), stop_requested()).await.is_none() {
        shared.store(&history);
    }
    history.record().stop(now());
    shared.store(&history);
    node.leave().await;
}
