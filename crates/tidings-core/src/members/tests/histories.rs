//! Enumerates every short history of one name with two runs, as one observer hears it.
//!
//! The test knows when each run started and ended. The observer is a real [`Members`], and gets only reports. These may
//! be late, and their ages may be too high, but never too low. aiocluster's own relays state no age, and are left out.

use alloc::collections::BTreeMap;

use super::*;
use crate::config::Dialect;

/// The time between two steps.
const STEP: Duration = Duration::from_secs(1);
/// Longer than `max_interval`, so that a run whose heartbeats have stopped is silent.
const JUMP: Duration = Duration::from_secs(11);
/// What a receiver adds to an age when it does not know how long the message was in transit.
const ALLOWANCE: Duration = Duration::from_secs(12);

/// The two runs, in the order of their starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Which {
    Old,
    New,
}

/// A message from the last instant at which a run was alive: fresh while it runs, and late once it has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Message {
    SecondHand,
    /// A second-hand report whose age includes the allowance.
    VagueSecondHand,
    /// As many relayed heartbeats as make a run live, in aiocluster's dialect.
    Heartbeats,
    /// A peer's accusation in the tidings dialect, which names the run without a sign of life.
    Accusation,
    Call,
    CertifiedCall,
    Answer,
    /// The answer to a question that was asked an allowance earlier.
    SlowAnswer,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Hear(Which, Message),
    Jump,
    /// The observer declares the current run dead, rightly or not.
    Verdict,
    /// The same, after peers have reported the current run as replaced.
    Obituary,
    StartNew,
    End(Which),
}

/// What a history must not show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Violation {
    EndedRunReplacesSuccessor,
    EventsOutOfOrder,
    SurvivorLoses,
    LiveRunsAlternate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Process {
    NotStarted,
    Running,
    Ended(Instant),
}

/// What stays the same throughout a history.
struct Setting {
    dialect: Dialect,
    ids: [NodeId; 2],
    config: Config,
}

/// The truth and the observer after some steps.
#[derive(Clone)]
struct State<'a> {
    setting: &'a Setting,
    steps: Vec<Step>,
    now: Instant,
    processes: [Process; 2],
    /// Whether the old run ended before the new one started.
    is_restart: bool,
    /// Rises with every report, so that none is dropped as a duplicate.
    heartbeat: u64,
    members: Members,
    replacements: u32,
    is_new_run_shown: bool,
    violation: Option<Violation>,
}

impl Which {
    fn number(self) -> crate::basics::id::Run {
        run(self as u32 + 1)
    }
}

impl<'a> State<'a> {
    fn new(setting: &'a Setting) -> State<'a> {
        State {
            setting,
            steps: Vec::new(),
            now: secs(1_000),
            processes: [Process::Running, Process::NotStarted],
            is_restart: false,
            heartbeat: 0,
            members: Members::new(1),
            replacements: 0,
            is_new_run_shown: false,
            violation: None,
        }
    }

    fn current_run(&self) -> Option<Which> {
        let (_, peer) = self.members.at_position(0)?;
        Some(if peer.run() == Some(Which::Old.number()) { Which::Old } else { Which::New })
    }

    fn possible_steps(&self) -> Vec<Step> {
        use Message::*;
        let is_probed = self.setting.dialect == Dialect::Tidings;
        let of_dialect = if is_probed { Accusation } else { Heartbeats };
        let messages = [SecondHand, VagueSecondHand, of_dialect, Call, CertifiedCall, Answer, SlowAnswer];
        let mut steps = vec![Step::Jump];
        if is_probed && self.current_run().is_some() {
            steps.extend([Step::Verdict, Step::Obituary]);
        }
        for which in [Which::Old, Which::New] {
            match self.processes[which as usize] {
                Process::NotStarted => {
                    steps.push(Step::StartNew);
                    continue;
                }
                Process::Running => steps.push(Step::End(which)),
                Process::Ended(_) => {}
            }
            steps.extend(messages.map(|message| Step::Hear(which, message)));
        }
        steps
    }

    fn after(&self, steps: &[Step]) -> State<'a> {
        let mut state = self.clone();
        for step in steps {
            state.take(*step);
        }
        state
    }

    fn take(&mut self, step: Step) {
        self.steps.push(step);
        self.now += STEP;
        match step {
            Step::Hear(which, Message::Heartbeats) => {
                for _ in 0..3 {
                    self.now += STEP;
                    self.hear(which, Message::SecondHand);
                }
            }
            Step::Hear(which, message) => self.hear(which, message),
            Step::Jump => self.now += JUMP,
            Step::Verdict => self.observe(|members, env| condemn_current(members, env, None)),
            Step::Obituary => self.observe(|members, env| condemn_current(members, env, Some(0))),
            Step::StartNew => {
                self.is_restart = self.processes[Which::Old as usize] != Process::Running;
                self.processes[Which::New as usize] = Process::Running;
            }
            Step::End(which) => self.processes[which as usize] = Process::Ended(self.now),
        }
        self.observe(|members, env| members.refresh_all(env));
    }

    /// Builds the report that the dialect makes of `message`, and gives it to the observer.
    fn hear(&mut self, which: Which, message: Message) {
        let id = &self.setting.ids[which as usize];
        let is_known = self.members.get(id).is_some();
        if message == Message::Accusation && !is_known {
            return;
        }
        let provenance = match message {
            Message::Call => Provenance::Own(Proof::Presence),
            Message::CertifiedCall => Provenance::Own(Proof::Certificate),
            Message::Answer | Message::SlowAnswer => Provenance::Own(Proof::Address),
            _ => Provenance::Relay,
        };
        let age = match self.processes[which as usize] {
            Process::Ended(at) => self.now.saturating_duration_since(at),
            _ => Duration::ZERO,
        };
        let is_vague = matches!(message, Message::VagueSecondHand | Message::SlowAnswer);
        let allowance = if is_vague { ALLOWANCE } else { Duration::ZERO };
        let is_probed = self.setting.dialect == Dialect::Tidings;
        let is_relayed = provenance == Provenance::Relay;
        self.heartbeat += 1;
        let report = NodeReport {
            id,
            run: Some(which.number()),
            provenance,
            written: self.now,
            silence: if message == Message::Accusation { None } else { Some(age + allowance) },
            allowance,
            is_declared_live: is_probed && !(is_relayed && is_known),
            heartbeat: if is_probed && is_relayed { 0 } else { self.heartbeat },
            versions: ReportedVersions::complete_to(1, 0),
        };
        self.observe(|members, env| deliver(members, env, &report));
    }

    /// Gives the observer one input, and checks the order of the current runs and of the events.
    fn observe(&mut self, input: impl FnOnce(&mut Members, &mut Env<'_>)) {
        let before = self.current_run();
        let Setting { config, ids: [old, new], .. } = self.setting;
        let mut events = EventQueue::default();
        let mut env = Env {
            has_key: false,
            saves_cpu: false,
            now: self.now,
            active: self.now,
            detector: PhiDetector::new(config, 0.0),
            source: Source::default(),
            speaker: None,
            config,
            events: &mut events,
            stats: &mut Stats::default(),
        };
        input(&mut self.members, &mut env);
        let after = self.current_run();
        if before.is_some() && after != before {
            self.replacements += 1;
        }
        if self.is_restart && before == Some(Which::New) && after == Some(Which::Old) {
            self.violation.get_or_insert(Violation::EndedRunReplacesSuccessor);
        }
        while let Some(event) = events.pop() {
            let (EventKind::NodeJoined { node }
            | EventKind::NodeDied { node, .. }
            | EventKind::NodeForgotten { node }
            | EventKind::NodeRestarted { new: node, .. }
            | EventKind::KeyChanged { node, .. }) = &event.kind
            else {
                continue;
            };
            if node == new {
                self.is_new_run_shown = true;
            } else if node == old && self.is_restart && self.is_new_run_shown {
                self.violation.get_or_insert(Violation::EventsOutOfOrder);
            }
        }
    }

    /// Continues the history with fresh answers from the runs that are alive, and checks who keeps the name.
    fn concluded(&self) -> State<'a> {
        match self.processes {
            [Process::Running, Process::Running] => self.with_both_answering(),
            [Process::Running, _] => self.with_answer_of_survivor(Which::Old),
            [_, Process::Running] => self.with_answer_of_survivor(Which::New),
            _ => self.clone(),
        }
    }

    /// After a restart at the same address, one answer suffices. Otherwise an ended current run must first be missed.
    fn with_answer_of_survivor(&self, survivor: Which) -> State<'a> {
        let [old, new] = &self.setting.ids;
        let has_taken_address = self.is_restart && old.gossip_advertise_addr() == new.gossip_advertise_addr();
        let mut state = match self.setting.dialect {
            _ if has_taken_address || self.current_run() == Some(survivor) => self.clone(),
            Dialect::Tidings => self.after(&[Step::Verdict]),
            _ => self.after(&[Step::Jump; 3]),
        };
        state.take(Step::Hear(survivor, Message::Answer));
        if state.current_run() != Some(survivor) {
            state.violation.get_or_insert(Violation::SurvivorLoses);
        }
        state
    }

    /// The name may change hands once and return. The answers go on for longer than `max_interval`.
    fn with_both_answering(&self) -> State<'a> {
        let answers = [Step::Hear(Which::Old, Message::Answer), Step::Hear(Which::New, Message::Answer)];
        let mut state = self.after(&answers.repeat(8));
        if state.replacements > self.replacements + 2 {
            state.violation.get_or_insert(Violation::LiveRunsAlternate);
        }
        state
    }
}

/// Delivers a report, and a key-value of the run if it holds the name.
fn deliver(members: &mut Members, env: &mut Env<'_>, report: &NodeReport<'_>) {
    match members.position_of(report.id) {
        Some(position) => members.hear_of_peer(env, position, report),
        None => drop(members.hear_of_stranger(env, report)),
    }
    if members.get(report.id).is_some_and(|peer| peer.run() == report.run && peer.complete_version == 0) {
        let delta = NodeDelta {
            node_id: report.id.clone(),
            from_version_excluded: 0,
            last_gc_version: 0,
            max_version: Some(1),
            sender_complete_version: Some(1),
            run: report.run,
            key_values: vec![set("key", "value", 1)],
        };
        members.apply(env, 0, claim_of(&delta, sender(report.id, 1)), &delta.key_values, report.provenance);
    }
}

fn condemn_current(members: &mut Members, env: &mut Env<'_>, replaced: Option<u64>) {
    let Some((id, peer)) = members.at_position(0) else { return };
    let id = id.clone();
    let known = peer.liveness_report();
    let accusation = Some(Accusation::new(known.incarnation, known.seen, LastSeen::at(env.now)));
    members.hear_liveness(env, &id, LivenessReport { accusation, replaced, ..known }, None);
    members.declare_dead(env, &id);
}

/// The number of histories with each violation, and a shortest one for each setting.
#[derive(Default)]
struct Findings {
    histories: u64,
    counts: BTreeMap<Violation, u64>,
    shortest: BTreeMap<(Violation, NodeId), Vec<Step>>,
}

impl Findings {
    /// Tries all continuations of up to `depth` steps. The conclusion counts as one step.
    fn explore(&mut self, state: &State<'_>, depth: u32) {
        self.histories += 1;
        if let Some(violation) = state.violation {
            *self.counts.entry(violation).or_default() += 1;
            let new = state.setting.ids[Which::New as usize].clone();
            let shortest = self.shortest.entry((violation, new)).or_default();
            if shortest.is_empty() || state.steps.len() < shortest.len() {
                shortest.clone_from(&state.steps);
            }
        } else if depth > 0 {
            self.explore(&state.concluded(), 0);
            for step in state.possible_steps() {
                self.explore(&state.after(&[step]), depth - 1);
            }
        }
    }
}

/// Checks all histories of `depth` steps that begin before the new run starts, after a restart, or during an overlap.
fn check_histories(dialect: Dialect, depth: u32) {
    let mut findings = Findings::default();
    for generation in [4, 5, 6] {
        for host in ["a", "elsewhere"] {
            let ids = [id("a", 5), NodeId::new("a", generation, Address::new(host, 7000))];
            let setting = Setting { dialect, ids, config: config("me") };
            for beginning in [&[][..], &[Step::End(Which::Old), Step::StartNew], &[Step::StartNew]] {
                findings.explore(&State::new(&setting).after(beginning), depth);
            }
        }
    }
    let Findings { histories, counts, shortest } = findings;
    let examples = shortest.iter().map(|((violation, new), steps)| format!("{violation:?}, new run {new}: {steps:?}"));
    assert!(counts.is_empty(), "{counts:?} in {histories} histories:\n{}", examples.collect::<Vec<_>>().join("\n"));
}

#[test]
fn short_histories_keep_runs_in_order_with_probes() {
    check_histories(Dialect::Tidings, 3);
}

#[test]
fn short_histories_keep_runs_in_order_with_heartbeats() {
    check_histories(Dialect::Aiocluster, 3);
}

#[test]
#[ignore = "takes a minute"]
fn long_histories_keep_runs_in_order_with_probes() {
    check_histories(Dialect::Tidings, 4);
}

#[test]
#[ignore = "takes a minute"]
fn long_histories_keep_runs_in_order_with_heartbeats() {
    check_histories(Dialect::Aiocluster, 4);
}
