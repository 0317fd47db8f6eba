//! One node as a process of its own.

mod bulk;
mod chitchat;
mod counting;
mod fleet;
mod foca;
mod kinship;
mod secrets;
mod tidings;
mod writer;

use std::convert::Infallible;
use std::env;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, SystemTime};

use ::chitchat::ProtocolVersion;
use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use tidings_harness::Running;
use tokio::runtime::Runtime;

use self::bulk::Bulk;
pub(super) use self::bulk::Greed;
use self::secrets::Secrets;
use super::Setup;
use super::fleet::Contender;
use super::parent::Parent;
use super::report::{Note, READY};
use super::trial::{Window, time_until};
use crate::system::{Values, socket_address};

/// The number of key-values per node, in systems that have them.
pub(super) const KEYS: usize = 10;
/// The length of each value, in bytes.
const VALUE_BYTES: usize = 45;

/// The hidden subcommand that runs a node, given a [`Member`] as JSON.
pub const MEMBER: &str = "wire-member";

/// The settings passed to a node's process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Member {
    setup: Setup,
    index: usize,
    /// How many nodes the cluster has.
    nodes: usize,
    role: Role,
    /// The period in which the node counts its connections and samples the age of values.
    window: Option<Window>,
    /// The folder of [`Secrets`].
    secrets: PathBuf,
    parent: Parent,
}

/// A node's workload, on top of membership. The default is none.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Role {
    /// When the node starts, if not at once. Its process reports ready immediately either way.
    pub(super) starts_at: Option<SystemTime>,
    /// Whether the node overwrites a key once per `period`, if its system has key-values.
    pub(super) writes: bool,
    pub(super) period: Duration,
    /// How often a writer reads the others' values. By default it reads when it writes, which adds no wake-up.
    pub(super) read_period: Option<Duration>,
    /// The size of the node's initial large state, in bytes.
    pub(super) bulk_bytes: usize,
    /// The node reports when it has the large states of this many other members.
    pub(super) awaited_states: usize,
    pub(super) greed: Option<Greed>,
    /// The index of the node's seed (tidings, and the systems of a fleet).
    pub(super) seed: Option<usize>,
    /// The gossip interval (tidings and chitchat only).
    pub(super) interval: Duration,
    /// The replication interval, if not the default (tidings only).
    pub(super) replication_interval: Option<Duration>,
    /// The length of a message that the node sends to every other member in each round (tidings only).
    pub(super) message_bytes: Option<usize>,
    /// Whether a connection carries many exchanges (tidings only).
    pub(super) reuses_connections: bool,
    /// The system that the node runs as a member of a fleet, in place of any other workload.
    pub(super) fleet: Option<Contender>,
}

/// Starts the nodes of one cluster.
pub(super) struct Start {
    setup: Setup,
    nodes: usize,
    window: Option<Window>,
    secrets: Secrets,
}

impl Default for Role {
    fn default() -> Role {
        let second = Duration::from_secs(1);
        Role {
            starts_at: None,
            writes: false,
            period: second,
            read_period: None,
            bulk_bytes: 0,
            awaited_states: 0,
            greed: None,
            seed: Some(0),
            interval: second,
            replication_interval: None,
            message_bytes: None,
            reuses_connections: true,
            fleet: None,
        }
    }
}

impl Start {
    pub(super) fn new(setup: Setup, nodes: usize, window: Option<Window>) -> Result<Start> {
        Ok(Start { setup, nodes, window, secrets: Secrets::new()? })
    }

    /// Starts the process of the node with this index, and waits until it is ready.
    pub(super) fn member(&self, index: usize, role: Role) -> Result<Running> {
        self.member_through(None, index, role)
    }

    /// The same, through a `launcher` that executes its arguments.
    pub(super) fn member_through(&self, launcher: Option<Command>, index: usize, role: Role) -> Result<Running> {
        let Start { setup, nodes, window, .. } = *self;
        let (secrets, parent) = (self.secrets.folder(), Parent::this());
        let member = Member { setup, index, nodes, role, window, secrets, parent };
        let program = env::current_exe()?;
        let mut command = match launcher {
            Some(mut launcher) => {
                launcher.arg(program);
                launcher
            }
            None => Command::new(program),
        };
        command.arg(MEMBER).arg(serde_json::to_string(&member)?);
        Running::start(&mut command, READY).with_context(|| format!("node {index} did not start"))
    }
}

impl Member {
    /// Runs the node and prints the membership changes that it observes to standard output.
    ///
    /// # Errors
    /// Fails if the node cannot start, or stops on its own.
    pub fn run(self) -> Result<Infallible> {
        self.parent.die_with()?;
        match self.role.fleet {
            Some(system) => fleet::run(self, system),
            None => on_runtime(self.live()),
        }
    }

    async fn live(self) -> Result<Infallible> {
        if let Some(start) = self.role.starts_at {
            writeln!(io::stdout(), "{READY}")?;
            tokio::time::sleep(time_until(start)).await;
        }
        match self.setup {
            Setup::Chitchat => chitchat::run(&self, ProtocolVersion::V0).await,
            Setup::ChitchatV1 => chitchat::run(&self, ProtocolVersion::V1).await,
            Setup::Foca => foca::run(&self).await,
            Setup::Kinship => kinship::run(&self).await,
            _ => tidings::run(&self).await,
        }
    }

    fn name(&self) -> String {
        format!("node{}", self.index)
    }

    fn address(&self) -> SocketAddr {
        socket_address(self.index)
    }

    fn key_values(&self) -> Vec<(String, String)> {
        if self.role.fleet.is_some() {
            return fleet::KEY_VALUES.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
        }
        [Values::default().key_values(KEYS, VALUE_BYTES), Bulk::new(self.index).state(self.role.bulk_bytes)].concat()
    }

    /// Reports a greedy writer's chunk, if it falls in the window.
    fn count_chunk(&self) -> Result<()> {
        let is_counted = self.window.is_some_and(|window| (window.begin..window.end).contains(&SystemTime::now()));
        if is_counted { Note::Chunk.tell() } else { Ok(()) }
    }
}

/// Runs a node on the same runtime as `#[tokio::main]` builds.
fn on_runtime(node: impl Future<Output = Result<Infallible>> + Send + 'static) -> Result<Infallible> {
    let runtime = Runtime::new()?;
    // Run on a worker: on the main thread, each event would cost an extra wake-up.
    runtime.block_on(runtime.spawn(node))?
}

/// Runs a task beside the node. If the task fails, the process ends, so that no figure is silently missing.
fn beside(task: impl Future<Output = Result<()>> + Send + 'static) {
    tokio::spawn(async {
        if let Err(error) = task.await {
            eprintln!("{error:#}");
            std::process::exit(1);
        }
    });
}
