//! What a starting agent makes of the state that another node, or a long-gone cluster, has left behind.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use tidings_services::internal::Warning;
use tidings_tokio::internal::give_up_local_members;
use tracing::{info, warn};

use super::database;
use super::history_file::HISTORY;
use super::store::{self, KEYS, MEMBERS, Owner, SERVICES, Store};
use super::table::{Now, Table};

/// By default, a cluster forgets its dead after this time. A running agent writes its services far more often.
const ABANDONED_AFTER: Duration = Duration::from_hours(1);

/// Removes the members and services if they are another node's. Otherwise a backup that is tried out under another name
/// would join its original's cluster, and send requests to that cluster's instances.
pub(super) fn take_over(directory: &Path, store: &Store, owner: &Owner) -> io::Result<()> {
    // The advice for a copy with keys is to move their file away.
    let has_keys = database::exists(&directory.join(KEYS))?;
    let former = if has_keys { store.other_owner().cloned() } else { owner_of_history(directory) };
    let Some(other) = former.filter(|former| former != owner) else { return Ok(()) };

    info!(other.name, other.cluster_id, "this node takes over the data_dir of another, without its members");
    for name in [MEMBERS, SERVICES] {
        if database::exists(&directory.join(name))? {
            fs::remove_file(directory.join(name))?;
        }
    }
    Ok(())
}

fn owner_of_history(directory: &Path) -> Option<Owner> {
    let path = std::path::absolute(directory).ok()?.join(HISTORY);
    database::set_foreign_journal_aside(&path).ok()?;
    Owner::read(&database::connect_to_read(&path).ok()?).ok()
}

/// Returns a notice if this name has keys or drains in one of these directories. They are not carried over, since the two
/// clusters may have nothing in common but the name.
pub(super) fn keys_left_behind(directories: &[PathBuf]) -> Option<Warning> {
    const ADVICE: &str = "if only the cluster_id has changed, set them again, or stop this agent and copy that file into \
                          its data_dir. A restart ends this notice";

    let now = Now::read();
    let text = directories.iter().find_map(|directory| {
        let (Owner { cluster_id, .. }, rows) = store::read_as_guest(directory).ok()?;
        let file = directory.join(KEYS);
        Table::new(rows, now).has_keys(now).then(|| {
            format!(
                "this agent's keys and drains under the cluster_id {cluster_id:?} do not apply; they are in {file:?}"
            )
        })
    })?;
    warn!("{text}; {ADVICE}");
    Some(Warning::new("keys-left-behind", text, None, ADVICE))
}

/// Returns for how long no file in the directory has changed.
pub(super) fn idle_for(directory: &Path) -> Option<Duration> {
    let files = fs::read_dir(directory).ok()?.flatten();
    files.filter_map(|file| file.metadata().ok()?.modified().ok()).max()?.elapsed().ok()
}

/// Stops expecting the members of a cluster that ran on this machine alone, and long ago, such as yesterday's experiment.
/// Members on other hosts stay expected, since they may be behind a cut. Returns whether it has given them up.
pub(super) fn give_up_if_abandoned(directory: &Path, idle_for: Option<Duration>) -> bool {
    idle_for > Some(ABANDONED_AFTER)
        && give_up_local_members(&directory.join(MEMBERS))
            .inspect_err(|error| warn!(%error, "cannot give up the members of the last run"))
            .unwrap_or(false)
}
