//! Chooses one member for a periodic job: the owner of the job's name leads. Each member works that out by itself,
//! without an election, and without comparing clocks.
//!
//! **This is a hint, not a lock.** Use it for work that may safely be repeated or skipped for a while, such as warming a
//! cache. Work that must not run twice needs a fencing token; see the example `placement`.
//!
//! A member leads only while it lists a majority of the candidates, and only after it has owned the job for
//! [`TAKEOVER_DELAY`]. With the default timing, the tests below find:
//!
//! | event | two leaders for | no leader for |
//! |---|---|---|
//! | candidates start or restart | never | up to 13 s, if the job changes its owner |
//! | the leader crashes, or is cut off | never | up to 16 s |
//! | the leader is paused, and resumes after another has taken over | up to 1 s | up to 16 s |
//!
//! Loss or overload can prolong all of these times, and a job that is under way does not stop by itself.
//!
//! Run it with `cargo run -p tidings-tokio --example leader`. `cargo test` with the same arguments tests it in virtual
//! time.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::time::Duration;

use tidings_driver::{Cluster, Runtime, WaitError};
use tidings_tokio::Tokio;

const JOB: &str = "send-reminders";
/// Candidates publish this key. Clients are members too, and must not count towards a majority.
const CANDIDATE: &str = "may-lead";
/// A majority of the three candidates. Raise it before you add a fourth, or both sides of a cut may have a leader.
const MIN_CANDIDATES: usize = 2;
/// A leader that is cut off notices that about 5 s later than the others do. Without a delay, both would lead meanwhile.
const TAKEOVER_DELAY: Duration = Duration::from_secs(10);

/// Calls `report` whenever this member begins or ceases to lead, until its node stops.
async fn lead<R: Runtime>(node: &Cluster<R>, delay: Duration, mut report: impl FnMut(bool)) -> Result<(), WaitError> {
    node.wait_until_synced(Duration::MAX).await?;
    // The group has no hold: a member that has ended must neither own the job nor count.
    let candidates = node.group(|member| member.get(CANDIDATE).is_some()).keys([CANDIDATE]).ignore_other_keys();
    let until = async |should_be_chosen: bool| {
        let mut members = candidates.load();
        while (members.len() >= MIN_CANDIDATES && members.clone().placement(1).is_mine(JOB)) != should_be_chosen {
            members = candidates.changed(&members).await?;
        }
        Some(())
    };

    while until(true).await.is_some() && node.is_running() {
        if R::timeout(delay, until(false)).await.is_none() {
            report(true);
            until(false).await;
            report(false);
        }
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (leaders, mut next_leader) = tokio::sync::mpsc::unbounded_channel();
    let mut nodes = Vec::<Cluster<Tokio>>::new();
    for name in ["one", "two", "three"] {
        let builder = Cluster::builder(name).cluster_id("leader").key_value(CANDIDATE, "yes");
        let node = builder.seeds(nodes.first().map(Cluster::local_addr)).start().await?;
        nodes.push(node.clone());

        let leaders = leaders.clone();
        tokio::spawn(async move {
            // A real program would start or cancel its job here.
            let report = |leads| {
                println!("{name} {}", if leads { "leads" } else { "no longer leads" });
                if leads {
                    _ = leaders.send(node.clone());
                }
            };
            lead(&node, TAKEOVER_DELAY, report).await
        });
    }

    for _ in 0..2 {
        println!("waiting {TAKEOVER_DELAY:?} for a leader");
        next_leader.recv().await.ok_or("all nodes have stopped")?.leave().await;
    }
    for node in nodes {
        node.leave().await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::BTreeSet;
    use std::mem;
    use std::rc::Rc;
    use std::time::{Instant, UNIX_EPOCH};

    use tidings_sim::runtime::{Cluster, Sim, Simulated};

    use super::*;

    /// In the order in which they own the job.
    const CANDIDATES: [&str; 3] = ["a", "b", "c"];
    const CLIENTS: [&str; 2] = ["x", "y"];
    const SECOND: Duration = Duration::from_secs(1);
    const SEEDS: std::ops::Range<u64> = 0..2;

    /// For how long there were several leaders, and none.
    #[derive(Debug, Default)]
    struct Times {
        overlap: Duration,
        gap: Duration,
    }

    #[derive(Default)]
    struct Record {
        leaders: BTreeSet<&'static str>,
        times: Times,
        counted_to: Option<Instant>,
    }

    impl Record {
        fn count_to(&mut self, now: Instant) {
            let time = now - self.counted_to.replace(now).unwrap_or(now);
            match self.leaders.len() {
                0 => self.times.gap += time,
                1 => {}
                _ => self.times.overlap += time,
            }
        }
    }

    struct Site {
        sim: Sim,
        record: Rc<RefCell<Record>>,
    }

    impl Site {
        /// Starts all members, and waits for the first leader.
        fn new(seed: u64, delay: Duration) -> Site {
            let mut site = Site { sim: Sim::new(seed), record: Rc::default() };
            for name in CANDIDATES.into_iter().chain(CLIENTS) {
                let record = Rc::clone(&site.record);
                site.sim.host(name, move || member(name, delay, Rc::clone(&record)));
            }
            let times = site.run(13, &CANDIDATES[..1]);
            assert!(delay.is_zero() || times.overlap.is_zero(), "{times:?}");
            site
        }

        /// Runs for this time, after which exactly the `expected` members must lead.
        #[track_caller]
        fn run(&mut self, seconds: u32, expected: &[&str]) -> Times {
            self.sim.run_for(seconds * SECOND);
            let now = self.sim.block_on(SECOND, async { Simulated::now() });
            let mut record = self.record.borrow_mut();
            record.count_to(now);
            assert_eq!(record.leaders, BTreeSet::from_iter(expected.iter().copied()));
            mem::take(&mut record.times)
        }

        fn crash(&mut self, name: &str) {
            self.sim.crash(name);
            self.record.borrow_mut().leaders.remove(name);
        }

        /// Cuts the leader off from the other candidates, with the clients on either side.
        fn cut(&mut self, keeps_clients: bool) {
            let (with_leader, with_others) = CLIENTS.split_at(if keeps_clients { CLIENTS.len() } else { 0 });
            self.sim.partition([&CANDIDATES[..1], with_leader].concat(), [&CANDIDATES[1..], with_others].concat());
        }
    }

    async fn member(name: &'static str, delay: Duration, record: Rc<RefCell<Record>>) -> Result<(), Box<dyn Error>> {
        let builder = Cluster::builder(name).listen(format!("{name}:7000")).seeds(["a:7000", "b:7000", "c:7000"]);
        let builder = if CANDIDATES.contains(&name) { builder.key_value(CANDIDATE, "yes") } else { builder };
        let report = |leads| {
            let mut record = record.borrow_mut();
            record.count_to(Simulated::now());
            assert!(if leads { record.leaders.insert(name) } else { record.leaders.remove(name) });
        };
        Ok(lead(&builder.start().await?, delay, report).await?)
    }

    #[test]
    fn cut_and_its_end_cause_no_overlap() {
        for seed in SEEDS {
            let mut site = Site::new(seed, TAKEOVER_DELAY);
            site.cut(seed % 2 == 0);
            let cut = site.run(16, &CANDIDATES[1..2]);
            site.sim.heal();
            let healed = site.run(20, &CANDIDATES[..1]);
            assert!([cut, healed].iter().all(|it| it.overlap.is_zero() && it.gap <= 16 * SECOND), "seed {seed}");
        }
    }

    #[test]
    fn cut_causes_an_overlap_without_the_delay() {
        let overlap = |seed| {
            let mut site = Site::new(seed, Duration::ZERO);
            site.cut(false);
            site.run(16, &CANDIDATES[1..2]).overlap
        };
        let longest = SEEDS.map(overlap).max().unwrap_or_default();
        assert!((SECOND..TAKEOVER_DELAY).contains(&longest), "{longest:?}");
    }

    #[test]
    fn restart_with_a_slow_clock_leaves_the_leader_alone() {
        let mut site = Site::new(1, TAKEOVER_DELAY);
        site.crash(CANDIDATES[1]);
        site.sim.set_wall_clock(CANDIDATES[1], UNIX_EPOCH + 1_000 * SECOND);
        site.sim.restart(CANDIDATES[1]);
        let times = site.run(20, &CANDIDATES[..1]);
        assert!(times.overlap.is_zero() && times.gap.is_zero(), "{times:?}");
    }

    #[test]
    fn crash_and_return_cause_gaps_but_no_overlap() {
        for seed in SEEDS {
            let mut site = Site::new(seed, TAKEOVER_DELAY);
            site.crash(CANDIDATES[0]);
            let crashed = site.run(20, &CANDIDATES[1..2]);
            site.sim.restart(CANDIDATES[0]);
            let returned = site.run(20, &CANDIDATES[..1]);
            assert!((crashed.overlap + returned.overlap).is_zero(), "seed {seed}");
            assert!(crashed.gap <= 16 * SECOND && returned.gap <= 13 * SECOND, "seed {seed}");
        }
    }

    #[test]
    fn paused_leader_overlaps_briefly_with_its_successor() {
        for seed in SEEDS {
            let mut site = Site::new(seed, TAKEOVER_DELAY);
            site.sim.pause(CANDIDATES[0]);
            site.run(16, &CANDIDATES[..2]);
            site.sim.resume(CANDIDATES[0]);
            let times = site.run(20, &CANDIDATES[..1]);
            assert!(!times.overlap.is_zero() && times.overlap <= SECOND, "seed {seed}: {times:?}");
        }
    }
}
