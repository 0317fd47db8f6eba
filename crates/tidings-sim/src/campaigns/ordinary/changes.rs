//! Draws changes that last: a network that gets worse or better, and members that freeze.

use std::fmt;
use std::time::Duration;

use tidings_core::Instant;

use super::day::{Day, FORMED, SEEDS};
use crate::net::uplink::{Bottleneck, Uplink};
use crate::net::{Latency, LinkConfig};
use crate::random::Random;
use crate::text::Who;

/// By this time, the members know what is usual on their links.
const ACCUSTOMED: Duration = Duration::from_secs(60);

/// The rate of the link between the zones, in bytes per second. Gossip never fills it.
const AMPLE_RATE: u64 = 125_000_000;

/// How a cluster's surroundings differ from those of its [`Day`].
#[derive(Clone, Debug, Default)]
pub(super) struct Conditions {
    /// How much later than usual a packet may arrive.
    jitter: Duration,
    /// The latency between the zones.
    route: Duration,
    /// The longest wait behind other traffic between the zones.
    queue: Duration,
    loss: f64,
    pub(super) frozen: Vec<usize>,
}

impl Conditions {
    pub(super) fn link(&self, usual: LinkConfig) -> LinkConfig {
        let latency = Latency { max: usual.latency.max + self.jitter, ..usual.latency };
        LinkConfig { latency, loss: usual.loss.max(self.loss), ..usual }
    }

    /// Returns the link between the hosts of `zone` and all others.
    pub(super) fn uplink(&self, zone: Vec<usize>) -> Bottleneck {
        let who = Who::Nodes(zone.clone());
        let uplink =
            Uplink { who, at: Duration::ZERO, rate: AMPLE_RATE, queue: Duration::from_secs(1), delay: self.route };
        Bottleneck::new(uplink, zone).with_other_traffic(self.queue)
    }
}

#[derive(Debug)]
pub(super) struct Changes {
    /// The members behind the longer route or the queue.
    pub(super) zone: Vec<usize>,
    /// The conditions from each of these times on, in their order.
    pub(super) steps: Vec<(Instant, Conditions)>,
    /// The member whose host vanishes at the end.
    pub(super) vanishing: usize,
    /// The changes, in words.
    story: Vec<String>,
}

/// One condition, from its beginning to its end.
struct Spell {
    from: Instant,
    until: Option<Instant>,
    change: Change,
}

#[derive(Debug)]
enum Change {
    Jitter(Duration),
    Route(Duration),
    Queue(Duration),
    Loss(f64),
    Frozen(Vec<usize>),
}

impl Changes {
    /// Draws one to three changes for the first members of `day`. A third of them end again.
    pub(super) fn draw(day: &Day) -> Changes {
        // These numbers are not the day's, so that each seed keeps its day.
        let mut random = Random::from_seed(day.seed.rotate_left(32) ^ 0x1a57);
        let members = day.first_members;
        let zone_len = 1 + random.index(members / 2);
        let zone = random.sample(members, zone_len);

        let count = 1 + random.index(3);
        let kinds = if members > SEEDS + 1 { 5 } else { 4 };
        let spell = |kind, random: &mut Random| {
            let from = FORMED + ACCUSTOMED + time(random, 0, 30_000);
            let until = random.chance(1.0 / 3.0).then(|| from + time(random, 10_000, 90_000));
            Spell { from, until, change: Change::draw(kind, members, random) }
        };
        let spells: Vec<Spell> = random.sample(kinds, count).into_iter().map(|kind| spell(kind, &mut random)).collect();

        let mut times: Vec<Instant> =
            spells.iter().flat_map(|spell| [Some(spell.from), spell.until]).flatten().collect();
        times.sort_unstable();
        let steps: Vec<_> = times.into_iter().map(|at| (at, conditions_at(&spells, at))).collect();

        let is_frozen = |member: &usize| steps.last().is_some_and(|(_, last)| last.frozen.contains(member));
        let running: Vec<usize> = (0..members).filter(|member| !is_frozen(member)).collect();
        let vanishing = running[random.index(running.len())];
        Changes { zone, steps, vanishing, story: spells.iter().map(Spell::to_string).collect() }
    }

    /// Returns the conditions after the last change.
    pub(super) fn last(&self) -> Conditions {
        self.steps.last().map(|(_, conditions)| conditions.clone()).unwrap_or_default()
    }
}

impl Change {
    fn draw(kind: usize, members: usize, random: &mut Random) -> Change {
        match kind {
            0 => Change::Jitter(time(random, 30, 120)),
            1 => Change::Route(time(random, 30, 100)),
            2 => Change::Queue(time(random, 60, 150)),
            3 => Change::Loss(random.between(5, 30) as f64 / 1_000.0),
            _ => {
                let count = 1 + random.index(members / 4).min(2);
                Change::Frozen(random.sample(members - SEEDS, count).into_iter().map(|index| SEEDS + index).collect())
            }
        }
    }
}

fn time(random: &mut Random, low_ms: u64, high_ms: u64) -> Duration {
    Duration::from_millis(random.between(low_ms, high_ms))
}

fn conditions_at(spells: &[Spell], at: Instant) -> Conditions {
    let mut conditions = Conditions::default();
    for spell in spells.iter().filter(|spell| spell.from <= at && spell.until.is_none_or(|until| at < until)) {
        match &spell.change {
            Change::Jitter(jitter) => conditions.jitter = *jitter,
            Change::Route(latency) => conditions.route = *latency,
            Change::Queue(wait) => conditions.queue = *wait,
            Change::Loss(loss) => conditions.loss = *loss,
            Change::Frozen(members) => conditions.frozen.clone_from(members),
        }
    }
    conditions
}

impl fmt::Display for Spell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "from {:?}", self.from)?;
        match self.until {
            Some(until) => write!(f, " until {until:?}, ")?,
            None => f.write_str(" on, ")?,
        }
        match &self.change {
            Change::Jitter(jitter) => write!(f, "packets are up to {jitter:?} late"),
            Change::Route(latency) => write!(f, "the route to the zone is {latency:?} longer"),
            Change::Queue(wait) => write!(f, "packets to and from the zone wait for up to {wait:?}"),
            Change::Loss(loss) => write!(f, "the loss is at least {loss}"),
            Change::Frozen(members) => write!(f, "{members:?} are frozen"),
        }
    }
}

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "in a second cluster, {:?} form a zone", self.zone)?;
        self.story.iter().try_for_each(|change| writeln!(f, "{change}"))?;
        writeln!(f, "in the end, {} vanishes", self.vanishing)
    }
}
