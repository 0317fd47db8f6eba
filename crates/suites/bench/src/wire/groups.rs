//! The control groups of clusters that run side by side.
//!
//! All are below one group of the highest weight, so other work on the machine hardly delays the nodes. A separate
//! process, the janitor, removes the groups once this process has ended, even if it was killed.

use std::path::PathBuf;
use std::process::{self, Child, Command, Stdio};
use std::{env, fs, io};

use anyhow::{Context as _, Result, ensure};
use tidings_harness::CpuGroup;

use super::namespace::{Job, Started, check_machine};
use super::trial::{CLOCK, FREE, Record, STARVED, Trial};

/// The hidden subcommand that runs [`clean_up`] with its argument.
pub const JANITOR: &str = "wire-janitor";
/// The name prefix of the top-level control group. The process id follows.
const PREFIX: &str = "tidings-bench-";

/// The control groups of one run. Dropping this removes them and their clusters' files.
#[derive(Debug)]
pub(super) struct Groups {
    name: String,
    top: CpuGroup,
    janitor: Child,
}

/// A running trial.
#[derive(Debug)]
pub(super) struct Ongoing {
    name: String,
    process: Started,
    /// The control group of the trial's starved nodes, initially without a quota.
    pub(super) starved: CpuGroup,
}

impl Groups {
    pub(super) fn new() -> Result<Groups> {
        check_machine()?;
        let (root, name) = (CpuGroup::root()?, format!("{PREFIX}{}", process::id()));
        let mut janitor = Command::new(env::current_exe()?);
        janitor.args([JANITOR, &name]).stdin(Stdio::piped()).stdout(Stdio::null());
        // Give the janitor its own process group, so that Ctrl-C does not kill it.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut janitor, 0);
        let groups = Groups { top: root.child(&name), janitor: janitor.spawn()?, name };
        root.create(&groups.name)?.favour()?;
        groups.top.create(CLOCK)?.add(process::id())?;
        let folder = folder(&groups.name);
        fs::create_dir(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        Ok(groups)
    }

    /// Starts a trial in a group and a network namespace of its own.
    pub(super) fn start(&self, name: &str, trial: Trial) -> Result<Ongoing> {
        let group = self.top.create(name)?;
        group.create(FREE)?;
        let starved = group.create(STARVED)?;
        let mut command = Job::Trial(trial, self.name.clone(), name.to_owned()).command()?;
        let process = Started::by(command.env("TMPDIR", folder(&self.name)))?;
        Ok(Ongoing { name: name.to_owned(), process, starved })
    }
}

impl Ongoing {
    /// Waits for the end of the trial.
    pub(super) fn record(self) -> Result<Record> {
        self.process.result().with_context(|| format!("the cluster {} failed", self.name))
    }
}

impl Drop for Groups {
    fn drop(&mut self) {
        // `wait` first closes the janitor's standard input, which starts the clean-up.
        let _ = self.janitor.wait();
    }
}

/// Waits for the end of standard input, and then removes the control groups and files of this name.
///
/// # Errors
/// Returns an error if something cannot be removed.
pub fn clean_up(name: &str) -> Result<()> {
    let is_ours = name.strip_prefix(PREFIX).is_some_and(|process| process.parse::<u32>().is_ok());
    ensure!(is_ours, "this command is internal; use `quota`");
    io::copy(&mut io::stdin(), &mut io::sink())?;
    let removed = CpuGroup::root()?.child(name).remove();
    match fs::remove_dir_all(folder(name)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error).context("cannot remove the files of a run"),
        _ => removed,
    }
}

fn folder(name: &str) -> PathBuf {
    env::temp_dir().join(name)
}
