//! Reads the Linux counters of a network namespace.

use std::fs;

use anyhow::{Context as _, Result};

/// Reads a counter, such as `ActiveOpens` of `Tcp:`, from a process's `net/snmp` or `net/netstat`.
pub fn network_counter(path: &str, protocol: &str, name: &str) -> Result<u64> {
    let text = fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
    parse(&text, protocol, name).with_context(|| format!("no {protocol} {name} in {path}:\n{text}"))
}

/// Finds a counter in `text`, where each protocol has a line of names followed by a line of values.
fn parse(text: &str, protocol: &str, name: &str) -> Option<u64> {
    let mut lines = text.lines().filter_map(|line| line.strip_prefix(protocol)).map(str::split_whitespace);
    let (names, numbers) = (lines.next()?, lines.next()?);
    names.zip(numbers).find(|(other, _)| *other == name)?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_is_found_by_protocol_and_name() {
        let text =
            "Tcp: MaxConn ActiveOpens\nTcp: -1 17\nUdpLite: OutDatagrams\nUdpLite: 0\nUdp: OutDatagrams\nUdp: 28\n";
        assert_eq!(parse(text, "Tcp:", "ActiveOpens"), Some(17));
        assert_eq!(parse(text, "Udp:", "OutDatagrams"), Some(28));
        assert_eq!(parse(text, "Udp:", "ActiveOpens"), None);
    }
}
