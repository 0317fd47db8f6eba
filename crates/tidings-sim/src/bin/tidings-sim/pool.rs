//! Runs many simulations on several threads, and shows the progress on a terminal.

use std::num::NonZero;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

pub(crate) struct Pool {
    jobs: usize,
    deadline: Option<Instant>,
    pub(crate) bar: ProgressBar,
}

impl Pool {
    /// Creates a pool for this number of tasks, with `jobs` threads or one per processor. No task starts after
    /// `run_for`.
    pub(crate) fn new(tasks: u64, jobs: Option<usize>, run_for: Option<Duration>) -> Pool {
        let jobs = jobs.unwrap_or_else(|| thread::available_parallelism().map_or(1, NonZero::get)).max(1);
        // The bar is hidden if the output is not a terminal.
        let bar = ProgressBar::new(tasks);
        if let Ok(style) = ProgressStyle::with_template("{wide_bar} {pos}/{len} seeds, {per_sec}, {eta} left {msg}") {
            bar.set_style(style);
        }
        Pool { jobs, deadline: run_for.map(|duration| Instant::now() + duration), bar }
    }

    /// Runs `work` on the tasks and passes each result to `take` as it arrives. Starts no more tasks once `take`
    /// breaks.
    pub(crate) fn run<T: Send, R: Send>(
        &self,
        tasks: impl Iterator<Item = T> + Send,
        work: impl Fn(T) -> R + Sync,
        mut take: impl FnMut(R) -> ControlFlow<()>,
    ) {
        let (tasks, stop) = (&Mutex::new(tasks), &AtomicBool::new(false));
        let next = || {
            let is_late = self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
            let mut tasks = tasks.lock().unwrap_or_else(PoisonError::into_inner);
            if is_late || stop.load(Ordering::Relaxed) { None } else { tasks.next() }
        };
        let (sender, receiver) = mpsc::channel();
        self.bar.enable_steady_tick(Duration::from_millis(250));
        thread::scope(|scope| {
            for _ in 0..self.jobs {
                let (sender, next, work) = (sender.clone(), &next, &work);
                scope.spawn(move || {
                    while let Some(task) = next() {
                        if sender.send(work(task)).is_err() {
                            return;
                        }
                    }
                });
            }
            drop(sender);
            for result in receiver {
                self.bar.inc(1);
                if take(result).is_break() {
                    stop.store(true, Ordering::Relaxed);
                }
            }
        });
        self.bar.finish_and_clear();
    }

    pub(crate) fn jobs(&self) -> usize {
        self.jobs
    }
}
