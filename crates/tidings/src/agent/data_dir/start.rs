//! Opens a data directory, and makes every store follow the [`verdict`](super::verdict) on it.

use std::io::ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{fs, io};

use tidings_services::internal::keys::{
    FORMER_MODE_KEY, HOST_DRAIN_KEY, MAINTENANCE, MODE_KEY, is_drain, is_instance, parse_target,
};
use tidings_services::internal::{Warning, now_ms};
use tidings_tokio::Builder;
use tidings_tokio::internal::{Identity, Resumption, give_up_local_members, resume};
use tracing::{info, warn};

use super::key_store::LoadedKeys;
use super::keys_aside::KeysAside;
use super::keys_file::{self, Contents, KEYS, Row};
use super::lock::Lock;
use super::map_file::SHARED;
use super::map_store::{FOREIGN, LoadedMap};
use super::map_withheld::Withheld;
use super::run::{LastRun, MEMBERS, Owner, Record, Recorder, ThisRun};
use super::siblings::{self, Sibling};
use super::table::{Now, Table};
use super::verdict::{Members, SharedKeys, Verdict, judge};
use super::writer::FileWriter;
use super::{DataError, OpenError, SERVICES, database, history_file, location, messages, ownership, set_aside};
use crate::agent::Settings;
use crate::agent::monitor::is_own;
use crate::agent::start::Stored;

/// By default, a cluster forgets its dead after this time. A running agent writes its services far more often.
const ABANDONED_AFTER: Duration = Duration::from_hours(1);

/// A directory that is locked and read, and otherwise unchanged.
pub(in crate::agent) struct Opened {
    /// As the settings spell it.
    path: PathBuf,
    lock: Arc<Lock>,
    used_at: Option<SystemTime>,
    file: FileWriter,
    contents: Option<Contents>,
}

/// What the node starts with.
pub(in crate::agent) struct Loaded {
    pub(super) lock: Arc<Lock>,
    pub(super) verdict: Verdict,
    pub(super) keys: LoadedKeys,
    /// `None` if the agent has no shared keys. Their file is then not read.
    pub(super) map: Option<LoadedMap>,
    /// Whether the members of the last run are expected back.
    pub(super) expects_members: bool,
    /// It holds while the host stays drained.
    pub(super) doubted_drain: Option<Warning>,
}

fn owner(settings: &Settings) -> Owner {
    Owner { name: settings.node.name.clone(), cluster_id: settings.node.protocol.cluster_id.clone() }
}

fn refusal(settings: &Settings, path: Option<PathBuf>, source: DataError) -> OpenError {
    OpenError { path, default_of: settings.data_dir.is_none().then(|| owner(settings)), source }
}

impl Opened {
    /// Opens the directory that the settings name, or the default one.
    pub(in crate::agent) fn open(settings: &Settings) -> Result<Opened, OpenError> {
        let path = settings.data_dir.clone().map_or_else(|| location::default_for(&owner(settings)), Ok);
        let path = path.map_err(|error| refusal(settings, None, error.into()))?;
        match (ownership::foreign_file(&path), Opened::open_at(&path)) {
            (Some(cause), Err(DataError::Io(_))) => Err(refusal(settings, Some(path), DataError::OtherUser(cause))),
            (cause, opened) => {
                cause.inspect(|cause| warn!("data_dir {}: {cause}", path.display()));
                opened.map_err(|error| refusal(settings, Some(path), error))
            }
        }
    }

    fn open_at(path: &Path) -> Result<Opened, DataError> {
        let lock = Arc::new(Lock::new(path)?);
        let keys = lock.directory.join(KEYS);
        match lock.hold() {
            // A file that stays read-only would refuse every write.
            Ok(()) if keys.exists() => drop(database::connect(&keys)?),
            Ok(()) => {}
            Err(DataError::Io(error)) if matches!(error.kind(), StorageFull | QuotaExceeded) => {}
            // Errors of the disk turn a file system read-only. Without a store, the setting is more likely wrong.
            Err(DataError::Io(error)) if error.kind() == ReadOnlyFilesystem && keys.exists() => {}
            Err(error) => return Err(error),
        }

        // Reading may undo an interrupted commit.
        let used_at = siblings::last_use(&lock.directory);
        let contents = keys_file::read(&lock.directory)?;
        let file = FileWriter::new(&lock, KEYS, keys_file::TABLES)?;
        info!(path = %path.display(), "the agent keeps its state in data_dir");
        Ok(Opened { path: path.to_owned(), lock, used_at, file, contents })
    }

    /// Decides whose state this is, and loads what the node may use.
    pub(in crate::agent) fn load(self, settings: &Settings, identity: Identity) -> Result<Loaded, OpenError> {
        let Opened { path, lock, used_at, mut file, contents } = self;
        let directory = &lock.directory;
        let this = ThisRun { owner: owner(settings), identity };
        let is_first_start = contents.is_none();
        let Contents { owner, record, mut rows, set_aside } = contents.unwrap_or_else(|| {
            // Somebody may have moved only the keys away.
            let owner = history_file::owner(directory).unwrap_or_else(|| this.owner.clone());
            Contents { owner, record: Record::default(), rows: Vec::new(), set_aside: Vec::new() }
        });

        let last = LastRun::read(directory, owner, record);
        let verdict = judge(&last, &this, is_own);
        let withheld = Withheld::read(directory);
        // The files go first. Until the new record is stored, each start comes to the same verdict.
        apply_to_files(&verdict, directory, &withheld).map_err(|error| refusal(settings, Some(path), error.into()))?;

        let is_default = settings.data_dir.is_none();
        let is_related = |other: &LastRun| !judge(other, &this, is_own).is_other_cluster();
        let own_use = used_at.filter(|_| !is_first_start);
        // An agent that gets its first map has yet to see all shared keys.
        let map_use = own_use.filter(|_| !settings.node.has_shared_map || directory.join(SHARED).exists());
        let mut siblings = if is_default { siblings::read_all(directory, map_use, is_related) } else { Vec::new() };
        let mut map = settings.node.has_shared_map.then(|| LoadedMap::read(&lock, &this.owner.cluster_id, withheld));
        siblings::compare_maps(&mut siblings, map.as_mut().and_then(|map| map.file.as_mut()), map_use);
        siblings::remove_empty(&siblings);
        siblings.retain(|sibling| sibling.is_later(own_use));

        let stored = rows.clone();
        let namesake = siblings.iter().find(|sibling| sibling.owner.name == this.owner.name);
        let doubted_drain = namesake.and_then(|namesake| carry_drain_over(namesake, &mut rows));
        if let Some(former) = verdict.lapsed_host.as_ref().filter(|_| verdict.own_keys.is_none()) {
            lapse_instances(&mut rows, former);
        }
        if rows != stored || verdict.own_keys.is_some() {
            file.doubt();
        }

        let now = Now::read();
        let mut table = Table::new(rows, now);
        table.configure(settings, now);
        let mut aside = KeysAside::new(set_aside);
        if let Some(reason) = &verdict.own_keys {
            let is_kept = |row: &Row| is_host_drain(row) || (!verdict.ends_service_drains && drains(row));
            aside.add(table.take_all_but(is_kept, now), reason);
        }
        for sibling in siblings.into_iter().rev().filter(|_| is_first_start) {
            aside.add(sibling.rows.clone(), &sibling.reason());
        }
        table.in_force(now).for_each(|row| aside.note_write(&row.key, row.value.as_deref()));
        let own = Vec::from_iter(aside.iter().map(|(key, write)| write.listed(key)));
        for notice in set_aside::notices(&own, false).iter().filter(|it| it.code == "keys-set-aside") {
            warn!("{}; 'tidings status' says what to do", notice.text);
        }

        let was_abandoned = is_default && give_up_if_abandoned(directory, used_at);
        let expects_members = verdict.members == Members::Expected && !was_abandoned;
        let recorder = Recorder::new(&this.identity, now_ms(), verdict.is_unproven.then_some(last.record));
        let keys = LoadedKeys { file, owner: this.owner, recorder, table, aside };
        Ok(Loaded { lock, verdict, keys, map, expects_members, doubted_drain })
    }
}

impl Loaded {
    /// Returns the stored writes that still apply.
    pub(in crate::agent) fn own_keys(&self) -> Vec<(String, Stored)> {
        self.keys.table.restore(Now::read())
    }

    /// Gives the node its members and its shared keys.
    pub(in crate::agent) fn restore(&self, builder: Builder) -> Builder {
        let (map, seeds) = (self.map.as_ref(), self.verdict.seeds());
        let (is_withheld, is_held) = (map.is_some_and(LoadedMap::is_withheld), map.is_some_and(LoadedMap::must_hold));
        let is_written_alone = map.and_then(|map| map.file.as_ref()).is_some_and(|file| file.is_written_alone());
        let builder = resume(builder, Resumption { seeds, is_withheld, is_held, is_written_alone });
        let builder = builder.remember_members(self.lock.directory.join(MEMBERS));
        match map {
            Some(map) => builder.restore_shared_map(map.file.as_ref().map(|file| file.entries()).unwrap_or_default()),
            None => builder,
        }
    }
}

/// Carries out the parts of the verdict that concern whole files. That needs no free space, and no file has to be readable.
fn apply_to_files(verdict: &Verdict, directory: &Path, withheld: &Withheld) -> io::Result<()> {
    let shared = directory.join(SHARED);
    match verdict.shared_keys {
        SharedKeys::Kept => {}
        SharedKeys::Withheld => withheld.set(),
        SharedKeys::SetAside => {
            if database::exists(&shared)? {
                let kept = database::move_aside(&shared, FOREIGN)?;
                warn!("the seeds and the key or CA are all new, so the stored shared keys are set aside, as {kept:?}");
            }
            withheld.clear()?;
        }
    }

    if verdict.is_other_node {
        history_file::set_aside(directory)?;
        messages::set_aside(directory, "were meant for another node, or came from another cluster");
    }
    if verdict.drops_services {
        // It is only a cache, and on a read-only disk, the next start decides the same.
        let _ = fs::remove_file(directory.join(SERVICES));
    }
    if verdict.members == Members::Dropped {
        info!("data_dir is that of another node, host or cluster, so the agent drops its members and services");
        for file in fs::read_dir(directory)? {
            let file = file?;
            if file.file_name().to_str().is_some_and(|name| name.split('.').next() == Some(MEMBERS)) {
                fs::remove_file(file.path())?;
            }
        }
    }
    Ok(())
}

fn drains(row: &Row) -> bool {
    row.value.as_ref().is_some_and(|value| is_drain(&row.key, value))
}

/// Returns whether a row drains the host, or gives the reason.
fn is_host_drain(row: &Row) -> bool {
    row.key == HOST_DRAIN_KEY || (row.key == MODE_KEY && row.value.as_deref() == Some(MAINTENANCE))
}

/// Takes over the host's drain from a later run under the same name. If only this directory has one, it stays, since that run
/// may never have known of it, and the returned notice says so.
fn carry_drain_over(namesake: &Sibling, rows: &mut Vec<Row>) -> Option<Warning> {
    let is_drained = |rows: &[Row]| rows.iter().any(|row| row.key == MODE_KEY && drains(row));
    match (is_drained(&namesake.rows), is_drained(rows)) {
        (true, false) => {
            info!("this host stays drained, as {}", namesake.reason());
            rows.retain(|row| row.key != HOST_DRAIN_KEY);
            // The undrain brings back the mode that the drain replaces.
            for row in rows.iter_mut().filter(|row| row.key == MODE_KEY && row.value.is_some()) {
                (row.key, row.setting) = (FORMER_MODE_KEY.to_owned(), None);
            }
            rows.extend(namesake.rows.iter().filter(|row| is_host_drain(row)).cloned());
            None
        }
        (false, true) => {
            let text = format!("this host is drained, but was not in its later state, {}", namesake.reason());
            Some(Warning::new("keys-left-behind", text, None, "to end the drain, run:\ntidings undrain"))
        }
        _ => None,
    }
}

/// Ends the lifetimes of the instances at an address that may now be a neighbour's.
fn lapse_instances(rows: &mut [Row], former_host: &str) {
    for row in rows {
        let Some(value) = row.value.as_ref().filter(|value| is_instance(&row.key, value)) else { continue };
        if parse_target(value).is_ok_and(|address| address.host().eq_ignore_ascii_case(former_host)) {
            warn!(
                key = row.key,
                value, "this host is no longer {former_host}, so the instance has lapsed; set its key again"
            );
            row.expires_ms = Some(row.written_ms);
        }
    }
}

/// Stops expecting the members of a cluster that ran on this machine alone, and long ago, such as yesterday's experiment.
/// Members on other hosts stay expected, since they may be behind a cut. Returns whether it has given them up.
fn give_up_if_abandoned(directory: &Path, used_at: Option<SystemTime>) -> bool {
    used_at.and_then(|at| at.elapsed().ok()) > Some(ABANDONED_AFTER)
        && give_up_local_members(&directory.join(MEMBERS))
            .inspect_err(|error| warn!(%error, "cannot give up the members of the last run"))
            .unwrap_or(false)
}
