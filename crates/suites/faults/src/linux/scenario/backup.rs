//! A long TCP transfer keeps a queue on the link between two sites.

use std::io::{self, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::{Duration, Instant};
use std::{fmt, fs, thread};

use anyhow::{Context, Result, ensure};
use tidings_harness::{Wait, interrupt};

use crate::linux::cluster::{Cluster, SOON};
use crate::linux::fault::Rule;
use crate::linux::network::Host;
use crate::linux::trunk;

const KBITS: u32 = 4_000;
const QUEUE_MS: u32 = 300;
const FAR_HOSTS: usize = 4;

/// The ends of the transfer, one at each site.
const SENDER: &str = "host-2";
const RECEIVER: &str = "host-10";
const PORT: u16 = 9_000;

/// The hosts that vanish in turn, two at each site.
const VANISHING: [&str; 4] = ["host-9", "host-3", "host-8", "host-4"];

/// In this time, the agents learn what is usual on their links.
const QUIET: Duration = Duration::from_secs(60);
/// The time under the backup before anything is measured.
const SETTLING: Duration = Duration::from_secs(20);

/// The time between a host's return and the next one's end.
const REST: Duration = Duration::from_secs(5);

const WRITES: usize = 90;
const BETWEEN_WRITES: Duration = Duration::from_millis(300);

struct Figures {
    /// The time in which a write reaches another member. About half of the writes cross the link, so the median varies
    /// more than the mean.
    median_write: Duration,
    mean_write: Duration,
    /// The mean time until all members have declared a vanished host dead.
    vanished: Duration,
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Figures { median_write, mean_write, vanished } = self;
        write!(
            f,
            "a write takes {median_write:.0?} (mean {mean_write:.0?}); a vanished host is dead after {vanished:.1?}"
        )
    }
}

/// The control is a cluster of new agents, which have never known the link without the backup.
pub(super) fn leaves_no_trace(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let network = cluster.network();
    trunk::pin_neighbours(network, network.hosts().iter().map(|host| (host, host.address())))?;
    trunk::install(network, FAR_HOSTS)?;
    trunk::limit(network, KBITS, QUEUE_MS)?;
    cluster.live_together_for(QUIET)?;

    let backup = Backup::start(cluster.host(SENDER)?, cluster.host(RECEIVER)?)?;
    cluster.tell(format_args!("{SENDER} sends a backup to {RECEIVER}, over {KBITS} kbit/s"));
    let case = measure(cluster, &backup)?;

    let hosts = cluster.all_hosts();
    hosts.iter().try_for_each(|name| cluster.kill(name))?;
    hosts.iter().try_for_each(|name| cluster.start_agent(name))?;
    cluster.everyone_is_live()?;
    let control = measure(cluster, &backup)?;

    cluster.tell(format_args!("agents that knew the link before: {case}"));
    cluster.tell(format_args!("new agents: {control}"));
    ensure!(case.mean_write <= control.mean_write.mul_f64(1.25) + Duration::from_millis(50), "writes are slower");
    ensure!(case.vanished <= control.vanished + Duration::from_secs(1), "a vanished host is found later");
    Ok(())
}

fn measure(cluster: &mut Cluster<'_>, backup: &Backup) -> Result<Figures> {
    interrupt::sleep(SETTLING)?;
    let round_trip = backup.round_trip(cluster.host(SENDER)?)?;
    cluster.tell(format_args!("a round trip between the sites takes {round_trip:.0?}"));
    ensure!(round_trip >= Duration::from_millis(100), "the backup keeps no queue");

    let hosts = cluster.all_hosts();
    let mut writes = Vec::new();
    for turn in 0..WRITES {
        let (writer, reader) = (&hosts[turn % hosts.len()], &hosts[(turn + 1 + turn % 9) % hosts.len()]);
        let (value, began) = (turn.to_string(), Instant::now());
        cluster.set(writer, "turn", &value)?;
        cluster.arrival(reader, SOON, |view| view.reads(writer, "turn", &value))?;
        writes.push(began.elapsed());
        interrupt::sleep(BETWEEN_WRITES)?;
    }
    writes.sort_unstable();

    let mut vanished = Duration::ZERO;
    for name in VANISHING {
        vanished += vanish(cluster, name)?;
    }
    Ok(Figures {
        median_write: writes[WRITES / 2],
        mean_write: writes.iter().sum::<Duration>() / u32::try_from(WRITES)?,
        vanished: vanished / u32::try_from(VANISHING.len())?,
    })
}

/// Returns how long it takes until all other agents list `name` as dead. Then brings it back.
fn vanish(cluster: &mut Cluster<'_>, name: &str) -> Result<Duration> {
    cluster.break_network(&format!("{name} vanishes"), &[Rule::Blackhole(name)])?;
    let began = Instant::now();
    cluster.kill(name)?;
    Wait { timeout: SOON, interval: Duration::from_millis(50) }
        .until(&format!("all have declared {name} dead"), || cluster.all_list_dead(&cluster.others(&[]), 1))?;
    let found = began.elapsed();

    cluster.heal()?;
    cluster.start_agent(name)?;
    cluster.everyone_is_live()?;
    interrupt::sleep(REST)?;
    Ok(found)
}

/// A transfer that runs until this is dropped.
struct Backup {
    listener: TcpListener,
    ends: [TcpStream; 2],
}

impl Backup {
    fn start(sender: &Host, receiver: &Host) -> Result<Backup> {
        let listener = receiver.namespace().enter(|| Ok(TcpListener::bind((receiver.address(), PORT))?))?;
        let sending = sender.namespace().enter(|| {
            // Every kernel has it, and it backs off only when the queue overflows.
            fs::write("/proc/sys/net/ipv4/tcp_congestion_control", "reno").context("cannot choose TCP Reno")?;
            Ok(TcpStream::connect((receiver.address(), PORT))?)
        })?;
        let (receiving, _) = listener.accept()?;

        let (mut source, mut drain) = (sending.try_clone()?, receiving.try_clone()?);
        thread::spawn(move || while source.write_all(&[0; 16_384]).is_ok() {});
        thread::spawn(move || io::copy(&mut drain, &mut io::sink()));
        Ok(Backup { listener, ends: [sending, receiving] })
    }

    /// Returns the shortest of three times that `sender` takes to connect to the receiver.
    fn round_trip(&self, sender: &Host) -> Result<Duration> {
        let address = self.listener.local_addr()?;
        let mut shortest = Duration::MAX;
        for _ in 0..3 {
            let began = Instant::now();
            sender.namespace().enter(|| Ok(TcpStream::connect_timeout(&address, SOON)?))?;
            shortest = shortest.min(began.elapsed());
        }
        Ok(shortest)
    }
}

impl Drop for Backup {
    fn drop(&mut self) {
        for end in &self.ends {
            let _ = end.shutdown(Shutdown::Both);
        }
    }
}
