//! Stores members' addresses in a file, so that a node whose seeds are all gone can find its cluster again.

mod file;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_lite::future::or;
use tidings_core::Address;
use tracing::{info, warn};

use crate::cluster::join::join_one_of;
use crate::cluster::live;
use crate::node::Shared;
use crate::runtime::Runtime;
use crate::runtime::blocking::blocking;
use crate::runtime::deadline::within;
use crate::text::shown_path;

/// The maximum number of addresses in the file.
const MOST_REMEMBERED: usize = 128;
/// The number of gossip rounds between two checks of the live members. The constants below call a check a look.
const ROUNDS_A_LOOK: u32 = 3;
/// The lower bound on the gossip interval from which the time between checks is computed.
const SHORTEST_ROUND: Duration = Duration::from_millis(10);
/// The minimum number of checks between two writes of the file: half a minute by default.
const LOOKS_A_WRITE: u32 = 10;
/// The number of consecutive checks without a live peer before remembered members are dialled, so that seeds go first.
const LOOKS_FOR_SEEDS: u32 = 2;
/// The number of remembered members to dial in one check.
const DIALS_A_LOOK: usize = 3;
/// The maximum pause between dials, in checks. The pause doubles each time all remembered members have been dialled.
const LONGEST_PAUSE: u32 = 64;

/// The file, its contents, and the state of the search for other members.
pub(crate) struct Remembered {
    path: PathBuf,
    addresses: Vec<Address>,
    looks_since_write: u32,
    looks_alone: u32,
    next: usize,
    pause: u32,
}

/// Keeps the file up to date. While no other member is live, it dials the remembered ones. It runs until the node
/// stops.
pub(crate) async fn remember<R: Runtime>(shared: Arc<Shared>, mut remembered: Remembered) {
    let round = shared.read(|node, _| node.config().gossip_interval).max(SHORTEST_ROUND);
    let interval = round * ROUNDS_A_LOOK;
    if remembered.has_members() {
        or(shared.stopping.wait(), remembered.rejoin::<R>(&shared, round)).await;
    }
    loop {
        let is_last = within::<R, _>(interval, shared.stopping.wait()).await.is_some();
        remembered.look::<R>(&shared, is_last).await;
        if is_last {
            return;
        }
    }
}

impl Remembered {
    pub(crate) async fn read<R: Runtime>(path: PathBuf) -> Remembered {
        let from = path.clone();
        let addresses = blocking::<R, _>(move || file::read(&from)).await.unwrap_or_else(|error| {
            warn!(path = %shown_path(&path), %error, "cannot load remembered members; the node uses only its seeds");
            Vec::new()
        });
        Remembered { path, addresses, looks_since_write: LOOKS_A_WRITE, looks_alone: 0, next: 0, pause: 1 }
    }

    pub(crate) fn has_members(&self) -> bool {
        !self.addresses.is_empty()
    }

    /// Dials the remembered members at the start, until one answers. Other seeds than this node get one round first.
    async fn rejoin<R: Runtime>(&self, shared: &Shared, round: Duration) {
        if !shared.read(|node, _| shared.is_sole_seed(node)) {
            R::sleep(round).await;
        }
        if !shared.read(|node, _| node.is_synced()) && join_one_of(shared, Ok(self.addresses.clone())).await.is_err() {
            shared.expect_members(false);
        }
    }

    async fn look<R: Runtime>(&mut self, shared: &Shared, is_last: bool) {
        let live = live_addresses(shared);
        self.looks_since_write = self.looks_since_write.saturating_add(1);
        if live.is_empty() {
            // Leave the file unchanged, because its addresses are needed to find the cluster again.
            self.looks_alone = self.looks_alone.saturating_add(1);
            if !is_last {
                shared.expect_members(false);
                self.search(shared);
            }
            return;
        }
        self.looks_alone = 0;
        self.pause = 1;
        if live != self.addresses && (is_last || self.looks_since_write >= LOOKS_A_WRITE) {
            self.looks_since_write = 0;
            self.write::<R>(live).await;
        }
    }

    /// Dials the next few remembered members, unless the search is pausing.
    fn search(&mut self, shared: &Shared) {
        let looks = self.looks_alone.saturating_sub(LOOKS_FOR_SEEDS);
        if self.addresses.is_empty() || looks == 0 || !looks.is_multiple_of(self.pause) {
            return;
        }
        if looks == 1 {
            info!(path = %self.path.display(), members = self.addresses.len(), "no other member is live; dialling remembered members");
        }
        for _ in 0..DIALS_A_LOOK.min(self.addresses.len()) {
            // A stored address earns no trust: the peer that answers is authenticated like any other.
            let _ = shared.dial(&self.addresses[self.next]);
            self.next = (self.next + 1) % self.addresses.len();
            if self.next == 0 {
                self.pause = (self.pause * 2).min(LONGEST_PAUSE);
            }
        }
    }

    async fn write<R: Runtime>(&mut self, addresses: Vec<Address>) {
        let path = self.path.clone();
        let text = file::text_of(&addresses);
        match blocking::<R, _>(move || file::replace(&path, &text)).await {
            Ok(()) => {
                self.addresses = addresses;
                self.next = 0;
            }
            Err(error) => warn!(path = %shown_path(&self.path), %error, "cannot store members; the node continues"),
        }
    }
}

/// Returns the addresses of live peers. If there are too many, takes those that follow this node by name, so that each
/// node remembers different ones.
fn live_addresses(shared: &Shared) -> Vec<Address> {
    let snapshot = shared.read(|node, now| node.snapshot(now));
    let others: Vec<_> = live(&snapshot).filter(|member| member.id != snapshot.self_id).collect();
    let begin = others.partition_point(|member| member.id < snapshot.self_id);
    let (before, after) = others.split_at(begin);
    let mut addresses: Vec<Address> = after
        .iter()
        .chain(before)
        .take(MOST_REMEMBERED)
        .map(|member| member.id.gossip_advertise_addr().clone())
        .collect();
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}
