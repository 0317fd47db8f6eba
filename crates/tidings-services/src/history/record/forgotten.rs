//! Remembers the ended members that nobody expects back. After a restart, the node may fetch them again.

use serde::{Deserialize, Serialize};

use super::losses::SHOWN_FOR;
use super::{Key, Record};
use crate::history::row::{Millis, SECOND};
use crate::keys::forgotten::Request;

const MAX_FORGOTTEN: usize = 1_024;
/// By how much two nodes may disagree on the time of a member's last sign of life.
const TOLERANCE: Millis = 2 * SECOND;

/// A process that is gone for good. Data directories store this.
#[derive(Serialize, Deserialize)]
pub(super) struct Forgotten {
    run: u64,
    /// It had ended by this time. A later sign of life voids the entry.
    pub(super) at: Millis,
    #[serde(default)]
    reason: Reason,
}

/// Why a member is not expected back.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::history) enum Reason {
    /// Newer members serve all its instances, of which this is the first.
    Replaced(Box<str>),
    /// Another agent publishes an operator's request.
    Heard,
    /// This agent publishes one.
    Published,
    /// An operator has asked only this agent.
    #[default]
    Asked,
}

impl Record {
    /// Stops expecting a member back, and ends the outages that waited only for it. `run` identifies its process, if that
    /// is known. Returns whether it was expected.
    pub(in crate::history) fn forget(&mut self, name: &str, run: Option<u64>, now: Millis) -> bool {
        // A request to all agents stands.
        if let Some(run) = run.or(self.ended_run(name))
            && self.forgotten.get(name).is_none_or(|it| it.run != run || !it.is_for_all())
        {
            self.add_forgotten(name, Forgotten { run, at: now, reason: Reason::Asked });
        }
        self.excuse(name, now)
    }

    /// Like [`forget`](Record::forget), for a request to all agents.
    pub(in crate::history) fn follow_request(&mut self, request: &Request, reason: Reason, now: Millis) {
        self.add_forgotten(&request.name, Forgotten { run: request.run, at: request.at_ms, reason });
        self.excuse(&request.name, now);
    }

    /// Returns whether a request is news, and is about the latest end of a member that this node knows. `listed` has the
    /// member's run and its last sign of life, as far as the node knows them.
    pub(in crate::history) fn is_to_follow(&self, request: &Request, listed: Option<(u64, Option<Millis>)>) -> bool {
        let Request { name, at_ms, .. } = request;
        if let Some(forgotten) = self.forgotten.get(name)
            && forgotten.is_for_all()
            && listed.is_none_or(|(run, _)| run == forgotten.run)
            && *at_ms <= forgotten.at.saturating_add(TOLERANCE)
        {
            return false;
        }

        let (run, last_seen) = listed.map_or((self.ended_run(name), None), |(run, last_seen)| (Some(run), last_seen));
        let Some(run) = run else { return false };
        let last_seen = last_seen.unwrap_or_else(|| self.last_seen(name));
        if run == request.run {
            last_seen <= at_ms.saturating_add(TOLERANCE)
        } else {
            // This node has missed a restart, so it knows an earlier process.
            last_seen.saturating_add(TOLERANCE) < *at_ms
        }
    }

    /// Returns the last process of a member that the node does not list as live.
    pub(in crate::history) fn ended_run(&self, name: &str) -> Option<u64> {
        let open = self.member_rows.open((name, None)).map(|(_, row)| row.run);
        open.or(self.members.get(name).map(|known| known.run)).or(self.forgotten.get(name).map(|it| it.run))
    }

    /// Returns until when this node knows a member to have run.
    fn last_seen(&self, name: &str) -> Millis {
        match self.member_rows.open((name, None)) {
            Some((_, row)) if row.is_noticed_late => row.from.min(self.blind_from),
            Some((_, row)) => row.from.saturating_add_signed(row.clock_step),
            None => self.blind_from,
        }
    }

    fn excuse(&mut self, name: &str, now: Millis) -> bool {
        let was_expected = self.excuse_absence(name);
        let had_marks = self.excuse_marks(|row| *row.member == *name);
        let was_in_loss = self.forget_in_losses(name);
        self.end_retired_outages(now);
        was_in_loss || had_marks || was_expected
    }

    fn excuse_absence(&mut self, name: &str) -> bool {
        let expected = self.member_rows.open((name, None)).filter(|(_, row)| !row.is_excused).map(|(id, _)| id);
        if let Some(id) = expected {
            self.member_rows.update(id, |row| row.is_excused = true);
        }
        expected.is_some()
    }

    /// Notes that newer members serve in place of a dead one.
    pub(in crate::history) fn note_replaced(&mut self, name: &str, run: u64, instance: String, now: Millis) {
        if self.forgotten.get(name).is_none_or(|it| it.run != run) {
            self.add_forgotten(name, Forgotten { run, at: now, reason: Reason::Replaced(instance.into()) });
            self.excuse_absence(name);
        }
    }

    /// Returns the name and the run of each process that is not expected back.
    pub(in crate::history) fn unexpected(&self) -> impl Iterator<Item = (&str, u64)> {
        self.forgotten.iter().map(|(name, forgotten)| (&**name, forgotten.run))
    }

    /// Returns those of them that an operator has made the node forget.
    pub(in crate::history) fn forgotten(&self) -> impl Iterator<Item = (&str, u64)> {
        self.unexpected().filter(|(name, _)| self.is_forgotten(name))
    }

    pub(in crate::history) fn is_forgotten(&self, name: &str) -> bool {
        self.forgotten.get(name).is_some_and(|it| !matches!(it.reason, Reason::Replaced(_)))
    }

    /// Returns the others: the first instance of each, when it was replaced, and its name.
    pub(in crate::history) fn replaced(&self) -> impl Iterator<Item = (&str, Millis, &str)> {
        self.forgotten.iter().filter_map(|(name, forgotten)| match &forgotten.reason {
            Reason::Replaced(instance) => Some((&**instance, forgotten.at, &**name)),
            _ => None,
        })
    }

    /// Returns the requests of one kind that other agents may still need, the latest first.
    pub(in crate::history) fn requests(&self, reason: &Reason, now: Millis) -> Vec<Request> {
        let mut requests = Vec::new();
        for (name, forgotten) in &self.forgotten {
            if forgotten.reason == *reason && forgotten.at.abs_diff(now) < SHOWN_FOR {
                requests.push(Request { name: name.clone(), run: forgotten.run, at_ms: forgotten.at });
            }
        }
        requests.sort_by_key(|request| std::cmp::Reverse(request.at_ms));
        requests
    }

    /// Notes a member's last sign of life. It may have returned and died again while this node was not watching.
    pub(in crate::history) fn note_sign_of_life(&mut self, name: &str, at: Millis) {
        if self.forgotten.get(name).is_some_and(|it| at > it.at.saturating_add(TOLERANCE)) {
            self.unforget(name);
        }
    }

    /// Returns whether an end that is only noticed now was forgotten already. The `run` of an unlisted member is zero.
    pub(super) fn is_end_forgotten(&self, name: &str, run: u64) -> bool {
        self.forgotten.get(name).is_some_and(|it| run == 0 || it.run == run)
    }

    /// Notes that a member is live, so that its next end counts.
    pub(super) fn unforget(&mut self, name: &str) {
        if self.forgotten.remove(name).is_some() {
            self.changed.insert(Key::Forgotten(name.to_owned()));
        }
    }

    fn add_forgotten(&mut self, name: &str, forgotten: Forgotten) {
        if self.forgotten.len() >= MAX_FORGOTTEN
            && let Some((least, _)) = self.forgotten.iter().min_by_key(|(_, it)| (it.weight(), it.at))
        {
            self.unforget(&least.clone());
        }
        self.forgotten.insert(name.to_owned(), forgotten);
        self.changed.insert(Key::Forgotten(name.to_owned()));
    }
}

impl Forgotten {
    fn is_for_all(&self) -> bool {
        matches!(self.reason, Reason::Heard | Reason::Published)
    }

    /// A full table first drops what no operator has told this very agent.
    fn weight(&self) -> u8 {
        match self.reason {
            Reason::Replaced(_) => 0,
            Reason::Heard => 1,
            Reason::Published | Reason::Asked => 2,
        }
    }
}
