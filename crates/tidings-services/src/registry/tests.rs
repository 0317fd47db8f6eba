//! Compares the registry with a plain reference, over random inputs. A real node has the keys, and sets the limits.

mod reference;
mod successors;

use std::time::Duration;

use fastrand::Rng;
use tidings_driver::core::Node;
use tidings_driver::core::internal::Carriers;
use tidings_driver::{Address, Batch, Config, Member, NodeId, SetError};

use self::reference::{Name, Reference};
use super::draft::MAX_LAPSES;
use super::drains::MAX_WAITING_DRAINS;
use super::*;
use crate::keys::offers::{Claim, instance_offers};
use crate::keys::{ABSENT_KEY, Absence, FORMER_MODE_KEY, MAINTENANCE, MODE_KEY, absences, is_drained};

const SERVICES: [&str; 2] = ["mail", "orders"];
const IDS: [&str; 3] = ["blue", "default", "green"];
const MINUTE: Duration = Duration::from_mins(1);

/// A registry, and the node that it publishes to.
struct Host {
    registry: Registry,
    node: Node,
    now: Instant,
    events: Vec<Event>,
}

fn new_node(max_keys: usize, max_bytes: usize) -> Node {
    let mut config = Config::new(NodeId::new("one", 1, Address::new("10.0.0.1", 7000)));
    (config.limits.max_keys_per_node, config.limits.max_state_bytes_per_node) = (max_keys, max_bytes);
    Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [1; 32]).unwrap()
}

fn write(node: &mut Node, now: Instant, changes: &[Change<'_>]) -> Result<u64, SetError> {
    let batch = changes.iter().fold(Batch::new(), |batch, (key, value)| match value {
        Some((value, lifetime)) => batch.set_with(*key, value, *lifetime),
        None => batch.delete(*key),
    });
    node.write(now, &batch)
}

impl Host {
    fn new(node: Node) -> Host {
        Host { registry: Registry::default(), node, now: Instant::ZERO, events: Vec::new() }
    }

    /// Returns whether the node had room.
    fn handle(&mut self, inputs: &[Input<'_>]) -> bool {
        let handled = self.registry.handle(self.now, inputs, |changes| write(&mut self.node, self.now, changes));
        handled.map(|(_, events)| self.events.extend(events)).is_ok()
    }

    fn set(&mut self, key: &str, value: &str, ttl: Option<Duration>) -> bool {
        self.handle(&[Input::Write(
            Source::Command,
            (key, Some((value, ttl.map_or(Lifetime::Forever, Lifetime::For)))),
        )])
    }

    fn delete(&mut self, key: &str) {
        assert!(self.handle(&[Input::Write(Source::Command, (key, None))]), "a deletion needs no room");
    }

    fn take(&mut self, (key, value): &Step) -> bool {
        self.handle(&[Input::Write(Source::Command, (key, value.as_ref().map(|it| (&*it.0, it.1))))])
    }

    fn wait(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(deadline) = self.registry.poll_timeout().filter(|deadline| *deadline <= end) {
            self.now = deadline;
            assert!(self.handle(&[Input::Timeout]), "an expiry needs no room");
        }
        self.now = end;
        self.registry.outdated_drains(end).iter().for_each(|scope| self.delete(&scope.key()));
    }

    fn member(&self) -> Member {
        self.node.member(self.now, "one").unwrap()
    }

    /// Returns the addresses that today's readers send requests to, by service.
    fn serving(&self) -> BTreeSet<(String, String)> {
        let member = self.member();
        let offers = instance_offers(&member, None).into_iter().filter(|_| !is_drained(&member));
        let serving = offers.filter_map(|((name, _), offer)| match offer {
            Claim::Address(address) => Some((name, address.to_string())),
            _ => None,
        });
        serving.collect()
    }
}

fn key_of((service, id): Name) -> String {
    if id == "default" { format!("service.{service}") } else { format!("agent.instance.{service}/{id}") }
}

/// One random run.
struct Trial {
    rng: Rng,
    host: Host,
    reference: Reference,
    limits: (usize, usize),
    /// The round in which each probe under way began.
    probes: BTreeMap<Name, u64>,
    log: Vec<String>,
}

impl Trial {
    fn step(&mut self) {
        let Trial { rng, host, reference, .. } = self;
        let name = (rng.choice(SERVICES).unwrap(), rng.choice(IDS).unwrap());
        let key = key_of(name);
        let address = format!("{}.{}:{}", name.1, name.0, rng.choice([80, 8080]).unwrap());
        let scopes = [Scope::Host, Scope::Service(name.0.into()), Scope::Instance(name.0.into(), name.1.into())];
        let scope = scopes[rng.usize(..4).min(2)].clone();
        let drained = rng.choice(reference.drains.keys()).cloned();
        // No two lifetimes end together.
        let ttl = rng.bool().then(|| MINUTE * rng.u32(1..10) + Duration::from_micros(self.log.len() as u64));
        let is_checked = reference.is_checked(name);

        let choice = rng.u32(..20);
        self.log.push(format!("{choice}: {address} {scope:?} {drained:?} {ttl:?}"));
        match choice {
            0..=3 if !is_checked && host.set(&key, &address, ttl) => reference.register(name, address, ttl),
            4 if !is_checked => {
                host.delete(&key);
                reference.remove(name);
            }
            5 => self.toggle_check(name),
            6..=7 if is_checked => {
                self.probes.insert(name, host.registry.round(&key));
                reference.begin_probe(name);
            }
            8..=10 => self.finish_probe(address),
            11 if host.registry.drain_steps(host.now, &scope, "why").iter().all(|step| host.take(step)) => {
                reference.drain(scope, None)
            }
            12 if !reference.has_other_mode(&scope) && host.set(&scope.key(), MAINTENANCE, ttl) => {
                reference.drain(scope, ttl)
            }
            13..=14 => {
                let scope = drained.unwrap_or(scope);
                if host.registry.undrain_step(host.now, &scope).is_some_and(|step| host.take(&step)) {
                    reference.undrain(&scope);
                }
            }
            15 => {
                let value = (!reference.configured.contains(&scope)).then_some((MAINTENANCE, Lifetime::Forever));
                if !reference.has_other_mode(&scope)
                    && host.handle(&[Input::Write(Source::Settings, (&scope.key(), value))])
                {
                    reference.toggle_setting(scope);
                }
            }
            16..=17 => {
                let time = MINUTE * rng.choice([1, 3, 10, 59, 61]).unwrap();
                host.wait(time);
                reference.wait(time);
            }
            18 if rng.bool() => self.restart(),
            18 if host.set(MODE_KEY, "blue", None) => reference.set_mode(),
            // The user's own keys fill the node, or give some room back.
            19 => {
                _ = host.set(&format!("user.{}", rng.u32(..8)), &"x".repeat(rng.choice([0, 100, 300]).unwrap()), None)
            }
            _ => {}
        }

        self.reference.judge_lapses();

        // The agent's writer does this, since the key is stored.
        if !self.host.registry.host.is_drained() {
            self.host.delete(FORMER_MODE_KEY);
        }
    }

    fn toggle_check(&mut self, name: Name) {
        let (key, failing) = (key_of(name), failing_key_of(&key_of(name)));
        self.reference.toggle_check(name);
        self.probes.remove(&name);

        let checks = Vec::from_iter(self.reference.checks().map(key_of));
        let removal = [&key, &failing].map(|key| Input::Write(Source::Settings, (key, None)));
        let removal = removal.into_iter().filter(|_| !checks.contains(&key));
        assert!(self.host.handle(&Vec::from_iter(removal.chain([Input::Checks(&checks)]))));
    }

    fn finish_probe(&mut self, address: String) {
        let Some(name) = self.rng.choice(self.probes.keys()).copied() else { return };
        let address = format!("{}.{address}", name.1);
        let (round, passes) = (self.probes.remove(&name).unwrap(), self.rng.u32(..3) > 0);
        let result = if passes { Ok(&*address) } else { Err("refused") };
        if self.host.handle(&[Input::Probe { key: &key_of(name), round, result }]) {
            self.reference.finish_probe(name, passes.then_some(address));
        }
    }

    /// Starts again from the settings, and from what a data directory would have.
    fn restart(&mut self) {
        let Trial { host, reference, limits, .. } = self;
        let checks = Vec::from_iter(reference.checks().map(key_of));
        let settings = Vec::from_iter(reference.configured.iter().map(Scope::key));
        let written = host.registry.services.values().flat_map(|it| it.written()).chain(host.registry.host.written());
        let stored = Vec::from_iter(written.filter(|it| it.source == Source::Command && !checks.contains(&it.key)));
        let lapsed = Vec::from_iter(reference.unexcused().map(key_of));

        let mut inputs = vec![Input::Checks(&checks)];
        for key in &settings {
            inputs.push(Input::Write(Source::Settings, (key, Some((MAINTENANCE, Lifetime::Forever)))));
            inputs.extend(host.registry.get(key).is_none().then_some(Input::Write(Source::Command, (key, None))));
        }
        inputs.extend(
            stored.iter().map(|it| Input::Write(Source::Command, (&it.key, Some((&it.text, Lifetime::Forever))))),
        );
        inputs.extend(lapsed.iter().map(|key| Input::Lapsed(key)));

        let started = |all: &[(String, String)]| {
            let mut node = new_node(limits.0, limits.1);
            let changes = Vec::from_iter(all.iter().map(|(key, value)| (&**key, Some((&**value, Lifetime::Forever)))));
            write(&mut node, Instant::ZERO, &changes).map(|_| node)
        };
        let (registry, key_values) = Registry::start(&inputs, |all| started(all).is_ok());
        let mut next = Host { registry, ..Host::new(started(&key_values).unwrap()) };
        for entry in stored.iter().filter(|entry| entry.expires.is_some()) {
            assert!(next.take(&(entry.key.clone(), Some((entry.text.clone(), entry.lifetime(host.now))))));
        }

        *host = next;
        reference.restart();
        self.probes.clear();
    }

    fn check(&self) {
        let Trial { host, reference, .. } = self;
        assert!(host.registry.drains().keys().eq(reference.drains.keys()), "{:?}", host.registry.drains());
        let member = host.member();
        assert_eq!(member.get(MODE_KEY), reference.mode());

        let serving = host.serving();
        for service in SERVICES {
            let of_service = |all: &BTreeSet<(String, String)>| {
                BTreeSet::from_iter(all.iter().filter(|it| it.0 == service).cloned())
            };
            let (listed, expected) = (of_service(&serving), of_service(&reference.serving()));
            if host.registry.services.get(service).is_some_and(|it| it.is_unlisted(service)) {
                assert!(listed.is_subset(&expected), "{listed:?} {expected:?}");
            } else {
                assert_eq!(listed, expected);
            }
        }

        let expected = BTreeMap::from_iter(reference.absences().map(|((name, id), it)| ((name.to_owned(), id), it)));
        if self.limits == ROOMY || member.get(ABSENT_KEY).is_some() {
            assert_eq!(absences(&member), expected);
        }
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}\n{:#?}", self.log.join("\n"), self.reference);
        }
    }
}

/// Holds the indexes against a look at all services.
fn check_indexes(registry: &Registry) {
    let services = || registry.services.iter().map(|(name, service)| (Arc::clone(name), service));
    let deadlines = services().filter_map(|(name, service)| Some((service.deadline()?, name)));
    assert_eq!(registry.deadlines, deadlines.collect());
    assert_eq!(registry.troubled, services().filter(|(_, it)| it.is_troubled()).map(|(name, _)| name).collect());
    assert_eq!(registry.absent, crate::keys::encode_absences(registry.absences()));
}

const ROOMY: (usize, usize) = (1_000, 1 << 20);

/// `TIDINGS_SEEDS` sets the number of trials.
#[test]
fn registry_agrees_with_the_reference() {
    let (mut unlisted, mut lapses, mut rounds) = (0, 0, 0);
    for seed in 0..std::env::var("TIDINGS_SEEDS").map_or(30, |seeds| seeds.parse().unwrap()) {
        let limits = [ROOMY, (16, ROOMY.1), (ROOMY.0, 2_500)][usize::try_from(seed % 3).unwrap()];
        let mut trial = Trial {
            rng: Rng::with_seed(seed),
            host: Host::new(new_node(limits.0, limits.1)),
            reference: Reference::default(),
            limits,
            probes: BTreeMap::new(),
            log: vec![format!("seed {seed}")],
        };
        for _ in 0..250 {
            trial.step();
            trial.check();
            check_indexes(&trial.host.registry);

            unlisted += trial.host.registry.services.iter().filter(|(name, it)| it.is_unlisted(name)).count();
            lapses += trial
                .host
                .events
                .iter()
                .filter(|event| matches!(event, Event::Ended { ending: Ending::Expired, .. }))
                .count();
            rounds += trial.host.events.drain(..).filter(|event| *event == Event::NewRound).count();
        }
    }
    assert!(unlisted > 0 && lapses > 0 && rounds > 0, "the trials are too tame: {unlisted} {lapses} {rounds}");
}

#[test]
fn only_a_removal_starts_the_last_hour_of_a_drain() {
    let mut host = Host::new(new_node(ROOMY.0, ROOMY.1));
    let scope = Scope::Instance("orders".into(), "blue".into());
    host.set("agent.instance.orders/blue", "h:1", Some(MINUTE));
    host.set(&scope.key(), "", None);

    host.wait(MINUTE * 10_000);
    host.set("agent.instance.orders/blue", "h:1", Some(MINUTE));
    assert_eq!(host.serving(), BTreeSet::new());

    host.wait(MINUTE * 2);
    host.delete("agent.instance.orders/blue");
    host.wait(MINUTE * 59);
    assert!(host.registry.drains().contains_key(&scope));
    host.wait(MINUTE);
    assert!(host.registry.services.is_empty());
}

#[test]
fn lapses_and_their_drains_are_bounded_and_the_oldest_go() {
    let mut host = Host::new(new_node(10_000, ROOMY.1));
    for number in 0..=MAX_WAITING_DRAINS.max(MAX_LAPSES) {
        host.set(&format!("agent.instance.drained-{}/{number}", number % 8), "h:1", Some(MINUTE));
        host.set(&format!("agent.drain.drained-{}/{number}", number % 8), "", None);
        host.set(&format!("agent.instance.crashed-{number}/blue"), "h:1", Some(MINUTE));
        host.wait(MINUTE);
    }

    let drains = host.registry.drains();
    assert_eq!((drains.len(), host.registry.absences().count()), (MAX_WAITING_DRAINS, MAX_LAPSES));
    assert!(!drains.keys().any(|scope| scope.id() == Some("0")) && !host.registry.services.contains_key("crashed-0"));
    assert!((900..=1_024).contains(&host.member().get(ABSENT_KEY).unwrap().len()));
}

#[test]
fn lapses_yield_their_room_to_the_users_keys() {
    let room_after = |ttl: Option<Duration>| {
        let mut host = Host::new(new_node(8, ROOMY.1));
        host.set("service.orders", "h:1", ttl);
        host.wait(MINUTE);
        assert_eq!(host.member().get(ABSENT_KEY), ttl.map(|_| "orders/default=lapsed"));
        host.delete(if ttl.is_some() { "other" } else { "service.orders" });
        (0..20).take_while(|number| host.set(&format!("user.{number}"), "", None)).count()
    };
    assert!(room_after(Some(MINUTE)) >= room_after(None));
}

#[test]
fn list_that_is_too_long_keeps_out_no_other() {
    let mut config = Config::new(NodeId::new("one", 1, Address::new("10.0.0.1", 7000)));
    config.limits.decode.max_value_bytes = 50;
    let mut host = Host::new(Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [1; 32]).unwrap());
    let offer = |host: &mut Host, key: &str, ttl| assert!(host.set(&format!("agent.instance.{key}"), "h:1", ttl));
    ["long/a", "long/b", "long/c", "long/d", "short/a"].into_iter().for_each(|key| offer(&mut host, key, None));
    ["long/e", "short/b"].into_iter().for_each(|key| offer(&mut host, key, Some(MINUTE)));

    assert!(host.set(MODE_KEY, MAINTENANCE, None));
    assert_eq!(host.member().get("agent.service.short"), Some("a=serving,h:1 b=serving,h:1"));
    host.wait(MINUTE);
    assert_eq!(
        ["short", "long"].map(|name| host.member().get(&format!("agent.service.{name}")).is_some()),
        [true, false]
    );
}

#[test]
fn any_name_survives_the_key_of_absences() {
    let mut host = Host::new(new_node(ROOMY.0, ROOMY.1));
    let names = ["100%20", "a b", "x/y=starting,z", "ü"];
    names.iter().for_each(|name| _ = host.set(&format!("service.{name}"), "h:1", Some(MINUTE)));
    host.set("service.name", "no address", Some(MINUTE));
    host.wait(MINUTE);
    assert_eq!(absences(&host.member()), names.map(|name| ((name.to_owned(), "default"), Absence::Lapsed)).into());

    host.delete(ABSENT_KEY);
    assert_eq!(host.member().get(ABSENT_KEY), None);
}
