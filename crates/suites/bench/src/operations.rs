//! Single operations of a tidings or chitchat node, which `cargo bench` times and `tidings-bench count` counts.
//!
//! Both get the same cluster: names, addresses, generations and key-values of the same lengths, and the same largest
//! packet, 65,507 bytes. Both take and return bytes, so decoding and encoding are included. chitchat's packets pass
//! through its own UDP transport on loopback, its only public entry point; [`Operation::ChitchatFloor`] measures that
//! overhead alone.

pub(crate) mod chitchat;
mod large;
mod quiet;
mod tidings;

use std::net::Ipv4Addr;

use anyhow::Context as _;
use clap::ValueEnum;
use tidings_sim::Random;

/// One operation of one implementation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Operation {
    /// tidings runs one second of a quiet cluster in its native dialect: one round and one inbound exchange.
    TidingsQuiet,
    /// tidings answers a Syn that has a new heartbeat of every node.
    TidingsAnswer,
    /// chitchat answers a Syn that has a new heartbeat of every node.
    ChitchatAnswer,
    /// chitchat answers an empty Syn from another cluster, which measures the overhead of its UDP socket and tasks.
    ChitchatFloor,
    /// chitchat makes and sends a Syn.
    ChitchatSyn,
    /// tidings checks every node's liveness and chooses peers, but has no free slot to open an exchange.
    TidingsLiveness,
    /// tidings runs a whole round: it checks liveness, chooses peers and sends three Syns.
    TidingsRound,
    /// chitchat runs a whole round.
    ChitchatRound,
    /// tidings answers the Syn of a node that knows nothing, with ten key-values of every node.
    TidingsJoin,
    /// chitchat answers the Syn of a node that knows nothing, with ten key-values of every node.
    ChitchatJoin,
    /// A new tidings node applies the answer to its first Syn, and replies.
    TidingsApply,
    /// A new chitchat node applies the answer to its first Syn, and replies.
    ChitchatApply,
    /// tidings sets one of its keys while a snapshot of its state is held.
    TidingsSet,
    /// tidings ignores a delta with a version gap while a snapshot of the owner's state is held.
    TidingsIgnored,
    /// tidings answers the Syn of a node that knows nothing, from a state far larger than one packet.
    TidingsKnown,
    /// tidings runs a round in which it collects one tombstone of its own.
    TidingsCollect,
}

/// An operation that is set up and can be performed repeatedly.
pub trait Subject {
    /// Prepares the next iteration. This step is not measured.
    ///
    /// # Errors
    /// Fails if the node behaves unexpectedly.
    fn prepare(&mut self) -> anyhow::Result<()>;

    /// Performs the operation once and returns how many bytes the node sent.
    ///
    /// # Errors
    /// Fails if the node behaves unexpectedly.
    fn perform(&mut self) -> anyhow::Result<usize>;
}

impl Operation {
    /// Returns every operation.
    #[must_use]
    pub fn all() -> &'static [Operation] {
        Operation::value_variants()
    }

    /// Sets up the operation in a cluster of `nodes` nodes, including the measured one. For the last four operations,
    /// `nodes` is the number of key-values instead.
    ///
    /// # Errors
    /// Fails if `nodes` is out of range or the node cannot be set up.
    pub fn subject(self, nodes: usize) -> anyhow::Result<Box<dyn Subject>> {
        anyhow::ensure!((2..=100_000).contains(&nodes), "nodes is {nodes}, allowed: 2 to 100000");
        Ok(match self {
            Operation::TidingsQuiet => Box::new(quiet::Quiet::new(nodes)?),
            Operation::TidingsAnswer => Box::new(tidings::Answer::new(nodes)?),
            Operation::TidingsLiveness => Box::new(tidings::Round::new(nodes, 1)?),
            Operation::TidingsRound => Box::new(tidings::Round::new(nodes, 32)?),
            Operation::TidingsJoin => Box::new(tidings::Join::new(nodes)?),
            Operation::TidingsApply => Box::new(tidings::Apply::new(nodes)?),
            Operation::ChitchatAnswer => Box::new(chitchat::Answer::new(nodes, chitchat::CLUSTER)?),
            Operation::ChitchatFloor => Box::new(chitchat::Answer::new(1, "another-cluster")?),
            Operation::ChitchatSyn => Box::new(chitchat::Syn::new(nodes)?),
            Operation::ChitchatRound => Box::new(chitchat::Round::new(nodes)?),
            Operation::ChitchatJoin => Box::new(chitchat::Join::new(nodes)?),
            Operation::ChitchatApply => Box::new(chitchat::Apply::new(nodes)?),
            Operation::TidingsSet => Box::new(large::Set::new(nodes)?),
            Operation::TidingsIgnored => Box::new(large::Ignored::new(nodes)?),
            Operation::TidingsKnown => Box::new(large::Known::new(nodes)?),
            Operation::TidingsCollect => Box::new(large::Collect::new(nodes)?),
        })
    }

    /// Performs the operation `times` times, each inside [`counted_by_valgrind`](crate::count::counted_by_valgrind),
    /// and returns the bytes sent in the last iteration.
    ///
    /// # Errors
    /// See [`Operation::subject`] and [`Subject`].
    pub fn perform(self, nodes: usize, times: usize) -> anyhow::Result<usize> {
        let mut subject = self.subject(nodes)?;
        let mut bytes = 0;
        for time in 0..times {
            subject.prepare()?;
            let outcome = crate::count::counted_by_valgrind(|| subject.perform());
            bytes = outcome.with_context(|| format!("iteration {time}"))?;
        }
        Ok(bytes)
    }
}

impl std::fmt::Display for Operation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let value = self.to_possible_value();
        f.pad(value.as_ref().map_or("", |value| value.get_name()))
    }
}

// ---- the cluster data, shared by both systems ----

const KEYS: usize = 10;

const GENERATION: u64 = 1_750_000_000_000_000_000;

fn name(index: usize) -> String {
    format!("node-{index:05}")
}

/// Returns a node's address. Linux routes all of 127.0.0.0/8 to loopback, so no packet leaves the machine.
fn ip(index: usize) -> Ipv4Addr {
    let [.., high, low] = (index as u64).to_be_bytes();
    Ipv4Addr::new(127, 1, high, low)
}

/// The key-values of one node: keys of 12 bytes, values of 24 that do not compress well.
fn key_values(index: usize) -> impl Iterator<Item = (String, String)> {
    let mut random = Random::from_seed(index as u64);
    (0..KEYS).map(move |key| {
        let value: String = (0..24).map(|_| char::from(b"0123456789abcdef"[random.index(16)])).collect();
        (format!("key-{key:08}"), value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_benchmark_operation_does_its_work() {
        for operation in Operation::all() {
            let mut subject = operation.subject(30).unwrap();
            let mut sent = Vec::new();
            for _ in 0..5 {
                subject.prepare().unwrap();
                sent.push(subject.perform().unwrap());
            }
            // The size of 29 digest entries, and of 29 nodes' key-values (36 bytes each before compression).
            let (digest, state) = (29 * 40, 29 * KEYS * 20);
            let expected = match operation {
                Operation::TidingsAnswer | Operation::ChitchatAnswer | Operation::ChitchatSyn => {
                    digest..2 * digest + 200
                }
                Operation::TidingsRound | Operation::ChitchatRound => 3 * digest..3 * (2 * digest + 200),
                Operation::TidingsJoin | Operation::ChitchatJoin => state..state * 5,
                Operation::TidingsQuiet => 60..300,
                Operation::TidingsLiveness => 0..1,
                Operation::TidingsApply | Operation::ChitchatApply => 1..100,
                Operation::ChitchatFloor => 4..5,
                Operation::TidingsSet | Operation::TidingsIgnored | Operation::TidingsCollect => 0..1,
                Operation::TidingsKnown => 100..65_508,
            };
            assert!(sent.iter().all(|bytes| expected.contains(bytes)), "{operation}: {sent:?}, not in {expected:?}");
        }
        assert!(Operation::TidingsRound.subject(1).is_err());
    }
}
