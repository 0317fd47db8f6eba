//! One node as a process of its own.

mod bulk;
mod chitchat;
mod counting;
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
use super::parent::Parent;
use super::report::{Note, READY};
use super::trial::{Window, time_until};
use crate::system::{Values, socket_address};

/// So many key-values has each node of a system that has them.
pub(super) const KEYS: usize = 10;
/// So long is each of their values.
const VALUE_BYTES: usize = 45;

/// The command that runs a node, with a [`Member`] as JSON.
pub const MEMBER: &str = "wire-member";

/// What the process of a node is told.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Member {
    setup: Setup,
    index: usize,
    /// How many nodes the cluster has.
    nodes: usize,
    role: Role,
    /// When it counts its connections and looks at the age of values.
    window: Option<Window>,
    /// The folder of [`Secrets`].
    secrets: PathBuf,
    parent: Parent,
}

/// What a node does besides being a member. By default, nothing.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Role {
    /// Its process is ready at once, but the node starts only then.
    pub(super) starts_at: Option<SystemTime>,
    /// Whether it overwrites a key once in each `period`, if its system has key-values.
    pub(super) writes: bool,
    pub(super) period: Duration,
    /// The bytes of the large state that it starts with.
    pub(super) bulk_bytes: usize,
    /// It tells when it has the large states of so many other members.
    pub(super) awaited_states: usize,
    pub(super) greed: Option<Greed>,
    /// Only for tidings: the index of its seed.
    pub(super) seed: Option<usize>,
    /// Only for tidings: the time between two rounds.
    pub(super) interval: Duration,
    /// Only for tidings: it sends each other member a message of this length in each round.
    pub(super) message_bytes: Option<usize>,
    /// Only for tidings: whether a connection carries many exchanges.
    pub(super) reuses_connections: bool,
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
            bulk_bytes: 0,
            awaited_states: 0,
            greed: None,
            seed: Some(0),
            interval: second,
            message_bytes: None,
            reuses_connections: true,
        }
    }
}

impl Start {
    pub(super) fn new(setup: Setup, nodes: usize, window: Option<Window>) -> Result<Start> {
        Ok(Start { setup, nodes, window, secrets: Secrets::new()? })
    }

    /// Starts the process of the node with this index, and waits until it is ready.
    pub(super) fn member(&self, index: usize, role: Role) -> Result<Running> {
        let Start { setup, nodes, window, .. } = *self;
        let (secrets, parent) = (self.secrets.folder(), Parent::this());
        let member = Member { setup, index, nodes, role, window, secrets, parent };
        let mut command = Command::new(env::current_exe()?);
        command.arg(MEMBER).arg(serde_json::to_string(&member)?);
        Running::start(&mut command, READY).with_context(|| format!("node {index} did not start"))
    }
}

impl Member {
    /// Runs the node. What it finds out about the others goes to standard output.
    ///
    /// # Errors
    /// It could not start, or has ended by itself.
    pub fn run(self) -> Result<Infallible> {
        self.parent.die_with()?;
        // What `#[tokio::main]` makes.
        let runtime = Runtime::new()?;
        // On the main thread, reading an event would cost a wake-up of that thread.
        runtime.block_on(runtime.spawn(self.live()))?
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
        [Values::default().key_values(KEYS, VALUE_BYTES), Bulk::new(self.index).state(self.role.bulk_bytes)].concat()
    }

    /// Reports a greedy writer's chunk, if it falls in the window.
    fn count_chunk(&self) -> Result<()> {
        let is_counted = self.window.is_some_and(|window| (window.begin..window.end).contains(&SystemTime::now()));
        if is_counted { Note::Chunk.tell() } else { Ok(()) }
    }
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
