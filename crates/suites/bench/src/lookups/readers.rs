//! Times lookups on real threads while the cluster runs.

use std::hint::black_box;
use std::panic::resume_unwind;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use cpu_time::ThreadTime;
use tokio::runtime::Runtime;

use super::{STEP, Subject, Writers, virtual_time};

/// The lookups of one library in one cluster.
#[derive(Debug)]
pub struct Reads {
    /// One entry for each lookup.
    pub timings: Vec<Timing>,
    /// The writes that reached the node in each second of wall-clock time. It is less than the number of members if
    /// virtual time fell behind.
    pub writes_per_second: f64,
}

/// The cost of one lookup.
#[derive(Debug)]
pub struct Timing {
    /// What was looked up.
    pub lookup: &'static str,
    /// One entry for each number of threads.
    pub speeds: Vec<Speed>,
}

/// How fast some threads read at once.
#[derive(Debug)]
pub struct Speed {
    /// The mean processor time of a lookup, in microseconds.
    pub cpu_us: f64,
    /// The lookups of all threads in a second of wall-clock time.
    pub per_second: f64,
}

/// What one thread did.
struct Sample {
    lookups: usize,
    cpu: Duration,
    ended: Instant,
}

pub(super) struct Lookup {
    name: &'static str,
    /// Repeats the lookup for some processor time. The loop is inside, so that no lookup pays for a dynamic call.
    repeat: Box<dyn Fn(Duration) -> Result<Sample> + Sync>,
}

impl Lookup {
    /// `find` gets the `inputs` in turn, and returns how many members it found, which must be `expected`.
    pub(super) fn new<S: Clone + Sync + 'static, I: Clone + Sync + 'static>(
        name: &'static str,
        source: &S,
        inputs: &[I],
        expected: usize,
        find: impl Fn(&S, &I) -> usize + Sync + 'static,
    ) -> Lookup {
        let (source, inputs) = (source.clone(), inputs.to_vec());
        let repeat = move |time| {
            let mut inputs = inputs.iter().cycle();
            let mut lookups = 0;
            let began = ThreadTime::now();
            loop {
                // Reading the clock costs more than many lookups, so the batches grow.
                let batch = lookups / 64 + 1;
                for input in inputs.by_ref().take(batch) {
                    let found = find(black_box(&source), input);
                    ensure!(found == expected, "found {found} members instead of {expected}");
                }
                lookups += batch;

                let cpu = began.elapsed();
                if cpu >= time {
                    return Ok(Sample { lookups, cpu, ended: Instant::now() });
                }
            }
        };
        Lookup { name, repeat: Box::new(repeat) }
    }
}

/// Counts `members`, and makes the compiler produce each.
pub(super) fn visit(members: impl IntoIterator) -> usize {
    members.into_iter().map(black_box).fold(0, |count, _| count + 1)
}

pub(super) fn measure<S: Subject>(members: usize, threads: &[usize], time: Duration) -> Result<Reads> {
    let runtime = virtual_time()?;
    let _context = runtime.enter();
    let mut cluster = runtime.block_on(S::start(members))?;
    let mut writers = Writers::new(members);
    runtime.block_on(writers.run(&mut cluster, 2))?;

    let (began, writes_before) = (Instant::now(), cluster.writes_seen());
    ensure!(writes_before >= members as u64, "only {writes_before} writes of {members} members have arrived");

    let mut timings = Vec::new();
    for lookup in cluster.lookups() {
        let mut step = || runtime.block_on(writers.step(&mut cluster));
        let speeds = threads.iter().map(|threads| read(&runtime, &lookup, *threads, time, &mut step));
        timings.push(Timing { lookup: lookup.name, speeds: speeds.collect::<Result<_>>().context(lookup.name)? });
    }

    let writes = cluster.writes_seen() - writes_before;
    Ok(Reads { timings, writes_per_second: writes as f64 / began.elapsed().as_secs_f64() })
}

/// Repeats `lookup` on new threads. Meanwhile, this thread advances the cluster, no faster than the wall clock.
fn read(
    runtime: &Runtime,
    lookup: &Lookup,
    threads: usize,
    time: Duration,
    step: &mut dyn FnMut() -> Result<()>,
) -> Result<Speed> {
    let repeat = || {
        // A snapshot reads the clock, which is virtual only in this context.
        let _context = runtime.enter();
        (lookup.repeat)(time)
    };

    let began = Instant::now();
    let samples = thread::scope(|scope| -> Result<Vec<Sample>> {
        let readers: Vec<_> = (0..threads).map(|_| scope.spawn(repeat)).collect();
        let mut simulated = Duration::ZERO;
        while readers.iter().any(|reader| !reader.is_finished()) {
            step()?;
            simulated += STEP;
            thread::sleep(simulated.saturating_sub(began.elapsed()));
        }
        readers.into_iter().map(|reader| reader.join().unwrap_or_else(|panic| resume_unwind(panic))).collect()
    })?;

    let lookups = samples.iter().map(|sample| sample.lookups as f64).sum::<f64>();
    let cpu = samples.iter().map(|sample| sample.cpu).sum::<Duration>();
    let ended = samples.iter().map(|sample| sample.ended).fold(began, Instant::max);
    Ok(Speed { cpu_us: cpu.as_secs_f64() * 1e6 / lookups, per_second: lookups / (ended - began).as_secs_f64() })
}
