//! A day in the life of a cluster of encrypted processes: it forms, rests, is deployed, loses members, and has a rack
//! cut off.
//!
//! Each process prints what it learns about the others. The cluster's process knows when each really started and ended,
//! and compares the two.

mod figures;
mod history;
mod rack;
mod script;
mod sighting;

use std::fmt;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};

pub use self::figures::{Figures, table};
pub(super) use self::script::run;
pub(super) use self::sighting::Seen;
use super::namespace::{Job, Started};

/// A system that can run as a fleet. Each uses its LAN defaults and a shared key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub enum Contender {
    /// tidings on tokio, with three short key-values
    Tidings,
    /// kinship 0.5: members only
    Kinship,
    /// the program `serf`, with three short tags
    Serf,
}

/// One fleet, and the length of its phases.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Plan {
    /// The membership system that the fleet runs.
    pub system: Contender,
    /// The number of nodes; at least 4.
    pub nodes: usize,
    /// How many of them are seeds. Each newcomer is given one of these, in turn.
    pub seeds: usize,
    /// How many processes start in a second while the fleet forms; at least 1.
    pub starts: u32,
    /// The pause between two phases, in which the news of the former fades.
    pub pause: Duration,
    /// How long the quiet fleet and its writes are measured, and how long it is watched for ghosts at the end.
    pub length: Duration,
    /// How many members the deploy replaces, one a second; at most half of the nodes.
    pub replacements: usize,
    /// How long the rack is cut off.
    pub cut: Duration,
    /// How many times it is; at least once.
    pub cuts: u8,
}

impl Contender {
    /// Checks that the system can run on this machine.
    ///
    /// # Errors
    /// Returns an error that says what to install.
    pub fn check(self) -> Result<()> {
        if self == Contender::Serf {
            let version = Command::new("serf").arg("version").output();
            version.context("cannot run `serf`; install it (apt-get install serf), or leave it out of --systems")?;
        }
        Ok(())
    }
}

/// Prints the name used on the command line.
impl fmt::Display for Contender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

impl Plan {
    /// Runs the fleet in a network namespace of its own.
    ///
    /// # Errors
    /// Fails if a node exits on its own, or if the fleet does not form.
    pub fn run(&self) -> Result<Figures> {
        Started::by(&mut Job::Fleet(*self).command()?)?.result()
    }
}
