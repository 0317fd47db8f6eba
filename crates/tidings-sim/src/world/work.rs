//! Processes on realistic hosts: their inputs wait for a processor, and handling them takes its time.

use std::time::Duration;

use tidings_core::Instant;

use super::event::SimEvent;
use super::host::{Host, Spent};
use super::processor::Processor;
use super::trace::Note;
use super::{World, costs};

/// The maximum number of unread datagrams per process: the number of short ones that Linux's default buffer holds.
const MOST_DATAGRAMS: usize = 256;

/// The maximum number of inputs that a process handles before an overdue timer, as in the driver.
const MOST_BEFORE_TIMER: usize = 8;

/// Identifies a quota of a [`World`]; see [`World::add_quota`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaId(usize);

impl World {
    /// Makes all hosts realistic, as [`Hosts`](crate::Hosts) describes them. Call it before adding the first node.
    ///
    /// With `has_key`, hosts without a certificate pay for a cluster key.
    #[doc(hidden)]
    pub fn use_realistic_hosts(&mut self, has_key: bool) {
        (self.is_realistic, self.has_key) = (true, has_key);
    }

    /// Creates a quota of `time` on a processor in each `period`, which the hosts [under it](World::set_quota) share.
    #[doc(hidden)]
    pub fn add_quota(&mut self, time: Duration, period: Duration) -> QuotaId {
        let period_ends = self.now + self.random.duration(Duration::ZERO, period);
        self.processors.push(Processor::with_quota(time, period, period_ends));
        QuotaId(self.processors.len() - 1)
    }

    /// Puts a host under a quota, or gives it a core of its own again. Quotas affect only [realistic
    /// hosts](World::use_realistic_hosts).
    #[doc(hidden)]
    pub fn set_quota(&mut self, index: usize, quota: Option<QuotaId>) {
        let Some(host) = self.hosts.get_mut(index).filter(|_| self.is_realistic) else { return };
        let new = quota.map(|QuotaId(number)| number).filter(|number| *number < self.processors.len());
        if let Some(old) = std::mem::replace(&mut host.processor, new) {
            self.processors[old].remove(index);
        }
        self.ask_for_turn(index);
    }

    /// Whether a host's quota is used up, so that its process cannot run now.
    pub(crate) fn is_stalled(&self, index: usize) -> bool {
        let processor = self.hosts.get(index).and_then(|host| host.processor);
        processor.is_some_and(|number| self.processors[number].is_throttled(self.now))
    }

    /// Returns the resources that a host has used so far.
    pub(crate) fn spent(&self, index: usize) -> Spent {
        self.hosts.get(index).map(|host| host.spent).unwrap_or_default()
    }

    /// Queues a user's write like any other input; [`World::take_user`] reports when its turn has come. Returns `false`
    /// on an ideal host, where the write need not wait.
    pub(crate) fn queue_user(&mut self, node: usize) -> bool {
        // Queue at most one write: a delayed user does not catch up later.
        if self.is_realistic && !self.hosts[node].backlog.iter().any(|event| matches!(event, SimEvent::User(_))) {
            self.hand_over(node, SimEvent::User(node));
        }
        self.is_realistic
    }

    /// Takes the node whose user got the processor in the last step.
    pub(crate) fn take_user(&mut self) -> Option<usize> {
        self.user.take()
    }

    /// Charges a host's processor for work.
    pub(super) fn spend(&mut self, index: usize, time: Duration) {
        if self.is_realistic {
            self.hosts[index].spent.time += time;
            let number = self.processor_of(index);
            self.processors[number].spend(self.now, time);
        }
    }

    /// Queues an input in the kernel until the process gets a turn to read it.
    pub(super) fn hand_over(&mut self, node: usize, event: SimEvent) {
        let backlog = &mut self.hosts[node].backlog;
        let is_datagram = |event: &&SimEvent| matches!(event, SimEvent::Datagram(_));
        match event {
            // Timers are not queued: `Host::armed` already holds the deadline.
            SimEvent::Timer { .. } => {}
            SimEvent::Datagram(_) if backlog.iter().filter(is_datagram).count() >= MOST_DATAGRAMS => {
                self.trace.note(self.now, node, Note::Overflowed);
            }
            event => backlog.push_back(event),
        }
        self.ask_for_turn(node);
    }

    pub(super) fn ask_for_turn(&mut self, node: usize) {
        if self.hosts[node].has_input(self.now) {
            let number = self.processor_of(node);
            self.processors[number].enqueue(node);
            self.call(number);
        }
    }

    fn processor_of(&mut self, index: usize) -> usize {
        *self.hosts[index].processor.get_or_insert_with(|| {
            self.processors.push(Processor::default());
            self.processors.len() - 1
        })
    }

    fn call(&mut self, number: usize) {
        let processor = &mut self.processors[number];
        if let Some(at) = processor.next_work(self.now).filter(|_| !processor.is_called) {
            processor.is_called = true;
            self.queue.push(at, SimEvent::Work(number));
        }
    }

    /// Makes a processor handle one input, and returns the node that received it.
    pub(super) fn work(&mut self, number: usize) -> Option<usize> {
        let chosen = self.processors[number].choose(self.now, |host| self.hosts[host].has_input(self.now));
        let handled = chosen.and_then(|(node, is_woken)| {
            if is_woken {
                self.spend(node, costs::WAKE);
            }
            let input = self.hosts[node].next_input(self.now, node)?;
            self.handle(node, input)
        });
        self.processors[number].is_called = false;
        self.call(number);
        handled
    }
}

impl Host {
    fn is_due(&self, now: Instant) -> bool {
        self.armed.is_some_and(|at| at <= now)
    }

    fn has_input(&self, now: Instant) -> bool {
        self.is_running() && (self.is_due(now) || !self.backlog.is_empty())
    }

    /// Takes the next input. An overdue timer runs after at most `MOST_BEFORE_TIMER` queued inputs.
    fn next_input(&mut self, now: Instant, node: usize) -> Option<SimEvent> {
        let ahead = self.ahead_of_timer.take().unwrap_or(MOST_BEFORE_TIMER).min(self.backlog.len());
        if self.is_due(now) {
            if ahead == 0 {
                return Some(SimEvent::Timer { node, setting: self.setting });
            }
            self.ahead_of_timer = Some(ahead - 1);
        }
        self.backlog.pop_front()
    }
}
