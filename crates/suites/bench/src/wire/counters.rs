//! Reads the kernel's counters for the current network namespace, and for the processors.

use std::fs;

use anyhow::{Context as _, Result};
use tidings_harness::network_counter;

const PROTOCOLS: &str = "/proc/self/net/snmp";

/// The bytes and packets sent on the loopback interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Traffic {
    pub(super) bytes: u64,
    pub(super) packets: u64,
}

impl Traffic {
    /// Reads the totals so far.
    pub(super) fn read() -> Result<Traffic> {
        let path = "/proc/self/net/dev";
        let text = fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
        Traffic::parse(&text).with_context(|| format!("no loopback interface in {path}:\n{text}"))
    }

    /// Parses the loopback line of `/proc/net/dev`: the name, eight receive counters, then eight transmit counters.
    /// Each group begins with bytes and packets.
    fn parse(text: &str) -> Option<Traffic> {
        let numbers = text.lines().find_map(|line| line.trim().strip_prefix("lo:"))?;
        let mut sent = numbers.split_whitespace().skip(8).map(str::parse);
        Some(Traffic { bytes: sent.next()?.ok()?, packets: sent.next()?.ok()? })
    }
}

/// The time that all processors of the machine have spent so far, in ticks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Processors {
    busy: u64,
    idle: u64,
}

impl Processors {
    pub(super) fn read() -> Result<Processors> {
        let path = "/proc/stat";
        let text = fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
        Processors::parse(&text).with_context(|| format!("no processor times in {path}:\n{text}"))
    }

    fn parse(text: &str) -> Option<Processors> {
        let numbers = text.lines().find_map(|line| line.strip_prefix("cpu "))?.split_whitespace();
        let ticks: Vec<u64> = numbers.map(|number| number.parse().ok()).collect::<Option<_>>()?;
        let [user, nice, system, idle, iowait, irq, softirq, steal, ..] = ticks[..] else { return None };
        Some(Processors { busy: user + nice + system + irq + softirq + steal, idle: idle + iowait })
    }

    /// Returns the share of the time since `before` in which the processors were in use, from 0 to 1.
    pub(super) fn load_since(self, before: Processors) -> f64 {
        let busy = self.busy.saturating_sub(before.busy);
        let idle = self.idle.saturating_sub(before.idle);
        busy as f64 / (busy + idle).max(1) as f64
    }
}

/// How many TCP connections have been dialled.
pub(super) fn connections() -> Result<u64> {
    network_counter(PROTOCOLS, "Tcp:", "ActiveOpens")
}

/// How many datagrams have been sent.
pub(super) fn datagrams() -> Result<u64> {
    network_counter(PROTOCOLS, "Udp:", "OutDatagrams")
}

/// How many sockets are in TIME_WAIT.
pub(super) fn time_wait() -> Result<u32> {
    let path = "/proc/self/net/sockstat";
    let text = fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
    parse_time_wait(&text).with_context(|| format!("no number of sockets in TIME_WAIT in {path}:\n{text}"))
}

fn parse_time_wait(text: &str) -> Option<u32> {
    let mut words = text.lines().find_map(|line| line.strip_prefix("TCP:"))?.split_whitespace();
    words.find(|word| *word == "tw")?;
    words.next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEV: &str = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
  eth0: 4803871862  228952    0    0    0     0          0         0 15226771  155611    0    0    0     0       0          0
    lo:    1000       9    0    0    0     0          0         0     1200      10    0    0    0     0       0          0
";

    #[test]
    fn traffic_counter_reads_bytes_sent_on_loopback() {
        assert_eq!(Traffic::parse(DEV), Some(Traffic { bytes: 1200, packets: 10 }));
        // The kernel writes no space before a long number.
        assert_eq!(Traffic::parse("lo:1 2 0 0 0 0 0 0 3 4 0"), Some(Traffic { bytes: 3, packets: 4 }));
        for other in ["", "eth0: 1 2 0 0 0 0 0 0 3 4 0", "lo: 1 2 0 0 0 0 0 0 3", "lo: 1 2 0 0 0 0 0 0 a b"] {
            assert_eq!(Traffic::parse(other), None, "{other}");
        }
    }

    #[test]
    fn cpu_load_counts_all_but_idle_time() {
        let before = Processors::parse("cpu  10 10 10 10 10 10 10 10 0 0\ncpu0 1").unwrap();
        let after = Processors::parse("cpu  50 20 20 30 15 15 15 15 7 7\ncpu0 2").unwrap();
        assert_eq!(after.load_since(before), 0.75);
        assert!(Processors::parse("cpu  1 2 3").is_none());
    }

    #[test]
    fn time_wait_count_comes_from_tcp_statistics() {
        let text = "sockets: used 4\nTCP: inuse 3 orphan 0 tw 188 alloc 1 mem 347\nUDP: inuse 0 mem 0\n";
        assert_eq!(parse_time_wait(text), Some(188));
        assert_eq!(parse_time_wait("sockets: used 4\nTCP: inuse 3\nUDP: inuse 0 tw 1"), None);
    }
}
