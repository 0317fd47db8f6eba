//! The users' swarm, which checks `docs/guarantees.md` from the outside.
//!
//! Each seed runs the real driver on the [simulated runtime](crate::runtime). An `operator` starts and stops processes
//! and causes faults. In each process, a `client` and some `readers` call public methods of `Cluster`. They note the
//! results in the `history`, which `check` holds against each guarantee. Some processes embed an `endpoint` instead.

mod check;
mod client;
mod endpoint;
mod handle;
mod history;
mod hooks;
mod members_files;
mod operator;
mod readers;
pub mod routing;
mod settings;
mod shared_map;
mod writes;

use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use self::history::Shared;
use self::operator::Operator;
use self::settings::Settings;
use crate::random::Random;
use crate::runtime::panic_message;

/// A section of `docs/guarantees.md`, with its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "each variant is the title of its section")]
pub enum Guarantee {
    Membership = 1,
    Events,
    KeyValues,
    Batches,
    Lifetimes,
    Synced,
    Replicated,
    Changes,
    Watches,
    Placement,
    Messages,
    Leaving,
    Limits,
    LastWrites,
    EndedMembers,
    Broadcasts,
    Groups,
    Holding,
    SharedKeys,
}

impl fmt::Display for Guarantee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let title = match self {
            Guarantee::Membership => "Membership",
            Guarantee::Events => "Events",
            Guarantee::KeyValues => "Key-values",
            Guarantee::Batches => "Batches",
            Guarantee::Lifetimes => "Lifetimes",
            Guarantee::Synced => "Synced",
            Guarantee::Replicated => "Replicated",
            Guarantee::Changes => "Changes",
            Guarantee::Watches => "Watches",
            Guarantee::Placement => "Placement",
            Guarantee::Messages => "Messages",
            Guarantee::Leaving => "Leaving",
            Guarantee::Limits => "Limits",
            Guarantee::LastWrites => "Last writes",
            Guarantee::EndedMembers => "Ended members",
            Guarantee::Broadcasts => "Broadcasts",
            Guarantee::Groups => "Groups",
            Guarantee::Holding => "Holding",
            Guarantee::SharedKeys => "Shared keys",
        };
        write!(f, "guarantee {} ({title})", *self as u8)
    }
}

/// The result of one seed.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The virtual time that passed.
    pub elapsed: Duration,
    /// The run's [fingerprint](crate::runtime::Sim::fingerprint).
    pub trace_hash: u64,
    /// The first violation of each broken guarantee.
    pub violations: BTreeMap<Guarantee, String>,
    /// The message of a panic, which ends the run.
    pub panic: Option<String>,
    /// What the operator did and the clients saw, if a trace was requested.
    pub trace: Vec<String>,
}

/// Runs one seed. Tracing does not affect the run.
#[must_use]
pub fn run(seed: u64, is_traced: bool) -> Outcome {
    let mut random = Random::from_seed(seed);
    let history = Shared::new(Settings::draw(seed, &mut random), is_traced);
    // After a panic, only the outcome is read.
    let result = catch_unwind(AssertUnwindSafe(|| Operator::new(seed, random, history.clone()).run()));
    let mut outcome = history.lock().take_outcome();
    outcome.panic = result.err().map(|panic| panic_message(&*panic));
    outcome
}

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const fn millis(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Draws one of the choices. List a choice twice to double its odds.
fn one_of<T: Copy, const N: usize>(random: &mut Random, choices: [T; N]) -> T {
    choices[random.index(N)]
}
