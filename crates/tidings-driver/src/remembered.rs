//! Stores members' addresses in a file, so that a node whose seeds are all gone can find its cluster again.

mod file;
mod hosts;
mod last;
pub(crate) mod origin;

use std::collections::BTreeSet;
use std::hash::RandomState;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use futures_lite::future::or;
use indexmap::IndexSet;
use tidings_core::internal::{RememberedMember, compact, is_loopback};
use tidings_core::{Address, ForgetError, Liveness, Member, Node, NodeId, Outcome, Snapshot};
use tracing::{info, warn};

use self::hosts::Hosts;
use self::last::LastKnown;
use self::origin::{Origin, Seeds};
use crate::exchange::join::dial_all;
use crate::files::replace_file;
use crate::group::task::Groups;
use crate::node::Shared;
use crate::node::live::live;
use crate::node::seeds::SeedState;
use crate::runtime::Runtime;
use crate::runtime::blocking::blocking;
use crate::runtime::deadline::within;
use crate::text::shown_path;

/// The maximum number of addresses in the file.
const MAX_REMEMBERED: usize = 128;
/// How many of these may belong to members that are not live, and may be behind a partition.
const MAX_UNREACHABLE: usize = 32;
/// How long a starting node waits for silent members: as long as the core waits for a dead owner of key-values.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of gossip rounds for which only the seeds are dialled, if they may be those of another cluster.
const ROUNDS_FOR_NEW_SEEDS: u32 = 60;
/// The number of gossip rounds between two checks of the members.
const ROUNDS_PER_CHECK: u32 = 3;
/// The lower bound on the gossip interval from which the time between checks is computed.
const MIN_ROUND: Duration = Duration::from_millis(10);
/// The minimum number of checks between two writes of the file: half a minute by default.
const CHECKS_PER_WRITE: u32 = 10;
/// The number of checks before a search dials remembered members, so that seeds go first.
const CHECKS_FOR_SEEDS: u32 = 2;
/// The number of remembered members to dial in one check.
const DIALS_PER_CHECK: usize = 3;
/// The maximum pause between dials, in checks. The pause doubles each time all remembered members have been dialled.
const MAX_PAUSE_CHECKS: u32 = 64;
/// The most dead members whose ids are stored.
const MAX_DEAD: usize = 512;

/// The contents of the members file, and of the files beside it.
#[derive(Clone, PartialEq)]
pub(crate) struct StoredMembers {
    path: PathBuf,
    addresses: Vec<Address>,
    last: LastKnown,
    origin: Option<Origin>,
    hosts: Hosts,
}

impl StoredMembers {
    pub(crate) async fn read<R: Runtime>(path: PathBuf) -> StoredMembers {
        let from = path.clone();
        let read = move || Ok((file::read(&from)?, LastKnown::read(&from), Origin::read(&from), Hosts::read(&from)));
        let (addresses, last, origin, hosts) = blocking::<R, _>(read).await.unwrap_or_else(|error| {
            warn!(
                path = %shown_path(&path),
                %error,
                "cannot load remembered members; the node uses only its seeds"
            );
            Default::default()
        });
        StoredMembers { path, addresses, last, origin, hosts }
    }

    /// Writes the files in which `new` differs.
    async fn replace<R: Runtime>(&mut self, new: StoredMembers) {
        let old = self.clone();
        let write = move || {
            // The members come first, so that a crash never attributes the old ones to new seeds.
            if new.addresses != old.addresses {
                replace_file(&new.path, file::text_of(&new.addresses))?;
            }
            if let Some(origin) = &new.origin
                && new.origin != old.origin
            {
                origin.write(&new.path)?;
            }
            if new.last != old.last {
                new.last.write(&new.path)?;
            }
            if new.hosts != old.hosts {
                new.hosts.write(&new.path)?;
            }
            Ok(new)
        };

        match blocking::<R, _>(write).await {
            Ok(new) => *self = new,
            Err(error) => warn!(
                path = %shown_path(&self.path),
                %error,
                "cannot store members; the node continues"
            ),
        }
    }
}

/// Makes the node that next starts with the members file at `path` dial them, but not expect them, if they were all on
/// loopback. Returns whether they were.
///
/// # Errors
///
/// Returns an error if the files cannot be read or written.
pub fn give_up_local_members(path: &Path) -> io::Result<bool> {
    let addresses = file::read(path)?;
    let are_local = !addresses.is_empty() && addresses.iter().all(is_loopback);
    if are_local {
        LastKnown::all_gone(addresses).write(path)?;
    }
    Ok(are_local)
}

/// A running node's stored members, and its search for them.
pub(crate) struct Remembered {
    stored: StoredMembers,
    /// This run, as it started.
    start: Origin,
    seeds: Seeds,
    /// The addresses from the previous run at which this one has met no member yet.
    unmet: Vec<Address>,
    /// Whether the core knows the stored members. It is not told of those that may be another cluster's.
    is_in_core: bool,
    /// What the last check found, which may not be stored yet.
    last: LastKnown,
    /// The stored addresses whose members this run has seen leave. Their hosts may have joined another cluster.
    departed: IndexSet<Address, RandomState>,
    /// The members that groups held at the last check at which a holding group existed. Programs often drop their
    /// groups before the last write, which would then store those members as dead.
    held: BTreeSet<NodeId>,
    started: Instant,
    checks_since_write: u32,
    was_alone: bool,
    search: Search,
}

/// Keeps the file up to date, and dials the remembered members that the seeds do not lead to. Runs until the node stops.
pub(crate) async fn remember<R: Runtime>(shared: Arc<Shared>, groups: Arc<Groups>, mut remembered: Remembered) {
    let round = shared.read(|node, _| node.config().gossip_interval).max(MIN_ROUND);
    if remembered.has_members() {
        remembered.stored.hosts.restore(&shared.names, &remembered.stored.addresses);
        or(shared.lifecycle.stopping.wait(), remembered.rejoin::<R>(&shared, round)).await;
    } else if remembered.stored.origin.is_none() && remembered.start.began_seedless {
        // The node is a cluster of its own, so any seeds of its next start are new, even if it never has a peer.
        let new = StoredMembers { origin: Some(remembered.start.clone()), ..remembered.stored.clone() };
        remembered.stored.replace::<R>(new).await;
    }

    loop {
        let is_last = within::<R, _>(round * ROUNDS_PER_CHECK, shared.lifecycle.stopping.wait()).await.is_some();
        remembered.check::<R>(&shared, &groups, is_last).await;
        if is_last {
            return;
        }
    }
}

impl Remembered {
    /// `seed_port` is the port of the seeds that name none. The agent has `judged` the seeds itself.
    pub(crate) fn new<R: Runtime>(
        stored: StoredMembers,
        node: &Node,
        seed_port: Option<u16>,
        judged: Option<Seeds>,
    ) -> Remembered {
        let start = Origin::new(node.id().gossip_advertise_addr(), node.seeds());
        let compare = |origin: &Origin| origin.compare(&start, &stored.addresses, seed_port);
        let seeds = judged.or_else(|| stored.origin.as_ref().map(compare)).unwrap_or(Seeds::Familiar);
        let mut remembered = Remembered {
            last: stored.last.clone(),
            stored,
            start,
            seeds,
            unmet: Vec::new(),
            is_in_core: false,
            departed: IndexSet::default(),
            held: BTreeSet::new(),
            started: R::now(),
            checks_since_write: CHECKS_PER_WRITE,
            was_alone: true,
            search: Search::new(),
        };

        let has_left = remembered.stored.origin.as_ref().is_some_and(|origin| origin.has_left);
        match seeds {
            Seeds::Familiar => remembered.unmet = remembered.stored.addresses.clone(),
            Seeds::New if has_left => {
                info!("the node has left and now has other seeds, so it ignores its remembered members");
                remembered.stored.addresses.clear();
            }
            Seeds::New => {}
            Seeds::Removed => {
                info!("the node no longer has seeds, so it ignores its remembered members");
                remembered.stored.addresses.clear();
            }
        }
        remembered
    }

    /// Tells a node that has just been created whom to expect.
    pub(crate) fn tell<R: Runtime>(&mut self, node: &mut Node, now: tidings_core::Instant) {
        let StoredMembers { addresses, last, .. } = &self.stored;
        self.is_in_core = !self.has_new_seeds();
        if self.is_in_core && self.has_members() {
            node.remember(now, last.expected(addresses, unix_seconds::<R>()));
        }
    }

    /// Returns the addresses of the members that groups wait for at first.
    pub(crate) fn awaited(&self) -> Vec<Address> {
        let StoredMembers { addresses, last, .. } = &self.stored;
        addresses.iter().filter(|address| !last.unawaited.contains(address)).cloned().collect()
    }

    pub(crate) fn has_members(&self) -> bool {
        !self.stored.addresses.is_empty()
    }

    /// Returns whether the seeds suggest that the node is no longer in the cluster of its last run.
    fn has_new_seeds(&self) -> bool {
        self.seeds != Seeds::Familiar
    }

    /// Gives the seeds a head start, and then asks the remembered members.
    async fn rejoin<R: Runtime>(&self, shared: &Shared, round: Duration) {
        let has_new_seeds = self.has_new_seeds();
        for _ in 0..if has_new_seeds { ROUNDS_FOR_NEW_SEEDS } else { 1 } {
            if shared.read(|node, _| shared.is_sole_seed(node)) {
                break;
            }
            R::sleep(round).await;
            if has_new_seeds && shared.read(|node, _| node.live_nodes().len() > 1) {
                return;
            }
        }

        // Those who have left may be back, but are not worth more than a moment.
        let timeout = if self.sought_at_start(shared).is_empty() { round } else { REJOIN_TIMEOUT };
        if within::<R, _>(timeout, self.reach_cluster::<R>(shared, round)).await != Some(true) {
            shared.expect_members(false);
        }
    }

    /// Dials all remembered members until one answers or this node is synced. Returns `false` once all are known to be
    /// gone. Silence does not show that, since this host's network may be late.
    async fn reach_cluster<R: Runtime>(&self, shared: &Shared, round: Duration) -> bool {
        use Outcome::{KeyRefused, Refused, Rejected, Skipped, TlsRefused};

        while !shared.read(|node, _| node.is_synced()) {
            let Err(failed) = dial_all(shared, self.stored.addresses.clone()).await else { break };
            let sought = self.sought_at_start(shared);
            let mut failed = failed.iter().filter(|dial| sought.contains(&dial.address));
            if failed.all(|dial| matches!(dial.outcome, Refused | KeyRefused | TlsRefused | Rejected | Skipped)) {
                return false;
            }
            R::sleep(round).await;
        }
        true
    }

    /// Returns the addresses of the members that have neither left nor been forgotten.
    fn sought_at_start(&self, shared: &Shared) -> Vec<Address> {
        if !self.is_in_core {
            return self.stored.addresses.clone();
        }
        members_to_remember(shared).into_iter().map(|member| member.address).collect()
    }

    async fn check<R: Runtime>(&mut self, shared: &Shared, groups: &Groups, is_last: bool) {
        let snapshot = shared.read(|node, now| node.snapshot(now));
        let is_alone = live(&snapshot).all(|member| member.id == snapshot.self_id);
        let uptime = R::now().saturating_duration_since(self.started);
        self.update_unmet(shared, &snapshot, uptime);
        self.update_departed(&snapshot);
        if let Some(held) = groups.held() {
            self.held = held;
        }

        if std::mem::replace(&mut self.was_alone, is_alone) != is_alone {
            self.search = Search::new();
        }
        if !is_last {
            self.search.step(shared, &self.sought(shared, is_alone));
        }
        if is_alone && uptime >= REJOIN_TIMEOUT {
            shared.expect_members(false);
        }

        let seeds = self.proven_seeds(shared, !is_last && !is_alone);
        let mut new = self.stored.clone();
        let has_left = shared.lifecycle.leaving.is_raised();
        if !is_alone {
            self.is_in_core = true;
            new.addresses = worth_remembering(&snapshot, &self.unmet);
            new.hosts = Hosts::cached(&shared.names, &new.addresses);
            new.origin = Some(Origin { seeds, has_left, ..self.start });
        } else if let Some(origin) = &mut new.origin {
            // The addresses stay, because they are needed to find the cluster again.
            origin.has_left |= has_left;
        }
        if self.is_in_core && !new.addresses.is_empty() {
            self.update_last::<R>(shared, &snapshot, &new.addresses, is_last);
            new.last = self.last.clone();
        }

        self.checks_since_write = self.checks_since_write.saturating_add(1);
        let is_due =
            is_last || self.checks_since_write >= CHECKS_PER_WRITE || new.last.has_news_since(&self.stored.last);
        if new != self.stored && is_due {
            self.checks_since_write = 0;
            self.stored.replace::<R>(new).await;
        }
    }

    /// Returns the seeds of the start, and those of the later ones that have answered. A node that has peers seldom needs
    /// a seed, so this dials each new one once if `may_dial`.
    fn proven_seeds(&self, shared: &Shared, may_dial: bool) -> Vec<String> {
        let mut proven = self.start.seeds.clone();
        for seed in shared.read(|node, _| shared.seeds_of(node)) {
            let address = seed.address.to_string();
            match seed.state {
                _ if proven.contains(&address) => {}
                _ if seed.answered.is_some() => proven.push(address),
                // If this node cannot dial now, the next check does.
                SeedState::Untried if may_dial => _ = shared.dial(&seed.address),
                _ => {}
            }
        }
        proven
    }

    /// Notes what the core knows of the members at `addresses` and of the dead, and whom groups should wait for.
    fn update_last<R: Runtime>(&mut self, shared: &Shared, snapshot: &Snapshot, addresses: &[Address], is_last: bool) {
        let (mut dead, mut members): (Vec<_>, Vec<_>) =
            members_to_remember(shared).into_iter().partition(|it| it.is_dead);
        members.retain(|member| addresses.contains(&member.address));
        for member in members.iter_mut().filter(|_| is_last) {
            member.silent_for.get_or_insert_default();
        }
        if dead.len() > MAX_DEAD {
            compact::sort_by_key(&mut dead, |member| member.silent_for);
            dead.truncate(MAX_DEAD);
        }
        members.append(&mut dead);

        let before = self.last.clone();
        self.last.update(members, addresses, unix_seconds::<R>());
        let is_alone = live(snapshot).all(|member| member.id == snapshot.self_id);
        let held: BTreeSet<_> = compact::collect(self.held.iter().map(NodeId::gossip_advertise_addr));
        let is_gone = |address: &Address| self.last.gone.contains(address) && !held.contains(address);

        // Beside peers, those that are gone without having been listed as dead may be the larger side of a cut.
        stop_awaiting(shared, |it| is_gone(it) && (is_alone || before.dead().any(|dead| dead.address == *it)));

        let live: BTreeSet<_> = compact::collect(live(snapshot).map(address_of));
        let is_awaited = |address: &Address| {
            let was_awaited = !before.unawaited.contains(address);
            if is_alone {
                // Silence may be a cut, but a goodbye is not.
                was_awaited && !is_gone(address)
            } else {
                live.contains(address) || held.contains(address) || (was_awaited && self.unmet.contains(address))
            }
        };
        self.last.unawaited = addresses.iter().filter(|address| !is_awaited(address)).cloned().collect();
    }

    /// Returns the addresses that are worth dialling.
    fn sought(&self, shared: &Shared, is_alone: bool) -> Vec<Address> {
        if is_alone {
            self.stored.addresses.iter().filter(|address| !self.departed.contains(*address)).cloned().collect()
        } else if self.unmet.is_empty() || has_met_seed(shared) {
            Vec::new()
        } else {
            self.unmet.clone()
        }
    }

    /// Drops the `unmet` addresses that are found or given up. A restart makes the core forget the other side of a
    /// partition, so its addresses are kept for as long as a dead member would be, unless this node is with a seed and
    /// on the larger side.
    fn update_unmet(&mut self, shared: &Shared, snapshot: &Snapshot, uptime: Duration) {
        if self.unmet.is_empty() {
            return;
        }

        // The core does not dial the members that it has listed as dead without meeting them.
        let met: BTreeSet<&Address> = shared.read(|node, _| {
            let is_met = |member: &&Member| member.liveness != Liveness::Dead || !node.is_fetched(&member.id);
            compact::collect(snapshot.members.iter().filter(is_met).map(address_of))
        });
        self.unmet.retain(|address| !met.contains(address));

        // Without an origin, the file may be from another cluster.
        let is_outnumbered = self.stored.origin.is_some() && self.unmet.len() >= met.len();
        let grace = shared.read(|node, _| node.config().failure_detector.dead_node_grace_period);
        if uptime >= grace || (has_met_seed(shared) && !is_outnumbered) {
            self.unmet.clear();
        }
    }

    fn update_departed(&mut self, snapshot: &Snapshot) {
        let left = snapshot.members.iter().filter(|member| member.liveness == Liveness::Left);
        self.departed.extend(left.map(address_of).cloned());
        for member in snapshot.members.iter().filter(|member| member.liveness != Liveness::Left) {
            self.departed.swap_remove(address_of(member));
        }
        self.departed.retain(|address| self.stored.addresses.contains(address));
    }
}

/// Forgets a member, and ends the groups' wait for it at once. If the core does not know it, its address can be the name.
pub(crate) fn forget(shared: &Shared, id: &NodeId) -> Result<(), ForgetError> {
    if shared.read_liveness(|_, liveness, _| liveness.awaited.is_empty() || liveness.rejoined.is_some()) {
        return shared.with_node(|node, now| node.forget(now, id));
    }

    let addresses = |members: Vec<RememberedMember>| -> BTreeSet<Address> {
        compact::collect(members.into_iter().map(|member| member.address))
    };
    let (before, result, after) = shared.with_node(|node, now| {
        (addresses(node.members_to_remember(now)), node.forget(now, id), addresses(node.members_to_remember(now)))
    });
    let was_there = |address: &Address| match result {
        Ok(()) => before.contains(address) || address == id.gossip_advertise_addr(),
        Err(_) => address.to_string() == id.name(),
    };
    if stop_awaiting(shared, |address| was_there(address) && !after.contains(address)) { Ok(()) } else { result }
}

/// Returns whether groups have waited for any of these members.
fn stop_awaiting(shared: &Shared, is_gone: impl Fn(&Address) -> bool) -> bool {
    let has_changed = shared.read_liveness(|_, liveness, _| liveness.give_up(is_gone));
    if has_changed {
        shared.bus.observers.mark_everyone();
    }
    has_changed
}

/// Returns whether other members can find this node through a seed: one has answered, or this node is the seed.
fn has_met_seed(shared: &Shared) -> bool {
    shared.seeds.have_answered() || shared.read(|node, _| !node.seeds().is_empty() && shared.is_sole_seed(node))
}

/// Dials addresses in turn, with growing pauses.
struct Search {
    checks: u32,
    next: usize,
    pause: u32,
}

impl Search {
    fn new() -> Search {
        Search { checks: 0, next: 0, pause: 1 }
    }

    /// Dials the next few addresses, unless the search is pausing.
    fn step(&mut self, shared: &Shared, addresses: &[Address]) {
        self.checks = self.checks.saturating_add(1);
        let checks = self.checks.saturating_sub(CHECKS_FOR_SEEDS);
        if addresses.is_empty() || checks == 0 || !checks.is_multiple_of(self.pause) {
            return;
        }
        if checks == 1 {
            info!(members = addresses.len(), "dialling remembered members that are not live");
        }

        for _ in 0..DIALS_PER_CHECK.min(addresses.len()) {
            // A stored address earns no trust: the peer that answers is authenticated like any other.
            let _ = shared.dial(&addresses[self.next % addresses.len()]);
            self.next = (self.next + 1) % addresses.len();
            if self.next == 0 {
                self.pause = (self.pause * 2).min(MAX_PAUSE_CHECKS);
            }
        }
    }
}

/// Returns the addresses of live peers, then of the most recently dead, then the `unmet` ones. Of too many live peers,
/// it takes those that follow this node by name, so that each node remembers different ones.
fn worth_remembering(snapshot: &Snapshot, unmet: &[Address]) -> Vec<Address> {
    let mut dead: Vec<_> = snapshot.members.iter().filter(|member| member.liveness == Liveness::Dead).collect();
    compact::sort_by_key(&mut dead, |member| member.unchanged_for);
    let unreachable: Vec<_> = dead.into_iter().map(address_of).chain(unmet).take(MAX_UNREACHABLE).collect();

    let mut peers: Vec<_> = live(snapshot).filter(|member| member.id != snapshot.self_id).collect();
    let begin = peers.partition_point(|member| member.id < snapshot.self_id);
    peers.rotate_left(begin);
    peers.truncate(MAX_REMEMBERED - unreachable.len());

    let mut seen = BTreeSet::new();
    peers.into_iter().map(address_of).chain(unreachable).filter(|address| seen.insert(*address)).cloned().collect()
}

/// Returns the members of the core's table that have neither left nor been forgotten.
fn members_to_remember(shared: &Shared) -> Vec<RememberedMember> {
    shared.read_liveness(|node, liveness, now| {
        let mut members = node.members_to_remember(now);
        members.retain(|member| !(member.is_dead && member.id.as_ref().is_some_and(|id| liveness.is_dismissed(id))));
        members
    })
}

fn unix_seconds<R: Runtime>() -> u64 {
    R::wall_clock().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn address_of(member: &Member) -> &Address {
    member.id.gossip_advertise_addr()
}
