//! The handover of a server's shard keys, as a state machine without I/O or storage.
//!
//! Servers' lists differ for a while after each change, so two servers may hand a key to each other. Each then relies on
//! the other's copy. So a confirmation counts only if the key has not arrived again since its transfer began.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::{fmt, mem};

use tidings_core::Member;

use super::placement::Placement;

/// How often all keys are sent again. That replaces a copy that was lost with a server that this one never listed.
const REPAIR_INTERVAL: Duration = Duration::from_mins(10);
/// The time from the start of a transfer that fails to the next one for its recipient.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// A poll runs under the store's lock, so it finds the owners of only this many keys, or of one batch.
const PLACED_PER_POLL: usize = 4_096;

/// Says which of a server's shard keys to send to whom, and when to drop them. It does no I/O, and stores no values.
///
/// If all servers follow it, a key always has a copy unless its last holder crashes, however their lists differ. Once the
/// lists agree, exactly its owners have it. All keys are sent again when the owners change, and every ten minutes.
///
/// Keep it under the same lock as the values, or a write between its decision and the deletion would be lost. "Hand data
/// over" in `docs/services.md` has a whole server.
///
/// ```
/// # use std::{collections::BTreeMap, time::Instant};
/// # use tidings_driver::{Member, Placement, Rebalancer};
/// # fn send(_: &Member, _: Vec<(&String, &u64)>) -> std::io::Result<()> { Ok(()) }
/// # fn example(placement: Placement) {
/// let (mut values, mut rebalancer) = (BTreeMap::new(), Rebalancer::new(500));
/// values.insert("user:42".to_owned(), 7);
/// rebalancer.arrived("user:42".to_owned(), true);
///
/// for transfer in rebalancer.poll(Instant::now(), &placement) {
///     let entries = transfer.keys().iter().map(|key| (key, &values[key])).collect();
///     if send(transfer.recipient(), entries).is_ok() {
///         rebalancer.confirm(transfer, |key| _ = values.remove(key));
///     }
/// }
/// # }
/// ```
pub struct Rebalancer<K> {
    batch: usize,
    /// That of the last poll.
    placement: Option<Placement>,
    /// When all keys last became pending.
    repaired_at: Option<Instant>,
    polls: u64,
    /// The keys that all their owners have.
    settled: BTreeSet<K>,
    pending: BTreeMap<K, Progress>,
    /// The keys that are [`Progress::Unplaced`], oldest first. It may also have keys that were removed.
    unplaced: VecDeque<K>,
    recipients: BTreeMap<String, Recipient<K>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Progress {
    /// A poll has yet to find its owners.
    Unplaced,
    /// It has no owner, and waits for another placement.
    Unowned,
    /// Only the transfers of this `poll` and of later ones count.
    Sending { poll: u64, unconfirmed: usize, may_drop: bool },
}

struct Recipient<K> {
    /// The keys that it has yet to confirm, including those under way.
    lacks: BTreeSet<K>,
    /// The next transfer begins after this key, so that a key that always fails holds up only its own batch.
    last_sent: Option<K>,
    /// The last transfer and its start, unless it was confirmed.
    open: Option<(Weak<()>, Instant)>,
}

/// Keys whose present values a server must send to one member; see [`Rebalancer::poll`].
///
/// Once the member has acknowledged them all, pass this to [`Rebalancer::confirm`]. If sending fails, drop it.
#[derive(Debug)]
#[must_use = "a transfer that is dropped has failed"]
pub struct Transfer<K> {
    recipient: Member,
    keys: Vec<K>,
    poll: u64,
    /// Identifies the transfer, and tells the rebalancer whether it was dropped.
    token: Arc<()>,
}

impl<K> Transfer<K> {
    /// The member that must get the keys. It is never this node.
    #[must_use]
    pub fn recipient(&self) -> &Member {
        &self.recipient
    }

    /// The keys, of which there is at least one.
    #[must_use]
    pub fn keys(&self) -> &[K] {
        &self.keys
    }
}

impl<K: AsRef<[u8]> + Clone + Ord> Rebalancer<K> {
    /// Returns a rebalancer without keys, whose transfers have up to `batch` keys each. 0 counts as 1.
    #[must_use]
    pub fn new(batch: usize) -> Rebalancer<K> {
        Rebalancer {
            batch: batch.max(1),
            placement: None,
            repaired_at: None,
            polls: 0,
            settled: BTreeSet::new(),
            pending: BTreeMap::new(),
            unplaced: VecDeque::new(),
            recipients: BTreeMap::new(),
        }
    }

    /// Notes that a client or a server has written `key`, or that it was read from the disk. `is_new` says whether the
    /// stored value has changed.
    ///
    /// Call it before you acknowledge the write, **even if you had that value already**: the sender may drop its copy.
    pub fn arrived(&mut self, key: K, is_new: bool) {
        let is_known = self.settled.contains(&key) || self.pending.contains_key(&key);
        // An owner keeps its copy. If it sent each arrival on, owners would send a key back and forth for ever.
        if !is_new && is_known && self.placement.as_ref().is_some_and(|placement| placement.is_mine(&key)) {
            return;
        }

        self.settled.remove(&key);
        if self.pending.insert(key.clone(), Progress::Unplaced) != Some(Progress::Unplaced) {
            self.unplaced.push_back(key);
        }
    }

    /// Forgets a key that the server has deleted by itself, for example because its value has expired.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        self.settled.remove(key);
        if self.pending.remove(key).is_some() {
            for recipient in self.recipients.values_mut() {
                recipient.lacks.remove(key);
            }
        }
        // Keys that come and go between polls must not pile up in the queue.
        if self.unplaced.len() > 2 * self.pending.len() + PLACED_PER_POLL {
            let unplaced = self.pending.iter().filter(|(_, progress)| **progress == Progress::Unplaced);
            self.unplaced = unplaced.map(|(key, _)| key.clone()).collect();
        }
    }

    /// Returns the transfers to begin now. Read their values before you release the store's lock, and send them
    /// concurrently, each with a timeout. Call this several times a second, with the current placement.
    ///
    /// Each recipient gets one transfer at a time, so a slow one holds up no other. After a transfer has failed, the next
    /// one for its recipient follows half a second after its start at the earliest. When the owners change, new transfers
    /// replace the open ones.
    #[must_use = "a transfer that is dropped has failed"]
    pub fn poll(&mut self, now: Instant, placement: &Placement) -> Vec<Transfer<K>> {
        self.polls += 1;
        let earlier = self.placement.replace(placement.clone());
        if !earlier.is_some_and(|earlier| earlier.has_same_owners(placement)) {
            self.restart();
        }
        if self.repaired_at.is_none_or(|at| now.saturating_duration_since(at) >= REPAIR_INTERVAL) {
            self.repair(now);
        }

        for _ in 0..PLACED_PER_POLL.max(self.batch) {
            let Some(key) = self.unplaced.pop_front() else { break };
            self.place(key, placement);
        }

        let mut transfers = Vec::new();
        for (name, recipient) in self.recipients.iter_mut().filter(|(_, recipient)| recipient.is_due(now)) {
            let Some(member) = placement.members().get(name) else { continue };
            let (keys, token) = recipient.begin_transfer(now, self.batch);
            transfers.push(Transfer { recipient: member.clone(), keys, poll: self.polls, token });
        }
        transfers
    }

    /// Notes that the recipient has acknowledged all keys of `transfer`. Calls `drop_key` for each key that this server must
    /// now delete, before it releases the store's lock.
    ///
    /// A server drops a key once all owners have it, unless the key has arrived again meanwhile. It keeps the keys that it
    /// owns, those with fewer owners than copies, and all keys while it is not in the list, as during a drain.
    pub fn confirm(&mut self, transfer: Transfer<K>, mut drop_key: impl FnMut(&K)) {
        let Some(recipient) = self.recipients.get_mut(transfer.recipient.name()) else { return };
        if recipient.open.take_if(|(token, _)| token.as_ptr() == Arc::as_ptr(&transfer.token)).is_none() {
            return;
        }

        for key in transfer.keys {
            let Some(Progress::Sending { poll, unconfirmed, may_drop }) = self.pending.get_mut(&key) else { continue };
            if *poll > transfer.poll || !recipient.lacks.remove(&key) {
                continue;
            }
            *unconfirmed -= 1;
            if *unconfirmed > 0 {
                continue;
            }

            let may_drop = *may_drop;
            self.pending.remove(&key);
            if may_drop {
                drop_key(&key);
            } else {
                self.settled.insert(key);
            }
        }
    }

    /// The keys that an owner may still lack, or that have no owner, according to the last poll's placement.
    pub fn pending(&self) -> impl ExactSizeIterator<Item = &K> {
        self.pending.keys()
    }

    /// Returns whether the server may exit: no key is [pending](Rebalancer::pending), and it has no keys or was not in the
    /// last poll's list. Ask only once the server refuses all writes.
    #[must_use]
    pub fn is_handed_over(&self) -> bool {
        let is_unlisted = self.placement.as_ref().is_some_and(|placement| placement.members().own().is_none());
        self.pending.is_empty() && (is_unlisted || self.settled.is_empty())
    }

    /// Voids all confirmations and open transfers, which were for other owners.
    fn restart(&mut self) {
        self.recipients.clear();
        self.repaired_at = None;
        for (key, progress) in &mut self.pending {
            if mem::replace(progress, Progress::Unplaced) != Progress::Unplaced {
                self.unplaced.push_back(key.clone());
            }
        }
    }

    /// Sends the settled keys again. The others keep their progress, or a very large shard would never be done.
    fn repair(&mut self, now: Instant) {
        self.repaired_at = Some(now);
        for key in mem::take(&mut self.settled) {
            self.pending.insert(key.clone(), Progress::Unplaced);
            self.unplaced.push_back(key);
        }
    }

    fn place(&mut self, key: K, placement: &Placement) {
        let Some(progress @ Progress::Unplaced) = self.pending.get_mut(&key) else { return };
        let Some(handover) = placement.handover(&key) else {
            *progress = Progress::Unowned;
            return;
        };
        if handover.recipients.is_empty() {
            self.pending.remove(&key);
            self.settled.insert(key);
            return;
        }

        let unconfirmed = handover.recipients.len();
        let may_drop = handover.may_drop && unconfirmed == placement.copies();
        *progress = Progress::Sending { poll: self.polls, unconfirmed, may_drop };
        for member in handover.recipients {
            self.recipients.entry(member.name().to_owned()).or_insert_with(Recipient::new).lacks.insert(key.clone());
        }
    }
}

impl<K: Clone + Ord> Recipient<K> {
    fn new() -> Recipient<K> {
        Recipient { lacks: BTreeSet::new(), last_sent: None, open: None }
    }

    /// A transfer that is neither confirmed nor dropped has failed after the time of a repair.
    fn is_due(&self, now: Instant) -> bool {
        let has_failed = |(token, began): &(Weak<()>, Instant)| {
            let wait = if token.strong_count() == 0 { RETRY_INTERVAL } else { REPAIR_INTERVAL };
            now.saturating_duration_since(*began) >= wait
        };
        !self.lacks.is_empty() && self.open.as_ref().is_none_or(has_failed)
    }

    fn begin_transfer(&mut self, now: Instant, batch: usize) -> (Vec<K>, Arc<()>) {
        let later = self.lacks.range::<K, _>((self.last_sent.as_ref().map_or(Unbounded, Excluded), Unbounded));
        let keys = Vec::from_iter(later.chain(&self.lacks).take(batch.min(self.lacks.len())).cloned());

        let token = Arc::new(());
        self.last_sent = keys.last().cloned();
        self.open = Some((Arc::downgrade(&token), now));
        (keys, token)
    }
}

impl<K> fmt::Debug for Rebalancer<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rebalancer")
            .field("settled", &self.settled.len())
            .field("pending", &self.pending.len())
            .field("placement", &self.placement)
            .finish_non_exhaustive()
    }
}
