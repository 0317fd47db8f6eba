//! Guarantee 19: shared keys.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use tidings_driver::SharedEntry;

use super::DETECTION;
use crate::campaigns::users::history::History;
use crate::campaigns::users::shared_map::{MapHandle, SharedWrite};
use crate::campaigns::users::{Guarantee, secs};
use crate::runtime::elapsed;

/// How long an entry may take from one open participant to another.
const AGREEMENT: Duration = secs(15);

type Values = BTreeMap<Arc<str>, Arc<str>>;

/// What was written to the shared map, and what each participant has held.
#[derive(Default)]
pub(in super::super) struct Sharing {
    participants: BTreeMap<usize, Participant>,
    written: Vec<SharedEntry>,
    /// Those of them that were made before their writers had met a participant.
    written_alone: Vec<SharedEntry>,
    /// The writes that have their copies, and since when.
    confirmed: Vec<(SharedEntry, Duration)>,
    is_flood_near: bool,
    /// How many writes there had been when a flood of deletions began.
    written_before_flood: Option<usize>,
    /// The deletions that a table has dropped to make room.
    dropped: Vec<SharedEntry>,
    /// The entries from which a process starts.
    saved: BTreeMap<usize, Vec<SharedEntry>>,
}

struct Participant {
    map: MapHandle,
    opened_at: Option<Duration>,
    /// Its entries at the last look, and when each was first seen.
    held: BTreeMap<Arc<str>, (SharedEntry, Duration)>,
    /// What the reader of its changes has, while that waits for the next.
    reading: Option<Values>,
    /// For each write that was confirmed when it started, the open participants that held it then.
    holders_at_start: Vec<Vec<usize>>,
}

impl Sharing {
    /// Returns the entries of a table, except the deletions of a flood. To list those at each look would take too long.
    fn entries_of(&self, map: &MapHandle) -> Vec<SharedEntry> {
        if self.written_before_flood.is_none() {
            return map.entries();
        }
        let keys = BTreeSet::from_iter(self.written.iter().map(|entry| &entry.key));
        keys.into_iter().filter_map(|key| map.entry(key)).collect()
    }

    /// Returns whether a value from before the flood is one that a dropped deletion had removed.
    fn is_revived(&self, entry: &SharedEntry) -> bool {
        entry.value.is_some()
            && self.is_dropped(entry)
            && self.written[..self.written_before_flood.unwrap_or(0)].contains(entry)
    }

    /// Returns whether a table has dropped this deletion, or a later one of its key.
    fn is_dropped(&self, entry: &SharedEntry) -> bool {
        self.dropped.iter().any(|deletion| deletion.key == entry.key && rank(deletion) >= rank(entry))
    }

    fn open_holders(&self, entry: &SharedEntry) -> Vec<usize> {
        let holders = self.participants.iter().filter(|(_, theirs)| theirs.opened_at.is_some() && theirs.covers(entry));
        holders.map(|(holder, _)| *holder).collect()
    }
}

impl Participant {
    /// Returns whether it held `entry` or a later one at the last look.
    fn covers(&self, entry: &SharedEntry) -> bool {
        self.held.get(&entry.key).is_some_and(|(held, _)| rank(held) >= rank(entry))
    }
}

fn rank(entry: &SharedEntry) -> (u64, bool, Option<&str>) {
    (entry.stamp, entry.value.is_none(), entry.value.as_deref())
}

fn describe(entry: &SharedEntry) -> String {
    format!("shared key {:?} with stamp {}", entry.key, entry.stamp)
}

impl History {
    pub(in super::super) fn note_participant(&mut self, me: usize, map: MapHandle) {
        self.observe_tables();
        let sharing = &mut self.sharing;
        let holders_at_start = sharing.confirmed.iter().map(|(entry, _)| sharing.open_holders(entry)).collect();
        let participant = Participant { map, opened_at: None, held: BTreeMap::new(), reading: None, holders_at_start };
        sharing.participants.insert(me, participant);
    }

    pub(in super::super) fn note_shared_write(&mut self, entry: SharedEntry) {
        self.sharing.written.push(entry);
    }

    pub(in super::super) fn announce_flood(&mut self) {
        self.sharing.is_flood_near = true;
    }

    /// Returns whether a write must be left out. A flood would push out a deletion that has not spread yet.
    pub(in super::super) fn is_too_close_to_flood(&self, write: &SharedWrite) -> bool {
        self.sharing.is_flood_near && write.value.is_none()
    }

    pub(in super::super) fn note_flood(&mut self) {
        self.sharing.is_flood_near = false;
        self.trace(format_args!("operator: floods the shared map with deletions"));
        self.observe_tables();
        self.sharing.written_before_flood = Some(self.sharing.written.len());
    }

    /// Gives these entries to the next process that starts.
    pub(in super::super) fn note_saved_map(&mut self, saved: Vec<SharedEntry>) {
        let next = self.processes.len();
        self.sharing.saved.insert(next, saved);
    }

    pub(in super::super) fn saved_map(&self, me: usize) -> &[SharedEntry] {
        self.sharing.saved.get(&me).map_or(&[], Vec::as_slice)
    }

    /// Checks the stamp of a write that has turned `held` into `entry`.
    pub(in super::super) fn check_shared_write(
        &mut self,
        me: usize,
        write: &SharedWrite,
        held: Option<SharedEntry>,
        entry: &SharedEntry,
    ) {
        self.trace(format_args!("{} writes {}", self.processes[me], describe(entry)));
        self.note_shared_write(entry.clone());
        if self.sharing.participants.get(&me).is_some_and(|ours| ours.map.is_alone()) {
            self.sharing.written_alone.push(entry.clone());
        }

        let expected = match write.own_stamp {
            Some(stamp) => stamp.max(held.map_or(0, |held| held.stamp)).into(),
            // The later write wins: "Writes to other keys do not affect the result"; "a write's timestamp exceeds the
            // key's previous timestamp on the writing node".
            None => write.unix_time.as_millis().max(held.map_or(0, |held| held.stamp + 1).into()),
        };
        // "The map keeps only the latest tombstones, so new deletions then get future timestamps too"
        let may_be_raised = write.value.is_none() && self.sharing.written_before_flood.is_some();
        if u128::from(entry.stamp) < expected || (u128::from(entry.stamp) > expected && !may_be_raised) {
            self.violate(Guarantee::SharedKeys, me, format_args!("writes {} instead of {expected}", describe(entry)));
        }
    }

    pub(in super::super) fn note_shared_reading(&mut self, me: usize, reading: Option<Values>) {
        if let Some(participant) = self.sharing.participants.get_mut(&me) {
            participant.reading = reading;
        }
    }

    /// Checks that each table has only written entries, that no key has gone back, and that no deleted value has returned.
    pub(super) fn observe_tables(&mut self) {
        let mut participants = std::mem::take(&mut self.sharing.participants);
        for (me, participant) in &mut participants {
            // Until then, it shows what it has saved.
            if participant.opened_at.is_none() && self.sharing.saved.contains_key(me) {
                continue;
            }

            let entries = self.sharing.entries_of(&participant.map);
            let gone = participant.held.extract_if(.., |key, _| entries.iter().all(|entry| entry.key != *key));
            // "a write that a node makes before it has ever met a participant"
            for (_, (last, _)) in
                Vec::from_iter(gone.filter(|(_, (last, _))| !self.sharing.written_alone.contains(last)))
            {
                // Its key may have been deleted since the last look.
                let deletions = self.sharing.written.iter().filter(|it| it.key == last.key && it.value.is_none());
                match deletions.filter(|it| rank(it) >= rank(&last)).min_by_key(|it| it.stamp).cloned() {
                    Some(deletion) if self.sharing.written_before_flood.is_some() => {
                        self.sharing.dropped.push(deletion)
                    }
                    _ => self.violate(Guarantee::SharedKeys, *me, "has lost a shared key"),
                }
            }
            for entry in entries {
                if participant.held.get(&entry.key).is_some_and(|(held, _)| *held == entry) {
                    continue;
                }
                let last = participant.held.get(&entry.key).map(|(last, _)| last);
                let lone = last.filter(|last| self.sharing.written_alone.contains(last));
                if (participant.covers(&entry) && lone.is_none()) || !self.sharing.written.contains(&entry) {
                    let text = format!("shows {}, which is outdated or was never written", describe(&entry));
                    self.violate(Guarantee::SharedKeys, *me, text);
                }
                if self.sharing.is_revived(&entry) {
                    self.violate(Guarantee::SharedKeys, *me, format_args!("revives the deleted {}", describe(&entry)));
                }
                participant.held.insert(entry.key.clone(), (entry, elapsed()));
            }
        }
        self.sharing.participants = participants;
    }

    /// Checks that the map of `me` opens in time, that its reader is up to date, and that no entry is overdue.
    pub(super) fn check_shared_keys(&self, me: usize) {
        let Some(ours) = self.sharing.participants.get(&me) else { return };
        if ours.opened_at.is_none() && self.sharing.saved.contains_key(&me) {
            return self.check_opening_time(me);
        }
        let values = ours.held.iter().filter_map(|(key, (entry, _))| Some((key, entry.value.as_ref()?)));
        if ours.reading.as_ref().is_some_and(|reading| !reading.iter().eq(values)) {
            self.violate(Guarantee::SharedKeys, me, "has read all shared changes, and is out of date");
        }

        let Some(opened_at) = ours.opened_at else { return self.check_opening_time(me) };
        // "While no fault is active"
        let Some(healed_at) = self.healed_at else { return };
        for (other, theirs) in &self.sharing.participants {
            let [observer, holder] = [me, *other].map(|index| &self.processes[index]);
            // "only once both maps are open and both participants list each other as live"
            let Some(other_opened_at) = theirs.opened_at else { continue };
            if !holder.is_running() || !observer.lists_as_live(*other) || !holder.lists_as_live(me) {
                continue;
            }

            let met_at = observer.listed[other].since.max(holder.listed[&me].since);
            let start = healed_at.max(opened_at).max(other_opened_at).max(met_at);
            let is_kept_back = |entry| theirs.map.is_alone() && self.sharing.written_alone.contains(entry);
            for (entry, since) in theirs.held.values().filter(|(entry, _)| !is_kept_back(entry)) {
                if !ours.covers(entry) && elapsed() > start.max(*since) + AGREEMENT && !self.sharing.is_dropped(entry) {
                    self.violate(Guarantee::SharedKeys, me, format_args!("lacks {} of {holder}", describe(entry)));
                }
            }
        }
    }

    /// "within 20 s after the node is [synced](#6-synced). The 20 s start again whenever a member stops."
    fn check_opening_time(&self, me: usize) {
        let Some(synced_at) = self.processes[me].synced_at else { return };
        let start = elapsed().saturating_sub(DETECTION);
        let has_stopped = self.processes.iter().any(|process| process.stopped_at().is_some_and(|at| at > start));
        // "The map stays closed if the last participant with entries stopped while a node was fetching them"
        let with_entries =
            self.sharing.participants.iter().filter(|(_, it)| it.opened_at.is_some() && !it.held.is_empty());
        let (running, stopped): (Vec<_>, Vec<_>) = with_entries.partition(|(it, _)| self.processes[**it].is_running());
        let may_be_cut_short = running.is_empty() && !stopped.is_empty();
        if synced_at < start && !has_stopped && !may_be_cut_short && self.is_healthy_since(start) {
            self.violate(Guarantee::SharedKeys, me, "has still not opened the shared map");
        }
    }

    /// Checks what a table has at the moment when `wait_until_open` returns.
    pub(in super::super) fn check_opened(&mut self, me: usize) {
        self.trace(format_args!("{} opens the shared map", self.processes[me]));
        if let Some(participant) = self.sharing.participants.get_mut(&me) {
            participant.opened_at = Some(elapsed());
        }
        self.observe_tables();

        // "Each restored value is then in the map, has lost against a later entry, or is listed by `set_aside`"
        let ours = &self.sharing.participants[&me];
        for entry in self.saved_map(me).iter().filter(|entry| entry.value.is_some()) {
            if !ours.covers(entry) && !ours.map.set_aside().contains(entry) && !self.sharing.is_dropped(entry) {
                self.violate(
                    Guarantee::SharedKeys,
                    me,
                    format_args!("has silently lost the saved {}", describe(entry)),
                );
            }
        }

        // "If a node has no seed but itself, that call succeeds as soon as the node is [synced]"
        if self.is_sole_seed(me) {
            return;
        }
        for ((entry, confirmed_at), holders) in self.sharing.confirmed.iter().zip(&ours.holders_at_start) {
            // "the cluster has been healthy ever since"
            if !self.is_healthy_since(*confirmed_at) {
                continue;
            }
            // "a member with that write in its open map is still running"
            let is_kept =
                holders.iter().any(|holder| self.processes[*holder].is_running() && self.must_await(me, *holder));
            if is_kept && !ours.covers(entry) && !self.sharing.is_dropped(entry) {
                self.violate(
                    Guarantee::SharedKeys,
                    me,
                    format_args!("opens without the confirmed {}", describe(entry)),
                );
            }
        }
    }

    /// Checks the result of a wait for `count` copies of `entry`.
    pub(in super::super) fn check_shared_copies(
        &mut self,
        me: usize,
        began: Duration,
        entry: SharedEntry,
        count: usize,
        result: Result<(), impl Display>,
    ) {
        self.observe_tables();
        let others = self.sharing.participants.iter().filter(|(other, _)| **other != me);
        if let Err(error) = result {
            // "if enough members have an open map, and no member has just stopped"
            let open = others.filter(|(other, theirs)| {
                self.processes[**other].is_running() && theirs.opened_at.is_some_and(|at| at < began)
            });
            let is_lone = self.sharing.written_alone.contains(&entry);
            if open.count() >= count && !is_lone && self.is_settled_since(began) && self.stops_around(began) == 0 {
                self.violate(Guarantee::SharedKeys, me, format_args!("is in a healthy cluster, but {error}"));
            }
            return;
        }

        let copies = others.filter(|(_, theirs)| theirs.covers(&entry)).count();
        if copies < count && !self.sharing.is_dropped(&entry) {
            let text = format!("was told of {count} copies of {}, but there are {copies}", describe(&entry));
            self.violate(Guarantee::SharedKeys, me, text);
        }
        self.sharing.confirmed.push((entry, elapsed()));
    }
}
