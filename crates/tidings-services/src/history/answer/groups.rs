//! Decides which absences form one incident.

use std::collections::BTreeMap;

use super::deploy;
use super::replaced::Replaced;
use crate::history::cause::Cause;
use crate::history::row::{MINUTE, Millis, Row, SECOND};
use crate::history::rows::subject;
use crate::history::series::{self, Series};
use crate::history::tally::common_cause;

/// An absence joins an incident if it began this soon after the previous one, and within [`MAX_SPAN`] of the first.
pub(crate) const MAX_GAP: Millis = 5 * SECOND;
pub(crate) const MAX_SPAN: Millis = 30 * SECOND;
/// The same for the instances of one service. A bad release fails at the pace at which it was deployed.
const MAX_GAP_IN_A_SERVICE: Millis = MINUTE;
const MAX_SPAN_IN_A_SERVICE: Millis = 30 * MINUTE;

/// One absence, or a series.
pub(super) struct Entry<'a> {
    pub(super) rows: Series<'a>,
    pub(super) cause: Cause,
    /// The same number for all entries of one subject.
    pub(super) subject: usize,
    /// The subject's next absence.
    pub(super) next: Option<&'a Row>,
}

/// The entries of one incident, the earliest first. It is never empty.
pub(super) type Group<'a> = Vec<&'a Entry<'a>>;

impl<'a> Entry<'a> {
    fn new(rows: Series<'a>, subject: usize, next: Option<&'a Row>) -> Entry<'a> {
        Entry { rows, cause: common_cause(rows), subject, next }
    }

    pub(super) fn from(&self) -> Millis {
        self.rows[0].from
    }

    /// Deaths go together whatever their causes, and other entries only with their like.
    fn kind(&self) -> Cause {
        if self.cause.is_death() { Cause::Silent } else { self.cause }
    }
}

/// Turns rows that are in order of subject into entries in order of time.
pub(super) fn entries<'a>(rows: &'a [&'a Row]) -> Vec<Entry<'a>> {
    let mut entries = Vec::new();
    for (subject, rows) in rows.chunk_by(|one, other| subject(one) == subject(other)).enumerate() {
        let parts = series::split(rows, |cause| !cause.is_routine());
        let nexts = parts.iter().skip(1).map(|part| Some(part[0])).chain([None]);
        entries.extend(parts.iter().zip(nexts).map(|(rows, next)| Entry::new(rows, subject, next)));
    }
    entries.sort_by_key(|entry| (entry.from(), &entry.rows[0].member, &entry.rows[0].instance, subject(entry.rows[0])));
    entries
}

/// Groups the entries that began together, those of each deploy, and the failures within a service.
pub(super) fn of<'a>(entries: &'a [Entry<'a>], replaced: &Replaced<'_>) -> Vec<Group<'a>> {
    let is_merged = |entry: &&Entry<'_>| entry.cause.is_routine() && entry.rows[0].repeats > 0;
    let (merged, rest): (Vec<_>, Vec<_>) = entries.iter().partition(is_merged);
    let (steps, rest): (Vec<_>, Vec<_>) =
        rest.into_iter().partition(|it| it.cause.is_routine() && it.cause != Cause::OwnStart);

    let mut groups = together(rest);
    groups.extend(deploy::groups(&steps, replaced));
    groups.extend(merged.into_iter().map(|entry| vec![entry]));
    groups
}

/// Groups entries of one kind. Failures and lapses stay within their service.
fn together<'a>(entries: Vec<&'a Entry<'a>>) -> Vec<Group<'a>> {
    let mut groups = Vec::<Group<'a>>::new();
    let mut latest = BTreeMap::new();
    for entry in entries {
        let service = matches!(entry.cause, Cause::Failing | Cause::Lapsed).then(|| entry.rows[0].service());
        let (gap, span) =
            if service.is_some() { (MAX_GAP_IN_A_SERVICE, MAX_SPAN_IN_A_SERVICE) } else { (MAX_GAP, MAX_SPAN) };
        let belongs = |group: &&mut Group<'a>| {
            let (first, last) = (group[0], group[group.len() - 1]);
            entry.from() - last.from() <= gap && entry.from() - first.from() <= span && last.subject != entry.subject
        };

        let index = latest.entry((entry.kind(), service)).or_insert(groups.len());
        match groups.get_mut(*index).filter(belongs) {
            Some(group) => group.push(entry),
            None => {
                *index = groups.len();
                groups.push(vec![entry]);
            }
        }
    }
    groups
}
