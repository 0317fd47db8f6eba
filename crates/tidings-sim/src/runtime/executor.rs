//! Runs the tasks of all hosts on one thread, in random order.

use std::any::Any;
use std::collections::BTreeMap;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use super::engine::{self, Program};
use super::log;
use super::sleep::{self, Sleep};
use crate::random::Random;

/// The maximum number of polls while no time passes. Beyond that, the tasks are taken to be in a busy loop.
const MOST_POLLS: usize = 100_000;

pub(super) struct Executor {
    tasks: BTreeMap<u64, Task>,
    ready: Arc<Mutex<Vec<u64>>>,
    /// The paused hosts, each with its tasks that are ready to run.
    paused: BTreeMap<usize, Vec<u64>>,
    delay: Option<Delay>,
    random: Random,
}

/// The probability that a ready task is delayed, and the maximum delay.
#[derive(Clone, Copy)]
pub(super) struct Delay {
    pub(super) probability: f64,
    pub(super) longest: Duration,
}

struct Task {
    host: usize,
    /// Whether this is the host's main task, whose end stops the process.
    is_main: bool,
    program: Program,
    wakeup: Arc<Wakeup>,
    /// The injected delay that must pass before the woken task is polled.
    delayed: Option<Sleep>,
    /// Makes the host count as running.
    _process: Rc<()>,
}

impl Task {
    /// Returns whether an injected delay holds the task back. If so, the task is woken again when the delay ends.
    fn is_delayed(&mut self, delay: Option<Delay>, random: &mut Random) -> bool {
        if let (None, Some(Delay { probability, longest })) = (&self.delayed, delay)
            && random.chance(probability)
        {
            let now = engine::existing(|engine| engine.now());
            self.delayed = Some(sleep::until(now + random.duration(Duration::ZERO, longest)));
        }
        let Some(sleep) = &mut self.delayed else { return false };
        self.wakeup.is_ready.store(false, Ordering::SeqCst);
        let waker = Waker::from(Arc::clone(&self.wakeup));
        if Pin::new(sleep).poll(&mut Context::from_waker(&waker)).is_ready() {
            self.delayed = None;
        }
        self.delayed.is_some()
    }
}

struct Wakeup {
    task: u64,
    is_ready: AtomicBool,
    ready: Arc<Mutex<Vec<u64>>>,
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_ready.swap(true, Ordering::SeqCst) {
            self.ready.lock().unwrap_or_else(PoisonError::into_inner).push(self.task);
        }
    }
}

/// A panic or a busy loop in a host's code.
pub(super) struct Crash {
    pub(super) host: usize,
    pub(super) message: String,
}

impl Executor {
    pub(super) fn new(random: Random) -> Executor {
        Executor { tasks: BTreeMap::new(), ready: Arc::default(), paused: BTreeMap::new(), delay: None, random }
    }

    pub(super) fn set_delay(&mut self, delay: Delay) {
        self.delay = Some(delay);
    }

    /// Starts a host's process.
    pub(super) fn start(&mut self, host: usize, program: Program) {
        self.add(host, true, program);
    }

    fn add(&mut self, host: usize, is_main: bool, program: Program) {
        let task = engine::existing(engine::Engine::next_id);
        let wakeup = Arc::new(Wakeup { task, is_ready: AtomicBool::new(false), ready: Arc::clone(&self.ready) });
        wakeup.wake_by_ref();
        let process = engine::existing(|engine| Rc::clone(&engine.hosts[host].process));
        self.tasks.insert(task, Task { host, is_main, program, wakeup, delayed: None, _process: process });
    }

    pub(super) fn pause(&mut self, host: usize) {
        self.paused.entry(host).or_default();
    }

    pub(super) fn resume(&mut self, host: usize) {
        let held = self.paused.remove(&host).unwrap_or_default();
        self.ready.lock().unwrap_or_else(PoisonError::into_inner).extend(held);
    }

    /// Drops all tasks of a host.
    pub(super) fn stop(&mut self, host: usize) {
        self.paused.remove(&host);
        engine::existing(|engine| engine.host = host);
        // A task may spawn others as it is dropped.
        while engine::existing(|engine| engine.hosts[host].is_running()) {
            let (stopped, others) = mem::take(&mut self.tasks).into_iter().partition(|(_, task)| task.host == host);
            self.tasks = others;
            drop::<BTreeMap<u64, Task>>(stopped);
            self.adopt();
        }
        engine::existing(|engine| engine.stop_signals.remove(&host));
        engine::existing(|engine| engine.host = 0);
    }

    fn adopt(&mut self) {
        for (host, program) in engine::existing(engine::Engine::take_spawned) {
            self.add(host, false, program);
        }
    }

    /// Polls tasks until none is ready.
    pub(super) fn run(&mut self) -> Result<(), Crash> {
        self.adopt();
        let mut polls = 0;
        while let Some(id) = self.next_ready() {
            let Some(task) = self.tasks.get_mut(&id) else { continue };
            let host = task.host;
            if let Some(held) = self.paused.get_mut(&host) {
                held.push(id);
                continue;
            }
            if task.is_delayed(self.delay, &mut self.random) {
                continue;
            }
            polls += 1;
            if polls > MOST_POLLS {
                let message = "busy loop: its tasks run for ever without waiting, so no time passes".into();
                return Err(Crash { host, message });
            }
            engine::existing(|engine| {
                engine.host = host;
                engine.note(b'P', [host, host], &[]);
            });
            let polled = poll(task).map_err(|message| Crash { host, message })?;
            self.adopt();
            if polled.is_ready() {
                let is_main = self.tasks.remove(&id).is_some_and(|task| task.is_main);
                if is_main {
                    self.stop(host);
                    log::process(host, "has ended");
                }
            }
            engine::existing(|engine| engine.host = 0);
        }
        Ok(())
    }

    fn next_ready(&mut self) -> Option<u64> {
        let mut ready = self.ready.lock().unwrap_or_else(PoisonError::into_inner);
        let index = self.random.index(ready.len());
        (!ready.is_empty()).then(|| ready.swap_remove(index))
    }
}

/// Polls a task once. If the task panics, returns the panic message as the error.
fn poll(task: &mut Task) -> Result<Poll<()>, String> {
    task.wakeup.is_ready.store(false, Ordering::SeqCst);
    let waker = Waker::from(Arc::clone(&task.wakeup));
    let program = &mut task.program;
    // Unwind safety does not matter: a panic ends the simulation, and the task is not polled again.
    let polled = catch_unwind(AssertUnwindSafe(|| program.as_mut().poll(&mut Context::from_waker(&waker))));
    polled.map_err(|panic| panic_message(&*panic))
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic without a message".into())
}
