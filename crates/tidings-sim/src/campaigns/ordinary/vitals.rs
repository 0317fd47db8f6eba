//! Measures how well a cluster does its work.

use std::fmt;
use std::time::Duration;

use super::cluster::Cluster;

/// A measurement that has not ended after this time counts with this time.
const PATIENCE: Duration = Duration::from_secs(60);

/// How precisely times are measured.
const TICK: Duration = Duration::from_millis(10);

/// So many writes are timed, each this long after the one before has arrived.
const WRITES: usize = 9;
const BETWEEN_WRITES: Duration = Duration::from_millis(500);

/// The time after the writes in which their traffic ends, and the time over which idle traffic is averaged.
const SETTLING: Duration = Duration::from_secs(5);
const IDLE_SECONDS: u64 = 30;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Vitals {
    /// The time until no member lists a vanished host as live.
    pub(super) detection: Duration,
    /// The median time until all members have a write.
    pub(super) write_delay: Duration,
    /// What an idle node puts on the wire in a second.
    pub(super) idle_bytes: u64,
}

impl Vitals {
    pub(super) fn worst(self, other: Vitals) -> Vitals {
        Vitals {
            detection: self.detection.max(other.detection),
            write_delay: self.write_delay.max(other.write_delay),
            idle_bytes: self.idle_bytes.max(other.idle_bytes),
        }
    }
}

impl fmt::Display for Vitals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Vitals { detection, write_delay, idle_bytes } = self;
        write!(f, "found after {detection:.2?}, a write takes {write_delay:.2?}, idle at {idle_bytes} bytes/s")
    }
}

/// Measures the gossip of a cluster, and then makes the host of `member` vanish.
pub(super) fn all(cluster: &mut Cluster, member: usize) -> Vitals {
    let (write_delay, idle_bytes) = gossip(cluster);
    Vitals { detection: detection(cluster, member), write_delay, idle_bytes }
}

/// Makes the host of `member` vanish, and returns [`Vitals::detection`].
pub(super) fn detection(cluster: &mut Cluster, member: usize) -> Duration {
    let host = cluster.host(member).expect("the day ends with this member");
    let id = cluster.world.node(host).expect("it runs").id().clone();

    cluster.world.power_off(host);
    time_until(cluster, |cluster| cluster.nodes().all(|node| !node.is_live(&id)))
}

/// Lets members write in turn, and then rest. Returns [`Vitals::write_delay`] and [`Vitals::idle_bytes`].
pub(super) fn gossip(cluster: &mut Cluster) -> (Duration, u64) {
    let hosts: Vec<usize> = cluster.world.running().collect();
    let writers = (0..WRITES).map(|turn| hosts[turn * hosts.len() / WRITES]);
    let mut delays: Vec<Duration> = writers.map(|host| time_write(cluster, host)).collect();
    delays.sort_unstable();

    let sent = |cluster: &Cluster| hosts.iter().map(|host| cluster.world.wire_bytes(*host)).sum::<u64>();
    cluster.pass(SETTLING);
    let before = sent(cluster);
    cluster.pass(Duration::from_secs(IDLE_SECONDS));
    (delays[WRITES / 2], (sent(cluster) - before) / IDLE_SECONDS / hosts.len() as u64)
}

fn time_write(cluster: &mut Cluster, host: usize) -> Duration {
    let id = cluster.world.node(host).expect("it runs").id().clone();
    let version = cluster.write(host).expect("a valid key");

    let delay = time_until(cluster, |cluster| {
        cluster.nodes().all(|node| node.node_state(&id).is_some_and(|state| state.max_version() >= version))
    });
    cluster.pass(BETWEEN_WRITES);
    delay
}

fn time_until(cluster: &mut Cluster, is_done: impl Fn(&Cluster) -> bool) -> Duration {
    let mut waited = Duration::ZERO;
    while waited < PATIENCE && !is_done(cluster) {
        cluster.pass(TICK);
        waited += TICK;
    }
    waited
}
