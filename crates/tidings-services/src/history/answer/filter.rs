//! The filters by member and by service.

use crate::history::record::Record;
use crate::history::row::Row;

/// The names that a question asks for.
pub(super) struct Names {
    member: Option<Name>,
    service: Option<Name>,
}

enum Name {
    Whole(String),
    /// In lower case.
    Part(String),
}

impl Names {
    /// With `allows_parts`, a text that is nobody's name stands for all names that contain it. A whole name never does,
    /// or `web-1` could not be told from `web-10`.
    pub(super) fn new(record: &Record, member: Option<&str>, service: Option<&str>, allows_parts: bool) -> Names {
        let unknown =
            |text: &str| if allows_parts { Name::Part(text.to_lowercase()) } else { Name::Whole(text.into()) };
        let member =
            member.map(|text| spelling(record, text).map_or_else(|| unknown(text), |it| Name::Whole(it.into())));
        let service = service.map(|text| match record.rows().any(|row| row.has_service(text)) {
            true => Name::Whole(text.into()),
            false => unknown(text),
        });
        Names { member, service }
    }

    pub(super) fn admit(&self, row: &Row) -> bool {
        let has_member = self.member.as_ref().is_none_or(|name| match name {
            Name::Whole(name) => **name == *row.member,
            Name::Part(part) => row.member.to_lowercase().contains(part),
        });
        has_member
            && self.service.as_ref().is_none_or(|name| match name {
                Name::Whole(name) => row.has_service(name),
                Name::Part(part) => row.services.iter().any(|service| service.to_lowercase().contains(part)),
            })
    }
}

/// Returns a member's name as the history spells it. Letter case counts only if a member has exactly this name.
fn spelling<'a>(record: &'a Record, name: &'a str) -> Option<&'a str> {
    if record.is_listed(name) || record.rows().any(|row| *row.member == *name) {
        return Some(name);
    }
    let lower = name.to_lowercase();
    record.rows().map(|row| &*row.member).find(|known| known.to_lowercase() == lower)
}
