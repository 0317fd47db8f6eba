//! The handover of `docs/services.md`, for one key, under any views, delays, drains, returns and crashes.
//!
//! The servers are a model, so that every order of their steps can occur. Their decisions come from real member lists.

use std::array;

use fastrand::Rng;
use tidings_driver::{MemberList, Placement};

use super::world::World;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const SEEDS: u64 = 3_000;
const STEPS: usize = 150;

/// When a server drops a key that all recipients have acknowledged.
#[derive(Clone, Copy)]
enum Rule {
    /// If the library allows it, and the key has not arrived again.
    Recipe,
    /// If the library allows it.
    IgnoringArrivals,
    /// If the server is no owner.
    OnceAcknowledged,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Phase {
    #[default]
    Serving,
    Draining,
    /// It accepts nothing more, and exits after its last handover.
    Closed,
    Stopped,
}

/// The process and the weight of each listed server.
type View = [Option<(u32, u32)>; 4];

#[derive(Default)]
struct Server {
    phase: Phase,
    process: u32,
    weight: u32,
    view: View,
    /// The placement of the last round, and the processes that it stands for.
    earlier: Option<(Placement, [Option<u32>; 4])>,
    value: Option<u32>,
    is_unsent: bool,
    has_arrived: bool,
    sending: Option<Sending>,
}

struct Sending {
    value: u32,
    recipients: Vec<usize>,
    may_drop: bool,
}

impl Server {
    fn listing(&self) -> Option<(u32, u32)> {
        (self.phase == Phase::Serving).then_some((self.process, self.weight))
    }

    /// Returns whether the value was accepted.
    fn put(&mut self, value: u32) -> bool {
        if matches!(self.phase, Phase::Closed | Phase::Stopped) {
            return false;
        }
        self.has_arrived = true;
        if self.value < Some(value) {
            (self.value, self.is_unsent) = (Some(value), true);
        }
        true
    }

    fn stop(&mut self) {
        *self = Server { phase: Phase::Stopped, process: self.process + 1, weight: self.weight, ..Server::default() };
    }

    fn is_giving_up_its_copy(&self) -> bool {
        let is_about_to_exit = self.phase == Phase::Closed && self.earlier.is_some() && !self.is_unsent;
        is_about_to_exit || self.sending.as_ref().is_some_and(|sending| sending.may_drop || self.phase == Phase::Closed)
    }
}

/// Each server's list of each set of servers.
struct Lists([[MemberList; 16]; 4]);

impl Lists {
    fn new() -> Lists {
        let world = World::new(&NAMES.join(" "));
        Lists(NAMES.map(|own| {
            array::from_fn(|set| {
                let group =
                    world.node(own).group(move |member| number(member.name()).is_some_and(|it| set >> it & 1 == 1));
                group.load().clone()
            })
        }))
    }
}

fn number(name: &str) -> Option<usize> {
    NAMES.iter().position(|other| *other == name)
}

struct Model<'a> {
    lists: &'a Lists,
    rule: Rule,
    key: String,
    copies: usize,
    has_weights: bool,
    servers: [Server; 4],
    /// The value that must not be lost.
    promised: Option<u32>,
    /// A server has crashed while another did not list it. Only the periodic round can replace its copy.
    needs_repair: bool,
}

impl Model<'_> {
    fn placement(&self, own: usize, view: View) -> Placement {
        let set: usize = (0..4).filter(|it| view[*it].is_some()).map(|it| 1 << it).sum();
        let placement = self.lists.0[own][set].clone().placement(self.copies);
        if !self.has_weights {
            return placement;
        }
        placement.weighted(move |member| number(member.name()).and_then(|it| view[it]).map_or(0, |(_, weight)| weight))
    }

    /// Lets a server begin a round, deliver the key to one recipient, or act on the acknowledgements.
    fn work(&mut self, own: usize) {
        let Some(mut sending) = self.servers[own].sending.take() else { return self.begin_round(own) };
        if let Some(recipient) = sending.recipients.pop() {
            if self.servers[recipient].put(sending.value) {
                self.servers[own].sending = Some(sending);
            }
            return;
        }

        let server = &mut self.servers[own];
        let heeds_arrivals = sending.may_drop && matches!(self.rule, Rule::Recipe);
        if server.value == Some(sending.value) && !(heeds_arrivals && server.has_arrived) {
            server.is_unsent = false;
            server.value.take_if(|_| sending.may_drop);
        }
    }

    fn begin_round(&mut self, own: usize) {
        let mut view = self.servers[own].view;
        view[own] = self.servers[own].listing();
        let placement = self.placement(own, view);
        // The real lists know no restarts; `placement.rs` tests that `has_same_owners` sees them.
        let processes = view.map(|listing| listing.map(|(process, _)| process));

        let server = &mut self.servers[own];
        let earlier = server.earlier.replace((placement.clone(), processes));
        server.is_unsent |= !earlier.is_some_and(|it| placement.has_same_owners(&it.0) && it.1 == processes);
        server.has_arrived = false;
        let Some(value) = server.value.filter(|_| server.is_unsent) else {
            if server.phase == Phase::Closed {
                server.stop();
            }
            return;
        };
        server.sending = placement.handover(&self.key).map(|handover| Sending {
            value,
            recipients: handover.recipients.iter().filter_map(|member| number(member.name())).collect(),
            may_drop: match self.rule {
                Rule::OnceAcknowledged => !placement.is_mine(&self.key),
                _ => handover.may_drop,
            },
        });
    }

    /// Takes a server to its next phase, and a stopped one back into service.
    fn deploy(&mut self, own: usize) {
        let server = &mut self.servers[own];
        match server.phase {
            Phase::Serving => server.phase = Phase::Draining,
            Phase::Draining => (server.phase, server.earlier, server.sending) = (Phase::Closed, None, None),
            Phase::Closed => {}
            Phase::Stopped => server.phase = Phase::Serving,
        }
    }

    fn crash(&mut self, own: usize) {
        let process = Some(self.servers[own].process);
        let misses_it = |server: &Server| server.earlier.as_ref().is_some_and(|(_, listed)| listed[own] != process);
        self.needs_repair |= self.servers.iter().any(misses_it);
        self.servers[own].stop();

        // A server that had begun to hand its copy over no longer counts as a holder.
        let holders = self.servers.iter().filter(|server| !server.is_giving_up_its_copy());
        self.promised = self.promised.min(holders.filter_map(|server| server.value).max());
    }

    fn step(&mut self, rng: &mut Rng, time: u32, may_crash: bool) {
        let (own, other) = (rng.usize(..4), rng.usize(..4));
        let weight = |rng: &mut Rng| if self.has_weights { [0, 1, 5, 50][rng.usize(..4)] } else { 1 };
        match rng.u32(..100) {
            0..8 => self.servers[own].view[other] = self.servers[other].listing(),
            8..11 => self.servers[own].view[other] = None,
            11..16 => self.servers[own].view[other] = Some((rng.u32(..=self.servers[other].process), weight(rng))),
            16..19 => self.servers[own].weight = weight(rng),
            19..29 => self.deploy(own),
            29..31 if self.servers[own].phase == Phase::Draining => self.servers[own].phase = Phase::Serving,
            31 if self.servers[own].put(time) => self.promised = Some(time),
            // A call fails, whether or not it has arrived.
            32..34 => self.servers[own].sending = None,
            34 if may_crash => self.crash(own),
            _ => self.work(own),
        }
    }

    /// Ends the deploys, lets all views become true, and returns the owners.
    fn settle(&mut self) -> Vec<usize> {
        for round in 0..40 {
            for own in 0..4 {
                self.servers[own].view = self.servers.each_ref().map(Server::listing);
                self.servers[own].weight = self.servers[own].weight.max(1);
                if self.servers[own].phase != Phase::Serving {
                    self.deploy(own);
                }
                if self.needs_repair && round == 25 {
                    self.servers[own].earlier = None;
                }
                self.work(own);
            }
        }
        let placement = self.placement(0, self.servers[0].view);
        placement.owners(&self.key).iter().filter_map(|owner| number(owner.name())).collect()
    }
}

/// Runs one seed. Odd seeds have neither weights nor crashes.
fn run(lists: &Lists, rule: Rule, seed: u64) -> Result<(), String> {
    let (mut rng, is_harsh) = (Rng::with_seed(seed), seed.is_multiple_of(2));
    let server = || Server { weight: 1, view: [Some((0, 1)); 4], ..Server::default() };
    let mut model = Model {
        lists,
        rule,
        key: seed.to_string(),
        copies: rng.usize(1..=3),
        has_weights: is_harsh && rng.bool(),
        servers: array::from_fn(|_| server()),
        promised: Some(0),
        needs_repair: false,
    };
    model.servers[0].put(0);

    for time in 1..=u32::try_from(STEPS).expect("few steps") {
        model.step(&mut rng, time, is_harsh);
        if model.servers.iter().all(|server| server.value < model.promised) {
            return Err(format!("the key is lost at step {time} of seed {seed}"));
        }
    }

    // Somebody must be left to take the key.
    if model.servers.iter().all(|server| matches!(server.phase, Phase::Draining | Phase::Closed)) {
        return Ok(());
    }
    let owners = model.settle();
    let values = model.servers.each_ref().map(|server| server.value);
    let newest = values.into_iter().max().flatten().max(model.promised);
    let is_placed = (0..4).all(|own| values[own] == newest.filter(|_| owners.contains(&own)));
    let is_quiet = model.servers.iter().all(|it| it.phase == Phase::Serving && !(it.is_unsent && it.value.is_some()));
    if is_placed && is_quiet {
        Ok(())
    } else {
        Err(format!("seed {seed} ends with {values:?}, for the owners {owners:?}"))
    }
}

#[test]
fn key_always_has_a_copy_and_ends_at_its_owners() {
    let lists = Lists::new();
    assert_eq!((0..SEEDS).try_for_each(|seed| run(&lists, Rule::Recipe, seed)), Ok(()));
}

#[test]
fn simpler_rules_lose_keys_without_any_crash() {
    let lists = Lists::new();
    for rule in [Rule::OnceAcknowledged, Rule::IgnoringArrivals] {
        let mut failures = (1..SEEDS).step_by(2).filter_map(|seed| run(&lists, rule, seed).err());
        assert!(failures.any(|failure| failure.starts_with("the key is lost")));
    }
}
