//! One node as a process of its own.

mod chitchat;
mod foca;
mod kinship;
mod secrets;
mod tidings;

use std::convert::Infallible;
use std::env;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use ::chitchat::ProtocolVersion;
use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use tidings_program::Running;
use tokio::runtime::Runtime;

use self::secrets::Secrets;
use super::parent::Parent;
use super::report::READY;
use super::{Plan, Setup};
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
    /// The folder of [`Secrets`].
    secrets: PathBuf,
    parent: Parent,
}

/// Starts the nodes of one cluster.
pub(super) struct Start {
    plan: Plan,
    secrets: Secrets,
}

impl Start {
    pub(super) fn new(plan: &Plan) -> Result<Start> {
        Ok(Start { plan: *plan, secrets: Secrets::new()? })
    }

    /// Starts the node of this index, and waits until it runs.
    pub(super) fn member(&self, index: usize) -> Result<Running> {
        let Plan { setup, nodes, .. } = self.plan;
        let member = Member { setup, index, nodes, secrets: self.secrets.folder(), parent: Parent::this() };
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
    pub fn run(&self) -> Result<Infallible> {
        self.parent.die_with()?;
        // What `#[tokio::main]` makes.
        Runtime::new()?.block_on(async {
            match self.setup {
                Setup::Tidings | Setup::TidingsKey | Setup::TidingsTcp | Setup::TidingsTls => tidings::run(self).await,
                Setup::Chitchat => chitchat::run(self, ProtocolVersion::V0).await,
                Setup::ChitchatV1 => chitchat::run(self, ProtocolVersion::V1).await,
                Setup::Foca => foca::run(self).await,
                Setup::Kinship => kinship::run(self).await,
            }
        })
    }

    fn name(&self) -> String {
        format!("node{}", self.index)
    }

    fn address(&self) -> SocketAddr {
        socket_address(self.index)
    }

    fn key_values(&self) -> Vec<(String, String)> {
        Values::default().key_values(KEYS, VALUE_BYTES)
    }
}
