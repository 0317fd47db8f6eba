//! A network namespace for each cluster. It has no name, so the kernel removes it when its last process ends.

use std::env;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};

use super::parent::Parent;
use super::{Measured, Plan, cluster};

/// The command that runs a cluster inside, with an [`Inside`] as JSON.
pub const CLUSTER: &str = "wire-cluster";

/// Makes all addresses of nodes this namespace's own, and runs what follows in it.
const PREPARE: &str = r#"ip link set lo up && ip address add 10.0.0.1/8 dev lo && exec "$0" "$@""#;

/// What the process inside is told.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Inside {
    plan: Plan,
    parent: Parent,
}

impl Plan {
    /// Says what this machine lacks.
    ///
    /// # Errors
    /// Something is missing.
    pub fn check_machine() -> Result<()> {
        ensure!(
            cfg!(target_os = "linux"),
            "wire runs nodes in network namespaces, which only Linux has; run it on Linux, or `compare` here"
        );
        let made = inside(["true"]).stdin(Stdio::null()).output();
        let made = made.context("wire needs the program `unshare`; install util-linux")?;
        ensure!(
            made.status.success(),
            "wire runs nodes in network namespaces, which takes root, in a container with CAP_SYS_ADMIN, and the program \
             `ip` of iproute2. A trial failed: {}",
            String::from_utf8_lossy(&made.stderr).trim()
        );
        Ok(())
    }

    /// Runs the cluster in a namespace of its own. Takes a program that hands what follows [`CLUSTER`] to [`Inside::run`].
    ///
    /// # Errors
    /// A node ended by itself, or did not find the others.
    pub fn run(&self) -> Result<Measured> {
        let program = env::current_exe().context("cannot find this program")?;
        let program = program.to_str().context("the path of this program is no UTF-8")?;
        let told = serde_json::to_string(&Inside { plan: *self, parent: Parent::this() })?;
        let output = inside([program, CLUSTER, &told]).stdin(Stdio::null()).stderr(Stdio::inherit()).output()?;
        ensure!(output.status.success(), "its process ended with {}", output.status);
        serde_json::from_slice(&output.stdout).context("its process gave no result")
    }
}

impl Inside {
    /// Runs the cluster, and gives what came of it.
    ///
    /// # Errors
    /// See [`Plan::run`].
    pub fn run(&self) -> Result<Measured> {
        self.parent.die_with()?;
        cluster::run(&self.plan)
    }
}

fn inside<const N: usize>(call: [&str; N]) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-c", PREPARE]).args(call);
    command
}
