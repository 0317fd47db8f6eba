//! Scores restarted agents through random starts, stops, drains and cuts. A hold is a guess, so no single answer fails.

use std::collections::BTreeSet;

use fastrand::Rng;

use crate::site::{SEED, Site};

const RUNS: u64 = 100;
const SECONDS: u32 = 150;
/// Each restarts at a time of its own. The seed is their neighbour: it never restarts, and is on their side of a cut.
const CLIENTS: [&str; 2] = ["x", "y"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    StopAgent,
    KillAgent,
    StartAgent,
    /// The service stops, and its agent leaves.
    Retire,
    Crash,
    Drain,
    Withdraw,
    AddServer,
    Cut,
}

/// The numbers of answers that differ from a reference. An agent that cannot tell lists nothing.
#[derive(Debug, Default)]
struct Score {
    with_extra: u32,
    with_missing: u32,
}

impl Score {
    fn add(&mut self, answer: &BTreeSet<String>, reference: &BTreeSet<String>) {
        self.with_extra += u32::from(!answer.is_subset(reference));
        self.with_missing += u32::from(!reference.is_subset(answer));
    }
}

#[derive(Debug, Default)]
struct Scores {
    answers: u32,
    unanswered: u32,
    against_truth: Score,
    against_neighbour: Score,
    neighbour_against_truth: Score,
}

/// Draws two incidents and the clients' restarts: each action with its second and its hosts.
fn draw(random: &mut Rng, all: &[&str]) -> Vec<(u32, Action, String)> {
    let mut steps = Vec::new();
    let mut in_turn = |from: u32, gap: u32, action, hosts: &[&str]| {
        steps.extend((0..).zip(hosts).map(|(turn, host)| (from + turn * gap, action, (*host).to_owned())));
    };

    for new in ["m", "n"] {
        let count = random.usize(1..=all.len());
        let some = &random.choose_multiple(all.iter().copied(), count);
        let at = random.u32(1..50);
        let later = at + random.u32(15..60);
        let gap = [0, 1, 3, 10][random.usize(..4)];
        let stop = if random.bool() { Action::StopAgent } else { Action::KillAgent };
        let end = if random.bool() { Action::Retire } else { Action::Crash };

        match random.u8(..8) {
            0 => in_turn(at, later - at, Action::Cut, &[&all.join(" "), ""]),
            1 => in_turn(at, later - at, Action::Cut, &[&some.join(" "), ""]),
            kind @ (2 | 3) => {
                in_turn(at, gap, stop, all);
                in_turn(if kind == 2 { later } else { at + 2 }, gap, Action::StartAgent, all);
            }
            4 => in_turn(at, gap, end, some),
            5 => {
                in_turn(at, gap, end, some);
                in_turn(at + 3, 0, Action::AddServer, &[new]);
            }
            6 => in_turn(at, gap, Action::Drain, some),
            _ => {
                in_turn(at, gap, Action::Withdraw, some);
                in_turn(at + 1, gap, Action::Retire, some);
            }
        }
    }

    for client in CLIENTS {
        let at = random.u32(..60);
        in_turn(at, 0, if random.bool() { Action::StopAgent } else { Action::KillAgent }, &[client]);
        in_turn(at + [2, 10, 50][random.usize(..3)], 0, Action::StartAgent, &[client]);
    }
    steps
}

fn run(seed: u64, scores: &mut Scores) {
    let mut random = Rng::with_seed(seed);
    let servers = &["a", "b", "c", "d"][..random.usize(1..=4)];
    let steps = draw(&mut random, servers);

    let mut site = Site::new(seed, &servers.join(" "), &CLIENTS.join(" "));
    let mut serving: BTreeSet<_> = servers.iter().map(ToString::to_string).collect();
    let mut gone = BTreeSet::new();
    let mut restarted = BTreeSet::new();

    for second in 0..SECONDS {
        for (_, action, host) in steps.iter().filter(|(at, ..)| *at == second) {
            match action {
                Action::Drain | Action::Withdraw if !site.runs(host) => continue,
                Action::StartAgent if gone.contains(host) => continue,
                Action::StopAgent | Action::Retire => site.stop(host),
                Action::KillAgent | Action::Crash => site.kill(host),
                Action::StartAgent => site.start(host),
                Action::Drain => site.drain(host),
                Action::Withdraw => site.withdraw(host),
                Action::AddServer => site.add_servers(host),
                Action::Cut => site.cut(host),
            }
            match action {
                Action::Retire | Action::Crash => _ = (serving.remove(host), gone.insert(host)),
                Action::Drain | Action::Withdraw => _ = serving.remove(host),
                Action::AddServer => _ = serving.insert(host.clone()),
                Action::StartAgent => _ = restarted.insert(host),
                _ => {}
            }
        }
        site.run(1);

        let neighbour = site.answer(SEED).expect("the seed is synced");
        for host in restarted.iter().filter(|host| site.runs(host)) {
            let answer = site.answer(host);
            scores.answers += 1;
            scores.unanswered += u32::from(answer.is_none());

            let answer = answer.unwrap_or_default();
            scores.against_truth.add(&answer, &serving);
            scores.neighbour_against_truth.add(&neighbour, &serving);
            if CLIENTS.contains(&host.as_str()) {
                scores.against_neighbour.add(&answer, &neighbour);
            }
        }
    }
}

#[test]
#[ignore = "takes minutes; the step `swarm` runs it"]
fn restarted_agents_answer_almost_as_well_as_their_neighbour() {
    let mut scores = Scores::default();
    (0..RUNS).for_each(|seed| run(seed, &mut scores));
    eprintln!("{scores:#?}");

    let Scores { answers, against_truth, against_neighbour, neighbour_against_truth, .. } = scores;
    let ratio = |count: u32, reference: u32| f64::from(count) / f64::from(reference);
    assert!(ratio(against_truth.with_extra, neighbour_against_truth.with_extra) <= 1.02, "too many dead addresses");
    assert!(
        ratio(against_truth.with_missing, neighbour_against_truth.with_missing) <= 1.1,
        "too many missing instances"
    );
    assert!(
        ratio(against_neighbour.with_extra + against_neighbour.with_missing, answers) <= 0.025,
        "unlike the neighbour"
    );
}
