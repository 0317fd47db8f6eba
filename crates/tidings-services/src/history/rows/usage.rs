//! How much of a full table each member uses.

use std::collections::BTreeMap;

use super::{RowId, Rows};
use crate::history::row::{Millis, Row};
use crate::shares::shares;

/// A number of rows, and their bytes.
pub(super) type Amount = (usize, usize);

pub(super) struct Usage {
    /// Each row in order of id, with the position in `used` of whoever it is charged to.
    rows: Vec<(RowId, usize)>,
    used: Vec<Amount>,
    fair: Amount,
}

/// Whom a row is charged to.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Payer<'a> {
    Member(&'a str),
    /// Outages that no instance's row explains. Those that began together went with one member.
    OutagesFrom(Millis),
}

impl Usage {
    /// Counts the rows of a table. A member uses too much if it has more rows or bytes than is `fair`.
    pub(super) fn of(table: &Rows, fair: Amount) -> Usage {
        // The outage of a whole service names no member. It is charged to one that has had an instance of it.
        let mut offered = BTreeMap::<&str, Vec<&str>>::new();
        for (_, row) in table.iter().filter(|(_, row)| row.instance.is_some() && !row.member.is_empty()) {
            offered.entry(row.service()).or_default().push(&row.member);
        }
        let shares = shares(offered.values().map(|members| members.iter().copied()));
        let owners = BTreeMap::from_iter(offered.keys().zip(shares).map(|(service, share)| (*service, share.member)));

        let mut usage = Usage { rows: Vec::new(), used: Vec::new(), fair };
        let mut positions = BTreeMap::new();
        for (id, row) in table.iter() {
            let payer = match &*row.member {
                "" => owners.get(row.service()).map_or(Payer::OutagesFrom(row.from), |member| Payer::Member(member)),
                member => Payer::Member(member),
            };
            let position = *positions.entry(payer).or_insert_with(|| {
                usage.used.push((0, 0));
                usage.used.len() - 1
            });
            usage.used[position].0 += 1;
            usage.used[position].1 += row.bytes();
            usage.rows.push((id, position));
        }
        usage
    }

    /// Returns whether a row's member uses too much.
    pub(super) fn is_excessive(&self, id: RowId) -> bool {
        self.excessive_payer(id).is_some()
    }

    /// Returns whether a row's member uses too much, and if so, counts the row as dropped.
    pub(super) fn gives_up(&mut self, id: RowId, row: &Row) -> bool {
        let Some(position) = self.excessive_payer(id) else { return false };
        self.used[position].0 -= 1;
        self.used[position].1 -= row.bytes();
        true
    }

    fn excessive_payer(&self, id: RowId) -> Option<usize> {
        let (_, position) = self.rows[self.rows.binary_search_by_key(&id, |(id, _)| *id).ok()?];
        let (rows, bytes) = self.used[position];
        (rows > self.fair.0 || bytes > self.fair.1).then_some(position)
    }
}
