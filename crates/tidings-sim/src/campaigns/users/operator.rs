//! Starts and stops processes, and causes faults. What it draws never depends on what the nodes do.

mod flood;

use std::cell::RefCell;
use std::future::pending;
use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::Lifetime;

use super::check::{DETECTION, RECOVERY};
use super::client::{Client, ROLE};
use super::history::{Process, Shared, Stop};
use super::settings::{Habits, SERVICE, Seeds, Settings, Shortage, THIN, host_name};
use super::{client, millis, one_of, secs};
use crate::net::LinkConfig;
use crate::random::Random;
use crate::runtime::sim::set_balancer;
use crate::runtime::{Carrier, Runtime, Sim, Simulated};

/// The time between two checks of the time bounds.
const TICK: Duration = millis(500);
const MOST_MEMBERS: usize = 12;

pub(super) struct Operator {
    sim: Sim,
    random: Random,
    history: Shared,
    settings: Settings,
    hosts: Vec<String>,
    vanished: Vec<String>,
    /// The hosts behind the seed's name that never answer.
    silent: Vec<String>,
    /// The current fault, and the hosts that it sets apart.
    fault: Option<(Fault, Vec<String>)>,
    /// When the current fault ends.
    heal_at: Duration,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Pause,
    Partition,
    Block(Carrier),
    Loss(f64),
    ThinLinks,
    /// A running member gets a new address.
    Move,
}

/// What a restarted member keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keeps {
    NameAndHost,
    Name,
    Nothing,
}

impl Operator {
    pub(super) fn new(seed: u64, random: Random, history: Shared) -> Operator {
        let settings = history.lock().settings.clone();
        let mut sim = Sim::new(seed);
        sim.set_links(settings.links());
        history.lock().trace(format_args!("operator: {settings:?}"));

        let mut silent = Vec::new();
        match settings.seeds {
            Seeds::Service { silent: count } => silent.extend((0..count).map(|number| format!("silent{number}"))),
            Seeds::Balancer { .. } => sim.host(SERVICE, pending::<()>),
            Seeds::Hosts(_) => {}
        }
        silent.iter().for_each(|host| sim.host(host, pending::<()>));

        Operator {
            sim,
            random,
            history,
            settings,
            hosts: Vec::new(),
            vanished: Vec::new(),
            silent,
            fault: None,
            heal_at: Duration::ZERO,
        }
    }

    pub(super) fn run(mut self) {
        self.scale_up(self.settings.members);
        self.wait_up_to(secs(30));
        for remaining in (0..self.random.between(2, 4)).rev() {
            match self.random.below(14) {
                0..=4 => self.change_members(),
                5..=7 => self.begin_fault(None),
                8 => {
                    self.begin_fault(None);
                    self.wait_up_to(secs(10));
                    self.change_members();
                }
                9 => self.interrupt_join(),
                10 => self.stall(),
                11 => self.join_beside_suspect(),
                12 => self.move_member(),
                _ => self.overwrite_behind_gap(),
            }
            self.wait(self.heal_at.saturating_sub(self.sim.elapsed()));
            let rest = one_of(&mut self.random, [secs(2), secs(12), RECOVERY + secs(5)]);
            self.wait(if remaining == 0 { RECOVERY + secs(5) } else { rest });
        }
        if self.settings.has_map && self.random.chance(0.3) {
            self.flood_with_deletions();
        }
        if self.random.chance(0.4) {
            self.lose_writer();
        }
    }

    fn wait(&mut self, duration: Duration) {
        let until = self.sim.elapsed() + duration;
        loop {
            self.sim.run_for(TICK.min(until - self.sim.elapsed()));
            self.history.lock().check_all();
            if self.sim.elapsed() >= self.heal_at {
                self.heal();
            }
            if self.sim.elapsed() == until {
                return;
            }
        }
    }

    fn wait_up_to(&mut self, longest: Duration) {
        let duration = self.random.duration(millis(1), longest);
        self.wait(duration);
    }

    /// Returns the running processes in random order.
    fn shuffled(&mut self) -> Vec<usize> {
        let running: Vec<usize> = self.history.lock().running().map(|(index, _)| index).collect();
        self.random.sample(running.len(), running.len()).into_iter().map(|index| running[index]).collect()
    }

    fn host_of(&self, process: usize) -> usize {
        self.history.lock().processes[process].host
    }

    /// Returns whether the seeds name the host of this process, which therefore has to stay.
    fn is_pinned(&self, process: usize) -> bool {
        matches!(self.settings.seeds, Seeds::Hosts(_)) && self.settings.is_seed(self.host_of(process))
    }

    /// Returns a client through which the operator writes in a process.
    fn client_of(&mut self, me: usize) -> Option<Client> {
        let history = self.history.lock();
        let Process { node, habits, .. } = &history.processes[me];
        Some(Client {
            node: node.as_ref()?.cluster()?.clone(),
            history: self.history.clone(),
            me,
            habits: *habits,
            random: self.random.fork(),
        })
    }

    fn vacancies(&self) -> usize {
        let most = if self.settings.shortage == Shortage::None { MOST_MEMBERS } else { self.settings.members };
        most - self.history.lock().running().count()
    }
}

/// Changes of members.
impl Operator {
    fn change_members(&mut self) {
        let running = self.history.lock().running().count();
        match self.random.below(3) {
            0 if self.vacancies() > 0 => {
                let count = one_of(&mut self.random, [1, 1, 2, 3, 9]);
                self.scale_up(count.min(self.vacancies()));
            }
            1 if running > 2 => self.scale_down(),
            _ => self.restart_in_turn(),
        }
    }

    fn scale_up(&mut self, count: usize) {
        let is_staggered = self.random.chance(0.4);
        for _ in 0..count {
            self.start(None, None);
            if is_staggered {
                self.wait_up_to(secs(1));
            }
        }
    }

    /// Stops one member in any way. If enough remain, another one leaves right afterwards.
    fn scale_down(&mut self) {
        let mut victims = self.shuffled();
        let spare = victims.len() - 2;
        victims.retain(|process| !self.is_pinned(*process));
        let first = one_of(&mut self.random, [Stop::Leave, Stop::Shutdown, Stop::Kill, Stop::Vanish, Stop::Vanish]);
        for (victim, how) in victims.into_iter().zip([first, Stop::Leave]).take(spare) {
            self.stop(victim, how);
            self.wait_up_to(secs(2));
        }
        self.update_service();
    }

    fn restart_in_turn(&mut self) {
        let count = one_of(&mut self.random, [1, 2, 4]);
        let usual = one_of(&mut self.random, [Keeps::NameAndHost, Keeps::Name, Keeps::Nothing]);
        for old in self.shuffled().into_iter().take(count) {
            let keeps = if self.is_pinned(old) { Keeps::NameAndHost } else { usual };
            let abrupt = if keeps == Keeps::NameAndHost { Stop::Shutdown } else { Stop::Vanish };
            let how = one_of(&mut self.random, [Stop::Leave, Stop::Leave, Stop::Kill, abrupt]);
            self.stop(old, how);
            self.wait_up_to(secs(3));
            let name = self.history.lock().processes[old].name.clone();
            match keeps {
                Keeps::NameAndHost => self.start(Some(name), Some(self.host_of(old))),
                Keeps::Name => self.start(Some(name), None),
                Keeps::Nothing => self.start(None, None),
            }
            self.wait_up_to(secs(8));
        }
    }

    /// Starts a process. By default, it has a new name and a new host.
    fn start(&mut self, name: Option<String>, host: Option<usize>) {
        let host = host.unwrap_or(self.hosts.len());
        let name = name.unwrap_or_else(|| format!("n{host}"));
        let mut history = self.history.lock();
        let habits = Habits::draw(&mut self.random, &self.settings, history.running().count());
        let wall_clock = self.settings.wall_clock(&name, Simulated::wall_clock());
        let process = Process::new(name, host, habits, history.goal(host));
        history.trace(format_args!("operator: starts {process} on {} with {habits:?}", host_name(host)));
        history.processes.push(process);
        drop(history);
        if host < self.hosts.len() {
            self.sim.restart(&self.hosts[host]);
        } else {
            self.hosts.push(host_name(host));
            let history = self.history.clone();
            let random = RefCell::new(self.random.fork());
            self.sim.host(&self.hosts[host], move || client::main(history.clone(), host, random.borrow_mut().fork()));
        }
        self.sim.set_wall_clock(&self.hosts[host], wall_clock);
        self.update_service();
        self.cut_links();
    }

    /// Stops a process, and waits until it is gone. Like an init system, it kills a process that does not react.
    fn stop(&mut self, index: usize, how: Stop) {
        let host = host_name(self.host_of(index));
        let mut history = self.history.lock();
        let how = if history.processes[index].is_paused { Stop::Kill } else { how };
        history.observe(index);
        history.trace(format_args!("operator: stops {}: {how:?}", history.processes[index]));
        history.processes[index].stop = Some((self.sim.elapsed(), how));
        if let Some(task) = history.processes[index].main_task.take() {
            task.wake();
        }
        drop(history);
        match how {
            Stop::Leave | Stop::Shutdown => {
                let asked_at = self.sim.elapsed();
                while self.sim.is_running(&host) && self.history.lock().check_stopping(index, asked_at) {
                    self.wait(TICK);
                }
            }
            Stop::Kill => {}
            Stop::Vanish => {
                self.vanished.push(host.clone());
                self.cut_links();
            }
        }
        self.sim.crash(&host);
        let process = &mut self.history.lock().processes[index];
        process.node = None;
        process.groups = None;
    }

    fn update_service(&mut self) {
        let history = self.history.lock();
        let running = history.running().map(|(_, process)| self.hosts[process.host].as_str());
        match self.settings.seeds {
            Seeds::Balancer { is_round_robin } => set_balancer(&mut self.sim, SERVICE, running, is_round_robin),
            _ => self.sim.set_name(SERVICE, running.chain(self.silent.iter().map(String::as_str))),
        }
    }
}

/// Faults.
impl Operator {
    /// Starts a member, and hits it with a fault while it is likely to be fetching key-values.
    fn interrupt_join(&mut self) {
        if self.vacancies() == 0 {
            return self.begin_fault(None);
        }
        self.start(None, None);
        let longest = one_of(&mut self.random, [20 * self.settings.links().latency.max, secs(1)]);
        self.wait_up_to(longest);
        let newcomer = self.history.lock().processes.len() - 1;
        self.begin_fault(Some(newcomer));
    }

    /// Pauses members a few times, each too briefly for a verdict. Often, members change right afterwards.
    fn stall(&mut self) {
        for _ in 0..one_of(&mut self.random, [1, 1, 3, 8]) {
            let mut victims = self.shuffled();
            victims.truncate(1 + self.random.index(victims.len()));
            let duration = self.random.duration(millis(100), millis(1_500));
            self.inject(Fault::Pause, victims, duration);
            self.wait(duration);
            self.wait_up_to(secs(1));
        }

        if self.random.chance(0.5) {
            self.change_members();
        }
    }

    /// Silences a member for a few seconds, and starts another one while the first is likely to be suspect.
    fn join_beside_suspect(&mut self) {
        let victim = self.shuffled()[0];
        let fault = one_of(&mut self.random, [Fault::Pause, Fault::Partition]);
        let duration = self.random.duration(secs(3), secs(8));
        self.inject(fault, vec![victim], duration);
        self.join_before_verdict();
    }

    fn join_before_verdict(&mut self) {
        self.wait(secs(2));
        self.wait_up_to(secs(2));
        self.scale_up(self.vacancies().min(1));
    }

    /// Gives a member's host a new address. Often, another member starts while the old one is suspect.
    fn move_member(&mut self) {
        let Some(me) = self.shuffled().into_iter().find(|process| !self.is_pinned(*process)) else { return };
        let Some(Client { node, .. }) = self.client_of(me) else { return };
        let ip = self.sim.change_address(&host_name(self.host_of(me)));
        let id = node.set_advertise_addr(SocketAddr::new(ip, 7000)).expect("the address is valid");
        self.history.lock().note_move(me, id);
        self.inject(Fault::Move, vec![me], DETECTION);

        if self.random.chance(0.5) {
            self.join_before_verdict();
        }
    }

    /// Lets a member write a key between large values during a fault, and later overwrite or delete it. Readers then get
    /// the key ahead of its turn, or are reset, and catch up in several pieces.
    fn overwrite_behind_gap(&mut self) {
        let me = self.shuffled()[0];
        let Some(mut writer) = self.client_of(me) else { return };
        let fault = one_of(&mut self.random, [Fault::Block(Carrier::Tcp), Fault::Partition]);
        let duration = self.random.duration(secs(6), secs(30));
        self.inject(fault, vec![me], duration);

        writer.set("a", 2_000, Lifetime::Forever);
        writer.set(ROLE, 10, Lifetime::Forever);
        writer.delete("initial/1");
        for key in ["b", "c", "d"] {
            writer.set(key, 8_000, Lifetime::Forever);
        }
        self.wait(duration);

        if self.random.chance(0.7) {
            writer.set(ROLE, 10, Lifetime::Forever);
        } else {
            writer.delete(ROLE);
        }
    }

    /// Lets a member write and stop during a fault, so that its last write may reach only some of the others. The fault
    /// is often prolonged.
    fn lose_writer(&mut self) {
        let running = self.shuffled();
        let Some(me) = running.iter().copied().find(|process| !self.is_pinned(*process)) else { return };
        if running.len() <= 2 {
            return;
        }
        let Some(mut writer) = self.client_of(me) else { return };

        self.begin_fault(None);
        if !self.history.lock().processes[me].is_paused {
            writer.set("last", one_of(&mut self.random, [10, 5_000]), Lifetime::Forever);
        }
        drop(writer);
        self.wait_up_to(secs(2));
        let how = one_of(&mut self.random, [Stop::Leave, Stop::Shutdown, Stop::Kill, Stop::Vanish]);
        self.stop(me, how);
        self.update_service();
        // For 25 s, the fingerprint would still show who lacks the write.
        self.heal_at = self.heal_at.max(self.sim.elapsed() + one_of(&mut self.random, [secs(0), secs(30), secs(30)]));
        self.wait(self.heal_at.saturating_sub(self.sim.elapsed()) + RECOVERY + secs(5));
    }

    /// Begins a fault of 1 to 120 s. It hits `victim`, or else up to half of the members.
    fn begin_fault(&mut self, victim: Option<usize>) {
        let fault = match self.random.below(10) {
            0 | 1 => Fault::Pause,
            2..=4 => Fault::Partition,
            5 | 6 => Fault::Block(Carrier::Tcp),
            7 => Fault::Block(Carrier::Udp),
            8 => Fault::Loss(one_of(&mut self.random, [0.05, 0.3])),
            _ => Fault::ThinLinks,
        };
        let mut victims = victim.map_or_else(|| self.shuffled(), |victim| vec![victim]);
        victims.truncate(1 + self.random.index(victims.len() / 2));
        let longest = one_of(&mut self.random, [10, 30, 30, 120]);
        let duration = self.random.duration(secs(1), secs(longest));
        self.inject(fault, victims, duration);
    }

    fn inject(&mut self, fault: Fault, victims: Vec<usize>, duration: Duration) {
        let hosts: Vec<String> = victims.iter().map(|victim| host_name(self.host_of(*victim))).collect();
        let mut history = self.history.lock();
        history.trace(format_args!("operator: {fault:?} at {hosts:?} for {duration:.1?}"));
        history.healed_at = None;
        match fault {
            Fault::Pause => {
                for (victim, host) in victims.into_iter().zip(&hosts) {
                    history.processes[victim].is_paused = true;
                    self.sim.pause(host);
                }
            }
            Fault::Loss(loss) => self.sim.set_loss(loss),
            Fault::ThinLinks => self.sim.set_links(LinkConfig { bandwidth: THIN, ..self.settings.links() }),
            Fault::Partition | Fault::Block(_) | Fault::Move => {}
        }
        drop(history);
        self.heal_at = self.sim.elapsed() + duration;
        self.fault = Some((fault, hosts));
        self.cut_links();
    }

    /// Cuts the links of vanished hosts and of the current fault, including those to hosts that are new.
    fn cut_links(&mut self) {
        let all = self.hosts.iter().map(String::as_str);
        self.sim.partition(self.vanished.iter().chain(&self.silent).map(String::as_str), all.clone());
        let Some((fault, victims)) = &self.fault else { return };
        let others = all.filter(|host| !victims.iter().any(|victim| victim == host));
        let victims = victims.iter().map(String::as_str);
        match fault {
            Fault::Partition => self.sim.partition(victims, others),
            Fault::Block(carrier) => self.sim.block(*carrier, victims, others),
            Fault::Pause | Fault::Loss(_) | Fault::ThinLinks | Fault::Move => {}
        }
    }

    fn heal(&mut self) {
        let Some((_, hosts)) = self.fault.take() else { return };
        for host in hosts {
            self.sim.resume(&host);
        }
        self.sim.heal();
        self.sim.set_links(self.settings.links());
        self.cut_links();
        let mut history = self.history.lock();
        history.trace(format_args!("operator: heals"));
        history.check_moved();
        history.healed_at = Some(self.sim.elapsed());
        for process in history.processes.iter_mut().filter(|process| process.is_paused) {
            process.is_paused = false;
            process.resumed_at = Some(self.sim.elapsed());
        }
    }
}
