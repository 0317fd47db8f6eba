//! The other default directories that share this agent's name or cluster id.
//!
//! A new name or id means a new directory, so an earlier run of this agent may have left its state in one of them. But each may
//! as well belong to another agent of this machine that is merely stopped. So none is ever renamed or adopted.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fs, io};

use tidings_tokio::SharedEntry;
use tidings_tokio::internal::shown_path;
use tracing::{info, warn};

use super::history_file::HISTORY;
use super::keys_file::{self, KEYS, Row};
use super::lock::{LOCK, Lock, is_in_use};
use super::map_file::{self, MapFile, SHARED, Section};
use super::map_withheld::UNVERIFIED;
use super::run::{LastRun, MEMBERS, Owner};
use super::set_aside::Reason;
use super::table::{Now, Table};
use super::{DataError, SERVICES, database, location};

/// A directory that holds nothing of value is removed after it has been unused for this long.
const REMOVED_AFTER: Duration = Duration::from_hours(7 * 24);

/// A directory that no agent has locked, and that is not another cluster's.
pub(super) struct Sibling {
    path: PathBuf,
    pub(super) owner: Owner,
    used_at: SystemTime,
    began: SystemTime,
    /// The own keys and drains that are in force there.
    pub(super) rows: Vec<Row>,
    /// Whether it has stored anything that exists only there.
    is_needed: bool,
}

impl Sibling {
    pub(super) fn reason(&self) -> Reason {
        let Owner { name, cluster_id } = self.owner.clone();
        Reason::OtherDirectory { path: shown_path(&self.path).to_string(), name, cluster_id }
    }

    /// Returns whether its last run began after this agent's had ended. Runs that overlap are those of two agents.
    pub(super) fn is_later(&self, own_use: Option<SystemTime>) -> bool {
        Some(self.began) > own_use
    }

    fn is_old(&self) -> bool {
        is_old(self.used_at)
    }
}

fn is_old(used_at: SystemTime) -> bool {
    used_at.elapsed().is_ok_and(|idle| idle > REMOVED_AFTER)
}

/// Returns when a file in the directory last changed. A start that fails touches only the lock.
pub(super) fn last_use(directory: &Path) -> Option<SystemTime> {
    let files = fs::read_dir(directory).ok()?.flatten().filter(|file| file.file_name() != LOCK);
    files.filter_map(|file| file.metadata().ok()?.modified().ok()).max()
}

/// Reads the siblings of the directory `own` that are old or were used after `own_use`, the latest first.
pub(super) fn read_all(own: &Path, own_use: Option<SystemTime>, is_related: impl Fn(&LastRun) -> bool) -> Vec<Sibling> {
    let read = |path: PathBuf| {
        let used_at = last_use(&path)?;
        if (Some(used_at) <= own_use && !is_old(used_at)) || is_in_use(&path) {
            return None;
        }
        let contents = keys_file::read(&path)
            .inspect_err(|error| warn!("cannot look into {}: {error}", shown_path(&path)))
            .ok()??;

        let began = contents.record.began_ms.map_or(used_at, |ms| used_at.min(UNIX_EPOCH + Duration::from_millis(ms)));
        let last = LastRun::read(&path, contents.owner, contents.record);
        let now = Now::read();
        let rows = Vec::from_iter(Table::new(contents.rows, now).in_force(now).cloned());
        let is_needed = !rows.is_empty() || !contents.set_aside.is_empty();
        is_related(&last).then_some(Sibling { path, owner: last.owner, used_at, began, rows, is_needed })
    };

    let mut siblings = Vec::from_iter(location::beside(own).into_iter().filter_map(read));
    siblings.sort_by_key(|sibling| std::cmp::Reverse(sibling.used_at));
    siblings
}

/// Sets aside in `own` the shared writes of later siblings that it lacks, and notes which siblings have any.
pub(super) fn compare_maps(siblings: &mut [Sibling], own: Option<&mut MapFile>, own_use: Option<SystemTime>) {
    // The latest write of each key, with its cluster id, and the sibling that has to supply it.
    let mut latest: BTreeMap<Arc<str>, (SharedEntry, String, Option<Reason>)> = BTreeMap::new();
    for own in own.iter() {
        latest
            .extend(own.entries().into_iter().map(|it| (Arc::clone(&it.key), (it, own.cluster_id().to_owned(), None))));
    }

    for sibling in siblings.iter_mut().filter(|it| it.is_old() || (it.is_later(own_use) && own.is_some())) {
        let id = &sibling.owner.cluster_id;
        let read = map_file::read(&sibling.path.join(SHARED), id);
        let (rows, trouble) = read.unwrap_or_else(|error| (Default::default(), Some(error.to_string())));
        if let Some(trouble) = &trouble {
            warn!(
                "{} may have shared keys of this agent, but cannot be read whole: {trouble}",
                shown_path(&sibling.path)
            );
        }
        // What it has only copied from other directories is still there.
        let is_copy = |section: &Section| matches!(section, Section::Aside(why) if matches!(**why, Reason::OtherDirectory { .. }));
        sibling.is_needed |=
            trouble.is_some() || rows.keys().any(|(section, _)| *section != Section::Map && !is_copy(section));

        for entry in map_file::entries(&rows) {
            let known = latest.get(&entry.key);
            let is_later = known.is_none_or(|(known, ..)| known.stamp < entry.stamp);
            let is_covered = known.is_some_and(|(known, known_id, _)| *known == entry || (known_id == id && !is_later));
            let ends_value = is_later && known.is_some_and(|(known, ..)| known.value.is_some());
            sibling.is_needed |= !is_covered && (entry.value.is_some() || ends_value);
            if is_later && sibling.is_later(own_use) {
                latest.insert(Arc::clone(&entry.key), (entry, id.clone(), Some(sibling.reason())));
            }
        }
    }

    let Some(own) = own else { return };
    for (entry, _, reason) in latest.into_values() {
        reason.inspect(|reason| own.set_aside(reason, vec![entry]));
    }
}

/// Removes the siblings that have long been unused, and hold neither keys nor a file that this agent does not know.
pub(super) fn remove_empty(siblings: &[Sibling]) {
    for Sibling { path, .. } in siblings.iter().filter(|it| it.is_old() && !it.is_needed && !it.path.is_symlink()) {
        let remove = || -> Result<bool, DataError> {
            let lock = Lock::new(path)?;
            lock.hold()?;
            let names: Vec<_> = fs::read_dir(path)?.map(|file| Ok(file?.file_name())).collect::<io::Result<_>>()?;
            // Its agent may have run since it was read.
            let is_empty = names.iter().all(|name| name.to_str().is_some_and(is_dispensable))
                && last_use(path).is_some_and(is_old);
            if is_empty {
                fs::remove_dir_all(path)?;
                // This fails while the cluster has other directories.
                let _ = path.parent().map(fs::remove_dir);
            }
            Ok(is_empty)
        };
        match remove() {
            Ok(true) => info!("removed {}, which was unused for a week and held no keys", shown_path(path)),
            Ok(false) => {}
            Err(error) => warn!("cannot remove the unused directory {}: {error}", shown_path(path)),
        }
    }
}

fn is_dispensable(name: &str) -> bool {
    let name = name.strip_suffix(database::JOURNAL).or(name.strip_suffix(".new")).unwrap_or(name);
    [LOCK, KEYS, SHARED, UNVERIFIED, HISTORY, SERVICES].contains(&name) || name.split('.').next() == Some(MEMBERS)
}
