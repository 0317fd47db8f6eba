//! Decides when this node dials. Every exchange that it opens, in either dialect and over any carrier, passes through here.
//!
//! Callers queue a [`Dial`], and the packet is built when the pacer releases it. On a healthy node that happens at
//! once. Lateness or congestion lowers the [`Allowance`], and dials then wait in the order of their [`Priority`]. Silence
//! does not lower it, so crashes and packet loss are detected at full speed.
//!
//! Three principles keep a shortage of processor time from escalating:
//!
//! 1. A node sends less when its timers run late. It sends more only to check on silent peers, and only if it is not
//!    congested.
//! 2. A node repeats an unanswered request only if the request was probably lost.
//! 3. Work is not wasted: late answers are read, and late handshakes are completed.

mod allowance;
pub(crate) mod backoff;
mod bucket;
mod waves;

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::basics::id::{Address, NodeId};
use crate::basics::time::Instant;
use crate::config::Config;
use crate::exchange::{Priority, Purpose};
use allowance::Allowance;
use waves::Waves;

pub(crate) use bucket::Bucket;
pub(crate) use waves::COALESCE_DELAY;

/// The most dials that wait with one priority, apart from deliveries and transfers. Those are limited by their callers.
const MAX_QUEUED: usize = 256;

/// A priority that has waited while this many other dials passed goes next.
const MAX_PASSED_OVER: u8 = 8;

/// The probes of this much time may be sent at once.
const PROBE_BURST: Duration = Duration::from_millis(500);

/// Urgent dials are vital up to this fraction of `detection.probe_budget`. Those of `URGENT_BURST` may come at once.
const URGENT_ONE_IN: u32 = 5;
const URGENT_BURST: Duration = Duration::from_secs(2);

/// What a connection needs before its first packet. See [`set_handshake`](crate::internal::NodeIo::set_handshake).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Handshake {
    /// Only TCP's.
    #[default]
    None,
    /// A key exchange under the encryption key.
    Key,
    /// TLS.
    Tls,
}

/// What carries an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Carrier {
    Datagrams,
    /// A new connection.
    Connection,
    /// A connection that has carried an earlier exchange.
    Reused,
}

/// The intention to open an exchange.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Dial {
    pub(crate) to: Address,
    pub(crate) purpose: Purpose,
    pub(crate) priority: Priority,
    /// Whether the process at the address has probably ended. Only a connection shows that, so the dial does not wait
    /// long for the answer to a datagram, even from a busy member.
    pub(crate) expects_refusal: bool,
    /// Whether the dial does not even send that datagram.
    pub(crate) connects_at_once: bool,
}

impl Dial {
    /// Returns a dial with the usual priority of its purpose.
    pub(crate) fn new(to: Address, purpose: Purpose) -> Dial {
        Dial { to, purpose, priority: purpose.priority(), expects_refusal: false, connects_at_once: false }
    }

    /// Returns a dial to the address that a member advertises.
    pub(crate) fn to(member: &NodeId, purpose: Purpose) -> Dial {
        Dial::new(member.gossip_advertise_addr().clone(), purpose)
    }

    pub(crate) fn with(self, priority: Priority) -> Dial {
        Dial { priority, ..self }
    }

    /// Returns whether the dial tries a datagram first, if datagrams reach its address.
    pub(crate) fn suits_datagrams(&self) -> bool {
        (self.purpose.is_brief() || matches!(self.purpose, Purpose::Farewell { .. })) && !self.connects_at_once
    }

    /// Returns when the dial is dropped, if it has waited since `since`.
    fn expiry(&self, since: Instant) -> Instant {
        self.lifetime().map_or(Instant::FAR_FUTURE, |lifetime| since + lifetime)
    }

    /// Returns how long the dial is worth opening. Its caller has queued a newer one by then, if it still needs one.
    fn lifetime(&self) -> Option<Duration> {
        match self.purpose {
            Purpose::Deliver(_) | Purpose::Transfer(_) => None,
            purpose if purpose.is_in_probe_budget() => Some(Duration::from_secs(1)),
            _ => Some(Duration::from_secs(3)),
        }
    }
}

/// The dials of one priority, oldest first, each with the time when it was queued.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Queue {
    dials: VecDeque<(Instant, Dial)>,
    passed_over: u8,
}

/// The dials that wait, and the limits that they wait for.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Pacer {
    /// Indexed by [`Priority`].
    queues: [Queue; Priority::COUNT],
    /// No waiting dial expires before this time, so most inputs need not look at them.
    next_expiry: Instant,
    pub(crate) allowance: Allowance,
    /// Holds probes to `detection.probe_budget`.
    probes: Bucket,
    urgent: Bucket,
    waves: Waves,
    /// Until this time, a limited allowance is for lack of processor time, and applies to probes and messages too.
    saves_cpu_until: Instant,
    pub(crate) handshake: Handshake,
}

impl Pacer {
    // ---- dials ----

    /// Queues a dial. Drops it if the queue of its priority is full, or holds one with the same address and purpose.
    /// Deliveries and transfers are always queued.
    pub(crate) fn want(&mut self, now: Instant, mut dial: Dial) {
        // Gossip catches up after congestion, but a message would time out.
        if matches!(dial.purpose, Purpose::Deliver(_)) && self.limits_only_gossip(now) {
            dial.priority = Priority::Vital;
        }
        let dials = &mut self.queues[dial.priority as usize].dials;
        let is_same = |(_, other): &(Instant, Dial)| other.purpose == dial.purpose && other.to == dial.to;
        if dial.lifetime().is_none() || (dials.len() < MAX_QUEUED && !dials.iter().any(is_same)) {
            self.next_expiry = self.next_expiry.min(dial.expiry(now));
            dials.push_back((now, dial));
        }
    }

    /// Queues a dial as vital, unless too many have been lately. Peers can ask for such dials, and must not crowd out
    /// this node's own.
    pub(crate) fn want_urgently(&mut self, now: Instant, dial: Dial, config: &Config) {
        let burst = if dial.priority == Priority::Relay { URGENT_BURST / 2 } else { URGENT_BURST };
        if self.urgent.opens_at(burst) > now {
            return self.want(now, dial);
        }

        let interval = Duration::from_secs(1) * URGENT_ONE_IN / config.detection.probe_budget.max(1);
        self.urgent.add(now, interval, URGENT_BURST + interval);
        self.want(now, dial.with(Priority::Vital));
    }

    /// Drops the dials that have waited for too long, and returns their number.
    pub(crate) fn expire(&mut self, now: Instant) -> u64 {
        if now < self.next_expiry {
            return 0;
        }
        let before = self.waiting();
        for queue in &mut self.queues {
            queue.dials.retain(|(since, dial)| now < dial.expiry(*since));
        }
        let dials = self.queues.iter().flat_map(|queue| &queue.dials);
        self.next_expiry = dials.map(|(since, dial)| dial.expiry(*since)).min().unwrap_or(Instant::FAR_FUTURE);
        (before - self.waiting()) as u64
    }

    /// Drops all dials.
    pub(crate) fn clear(&mut self) {
        self.queues = Default::default();
    }

    /// Returns the number of dials that wait.
    pub(crate) fn waiting(&self) -> usize {
        self.queues.iter().map(|queue| queue.dials.len()).sum()
    }

    /// Removes and returns the next dial that may be opened now. Vital ones go first, whatever the allowance; then a
    /// priority that was passed over too often; then the most urgent. Probes beyond their budget keep waiting, as do
    /// dials for which `is_blocked` holds. The caller must [`charge`](Pacer::charge) for what it opens.
    ///
    /// Protocol: `dial-priorities`.
    pub(crate) fn release(&mut self, now: Instant, is_blocked: impl Fn(&Dial) -> bool) -> Option<Dial> {
        let has_probes = self.probes.opens_at(PROBE_BURST) <= now;
        let is_ready = |dial: &Dial| (has_probes || !dial.purpose.is_in_probe_budget()) && !is_blocked(dial);
        let first_ready = |queue: &Queue| {
            queue.dials.front().filter(|(_, dial)| self.admits(now, dial.priority))?;
            queue.dials.iter().position(|(_, dial)| is_ready(dial))
        };

        if let Some(position) = first_ready(&self.queues[Priority::Vital as usize]) {
            return self.queues[Priority::Vital as usize].dials.remove(position).map(|(_, dial)| dial);
        }

        let [_, others @ ..] = &self.queues;
        let ready = others.each_ref().map(first_ready);
        let [_, others @ ..] = &mut self.queues;
        let is_starved = |index: &usize| others[*index].passed_over >= MAX_PASSED_OVER;
        let mut candidates = (0..others.len()).filter(|index| ready[*index].is_some());
        let chosen = candidates.clone().find(is_starved).or_else(|| candidates.next())?;

        for (queue, position) in others.iter_mut().zip(ready) {
            if position.is_some() {
                queue.passed_over = queue.passed_over.saturating_add(1);
            }
        }
        others[chosen].passed_over = 0;
        others[chosen].dials.remove(ready[chosen]?).map(|(_, dial)| dial)
    }

    /// Returns whether the allowance lets a dial with this priority be opened now, or repeated over a connection.
    pub(crate) fn admits(&self, now: Instant, priority: Priority) -> bool {
        self.allowance.opens_at() <= now || self.is_free(now, priority)
    }

    /// Charges for a datagram or a connection that opens an exchange.
    pub(crate) fn charge(&mut self, now: Instant, priority: Priority, carrier: Carrier, config: &Config) {
        if !self.is_free(now, priority) {
            self.allowance.spend(now, self.cost(carrier), config);
        }
    }

    /// Returns whether dials with this priority need no allowance. Vital ones never do, so that they cannot starve all
    /// others. Nor do probes under congestion, because the detector has slowed them already.
    fn is_free(&self, now: Instant, priority: Priority) -> bool {
        match priority {
            Priority::Vital => true,
            Priority::Probe | Priority::Relay => self.limits_only_gossip(now),
            Priority::Members | Priority::Data | Priority::Repair => false,
        }
    }

    /// Returns whether congestion limits the allowance, while this node has processor time to spare.
    fn limits_only_gossip(&self, now: Instant) -> bool {
        self.allowance.is_cut_for_congestion() && self.saves_cpu_until <= now
    }

    /// Counts a probe against `detection.probe_budget`.
    ///
    /// Protocol: `probe-budget`.
    pub(crate) fn charge_probe(&mut self, now: Instant, config: &Config) {
        self.probes.add(now, Duration::from_secs(1) / config.detection.probe_budget.max(1), Duration::from_secs(2));
    }

    /// Returns the processor time that an exchange takes on a carrier, in multiples of an exchange in datagrams.
    /// crates/suites/bench/README.md has the measurement.
    pub(crate) fn cost(&self, carrier: Carrier) -> u32 {
        match (carrier, self.handshake) {
            (Carrier::Datagrams | Carrier::Reused, _) => 1,
            (Carrier::Connection, Handshake::None) => 2,
            (Carrier::Connection, Handshake::Key) => 4,
            (Carrier::Connection, Handshake::Tls) => 5,
        }
    }

    /// Returns when a waiting dial may be released, if that is after `now`.
    pub(crate) fn due(&self, now: Instant) -> Option<Instant> {
        let allowed_at = self.allowance.opens_at();
        let probes_at = self.probes.opens_at(PROBE_BURST);
        if allowed_at <= now && probes_at <= now {
            return None;
        }
        // Free probes wait for the budget only.
        let mut all = self.queues.iter().flat_map(|queue| &queue.dials);
        if probes_at > now && all.any(|(_, it)| it.purpose.is_in_probe_budget() && self.is_free(now, it.priority)) {
            return Some(probes_at);
        }

        let dials = || self.queues.iter().skip(1).flat_map(|queue| &queue.dials).map(|(_, dial)| dial);
        if allowed_at > now && dials().any(|dial| probes_at <= allowed_at || !dial.purpose.is_in_probe_budget()) {
            Some(allowed_at)
        } else if dials().any(|dial| dial.purpose.is_in_probe_budget()) {
            Some(probes_at)
        } else {
            None
        }
    }

    /// Returns whether this node's own probes have been waiting since before `now`. With still more to probe, none
    /// would get the probes that it needs.
    pub(crate) fn holds_back_probes(&self, now: Instant) -> bool {
        self.queues[Priority::Probe as usize].dials.front().is_some_and(|(since, _)| *since < now)
    }

    // ---- news ----

    /// Returns when to pass on news that has waited since `since`, to `count` members over `carrier`.
    pub(crate) fn news_due(
        &self,
        since: Instant,
        priority: Priority,
        count: u32,
        carrier: Carrier,
        config: &Config,
    ) -> Instant {
        self.waves.due(since, self.pause_for(if priority == Priority::Vital { 0 } else { count }, carrier, config))
    }

    /// Returns the time between waves of `count` dials over `carrier` with which they take half of the allowance.
    ///
    /// Protocol: `news-share`.
    pub(crate) fn pause_for(&self, count: u32, carrier: Carrier, config: &Config) -> Duration {
        self.allowance.time_for(2 * count * self.cost(carrier), config)
    }

    /// Records that news is being passed on now.
    pub(crate) fn news_sent(&mut self, now: Instant) {
        self.waves.sent(now);
    }

    /// Charges for the bytes of news in any message.
    pub(crate) fn charge_news(&mut self, now: Instant, bytes: usize) {
        self.waves.charge(now, bytes);
    }

    // ---- lateness ----

    /// Records that a timer has run late, and until when this node must save processor time. If it must now, halves the
    /// allowance, at most once in a period.
    pub(crate) fn ran_late(&mut self, now: Instant, saves_cpu_until: Instant, config: &Config) {
        self.saves_cpu_until = saves_cpu_until;
        if now < saves_cpu_until {
            self.allowance.halve(now, self.cost(Carrier::Connection), config);
        }
        self.allowance.postpone_trial(now);
    }

    /// Adjusts the allowance to the last round.
    pub(crate) fn begin_round(&mut self, now: Instant, config: &Config) {
        self.allowance.begin_round(now, config);
    }
}

#[cfg(test)]
mod tests;
