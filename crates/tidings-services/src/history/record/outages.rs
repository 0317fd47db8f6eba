//! Records when a service has no serving instance. One that is wholly drained or removed is meant to have none.

use std::collections::{BTreeMap, BTreeSet};

use super::losses::SHOWN_FOR;
use super::{Phase, Record, has_settled};
use crate::history::cause::Cause;
use crate::history::row::{MINUTE, Millis, Row};
use crate::history::survey::Survey;

/// The restart of an agent leaves its services running. So a clean stop counts only once it has lasted this long.
const RESTART_TIME: Millis = MINUTE;

/// The last look at which a service was served, although some of its instances or members were absent.
#[derive(Clone, Copy)]
pub(super) struct LastServed {
    pub(super) at: Millis,
    /// When the latest of those absences began. They explain no outage before that look.
    despite: Millis,
}

impl Record {
    /// Begins and ends outages. Returns whether time alone may begin one.
    pub(super) fn review_outages(&mut self, survey: &Survey, now: Millis) -> bool {
        let live = Vec::from_iter(self.members.iter().filter(|(_, known)| known.phase == Phase::Live));
        let offers = live.iter().flat_map(|(name, _)| survey.undrained(name));
        let served =
            BTreeSet::from_iter(offers.filter(|it| it.cause.is_none() && !it.has_ended).map(|it| &*it.service));
        // The keys of a member that has just returned may be under way.
        let arriving = live.iter().filter(|(_, known)| !has_settled(known.confirmed_at, now));
        let unheard = arriving.clone().filter(|(name, _)| !survey.offers.contains_key(*name));
        let unheard = BTreeSet::from_iter(unheard.flat_map(|(_, known)| known.services()));
        let arriving = BTreeSet::from_iter(arriving.flat_map(|(_, known)| known.services()));

        let (mut outages, mut absences) = (BTreeMap::new(), BTreeMap::<&str, Vec<&Row>>::new());
        let mut latest_starts = BTreeMap::<&str, Millis>::new();
        for (id, row) in self.instance_rows.iter().chain(self.member_rows.iter()).filter(|(_, row)| row.is_open()) {
            if row.cause == Cause::Unserved {
                outages.insert(row.service(), (id, row));
                continue;
            }
            for service in &row.services {
                latest_starts.entry(service).and_modify(|from| *from = row.from.max(*from)).or_insert(row.from);
                if !row.is_excused && !served.contains(&**service) {
                    absences.entry(service).or_default().push(row);
                }
            }
        }

        self.last_served.retain(|service, _| latest_starts.contains_key(&**service));
        for (service, &despite) in latest_starts.iter().filter(|(service, _)| served.contains(*service)) {
            self.last_served.insert((*service).into(), LastServed { at: now, despite });
        }

        let is_expected = |row: &&Row| !matches!(row.cause, Cause::Drained | Cause::Withdrawn);
        let (mut over, mut given_up) = (Vec::new(), Vec::new());
        for (service, (id, row)) in &outages {
            let is_awaited = arriving.contains(*service)
                || self.losses.get(*service).is_some_and(|loss| !loss.members.is_empty())
                || absences.get(service).is_some_and(|it| it.iter().any(is_expected));
            if served.contains(service) || !is_awaited {
                over.push(*id);
            } else if !row.is_excused && !survey.listed.contains(*service) && row.length(now) > SHOWN_FOR {
                given_up.push(*id);
            }
        }

        let (mut begun, mut is_impending) = (Vec::new(), false);
        for (service, rows) in absences.iter().filter(|(service, _)| !outages.contains_key(*service)) {
            let Some(latest) = rows.iter().max_by_key(|row| row.from) else { continue };
            let has_trouble = rows.iter().any(|row| !row.cause.is_routine() && self.is_listed(&row.member));
            if !has_trouble && latest.cause != Cause::Stopped {
                continue;
            }

            // A newer absence dates the outage, since a silence begins before the look that finds it.
            let from = latest_starts.get(service).copied().unwrap_or(latest.from);
            let served_at = self.last_served.get(*service).filter(|it| from <= it.despite).map(|it| it.at);
            let length = latest.length(now).min(served_at.map_or(Millis::MAX, |at| now.saturating_sub(at)));
            if !has_settled(self.watching_since, now)
                || unheard.contains(*service)
                || (latest.cause == Cause::Stopped && length < RESTART_TIME)
            {
                is_impending = true;
                continue;
            }

            let previous = self.instance_rows.about(("", Some((service, "")))).next();
            let from = previous.map_or(0, |(_, row)| row.changed_at().min(now)).max(served_at.unwrap_or(from));
            let (services, instance) = ([(*service).into()].into(), Some("".into()));
            begun.push(Row {
                services,
                instance,
                is_noticed_late: latest.is_noticed_late,
                ..Row::new("", Cause::Unserved, from)
            });
        }

        let unseen_from = (!self.is_watching()).then_some(self.blind_from);
        over.into_iter().for_each(|id| self.instance_rows.update(id, |row| row.close(unseen_from, now)));
        given_up.into_iter().for_each(|id| self.instance_rows.update(id, |row| row.is_excused = true));
        begun.into_iter().for_each(|row| self.instance_rows.add(row));
        is_impending
    }
}
