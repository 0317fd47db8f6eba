//! Records when members go away, and when they return.

use std::collections::BTreeMap;

use super::{Key, Known, Phase, Record, Sighting, has_settled, log_return};
use crate::history::cause::Cause;
use crate::history::row::{Millis, Row, SECOND, WAS_DRAINED};
use crate::history::survey::Survey;

/// A shorter silence is no dropout: a few lost packets explain it.
const MIN_DROPOUT: Millis = 3 * SECOND;
/// The most dropouts that are kept for one member.
const MAX_DROPOUTS: usize = 64;

impl Record {
    /// Takes note of a member's state. Repeating it changes nothing.
    pub(in crate::history) fn see(&mut self, member: &Sighting, now: Millis) {
        if self.has_stopped {
            return;
        }
        if member.end.is_none() {
            self.see_live(member, now);
        }
        if let Some(known) = self.members.get_mut(&member.name).filter(|it| member.has_keys && it.zone != member.zone) {
            known.zone.clone_from(&member.zone);
            self.changed.insert(Key::Member(member.name.clone()));
        }
        if let Some(known) = self.members.get_mut(&member.name).filter(|_| member.has_keys) {
            known.is_drained = member.is_drained;
        }
        if let Some((cause, from)) = member.end
            && member.name != self.own_name
        {
            match self.members.get(&member.name).map(|known| known.phase) {
                Some(Phase::Live) => self.see_end(member, cause, from, now),
                Some(_) => self.see_still_ended(member, cause, from, now),
                None => {}
            }
        }
        self.bound_changes();
    }

    /// Takes in the members that ended before this node could meet them, if they were the last of a service, and its
    /// instance had lapsed. Older agents report that outage too.
    pub(super) fn adopt_lapsed(&mut self, members: &[Sighting], survey: &Survey, now: Millis) {
        let mut last = BTreeMap::<&str, (Millis, &Sighting)>::new();
        for member in members {
            let Some((_, ended)) = member.end else { continue };
            for instance in survey.of_member(&member.name).iter().filter(|it| it.cause == Some(Cause::Lapsed)) {
                let latest = last.entry(&instance.service).or_insert((ended, member));
                if ended > latest.0 {
                    *latest = (ended, member);
                }
            }
        }

        for (service, (ended, member)) in last {
            let is_known = self.is_listed(&member.name)
                || self.member_rows.about((&member.name, None)).any(|(_, row)| row.run == member.run);
            let is_successor = |other: &Sighting| {
                let has_offered = survey.undrained_of(&other.name, service).next().is_some()
                    || survey.withdrawn.contains(&(other.name.clone(), service.to_owned()));
                has_offered && other.end.is_none_or(|(_, at)| at > ended)
            };
            if let Some((cause, _)) = member.end.filter(|_| !is_known && !members.iter().any(is_successor)) {
                self.members.insert(member.name.clone(), Known { zone: member.zone.clone(), ..Known::default() });
                self.begin_absence(member, cause, ended, true, now);
            }
        }
    }

    /// Notes that a process answers again after a silence that began at `from`, with or without a verdict.
    pub(in crate::history) fn note_dropout(&mut self, name: &str, from: Millis, now: Millis) {
        let Some(known) = self.members.get_mut(name).filter(|known| !known.is_drained) else { return };
        // The silence that others report may reach back before a return that this node saw.
        let from = known.dropouts.last().map_or(from, |last| from.max(*last));
        if now.saturating_sub(from) >= MIN_DROPOUT {
            if known.dropouts.len() >= MAX_DROPOUTS {
                known.dropouts.remove(0);
            }
            known.dropouts.push(now);
        }
    }

    /// Returns the ends of each member's latest dropouts, the earliest first.
    pub(in crate::history) fn dropouts(&self) -> impl Iterator<Item = (&str, &[Millis])> {
        self.members.iter().map(|(name, known)| (&**name, &*known.dropouts))
    }

    fn see_live(&mut self, member: &Sighting, now: Millis) {
        let Sighting { name, run, .. } = member;
        let is_own = *name == self.own_name;
        self.unforget(name);
        match self.members.get_mut(name).filter(|known| known.phase == Phase::Live) {
            Some(known) if known.run == *run => {
                self.has_witness |= known.confirmed_at.is_none() && !is_own;
                known.confirmed_at.get_or_insert(now);
                return;
            }
            _ if is_own => {}
            Some(known) => self.member_rows.add(known.row(name, Cause::RestartedUnseen, now)),
            None => self.note_arrival(member, now),
        }

        let known = self.members.entry(name.clone()).or_default();
        (known.run, known.phase, known.confirmed_at, known.listed_end) = (*run, Phase::Live, Some(now), None);
        self.changed.insert(Key::Member(name.clone()));
    }

    fn note_arrival(&mut self, member: &Sighting, now: Millis) {
        let (is_watching, is_settled) = (self.is_watching(), has_settled(self.watching_since, now));
        let Some((id, _)) = self.member_rows.open((&member.name, None)) else {
            if is_watching {
                self.member_rows.add(Row { zone: member.zone.clone(), ..Row::new(&member.name, Cause::Joined, now) });
            }
            return;
        };

        self.member_rows.update(id, |row| {
            let began_before = row.from <= self.blind_from;
            row.is_noticed_late |= row.is_end_missed || (is_watching && !is_settled && began_before);
            if is_watching || !began_before {
                row.end(now)
            } else {
                row.end_unseen(self.blind_from)
            }
            row.cause = row.cause.after_return(row.run == member.run);
        });
        if let Some(row) = self.member_rows.get(id) {
            log_return(row);
            if row.cause == Cause::Unreachable && is_watching {
                self.note_dropout(&member.name, row.from, now);
            }
        }
    }

    fn see_end(&mut self, member: &Sighting, cause: Cause, from: Millis, now: Millis) {
        let Some(known) = self.members.get(&member.name) else { return };

        // A node that has just started lists members as dead until they prove to be live.
        let is_noticed_late = known.confirmed_at.is_none();
        if is_noticed_late && !has_settled(self.watching_since, now) {
            return;
        }
        self.begin_absence(member, cause, from, is_noticed_late, now);
    }

    fn begin_absence(&mut self, member: &Sighting, cause: Cause, from: Millis, is_noticed_late: bool, now: Millis) {
        let is_forgotten = self.is_end_forgotten(&member.name, member.run);
        let Some(known) = self.members.get_mut(&member.name) else { return };
        if member.run != 0 {
            known.run = member.run;
        }
        let is_drained = member.is_drained || (known.is_drained && !is_noticed_late);

        // An unlisted member may have left cleanly while this node was down. If another member kept running, that one
        // has seen how it ended, so this node raises no alarm.
        let is_excused = is_drained || is_forgotten || (cause == Cause::Missing && self.has_witness);
        let cause = if is_noticed_late && cause == Cause::Silent { Cause::Missing } else { cause };
        // The silence that others report may reach back before a return that this node saw.
        let previous = self.member_rows.about((&member.name, None)).next();
        let from =
            previous.map(|(_, row)| row.changed_at()).filter(|end| *end <= now).map_or(from, |end| end.max(from));

        let mut row = Row { is_noticed_late, is_excused, ..known.row(&member.name, cause, from) };
        if is_drained {
            (row.services, row.why) = (Box::default(), Some(WAS_DRAINED.into()));
        } else if cause == Cause::Silent {
            row.why = member.dial_failure.map(|outcome| format!("last dial: {outcome}").into());
        }

        (known.phase, known.listed_end) = (Phase::Ending, Some((known.run, now)));
        self.member_rows.add(row);
        self.changed.insert(Key::Member(member.name.clone()));
    }

    fn see_still_ended(&mut self, member: &Sighting, cause: Cause, from: Millis, now: Millis) {
        if cause == Cause::Missing {
            return;
        }
        let Some(known) = self.members.get_mut(&member.name) else { return };
        let Some((id, row)) = self.member_rows.open((&member.name, None)) else { return };
        let since = known.listed_end.filter(|(run, _)| *run == member.run).map_or(now, |(_, since)| since);
        known.listed_end = Some((member.run, since));

        if row.run == member.run {
            // A goodbye may arrive after the verdict.
            if cause == Cause::Stopped && row.cause != cause {
                self.member_rows.update(id, |row| row.cause = cause);
            }
        } else if row.from <= self.blind_from && has_settled(Some(since), now) {
            // Another process came and went unseen. One that has only just come is listed as dead too, but not for long.
            let until = self.blind_from;
            self.member_rows.update(id, |row| {
                row.end_unseen(until);
                row.cause = row.cause.after_return(false);
            });
            self.begin_absence(member, cause, from.max(until.saturating_add(1)), true, now);
        }
    }

    /// Forgets a member that the node no longer lists. Its row stays open, unless it may have returned unseen.
    pub(super) fn drop_if_ended(&mut self, name: String) {
        let Some(known) = self.members.get(&name).filter(|known| known.phase == Phase::Ended) else { return };
        if let Some((id, row)) = self.member_rows.open((&name, None)) {
            let (ended, is_unconfirmed) = (row.from, known.listed_end.is_none());
            match row.cause {
                _ if !is_unconfirmed => {}
                Cause::Stopped => self.member_rows.update(id, |row| row.end_unseen(self.blind_from)),
                // A member that has died stays lost.
                _ => self.member_rows.update(id, |row| row.is_end_missed = true),
            }
            self.remove_instances(&name, ended);
        }
        self.members.remove(&name);
        self.changed.insert(Key::Member(name));
    }
}
