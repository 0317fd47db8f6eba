//! `Rebalancer`s with one key, under any views, delays, drains, returns and crashes.
//!
//! The servers are a model, so that every order of their steps can occur. Each has a real rebalancer and real lists.

use std::array;
use std::time::{Duration, Instant};

use fastrand::Rng;
use tidings_driver::{MemberList, Placement, Rebalancer, Runtime, Transfer};
use tidings_sim::runtime::Simulated;

use super::world::{SECOND, World};

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const SEEDS: u64 = 3_000;
const STEPS: usize = 250;

/// Which arrivals a server tells its rebalancer of.
#[derive(Clone, Copy, PartialEq)]
enum Rule {
    All,
    OnlyNewValues,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Phase {
    Serving,
    Draining,
    /// It accepts nothing more, and exits after its last handover.
    Closed,
    Stopped,
}

/// The process and the weight of each listed server.
type View = [Option<(u32, u32)>; 4];

struct Server {
    phase: Phase,
    process: u32,
    weight: u32,
    view: View,
    /// The view of the last poll.
    polled: Option<View>,
    value: Option<u32>,
    rebalancer: Rebalancer<String>,
    sending: Vec<Sending>,
    /// It has begun to send the key since that last arrived, and was no owner then.
    is_giving_up_its_copy: bool,
}

struct Sending {
    transfer: Transfer<String>,
    value: u32,
    is_acknowledged: bool,
}

impl Server {
    fn new(phase: Phase, process: u32, weight: u32, view: View) -> Server {
        let (rebalancer, sending) = (Rebalancer::new(1), Vec::new());
        Server {
            phase,
            process,
            weight,
            view,
            polled: None,
            value: None,
            rebalancer,
            sending,
            is_giving_up_its_copy: false,
        }
    }

    fn listing(&self) -> Option<(u32, u32)> {
        (self.phase == Phase::Serving).then_some((self.process, self.weight))
    }

    fn stop(&mut self) {
        *self = Server::new(Phase::Stopped, self.process + 1, self.weight, View::default());
    }
}

/// Each server's list of each set of servers, and a time to begin at.
struct Lists([[MemberList; 16]; 4], Instant);

impl Lists {
    fn new() -> Lists {
        let world = World::new(&NAMES.join(" "));
        let lists = NAMES.map(|own| {
            array::from_fn(|set| {
                let group =
                    world.node(own).group(move |member| number(member.name()).is_some_and(|it| set >> it & 1 == 1));
                group.load().clone()
            })
        });
        Lists(lists, Simulated::now())
    }
}

fn number(name: &str) -> Option<usize> {
    NAMES.iter().position(|other| *other == name)
}

struct Model<'a> {
    lists: &'a Lists,
    rule: Rule,
    now: Instant,
    key: String,
    copies: usize,
    has_weights: bool,
    servers: [Server; 4],
    /// The value that must not be lost.
    promised: Option<u32>,
    /// A server has crashed while another did not list it. Only the periodic repair can replace its copy.
    needs_repair: bool,
}

impl Model<'_> {
    fn placement(&self, own: usize, view: View) -> Placement {
        let set: usize = (0..4).filter(|it| view[*it].is_some()).map(|it| 1 << it).sum();
        let placement = self.lists.0[own][set].clone().placement(self.copies);
        // The real lists know no restarts, so a new process has a slightly different weight. `placement.rs` tests that
        // `has_same_owners` sees restarts.
        let weight = |(process, weight)| if weight == 0 { 0 } else { 10_000 * weight + process };
        placement.weighted(move |member| number(member.name()).and_then(|it| view[it]).map_or(0, weight))
    }

    /// Returns whether the value was accepted.
    fn put(&mut self, own: usize, value: u32) -> bool {
        let server = &mut self.servers[own];
        if matches!(server.phase, Phase::Closed | Phase::Stopped) {
            return false;
        }
        let is_new = server.value < Some(value);
        server.value = server.value.max(Some(value));
        server.is_giving_up_its_copy = false;
        if is_new || self.rule == Rule::All {
            server.rebalancer.arrived(self.key.clone(), is_new);
        }
        true
    }

    /// Lets a server deliver one of its transfers, or act on its acknowledgement. If it has no such transfer, it polls.
    fn work(&mut self, own: usize, transfer: usize) {
        let server = &mut self.servers[own];
        if transfer >= server.sending.len() {
            return self.poll(own);
        }

        let sending = server.sending.remove(transfer);
        if sending.is_acknowledged {
            server.rebalancer.confirm(sending.transfer, |_| server.value = None);
        } else if self.put(number(sending.transfer.recipient().name()).expect("a server"), sending.value) {
            self.servers[own].sending.insert(transfer, Sending { is_acknowledged: true, ..sending });
        }
    }

    fn poll(&mut self, own: usize) {
        let mut view = self.servers[own].view;
        view[own] = self.servers[own].listing();
        let placement = self.placement(own, view);
        self.now += SECOND / 4;

        let server = &mut self.servers[own];
        server.polled = Some(view);
        for transfer in server.rebalancer.poll(self.now, &placement) {
            let value = server.value.expect("a transfer has only keys that the server has");
            server.sending.push(Sending { transfer, value, is_acknowledged: false });
            server.is_giving_up_its_copy |= !placement.is_mine(&self.key);
        }
        if server.phase == Phase::Closed && server.rebalancer.is_handed_over() {
            server.stop();
        }
    }

    /// Takes a server to its next phase, and a stopped one back into service.
    fn deploy(&mut self, own: usize) {
        let server = &mut self.servers[own];
        match server.phase {
            Phase::Serving => server.phase = Phase::Draining,
            Phase::Draining => server.phase = Phase::Closed,
            Phase::Closed => {}
            Phase::Stopped => server.phase = Phase::Serving,
        }
    }

    fn crash(&mut self, own: usize) {
        let process = Some(self.servers[own].process);
        let misses_it = |server: &Server| server.polled.is_some_and(|view| view[own].map(|it| it.0) != process);
        self.needs_repair |= self.servers.iter().any(misses_it);
        self.servers[own].stop();

        // A server that had begun to hand its copy over no longer counts as a holder.
        let holders = self.servers.iter().filter(|server| !server.is_giving_up_its_copy);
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
            31 if self.put(own, time) => self.promised = Some(time),
            // A call fails, whether or not it has arrived.
            32..34 => drop(self.servers[own].sending.pop()),
            34 if may_crash => self.crash(own),
            _ => self.work(own, other % 3),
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
                self.poll(own);
                while !self.servers[own].sending.is_empty() {
                    self.work(own, 0);
                }
            }
            if self.needs_repair && round == 25 {
                self.now += Duration::from_mins(10);
            }
        }
        let placement = self.placement(0, self.servers[0].view);
        placement.owners(&self.key).iter().filter_map(|owner| number(owner.name())).collect()
    }
}

/// Runs one seed. Odd seeds have neither weights nor crashes.
fn run(lists: &Lists, rule: Rule, seed: u64) -> Result<(), String> {
    let (mut rng, is_harsh) = (Rng::with_seed(seed), seed.is_multiple_of(2));
    let server = || Server::new(Phase::Serving, 0, 1, [Some((0, 1)); 4]);
    let mut model = Model {
        lists,
        rule,
        now: lists.1,
        key: seed.to_string(),
        copies: rng.usize(1..=3),
        has_weights: is_harsh && rng.bool(),
        servers: array::from_fn(|_| server()),
        promised: Some(0),
        needs_repair: false,
    };
    model.put(0, 0);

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
    let is_quiet = model.servers.iter().all(|it| it.phase == Phase::Serving && it.rebalancer.pending().len() == 0);
    if is_placed && is_quiet {
        Ok(())
    } else {
        Err(format!("seed {seed} ends with {values:?}, for the owners {owners:?}"))
    }
}

#[test]
fn key_always_has_a_copy_and_ends_at_its_owners() {
    let lists = Lists::new();
    assert_eq!((0..SEEDS).try_for_each(|seed| run(&lists, Rule::All, seed)), Ok(()));
}

#[test]
fn ignoring_the_arrival_of_known_values_loses_keys_without_any_crash() {
    let lists = Lists::new();
    let mut failures = (1..SEEDS).step_by(2).filter_map(|seed| run(&lists, Rule::OnlyNewValues, seed).err());
    assert!(failures.any(|failure| failure.starts_with("the key is lost")));
}
