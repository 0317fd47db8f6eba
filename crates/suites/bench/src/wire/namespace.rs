//! A network namespace for each cluster. It has no name, so the kernel removes it when its last process ends.

use std::process::{Child, Command, Stdio};
use std::{env, io};

use anyhow::{Context as _, Result, ensure};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::parent::Parent;
use super::trial::Trial;
use super::{Measured, Plan, cluster, fleet};

/// The hidden subcommand that runs a cluster inside its namespace, given an [`Inside`] as JSON.
pub const CLUSTER: &str = "wire-cluster";

/// A shell script that assigns all node addresses to the namespace's loopback, then executes its arguments.
const PREPARE: &str = r#"ip link set lo up && ip address add 10.0.0.1/8 dev lo && exec "$0" "$@""#;

/// The job passed to the process inside the namespace.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Inside {
    job: Job,
    parent: Parent,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Job {
    Plan(Plan),
    Fleet(fleet::Plan),
    /// A trial, with the names of the top-level control group and of the trial's own group.
    Trial(Trial, String, String),
}

/// The process of a cluster. Dropping it kills the cluster.
#[derive(Debug)]
pub(super) struct Started(Child);

/// Checks that this machine can make network namespaces.
///
/// # Errors
/// Returns an error that says what is missing.
pub fn check_machine() -> Result<()> {
    ensure!(
        cfg!(target_os = "linux"),
        "this command runs nodes in network namespaces, which only Linux has; run it on Linux, or `compare` here"
    );
    let made = inside().arg("true").output();
    let made = made.context("this command needs the program `unshare`; install util-linux")?;
    ensure!(
        made.status.success(),
        "this command runs nodes in network namespaces, which takes root, in a container with CAP_SYS_ADMIN, and the \
         program `ip` of iproute2. A trial failed: {}",
        String::from_utf8_lossy(&made.stderr).trim()
    );
    Ok(())
}

impl Plan {
    /// Runs the cluster in its own namespace. The current program must pass the argument of its [`CLUSTER`] subcommand
    /// to [`Inside::run`].
    ///
    /// # Errors
    /// Fails if a node exits on its own or does not find the others.
    pub fn run(&self) -> Result<Measured> {
        Started::by(&mut Job::Plan(*self).command()?)?.result()
    }
}

impl Job {
    /// Returns the command that does this job in a new namespace.
    pub(super) fn command(self) -> Result<Command> {
        let program = env::current_exe().context("cannot find this program")?;
        let told = serde_json::to_string(&Inside { job: self, parent: Parent::this() })?;
        let mut command = inside();
        command.arg(program).args([CLUSTER, &told]);
        Ok(command)
    }
}

impl Started {
    pub(super) fn by(command: &mut Command) -> Result<Started> {
        Ok(Started(command.stdout(Stdio::piped()).spawn().context("cannot start the process of a cluster")?))
    }

    /// Waits for the end of the job.
    pub(super) fn result<T: DeserializeOwned>(mut self) -> Result<T> {
        let output = io::read_to_string(self.0.stdout.take().context("the cluster's process has no output")?)?;
        let status = self.0.wait()?;
        ensure!(status.success(), "the cluster's process ended with {status}");
        serde_json::from_str(&output).context("the cluster's process gave no result")
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Inside {
    /// Runs the cluster and returns its measurements as JSON.
    ///
    /// # Errors
    /// See [`Plan::run`].
    pub fn run(&self) -> Result<String> {
        self.parent.die_with()?;
        Ok(match &self.job {
            Job::Plan(plan) => serde_json::to_string(&cluster::run(plan)?)?,
            Job::Fleet(plan) => serde_json::to_string(&fleet::run(*plan)?)?,
            Job::Trial(trial, top, name) => serde_json::to_string(&trial.run(top, name)?)?,
        })
    }
}

fn inside() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-c", PREPARE]).stdin(Stdio::null());
    command
}
