//! Measures resource usage: CPU time and memory from the kernel, gossip bytes from the agent's counters.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use tidings_harness::{Agent, interrupt};

/// The resource usage of one agent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Usage {
    /// Gossip bytes sent per second, including length prefixes.
    pub(super) sent: f64,
    pub(super) received: f64,
    /// CPU usage as a fraction of one core.
    pub(super) cpu: f64,
    /// Resident memory in bytes at the end of the measurement.
    pub(super) memory: f64,
}

/// One reading of a process's counters.
struct Reading {
    at: Instant,
    sent: f64,
    received: f64,
    cpu: Duration,
}

/// Wire traffic per second, including IP and TCP headers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Wire {
    pub(super) bytes: f64,
    pub(super) packets: f64,
    /// Connections that ended in a reset.
    pub(super) resets: f64,
}

/// Measures each agent's usage over `time`, during which no agent is queried. Also returns the total wire traffic,
/// which is everything that this network namespace sends on loopback.
pub(super) fn over<'a>(time: Duration, agents: impl IntoIterator<Item = &'a Agent>) -> Result<(Vec<Usage>, Wire)> {
    let agents: Vec<&Agent> = agents.into_iter().collect();
    let before = agents.iter().map(|agent| read(agent)).collect::<Result<Vec<_>>>()?;
    let (begin, on_wire) = (Instant::now(), Wire::sent()?);
    interrupt::sleep(time)?;
    let on_wire = Wire::sent()?.since(on_wire, begin.elapsed().as_secs_f64());
    let usage = agents.iter().zip(before).map(|(agent, before)| since(agent, &before)).collect::<Result<_>>()?;
    Ok((usage, on_wire))
}

impl Wire {
    /// Reads the total traffic of the loopback interface so far.
    fn sent() -> Result<Wire> {
        let interfaces = fs::read_to_string("/proc/self/net/dev").context("cannot read what interfaces have sent")?;
        let line =
            interfaces.lines().find_map(|line| line.trim().strip_prefix("lo:")).context("no loopback interface")?;
        // Skip the eight receive counters.
        let sent = |place: usize| line.split_whitespace().nth(8 + place)?.parse().ok();
        Ok(Wire {
            bytes: sent(0).context("no number of bytes sent")?,
            packets: sent(1).context("no number of packets sent")?,
            resets: resets("/proc/self/net/snmp")?,
        })
    }

    /// Returns the traffic since `before`, divided by `seconds`.
    fn since(self, before: Wire, seconds: f64) -> Wire {
        Wire {
            bytes: (self.bytes - before.bytes) / seconds,
            packets: (self.packets - before.packets) / seconds,
            resets: (self.resets - before.resets) / seconds,
        }
    }

    /// Divides the traffic evenly among `count` agents.
    pub(super) fn of_one(self, count: u8) -> Wire {
        self.since(Wire { bytes: 0.0, packets: 0.0, resets: 0.0 }, f64::from(count))
    }
}

fn since(agent: &Agent, before: &Reading) -> Result<Usage> {
    // Read the CPU time first, because answering the stats request costs CPU.
    let (cpu, at) = (agent.process.cpu_time()?, Instant::now());
    let after = read(agent)?;
    let seconds = after.at.duration_since(before.at).as_secs_f64();
    Ok(Usage {
        sent: (after.sent - before.sent) / seconds,
        received: (after.received - before.received) / seconds,
        cpu: cpu.saturating_sub(before.cpu).as_secs_f64() / at.duration_since(before.at).as_secs_f64(),
        memory: agent.process.memory()?,
    })
}

fn read(agent: &Agent) -> Result<Reading> {
    let stats = agent.api.get("/v1/stats")?;
    let bytes = |name: &str| stats["driver"][name].as_f64().with_context(|| format!("no {name} in {stats}"));
    let (sent, received) = (bytes("bytes_sent")?, bytes("bytes_received")?);
    Ok(Reading { sent, received, cpu: agent.process.cpu_time()?, at: Instant::now() })
}

/// Reads how many TCP resets a network namespace has sent from its `snmp` file at `path`.
pub(crate) fn resets(path: &str) -> Result<f64> {
    let counters = fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
    let mut tcp = counters.lines().filter(|line| line.starts_with("Tcp:")).map(str::split_whitespace);
    let (names, numbers) = tcp.next().zip(tcp.next()).context("no counters of TCP")?;
    let resets = names.zip(numbers).find(|(name, _)| *name == "OutRsts").context("resets are not counted")?;
    resets.1.parse().context("no number of resets")
}
