//! Hosts with two checked instances each, and an observer that stores its history as an agent does.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_driver::EventKind;
use tidings_driver::core::Lifetime;
use tidings_services::internal::Catalogue;
use tidings_services::internal::history::{History, Record};
use tidings_services::internal::registry::{Input, Registrations, Registry};
use tidings_sim::runtime::{Builder, Cluster, Runtime, Sim, Simulated, stop_requested};

pub(crate) const OBSERVER: &str = "observer";
/// The only seed. Nothing happens to it.
const SEED: &str = "seed";
pub(crate) const HOSTS: [&str; 5] = ["a", "b", "c", "d", "e"];
pub(crate) const IDS: [&str; 2] = ["w1", "w2"];
const HOUR: Duration = Duration::from_secs(3_600);

/// What the hosts' processes share with the test.
#[derive(Default)]
struct Shared {
    agents: BTreeMap<&'static str, Arc<Registrations>>,
    catalogue: Option<Catalogue>,
    history: Option<History>,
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
    cut_off: Vec<&'static str>,
    _folder: TempDir,
    pub(crate) sim: Sim,
}

impl Site {
    /// With an odd seed, the observer fetches the members that ended before its start.
    pub(crate) fn new(seed: u64) -> Site {
        let (shared, folder, mut sim) = (Handle::default(), tempfile::tempdir().expect("a folder"), Sim::new(seed));
        sim.host(SEED, || async {
            let _node = start(SEED, |builder| builder).await;
            std::future::pending::<()>().await;
        });
        for name in HOSTS {
            let shared = shared.clone();
            sim.host(name, move || serve(name, shared.clone()));
        }
        let (handle, path) = (shared.clone(), folder.path().join("members"));
        let window = if seed % 2 == 1 { HOUR } else { Duration::ZERO };
        sim.host(OBSERVER, move || observe(handle.clone(), path.clone(), window));

        let mut site = Site { shared, cut_off: Vec::new(), _folder: folder, sim };
        site.run(30.0);
        site
    }

    pub(crate) fn run(&mut self, seconds: f64) {
        self.sim.run_for(Duration::from_secs_f64(seconds));
    }

    pub(crate) fn now(&self) -> u64 {
        now()
    }

    pub(crate) fn cut(&mut self, name: &'static str, is_cut: bool) {
        self.cut_off.retain(|other| *other != name);
        self.cut_off.extend(is_cut.then_some(name));
        self.sim.heal();
        for &name in &self.cut_off {
            self.sim.partition([name], HOSTS.into_iter().chain([SEED, OBSERVER]).filter(|other| *other != name));
        }
    }

    pub(crate) fn write(&self, host: &str, key: &str, value: Option<&str>, lifetime: Lifetime) {
        self.agent(host).write(&[(key, value.map(|value| (value, lifetime)))]).expect("the agent runs");
    }

    /// Drains an instance of `orders` for this reason, or with `None` undrains it.
    pub(crate) fn drain(&self, host: &str, id: &str, reason: Option<&str>) {
        self.write(host, &format!("agent.drain.orders/{id}"), reason, Lifetime::Forever);
    }

    /// Gives the check of an instance a result: `None` if it passes, or else its reason.
    pub(crate) fn probe(&self, host: &str, id: &str, failure: Option<&str>) {
        probe(&self.agent(host), host, id, failure);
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
    agent.handle(&[Input::Checks(&IDS.map(|id| format!("agent.instance.orders/{id}")))]).expect("the agent runs");
    IDS.into_iter().for_each(|id| probe(&agent, name, id, None));
    shared.lock().agents.insert(name, Arc::clone(&agent));
    Simulated::spawn(agent.keep_expiring::<Simulated>());

    stop_requested().await;
    node.leave().await;
}

async fn observe(shared: Handle, members: std::path::PathBuf, window: Duration) {
    let node = start(OBSERVER, |builder| builder.fetch_ended_within(window).remember_members(members)).await;
    let mut record = Record::default();
    shared.lock().file.iter().for_each(|(key, value)| record.restore(key, value).expect("an entry of this version"));
    let catalogue = Catalogue::start(&node, HOUR);
    let history = History::start(&node, Some(catalogue.clone()), async { record });
    shared.lock().catalogue = Some(catalogue);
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
