//! Remembers that the stored shared keys are *withheld*: they may be another cluster's, so they enter the map only once the
//! cluster's own keys or members show that they belong there.
//!
//! A file records that, since the seeds or the name are no longer new at the next start.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use tidings_tokio::{Address, Cluster};
use tracing::warn;

use super::database;
use super::map_file::SHARED;
use super::run::MEMBERS;
use crate::words;

/// A copy of the members file from when the keys were withheld.
pub(super) const UNVERIFIED: &str = "shared.sqlite.unverified";

pub(super) struct Withheld {
    path: PathBuf,
    is_set: AtomicBool,
}

impl Withheld {
    pub(super) fn read(directory: &Path) -> Withheld {
        let path = directory.join(UNVERIFIED);
        Withheld { is_set: path.exists().into(), path }
    }

    pub(super) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::SeqCst)
    }

    /// Withholds the stored keys, if there are any.
    pub(super) fn set(&self) {
        if self.is_set() || matches!(database::exists(&self.path.with_file_name(SHARED)), Ok(false)) {
            return;
        }

        self.is_set.store(true, Ordering::SeqCst);
        let members = words::read(self.path.with_file_name(MEMBERS)).unwrap_or_default();
        if let Err(error) = database::create_empty(&self.path).and_then(|()| fs::write(&self.path, members)) {
            warn!(%error, "cannot create {UNVERIFIED}; if this host has changed clusters, remove {SHARED} before its next start");
        }
    }

    /// Records that the file holds no keys but those of the present cluster, and those that are set aside.
    pub(super) fn clear(&self) -> io::Result<()> {
        if self.is_set() && database::exists(&self.path)? {
            fs::remove_file(&self.path)?;
            self.path.parent().map_or(Ok(()), database::sync_directory)?;
        }
        self.is_set.store(false, Ordering::SeqCst);
        Ok(())
    }

    /// Returns whether more than half of the live members were together before. One former peer is not enough, since hosts
    /// may move together. Names prove nothing, since clusters reuse them.
    pub(super) fn is_former_cluster(&self, cluster: &Cluster) -> bool {
        let text = words::read(&self.path).unwrap_or_default();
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
}
