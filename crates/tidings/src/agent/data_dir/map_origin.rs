//! Keeps a host that moves from bringing its shared keys into another cluster with the same id.
//!
//! After a start with new seeds, the stored keys are *unverified*, and the map withholds them. A file records that, since
//! the seeds are no longer new at the next start. Keys that the map then refuses are set aside as *foreign*, unless the
//! members show that the cluster is the same.
//!
//! An agent that has never had a peer may be the cluster's first member, so its keys are merged, with a warning.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use std::{fs, io};

use tidings_services::internal::Warning;
use tidings_tokio::{Address, Cluster, SharedMap};
use tracing::warn;

use super::map_file::{MapFile, SHARED};
use super::store::MEMBERS;
use super::{DataError, database};
use crate::agent::writer::lock;
use crate::words;

/// A copy of the members file from before the new seeds.
const UNVERIFIED: &str = "shared.sqlite.unverified";
/// A number follows, so that a second move overwrites nothing.
const FOREIGN: &str = "shared.sqlite.foreign-";

const ADVICE: &str = "To merge them into this cluster's, stop the agent, rename that file to shared.sqlite, and start it. \
                      Otherwise, remove the file and restart the agent.";

pub(super) struct MapOrigin {
    directory: PathBuf,
    /// Whether an earlier run has stored members.
    had_peers: bool,
    is_unverified: AtomicBool,
    /// The name of a file with foreign keys, and since when it is known.
    foreign: Mutex<Option<(String, Instant)>>,
}

impl MapOrigin {
    pub(super) fn read(directory: &Path) -> MapOrigin {
        let files = fs::read_dir(directory).into_iter().flatten().flatten();
        let names = files.filter_map(|file| file.file_name().into_string().ok());
        let foreign =
            names.filter(|name| name.strip_prefix(FOREIGN).is_some_and(|number| number.parse::<u64>().is_ok())).max();

        MapOrigin {
            directory: directory.to_owned(),
            had_peers: directory.join(MEMBERS).exists(),
            is_unverified: directory.join(UNVERIFIED).exists().into(),
            foreign: foreign.map(|name| (name, Instant::now())).into(),
        }
    }

    pub(super) fn is_unverified(&self) -> bool {
        self.is_unverified.load(Ordering::SeqCst)
    }

    /// Records that the stored keys, if there are any, may be another cluster's.
    pub(super) fn mark_unverified(&self) {
        if self.is_unverified() || matches!(database::exists(&self.directory.join(SHARED)), Ok(false)) {
            return;
        }

        self.is_unverified.store(true, Ordering::SeqCst);
        let path = self.directory.join(UNVERIFIED);
        let members = words::read(self.directory.join(MEMBERS)).unwrap_or_default();
        if let Err(error) = database::create_empty(&path).and_then(|()| fs::write(&path, members)) {
            warn!(%error, "cannot create {UNVERIFIED}; if this host has changed clusters, remove {SHARED} before its next start");
        }
    }

    /// Returns whether more than half of the live members were together before the seeds changed. One former peer is not
    /// enough, since hosts may move together. Names prove nothing, since clusters reuse them.
    pub(super) fn is_former_cluster(&self, cluster: &Cluster) -> bool {
        let text = words::read(self.directory.join(UNVERIFIED)).unwrap_or_default();
        let former: Vec<Address> = text.lines().filter_map(|line| line.parse().ok()).collect();

        // A cluster may change its port. On this node's host, only the port tells members apart.
        let snapshot = cluster.snapshot();
        let own_host = snapshot.self_id.gossip_advertise_addr().host();
        let is_former = |address: &Address| {
            former.iter().any(|it| it == address || (it.host() == address.host() && it.host() != own_host))
        };

        let peers =
            snapshot.live().filter(|member| member.id != snapshot.self_id && is_former(member.address())).count();
        peers > 0 && 2 * (peers + 1) > snapshot.live().count()
    }

    /// Records that the file holds the keys of the present cluster.
    pub(super) fn mark_verified(&self) -> io::Result<()> {
        let path = self.directory.join(UNVERIFIED);
        if self.is_unverified() && database::exists(&path)? {
            fs::remove_file(path)?;
            database::sync_directory(&self.directory)?;
        }
        self.is_unverified.store(false, Ordering::SeqCst);
        Ok(())
    }

    /// Copies the stored keys to a new file.
    pub(super) fn set_aside(&self, file: &MapFile) -> Result<(), DataError> {
        let mut number = 1_u64;
        while database::exists(&self.directory.join(format!("{FOREIGN}{number}")))? {
            number += 1;
        }

        let name = format!("{FOREIGN}{number}");
        file.copy_to(&std::path::absolute(self.directory.join(&name))?)?;
        database::sync_directory(&self.directory)?;

        warn!("{}. {ADVICE}", describe(&name));
        *lock(&self.foreign) = Some((name, Instant::now()));
        Ok(())
    }

    /// Warns when an agent that has only ever been alone brings keys into a cluster, where they may replace other values.
    pub(super) async fn warn_of_lone_keys(&self, cluster: &Cluster, map: &SharedMap, has_stored_keys: bool) {
        if self.had_peers || self.is_unverified() {
            return;
        }

        if !has_stored_keys {
            let first_entry = map.changes("").all_entries().next().await;
            let is_alone = cluster.snapshot().members.len() == 1;
            if first_entry.is_none() || !is_alone {
                return;
            }
        }

        let mut live = cluster.watch_live_nodes();
        while live.current().len() < 2 {
            if live.changed().await.is_none() {
                return;
            }
        }
        warn!(
            "this agent stored shared keys before it had any peer, and now merges them into the cluster's, where they \
             replace or delete older values. Unless this agent began the cluster, check 'tidings shared list'"
        );
    }

    pub(super) fn warning(&self) -> Option<Warning> {
        let (name, since) = lock(&self.foreign).clone()?;
        Some(Warning::new("shared-foreign", describe(&name), since.elapsed(), ADVICE))
    }
}

fn describe(name: &str) -> String {
    format!("the stored shared keys seem to be another cluster's, and were set aside as {name} in data_dir")
}
