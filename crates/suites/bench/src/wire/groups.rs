//! The control groups of clusters that run side by side.
//!
//! All are below one group of the highest weight, so other work on the machine hardly delays the nodes. A process of
//! its own, the janitor, removes the groups once this process has ended, even if it was killed.

use std::path::PathBuf;
use std::process::{self, Child, Command, Stdio};
use std::{env, fs, io};

use anyhow::{Context as _, Result, ensure};
use tidings_harness::CpuGroup;

use super::namespace::{Job, Started, check_machine};
use super::trial::{CLOCK, FREE, Record, STARVED, Trial};

/// The command that runs [`clean_up`], with a name.
pub const JANITOR: &str = "wire-janitor";
/// The name of the topmost group begins with this, and ends with the id of the process.
const PREFIX: &str = "tidings-bench-";

/// Dropping this removes the groups, and the files of their clusters.
#[derive(Debug)]
pub(super) struct Groups {
    name: String,
    top: CpuGroup,
    janitor: Child,
}

/// A trial that runs.
#[derive(Debug)]
pub(super) struct Ongoing {
    name: String,
    process: Started,
    /// The group of its starved nodes. It has no quota at first.
    pub(super) starved: CpuGroup,
}

impl Groups {
    pub(super) fn new() -> Result<Groups> {
        check_machine()?;
        let (root, name) = (CpuGroup::root()?, format!("{PREFIX}{}", process::id()));
        let mut janitor = Command::new(env::current_exe()?);
        janitor.args([JANITOR, &name]).stdin(Stdio::piped()).stdout(Stdio::null());
        // Ctrl-C goes to a whole process group.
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
        // This closes its standard input first.
        let _ = self.janitor.wait();
    }
}

/// Waits for the end of standard input, and then removes the control groups and files of this name.
///
/// # Errors
/// Returns an error if something cannot be removed.
pub fn clean_up(name: &str) -> Result<()> {
    let is_ours = name.strip_prefix(PREFIX).is_some_and(|process| process.parse::<u32>().is_ok());
    ensure!(is_ours, "this is no command for users; see `quota`");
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
