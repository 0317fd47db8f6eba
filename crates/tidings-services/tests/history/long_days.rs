//! Random days of over an hour. Afterwards, repairs and the printed advice must empty the list, also through a restart.
//!
//! `HISTORY_SEEDS=FIRST..END` plays other days. On each third day, all that happens is announced, and nothing may count.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use fastrand::Rng;
use tidings_driver::core::Lifetime;
use tidings_services::internal::problems::{Problem, Verdict};

use crate::random::seeds;
use crate::site::{IDS, OBSERVER, Site};

const HOSTS: [&str; 3] = ["a", "b", "c"];
const EPISODES: usize = 12;
/// It outlasts the grace period of dead members, the holds, and the hour of a lapse.
const NIGHT: u64 = 3_700;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Episode {
    // Announced.
    StartWorker,
    DeleteWorker,
    Offer,
    Retire,
    Drain,
    SwitchOffDrained,
    ScaleIn,
    Start,
    RestartObserver,
    // Trouble.
    FailCheck,
    CrashWorker,
    MoveWorker,
    Kill,
    StopUnannounced,
    KillObserver,
    Flap,
    MoveAndRestartFormerHost,
    CrashAndRename,
    FollowAdvice,
}

use Episode::*;

const ANNOUNCED: &[Episode] =
    &[StartWorker, DeleteWorker, Offer, Retire, Drain, SwitchOffDrained, ScaleIn, Start, RestartObserver];
const TROUBLE: &[Episode] = &[
    FailCheck,
    CrashWorker,
    MoveWorker,
    Kill,
    StopUnannounced,
    KillObserver,
    Flap,
    MoveAndRestartFormerHost,
    CrashAndRename,
    FollowAdvice,
];

struct Day {
    site: Site,
    random: Rng,
    /// The host of each worker that renews its lease.
    workers: BTreeMap<String, &'static str>,
    next_worker: usize,
    /// The hosts that offer `batch`.
    offers: BTreeSet<&'static str>,
    drained: BTreeSet<&'static str>,
    /// How often the server of `web` has started, each time under a new name.
    servers: usize,
    log: Vec<String>,
}

impl Day {
    fn running(&self) -> Vec<&'static str> {
        HOSTS.into_iter().filter(|host| self.site.sim.is_running(host)).collect()
    }

    fn play(&mut self, episode: Episode) -> Result<(), String> {
        let host = HOSTS[self.random.usize(..HOSTS.len())];
        let worker = self.random.choice(&self.workers).map(|(worker, host)| (worker.clone(), *host));
        self.log.push(format!("{:.0?} {episode:?} {host} {worker:?}", self.site.sim.elapsed()));

        match (episode, worker) {
            (RestartObserver, _) => self.restart_observer(Site::stop),
            (KillObserver, _) => self.restart_observer(|site, name| site.sim.crash(name)),
            (FollowAdvice, _) => return self.follow_advice(),
            (Retire, _) => std::mem::take(&mut self.offers)
                .into_iter()
                .for_each(|host| self.site.store(host, "service.batch", None)),
            (DeleteWorker, Some((worker, _))) => self.end_worker(&worker, true),
            (CrashWorker | MoveWorker, Some((worker, at))) => {
                self.end_worker(&worker, false);
                if episode == MoveWorker && self.running().contains(&host) {
                    self.start_worker(host);
                } else if !self.drained.contains(at) {
                    return self.must_name(at);
                }
            }
            (MoveAndRestartFormerHost, Some((worker, at))) if self.running().contains(&host) => {
                self.end_worker(&worker, false);
                self.site.run(15.0);
                self.start_worker(host);
                self.site.run(5.0);
                let marks = self.site.marks(at);
                self.site.restart_with_marks(at, 2.0, &marks);
            }
            (CrashAndRename, _) => return self.crash_and_rename(),
            (Start, _) if !self.running().contains(&host) => self.site.sim.restart(host),
            _ if !self.running().contains(&host) => {}
            (StartWorker, _) => self.start_worker(host),
            (Offer, _) => {
                self.offers.insert(host);
                self.site.store(host, "service.batch", Some(&format!("{host}:90")));
            }
            (Drain, _) => self.set_drained(host, !self.drained.contains(host)),
            (SwitchOffDrained, _) => {
                self.set_drained(host, true);
                self.site.run(2.0);
                self.end_workers(host, false);
                self.site.sim.crash(host);
            }
            (ScaleIn, _) if self.running().iter().any(|other| *other != host && !self.drained.contains(other)) => {
                self.end_workers(host, true);
                self.offers.remove(host);
                self.site.store(host, "service.batch", None);
                self.site.stop(host);
            }
            (Flap, _) => {
                (0..7).for_each(|_| self.site.flap(host));
                let is_loud = self.counting().iter().any(|it| it.code == "member-flapping" && it.members == [host]);
                if is_loud == self.drained.contains(host) {
                    return Err(format!("{host} has flapped, and the list has {:?}", self.counting()));
                }
            }
            (FailCheck, _) => self.site.probe(host, IDS[self.random.usize(..IDS.len())], Some("HTTP 500")),
            (StopUnannounced, _) => {
                self.end_workers(host, false);
                self.site.stop(host);
            }
            (Kill, _) => {
                self.end_workers(host, false);
                self.site.sim.crash(host);
                if !self.drained.contains(host) {
                    return self.must_name(host);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn start_server(&mut self) {
        self.servers += 1;
        self.site.start_publisher(&format!("web-{}", self.servers), "service.web", "web:80");
    }

    /// Kills the server, which is loud until its successor serves, and needs no command.
    fn crash_and_rename(&mut self) -> Result<(), String> {
        let name = format!("web-{}", self.servers);
        self.site.sim.crash(&name);
        self.must_name(&name)?;
        self.start_server();
        self.site.run(5.0);
        match self.counting().iter().find(|it| it.members.contains(&name) && it.code != "crash-loop") {
            Some(problem) => Err(format!("a successor has not ended {problem:?}")),
            None => Ok(()),
        }
    }

    fn start_worker(&mut self, host: &'static str) {
        self.next_worker += 1;
        let worker = format!("mail/w{}", self.next_worker);
        self.site.start_worker(host, &worker);
        self.workers.insert(worker, host);
    }

    fn end_worker(&mut self, worker: &str, is_deleted: bool) {
        let host = self.workers.remove(worker).expect("a worker");
        self.site.stop_worker(host, worker);
        if is_deleted {
            self.site.write(host, &format!("agent.instance.{worker}"), None, Lifetime::Forever);
        }
    }

    fn end_workers(&mut self, host: &str, are_deleted: bool) {
        for (worker, _) in self.workers.clone().into_iter().filter(|(_, at)| *at == host) {
            self.end_worker(&worker, are_deleted);
        }
    }

    fn set_drained(&mut self, host: &'static str, is_drained: bool) {
        self.site.store(host, "mode", is_drained.then_some("maintenance"));
        if is_drained {
            self.drained.insert(host);
        } else {
            self.drained.remove(host);
            self.pass_checks(host);
        }
    }

    fn pass_checks(&self, host: &str) {
        IDS.iter().for_each(|id| self.site.probe(host, id, None));
    }

    fn restart_observer(&mut self, end: fn(&mut Site, &str)) {
        end(&mut self.site, OBSERVER);
        self.site.run(f64::from(self.random.u8(1..30)));
        self.site.sim.restart(OBSERVER);
        self.site.run(0.1);
    }

    fn counting(&self) -> Vec<Problem> {
        self.site.problems().present.into_iter().filter(Problem::counts).collect()
    }

    /// Checks that the failure which has just happened to a host is loud.
    fn must_name(&mut self, host: &str) -> Result<(), String> {
        self.site.run(15.0);
        let problems = self.counting();
        let is_named = problems.iter().any(|problem| problem.members.iter().any(|member| member == host));
        if is_named { Ok(()) } else { Err(format!("{host} is not among {problems:?}")) }
    }

    /// Follows the first advice that has commands, until none has. Each must end its problem.
    fn follow_advice(&mut self) -> Result<(), String> {
        for _ in 0..30 {
            let problems = self.site.problems().present;
            let Some(problem) = problems.iter().find(|problem| problem.advice.contains('\n')) else { return Ok(()) };
            self.log.push(format!("{}: {:?}", problem.text, problem.advice));
            self.site.follow(problem);
            self.site.run(3.0);
            if self.site.problems().present.iter().any(|left| left.text == problem.text && left.code == problem.code) {
                return Err(format!("the advice has not ended {problem:?}: {:?}", self.counting()));
            }
        }
        Err("the advice has no end".to_owned())
    }

    fn stays_quiet(&mut self, seconds: u32) -> Result<(), String> {
        for _ in 0..seconds {
            self.site.run(1.0);
            if let Some(problem) = self.counting().first() {
                return Err(format!("at {:.0?}, nothing is wrong but {problem:?}", self.site.sim.elapsed()));
            }
        }
        Ok(())
    }

    fn pass(&mut self, has_trouble: bool) -> Result<(), String> {
        for episode in [StartWorker, StartWorker, StartWorker, Offer, Offer] {
            self.play(episode)?;
        }
        self.start_server();
        self.stays_quiet(20)?;

        let night = self.random.usize(EPISODES / 2..EPISODES);
        for number in 0..EPISODES {
            let episodes = if has_trouble && self.random.bool() { TROUBLE } else { ANNOUNCED };
            let episode = episodes[self.random.usize(..episodes.len())];
            self.play(episode)?;

            let seconds = self.random.u32(20..70);
            if has_trouble {
                self.site.run(seconds.into())
            } else {
                self.stays_quiet(seconds)?
            }
            if number == night {
                self.log.push("night".to_owned());
                self.site.skip(NIGHT);
                self.site.run(20.0);
            }
        }

        // What is not repaired is retired, as the advice says.
        for host in HOSTS {
            if self.random.bool() {
                self.log.push(format!("repair {host}"));
                if !self.running().contains(&host) {
                    self.site.sim.restart(host);
                    self.site.run(1.0);
                }
                self.pass_checks(host);
            }
        }
        self.site.run(75.0);
        self.follow_advice()?;
        // No command ends a loop, or the failed dials of a flapping link. They are over within ten minutes.
        let ends_by_itself = ["crash-loop", "member-flapping", "member-unreached"];
        if self.counting().iter().any(|problem| ends_by_itself.contains(&&*problem.code)) {
            self.site.skip(600);
            self.site.run(20.0);
        }
        self.stays_quiet(20)?;

        self.restart_observer(Site::stop);
        self.stays_quiet(75)?;
        let problems = self.site.problems();
        if problems.present.iter().all(|problem| problem.code == "service-drained") && problems.verdict == Verdict::Ok {
            Ok(())
        } else {
            Err(format!("{problems:?}"))
        }
    }
}

#[test]
fn repairs_and_advice_empty_the_list_for_good() {
    let mut faults = Vec::new();
    for seed in seeds(0..2) {
        let mut day = Day {
            site: Site::with_hosts(seed, &HOSTS),
            random: Rng::with_seed(seed),
            workers: BTreeMap::new(),
            next_worker: 0,
            offers: BTreeSet::new(),
            drained: BTreeSet::new(),
            servers: 0,
            log: Vec::new(),
        };
        // The site panics if a command is refused. The log explains that too.
        let outcome = catch_unwind(AssertUnwindSafe(|| day.pass(seed % 3 != 0)));
        if let Err(fault) = outcome.unwrap_or_else(|_| Err("a panic".to_owned())) {
            faults.push(format!("HISTORY_SEEDS={seed}..{}: {fault}\n  {}", seed + 1, day.log.join("\n  ")));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
