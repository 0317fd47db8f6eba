//! The accusations that no failed dial of this node has confirmed yet.
//!
//! Members that are cut off together confirm each other's accusations of all the others, and bring them along when they
//! return. Hundreds of refutations cannot outrun the verdicts. So a verdict waits until this node's own probe has failed.
//! Where accusations have just proved false, the node also *withholds* others from its peers until then.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::basics::id::hash::NodeHash;
use crate::basics::time::{Instant, Timers};
use crate::config::Config;

/// The longest wait for a probe to fail, in multiples of `suspicion_time`. A node may be unable to send any.
const MAX_WAIT_MULTIPLIER: u32 = 5;

/// A probe without a result is repeated after this time. The pacer may have dropped it.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The probes of this much time may be sent at once.
const BURST: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Entry {
    /// When the verdict stops waiting for a probe.
    deadline: Instant,
    /// Since when it is withheld. Only a dial from then on confirms it.
    withheld_since: Option<Instant>,
    /// Whether only the probe is missing for the verdict.
    holds_verdict: bool,
}

/// The accused members that this node has yet to probe.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Unverified {
    entries: BTreeMap<NodeHash, Entry>,
    probes: Timers<NodeHash>,
    /// The earliest time for the next probe.
    paced_until: Instant,
}

impl Unverified {
    /// Adds an accusation, with a probe at `probe_at`. One that is already here keeps its deadline and its probe.
    pub(crate) fn insert(&mut self, now: Instant, member: NodeHash, probe_at: Instant, config: &Config) {
        if !self.entries.contains_key(&member) {
            let deadline = now + config.detection.suspicion_time * MAX_WAIT_MULTIPLIER;
            self.probes.set(member, probe_at);
            self.entries.insert(member, Entry { deadline, withheld_since: None, holds_verdict: false });
        }
    }

    /// Withholds an accusation until a dial from `now` on has failed.
    pub(crate) fn withhold(&mut self, now: Instant, member: NodeHash, config: &Config) {
        self.insert(now, member, now, config);
        if let Some(entry) = self.entries.get_mut(&member).filter(|entry| entry.withheld_since.is_none()) {
            entry.withheld_since = Some(now);
            self.probes.set(member, now + jitter(now, member));
        }
    }

    pub(crate) fn remove(&mut self, member: NodeHash) {
        if self.entries.remove(&member).is_some() {
            self.probes.cancel(&member);
        }
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = NodeHash> {
        self.entries.keys().copied()
    }

    pub(crate) fn contains(&self, member: NodeHash) -> bool {
        self.entries.contains_key(&member)
    }

    pub(crate) fn is_withheld(&self, member: NodeHash) -> bool {
        self.entries.get(&member).is_some_and(|entry| entry.withheld_since.is_some())
    }

    pub(crate) fn is_expired(&self, now: Instant, member: NodeHash) -> bool {
        self.entries.get(&member).is_some_and(|entry| entry.deadline <= now)
    }

    /// Returns whether the failure of a dial that began at `sent` confirms an accusation in here.
    pub(crate) fn is_confirmed_by(&self, member: NodeHash, sent: Instant) -> bool {
        self.entries.get(&member).is_some_and(|entry| entry.withheld_since <= Some(sent))
    }

    /// Notes that a verdict is due, and returns until when it has to wait at most, if at all.
    pub(crate) fn hold_verdict(&mut self, now: Instant, member: NodeHash, has_waited: bool) -> Option<Instant> {
        let entry = self.entries.get_mut(&member).filter(|entry| now < entry.deadline)?;
        if has_waited && entry.withheld_since.is_none() {
            return None;
        }
        entry.holds_verdict = true;
        Some(entry.deadline)
    }

    pub(crate) fn holds_verdict(&self, member: NodeHash) -> bool {
        self.entries.get(&member).is_some_and(|entry| entry.holds_verdict)
    }

    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.probes.next().map(|due| due.max(self.paced_until))
    }

    /// Returns the next member whose probe is due. Call `probed` or `remove` for it.
    pub(crate) fn next_probe(&mut self, now: Instant) -> Option<NodeHash> {
        if now < self.paced_until {
            return None;
        }
        self.probes.pop(now).map(|(_, member)| member)
    }

    /// Puts off a probe that is not needed now.
    pub(crate) fn defer(&mut self, now: Instant, member: NodeHash) {
        self.probes.set(member, now + RETRY_INTERVAL / 2);
    }

    /// Records a probe. Probes are `interval` apart on average.
    pub(crate) fn probed(&mut self, now: Instant, member: NodeHash, interval: Duration) {
        self.paced_until = self.paced_until.max(now - BURST) + interval;
        self.probes.set(member, now + RETRY_INTERVAL);
    }
}

/// Returns up to a millisecond. In the order of hashes, all nodes of a rack would probe the same members at once, and
/// have nothing to tell each other.
fn jitter(now: Instant, member: NodeHash) -> Duration {
    Duration::from_nanos(member.0.wrapping_mul(now.as_nanos() | 1) >> 44)
}
