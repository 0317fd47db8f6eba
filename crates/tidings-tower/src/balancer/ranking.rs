//! Which connection gets the next call.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::Instant;

use foldhash::fast::FixedState;

use super::connection::{BATCH, Connection, Rank};

/// Names one connection, and is never used again.
pub(super) type Id = u64;

/// Connections with their clients, and indexes that spare a call from looking at them all.
#[repr(C)]
pub(super) struct Ranking<T> {
    index: Index,
    connections: HashMap<Id, (Connection, T), FixedState>,
}

/// The fields before `returns` share a cache line with the lock of the [pool](super::pool::Pool), which has no room for more.
#[derive(Default)]
#[repr(C)]
struct Index {
    /// Sorted. Most calls move the first connection to the end, for which a tree would hold the pool's lock much longer.
    order: VecDeque<(Rank, Id)>,
    /// The connections that are not a last choice, the reliable ones among them, and the open calls of them all.
    preferred: u32,
    reliable: u32,
    open: usize,
    /// When each ejection ends.
    returns: BTreeSet<(Instant, Id)>,
    /// The fallback's part of `preferred` and of `open`.
    fallbacks: u32,
    open_at_fallbacks: usize,
}

/// What the index holds about one connection.
#[derive(Clone, Copy)]
struct Entry {
    rank: Rank,
    ejected_until: Option<Instant>,
    is_reliable: bool,
    open: usize,
}

impl Entry {
    #[inline]
    fn of(connection: &Connection) -> Entry {
        let Connection { ejected_until, open, .. } = *connection;
        Entry { rank: connection.rank(), ejected_until, is_reliable: connection.is_reliable(), open }
    }
}

impl Index {
    /// Returns how many connections have a lower rank.
    #[inline]
    fn position(&self, rank: Rank) -> usize {
        match (self.order.front(), self.order.back()) {
            (Some((first, _)), _) if rank <= *first => 0,
            (_, Some((last, _))) if rank > *last => self.order.len(),
            _ => self.order.partition_point(|(other, _)| *other < rank),
        }
    }

    #[inline]
    fn replace(&mut self, id: Id, old: Option<Entry>, new: Option<Entry>) {
        let has_moved = old.map(|it| it.rank) != new.map(|it| it.rank);
        if let Some(Entry { rank, ejected_until, is_reliable, open }) = old {
            if has_moved {
                self.order.remove(self.position(rank));
            }
            if let Some(end) = ejected_until {
                self.returns.remove(&(end, id));
            }
            if !rank.is_last_choice {
                self.preferred -= 1;
                self.reliable -= u32::from(is_reliable);
                self.open -= open;
            }
            if rank.is_fallback {
                self.fallbacks -= 1;
                self.open_at_fallbacks -= open;
            }
        }
        if let Some(Entry { rank, ejected_until, is_reliable, open }) = new {
            if has_moved {
                self.order.insert(self.position(rank), (rank, id));
            }
            if let Some(end) = ejected_until {
                self.returns.insert((end, id));
            }
            if !rank.is_last_choice {
                self.preferred += 1;
                self.reliable += u32::from(is_reliable);
                self.open += open;
            }
            if rank.is_fallback {
                self.fallbacks += 1;
                self.open_at_fallbacks += open;
            }
        }
    }
}

impl<T> Ranking<T> {
    pub(super) fn new() -> Ranking<T> {
        Ranking { index: Index::default(), connections: HashMap::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.connections.len()
    }

    pub(super) fn get(&self, id: Id) -> Option<&Connection> {
        self.connections.get(&id).map(|(connection, _)| connection)
    }

    pub(super) fn insert(&mut self, id: Id, connection: Connection, client: T) {
        self.index.replace(id, None, Some(Entry::of(&connection)));
        self.connections.insert(id, (connection, client));
    }

    pub(super) fn remove(&mut self, id: Id) -> Option<T> {
        let (connection, client) = self.connections.remove(&id)?;
        self.index.replace(id, Some(Entry::of(&connection)), None);
        Some(client)
    }

    /// Changes a connection unless it has been removed.
    pub(super) fn update<R>(&mut self, id: Id, change: impl FnOnce(&mut Connection, &mut T) -> R) -> Option<R> {
        let (connection, client) = self.connections.get_mut(&id)?;
        let old = Entry::of(connection);
        let result = change(connection, client);
        self.index.replace(id, Some(old), Some(Entry::of(connection)));
        Some(result)
    }

    pub(super) fn update_all(&mut self, mut change: impl FnMut(&mut Connection, &mut T)) {
        for id in Vec::from_iter(self.index.order.iter().map(|(_, id)| *id)) {
            self.update(id, &mut change);
        }
    }

    /// Ends the ejections that are due. Unless a reliable connection remains, it also ends the next ones, until at most
    /// half are ejected. Otherwise calls would crowd at a server that is no better than the rest.
    pub(super) fn readmit(&mut self, now: Instant) {
        while let Some(&(end, id)) = self.index.returns.first()
            && (end <= now || (self.index.reliable == 0 && 2 * self.index.returns.len() > self.len()))
        {
            self.update(id, |connection, _| connection.ejected_until = None);
        }
    }

    /// Returns the connection whose turn it is, among those that the call has not tried. That is a last choice only if
    /// all connections are. It is a fallback only if no near one is left, or if the best of those has stalled.
    pub(super) fn choose(&self, now: Instant, sees_failures: bool, is_tried: impl Fn(Id) -> bool) -> Option<Id> {
        let (rank, best) = self.choose_from(0, sees_failures, &is_tried)?;
        if rank.is_fallback || self.index.fallbacks == 0 || !self.connections[&best].0.is_stalled(now) {
            return Some(best);
        }

        let fallback = self.choose_from(self.index.position(Rank::FIRST_FALLBACK), sees_failures, &is_tried);
        Some(fallback.filter(|(other, _)| other.backlog <= rank.backlog).map_or(best, |(_, id)| id))
    }

    /// Chooses among the connections from this position on. A near one and a fallback do not stand in for each other.
    fn choose_from(&self, position: usize, sees_failures: bool, is_tried: impl Fn(Id) -> bool) -> Option<(Rank, Id)> {
        let is_last_resort = self.index.preferred == 0;
        let eligible = self.index.order.range(position..).take_while(|(rank, _)| rank.is_last_choice == is_last_resort);
        let mut untried = eligible.copied().filter(|(_, id)| !is_tried(*id));

        let first = untried.next()?;
        if is_last_resort || !self.is_crowded(&self.connections[&first.1].0, sees_failures) {
            return Some(first);
        }
        // A server that never answers has room again whenever its calls have expired.
        let can_stand_in = |(_, id): &(Rank, Id)| {
            let connection = &self.connections[id].0;
            !connection.is_on_probation() && !self.is_crowded(connection, sees_failures)
        };
        Some(
            untried.take_while(|(rank, _)| rank.is_fallback == first.0.is_fallback).find(can_stand_in).unwrap_or(first),
        )
    }

    /// Returns whether a preferred connection has more than twice the mean of open calls, plus a batch. The near ones and
    /// the fallback each have a mean of their own.
    ///
    /// Of two servers, one can exceed that only if its own calls are left out of the mean. But then a healthy server
    /// would yield to one that fails quickly, unless such failures eject it.
    fn is_crowded(&self, connection: &Connection, sees_failures: bool) -> bool {
        let Index { preferred, open, fallbacks, open_at_fallbacks, .. } = self.index;
        let (mut peers, mut open) = if connection.is_fallback {
            (fallbacks, open_at_fallbacks)
        } else {
            (preferred - fallbacks, open - open_at_fallbacks)
        };
        if sees_failures {
            (peers, open) = (peers - 1, open - connection.open);
        }
        (2 * open).checked_div(peers as usize).is_some_and(|twice_the_mean| connection.open > twice_the_mean + BATCH)
    }
}
