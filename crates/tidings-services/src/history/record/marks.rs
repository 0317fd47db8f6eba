//! Ends the lapses of members that have ended. A live member removes its own marks, but a program usually leaves right
//! after its failure.

use std::collections::BTreeMap;

use super::{Key, Record};
use crate::history::cause::Cause;
use crate::history::row::{Millis, Row};
use crate::history::rows::RowId;

/// A new instance that has not replaced a lapsed one yet. They sort by age.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Newcomer<'a> {
    since: &'a mut Option<Millis>,
    member: &'a String,
    /// If it has lapsed itself, when its member appeared. Its mark replaces only that of a member that had ended by then,
    /// so that a crash loop leaves one mark, and siblings that crash together leave one each.
    failed_start: Option<Millis>,
}

impl Record {
    /// Ends each lapse whose member was forgotten or is back without its mark, or for which a successor serves or has lapsed
    /// at any member.
    pub(super) fn review_marks(&mut self, now: Millis) {
        if !self.is_watching()
            && self.member_rows.iter().next_back().is_some_and(|(_, row)| row.cause == Cause::OwnStart)
        {
            // What the very first look finds is new only to this node.
            for instance in self.members.values_mut().flat_map(|known| &mut known.instances) {
                instance.new_since = None;
            }
        }

        // No command could end such a lapse: there is no key to delete, and a live member is not forgotten.
        let is_back =
            |row: &Row| self.members.get(&*row.member).is_some_and(|it| it.is_live() && it.has_shown_keys(now));
        for id in self.orphaned_marks(is_back) {
            self.instance_rows.update(id, |row| row.end(now));
        }

        // The keys of a forgotten member may arrive after the request.
        for id in self.orphaned_marks(|row| !row.is_excused && self.is_forgotten(&row.member)) {
            self.instance_rows.update(id, |row| row.is_excused = true);
        }

        let marks = self.orphaned_marks(|_| true);
        if marks.is_empty() {
            return;
        }

        let mut newcomers = BTreeMap::<Box<str>, Vec<_>>::new();
        for (member, known) in &mut self.members {
            let is_live = known.is_live();
            for instance in &mut known.instances {
                let Some(since) = instance.new_since else { continue };
                let failed_start = match (instance.cause, known.confirmed_at) {
                    (None, _) if is_live => None,
                    (Some(Cause::Lapsed), Some(appeared)) => Some(appeared.min(since)),
                    _ => continue,
                };
                let newcomer = Newcomer { since: &mut instance.new_since, member, failed_start };
                newcomers.entry(instance.service.clone()).or_default().push(newcomer);
            }
        }
        for instances in newcomers.values_mut() {
            instances.sort_unstable();
        }

        for id in marks {
            let Some(mark) = self.instance_rows.get(id) else { continue };
            if !mark.is_excused {
                let Some(instances) = newcomers.get_mut(mark.service()) else { continue };
                let marked_at = mark.from.saturating_add_signed(mark.clock_step);
                let mut lapsed_at = marked_at;
                if mark.is_noticed_late {
                    // Its successor may have started while this node was not watching either.
                    lapsed_at = lapsed_at.min(self.blind_from);
                }
                let first = instances.partition_point(|new| *new.since < Some(lapsed_at));
                let end = self.member_rows.open((&mark.member, None));
                let ended_at = end.map_or(0, |(_, end)| end.from.saturating_add_signed(end.clock_step)).max(marked_at);
                let follows = |new: &Newcomer<'_>| new.failed_start.is_none_or(|at| ended_at < at);
                let Some(offset) = instances[first..].iter().position(follows) else { continue };
                let Newcomer { since, member, .. } = instances.remove(first + offset);
                *since = None;
                self.changed.insert(Key::Member(member.clone()));
            }
            self.instance_rows.update(id, |row| row.end(now));
        }
    }

    /// Stops expecting successors for the lapses that are `wanted`, and returns whether there were any.
    pub(super) fn excuse_marks(&mut self, wanted: impl Fn(&Row) -> bool) -> bool {
        let marks = self.orphaned_marks(wanted);
        for id in &marks {
            self.instance_rows.update(*id, |row| row.is_excused = true);
        }
        !marks.is_empty()
    }

    /// Returns the lapses that no live member will end. One that was dropped and has returned no longer has its mark.
    fn orphaned_marks(&self, wanted: impl Fn(&Row) -> bool) -> Vec<RowId> {
        let mut marks = Vec::new();
        for (id, row) in self.instance_rows.iter() {
            let is_mark = row.is_open() && row.cause == Cause::Lapsed;
            if is_mark
                && wanted(row)
                && !self.members.get(&*row.member).is_some_and(|known| known.is_live() && known.has_instance(row))
            {
                marks.push(id);
            }
        }
        marks
    }
}
