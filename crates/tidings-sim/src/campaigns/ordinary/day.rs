//! Draws a network, a cluster, and what happens to it.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use tidings_core::Instant;
use tidings_core::internal::Handshake;

use crate::net::{Latency, LinkConfig};
use crate::random::Random;

/// By this time, the members have formed their cluster and are quiet.
pub(super) const FORMED: Instant = Instant::from_secs(30);

/// The first members are the seeds, and outlast every scale-down.
pub(super) const SEEDS: usize = 2;

const MIN_MEMBERS: usize = 3;
const MAX_MEMBERS: usize = 60;

/// The length of a short value, and of the longest. News carries only 480 bytes, and a datagram 1,200.
pub(super) const SHORT_VALUE: usize = 16;
const LONGEST_VALUE: usize = 4_096;

/// One thing that happens to the cluster. Members are numbered in the order of their first starts.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Start(usize),
    Pause(usize),
    Resume(usize),
    Cut(Vec<usize>),
    Mend(Vec<usize>),
    Write(usize),
    /// The member leaves. With a `gap`, it starts again that long after its process has ended.
    Leave {
        member: usize,
        gap: Option<Duration>,
    },
    Kill {
        member: usize,
        gap: Duration,
    },
}

#[derive(Debug)]
pub(super) struct Day {
    pub(super) seed: u64,
    pub(super) link: LinkConfig,
    pub(super) handshake: Handshake,
    /// The members at the start, and after the last event.
    pub(super) first_members: usize,
    pub(super) last_members: BTreeSet<usize>,
    /// In the order of their times.
    pub(super) steps: Vec<(Instant, Step)>,
    /// The member whose host vanishes at the end.
    pub(super) vanishing: usize,
    /// The length of the values that members write in a burst, and just before they leave or are killed.
    pub(super) value_len: usize,
    /// The events, in words.
    story: Vec<String>,
}

impl Day {
    pub(super) fn draw(seed: u64) -> Day {
        let mut random = Random::from_seed(seed.rotate_left(32) ^ 0x0da7);
        let link = link(&mut random);
        let handshake = [Handshake::None, Handshake::Key, Handshake::Key, Handshake::Tls][random.index(4)];
        let (low, high) = [(MIN_MEMBERS, 5), (6, 12), (13, 30), (31, MAX_MEMBERS)][random.index(4)];
        let first_members = low + random.index(high - low + 1);

        let mut draw = Draw { random, first_members, next_member: first_members, steps: Vec::new() };
        let kinds = [Draw::pauses, Draw::pauses, Draw::cuts, Draw::scaling, Draw::burst, Draw::deploy, Draw::kills];
        let count = 1 + draw.random.index(4);
        let mut story = Vec::new();
        for kind in draw.random.sample(kinds.len(), count) {
            let at = FORMED + draw.time(0, 20_000);
            story.push(format!("from {at:?}, {}", kinds[kind](&mut draw, at)));
        }

        let Draw { mut random, next_member, mut steps, .. } = draw;
        steps.sort_by_key(|(at, _)| *at);
        let is_gone = |index: &usize| {
            steps.iter().any(|(_, step)| matches!(step, Step::Leave { member, gap: None } if member == index))
        };
        let last_members: BTreeSet<usize> = (0..next_member).filter(|index| !is_gone(index)).collect();
        let vanishing = last_members.iter().nth(random.index(last_members.len())).copied().unwrap_or_default();
        let longest = [SHORT_VALUE, LONGEST_VALUE / 4, LONGEST_VALUE][random.index(3)];
        let value_len = SHORT_VALUE + random.index(longest - SHORT_VALUE + 1);
        Day { seed, link, handshake, first_members, last_members, steps, vanishing, value_len, story }
    }
}

/// Returns a LAN, a jittery WAN or wifi. Half of them lose packets.
fn link(random: &mut Random) -> LinkConfig {
    let (min_us, max_us, tail) = match random.index(3) {
        0 => (100, random.between(200, 2_000), 0.01),
        1 => {
            let min = random.between(5_000, 40_000);
            (min, min + random.between(10_000, 60_000), 0.05)
        }
        _ => (2_000, random.between(10_000, 30_000), random.between(10, 30) as f64 / 100.0),
    };
    let latency = Latency { min: Duration::from_micros(min_us), max: Duration::from_micros(max_us), tail };
    let loss = if random.chance(0.5) { random.between(1, 50) as f64 / 1_000.0 } else { 0.0 };
    LinkConfig { latency, loss, ..LinkConfig::default() }
}

/// The steps that have been drawn so far. Each method that adds an event describes it.
struct Draw {
    random: Random,
    first_members: usize,
    next_member: usize,
    steps: Vec<(Instant, Step)>,
}

impl Draw {
    fn time(&mut self, low_ms: u64, high_ms: u64) -> Duration {
        Duration::from_millis(self.random.between(low_ms, high_ms))
    }

    /// Returns at least one of the first members, and at most `most`.
    fn some(&mut self, most: usize) -> Vec<usize> {
        let count = 1 + self.random.index(most);
        self.random.sample(self.first_members, count)
    }

    /// Adds a step for each of `members`, `apart` from each other.
    fn in_turn(&mut self, at: Instant, apart: Duration, members: &[usize], step: impl Fn(usize) -> Step) {
        self.steps.extend((0..).zip(members).map(|(turn, member)| (at + apart * turn, step(*member))));
    }

    /// As in a backup, or a live migration of hosts.
    fn pauses(&mut self, at: Instant) -> String {
        let (who, length, apart) = (self.some(12), self.time(1_000, 5_000), self.time(1_000, 3_000));
        self.in_turn(at, apart, &who, Step::Pause);
        self.in_turn(at + length, apart, &who, Step::Resume);
        format!("{who:?} pause for {length:?}, {apart:?} apart")
    }

    /// As when one switch reboots, or several access points in turn.
    fn cuts(&mut self, at: Instant) -> String {
        let length = self.time(500, 5_000);
        let apart = length + self.time(0, 2_000);
        let cuts = 1 + self.random.index(4);
        let members = self.some(cuts * self.first_members.div_ceil(8));

        let sides: Vec<&[usize]> = members.chunks(members.len().div_ceil(cuts)).collect();
        for (turn, side) in (0..).zip(&sides) {
            self.steps.push((at + apart * turn, Step::Cut(side.to_vec())));
            self.steps.push((at + apart * turn + length, Step::Mend(side.to_vec())));
        }
        format!("{sides:?} are cut off for {length:?}, {apart:?} apart")
    }

    fn scaling(&mut self, at: Instant) -> String {
        let (count, apart) = (1 + self.random.index(self.first_members.min(24) / 2), self.time(0, 4_000));
        let may_shrink = self.first_members - count >= MIN_MEMBERS;
        if may_shrink && (self.first_members + count > MAX_MEMBERS || self.random.chance(0.5)) {
            let who: Vec<usize> = (self.first_members - count..self.first_members).collect();
            self.in_turn(at, apart, &who, |member| Step::Leave { member, gap: None });
            return format!("{who:?} leave for good, {apart:?} apart");
        }

        self.next_member += count;
        let who: Vec<usize> = (self.first_members..self.next_member).collect();
        self.in_turn(at, apart, &who, Step::Start);
        format!("{who:?} join, {apart:?} apart")
    }

    fn burst(&mut self, at: Instant) -> String {
        let (who, count, apart) = (self.some(self.first_members), 20 + self.random.index(200), self.time(5, 50));
        let writers: Vec<usize> = who.iter().copied().cycle().take(count).collect();
        self.in_turn(at, apart, &writers, Step::Write);
        format!("{who:?} write {count} times, {apart:?} apart")
    }

    fn deploy(&mut self, at: Instant) -> String {
        let (who, gap, apart) = (self.some(8), self.gap(), self.time(1_000, 8_000));
        self.in_turn(at, apart, &who, |member| Step::Leave { member, gap: Some(gap) });
        format!("{who:?} leave, and start again after {gap:?}, {apart:?} apart")
    }

    fn kills(&mut self, at: Instant) -> String {
        let (who, gap, apart) = (self.some(4), self.gap(), self.time(0, 6_000));
        self.in_turn(at, apart, &who, |member| Step::Kill { member, gap });
        format!("{who:?} are killed, and start again after {gap:?}, {apart:?} apart")
    }

    /// Returns how long a supervisor waits before a restart.
    fn gap(&mut self) -> Duration {
        let most = [0, 100, 2_000][self.random.index(3)];
        self.time(0, most)
    }
}

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Day { first_members, handshake, link: LinkConfig { latency, loss, .. }, vanishing, .. } = self;
        writeln!(f, "{first_members} members, handshake {handshake:?}, latency {latency}, loss {loss}")?;
        writeln!(f, "values of {} bytes", self.value_len)?;
        self.story.iter().try_for_each(|event| writeln!(f, "{event}"))?;
        writeln!(f, "a minute later, {vanishing} vanishes")
    }
}
