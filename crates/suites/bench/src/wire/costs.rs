//! Measures the user and system CPU time that wake-ups, datagrams, connections and bytes cost a tidings process.
//!
//! Exchanges are measured in pairs of nodes: one runs ten rounds a second, the other one round. Each process thus
//! sleeps between two exchanges and finds its caches cold, as in a real cluster. On loopback, the kernel's work to
//! deliver a packet is charged to the sender.

use std::fmt::Write as _;
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};

use super::Setup;
use super::groups::{Groups, Ongoing};
use super::member::Role;
use super::trial::{Trial, Usage, Window};

const PAIRS: usize = 3;
/// The rounds per second of a pair's first node.
const ROUNDS: u32 = 10;
/// The cost of a byte is the difference between messages of these lengths.
const MESSAGE_BYTES: [usize; 2] = [1, 50_000];

const EXCHANGES: [(&str, Setup); 6] = [
    ("an exchange of two datagrams", Setup::Tidings),
    ("the same with a key", Setup::TidingsKey),
    ("a connection with one exchange", Setup::TidingsTcp),
    ("the same with a key", Setup::TidingsTcpKey),
    ("the same with mutual TLS, resumed", Setup::TidingsTls),
    ("the same with mutual TLS, full handshake", Setup::TidingsTlsFull),
];
const PAYLOADS: [(&str, Setup); 3] = [
    ("1,000 more bytes of a message", Setup::TidingsTcp),
    ("the same with a key", Setup::TidingsTcpKey),
    ("the same with TLS", Setup::TidingsTls),
];
/// The full clusters to measure: each one's setup, and whether its nodes write.
const CLUSTERS: [(Setup, bool); 7] = [
    (Setup::Tidings, false),
    (Setup::TidingsKey, false),
    (Setup::TidingsTcp, false),
    (Setup::TidingsTcpKey, false),
    (Setup::TidingsTls, false),
    (Setup::TidingsKey, true),
    (Setup::TidingsTls, true),
];

/// Runs all measurements side by side and returns two Markdown tables. Each full cluster has `nodes` nodes.
///
/// # Errors
/// Returns an error if the machine lacks namespaces or control groups, or if a cluster fails.
pub fn measure(nodes: usize, warm_up: Duration, length: Duration) -> Result<String> {
    let groups = Groups::new()?;
    let window = Window::starting(SystemTime::now() + warm_up, length);
    let start = |kind: &str, setup, roles| groups.start(&format!("{kind}-{setup}"), Trial::new(setup, roles, window));
    let alone = start("alone", Setup::Tidings, vec![Role { seed: None, ..dialler(0, None) }; 2 * PAIRS]);
    let exchanges = EXCHANGES.map(|(_, setup)| start("pairs", setup, pairs(None)));
    let payloads = PAYLOADS
        .map(|(_, setup)| MESSAGE_BYTES.map(|bytes| start(&format!("bytes-{bytes}"), setup, pairs(Some(bytes)))));
    let clusters =
        CLUSTERS.map(|(setup, writes)| start(activity(writes), setup, vec![Role { writes, ..Role::default() }; nodes]));
    let usage = |ongoing: Result<Ongoing>| anyhow::Ok(ongoing?.record()?.during);

    let mut tables = "| processor time, µs | dialler | acceptor | bytes on the wire |\n|---|---|---|---|\n".to_owned();
    let wake_up = usage(alone)?.median_cores() / f64::from(ROUNDS);
    writeln!(tables, "| a round without peers: one wake-up | {:.0} | | |", wake_up * 1e6)?;
    for ((what, setup), ongoing) in EXCHANGES.into_iter().zip(exchanges) {
        let usage = usage(ongoing)?;
        let (exchanges, rounds) = (2.0 * usage.connections + usage.datagrams, f64::from(ROUNDS + 1));
        ensure!(
            (exchanges / rounds - 1.0).abs() < 0.15,
            "a pair of {setup} had {exchanges:.1} exchanges in {rounds} rounds; measure on a quieter machine"
        );
        let [dialling, accepting] = of_one_exchange(sides(&usage), exchanges).map(|seconds| seconds * 1e6);
        writeln!(tables, "| {what} | {dialling:.0} | {accepting:.0} | {:.0} |", 2.0 * usage.bytes / exchanges)?;
    }
    for ((what, _), [short, long]) in PAYLOADS.into_iter().zip(payloads) {
        let (short, long) = (usage(short)?, usage(long)?);
        let kilobytes = 2.0 * (long.bytes - short.bytes) / 1e3;
        let [sending, receiving] = [0, 1].map(|side| (sides(&long)[side] - sides(&short)[side]) / kilobytes * 1e6);
        writeln!(tables, "| {what} | {sending:.1} | {receiving:.1} | |")?;
    }
    writeln!(tables, "\n| one of {nodes} nodes, in a second | µs | datagrams | connections | bytes |")?;
    write!(tables, "|---|---|---|---|---|")?;
    for ((setup, writes), ongoing) in CLUSTERS.into_iter().zip(clusters) {
        let usage = usage(ongoing)?;
        let (micros, Usage { datagrams, connections, bytes, .. }) = (usage.median_cores() * 1e6, usage);
        let activity = activity(writes);
        write!(tables, "\n| {setup}, {activity} | {micros:.0} | {datagrams:.1} | {connections:.2} | {bytes:.0} |")?;
    }
    Ok(tables)
}

fn activity(writes: bool) -> &'static str {
    if writes { "writing" } else { "quiet" }
}

fn dialler(seed: usize, message_bytes: Option<usize>) -> Role {
    Role { seed: Some(seed), interval: Duration::from_secs(1) / ROUNDS, message_bytes, ..Role::default() }
}

/// Returns the roles for `PAIRS` two-node clusters that open a new connection for each exchange.
fn pairs(message_bytes: Option<usize>) -> Vec<Role> {
    let pair = |pair| [dialler(2 * pair + 1, message_bytes), Role { seed: None, ..Role::default() }];
    (0..PAIRS).flat_map(pair).map(|role| Role { reuses_connections: false, ..role }).collect()
}

/// Returns the mean CPU usage, in cores, of the pairs' first nodes and of their second nodes.
fn sides(usage: &Usage) -> [f64; 2] {
    [0, 1].map(|side| usage.cores.iter().skip(side).step_by(2).sum::<f64>() / PAIRS as f64)
}

/// Solves for the CPU seconds of dialling and of accepting one exchange, given each side's usage for `exchanges`
/// exchanges. The first node dials [`ROUNDS`] times as often as the second.
fn of_one_exchange([first, second]: [f64; 2], exchanges: f64) -> [f64; 2] {
    let rounds = f64::from(ROUNDS);
    let sum = (first + second) / exchanges;
    let difference = (first - second) / exchanges * (rounds + 1.0) / (rounds - 1.0);
    [(sum + difference) / 2.0, (sum - difference) / 2.0]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exchange_cost_splits_into_dialling_and_accepting() {
        let [dialling, accepting] = of_one_exchange([10.0 * 3.0 + 2.0, 3.0 + 10.0 * 2.0], 11.0);
        assert!((dialling - 3.0).abs() < 1e-9 && (accepting - 2.0).abs() < 1e-9, "{dialling} {accepting}");
    }
}
