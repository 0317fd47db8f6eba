//! The key in which a member says what its lists cannot: `orders/blue=lapsed orders/green=starting`.
//!
//! Released readers take an unknown state in a list for `invalid`, so these instances are listed as they always were.
//! The node deletes this key when any other needs the room.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_driver::Member;
pub use tidings_driver::core::ABSENT_KEY;

use super::{MAX_NAME_BYTES, check_id};

const MAX_BYTES: usize = 1_024;

/// An instance that is still starting after this time counts as failing, since its start.
pub const STARTING_TIME: Duration = Duration::from_secs(60);

/// Why an instance that is not drained does not serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Absence {
    /// Its lease has ended, and it was neither drained nor replaced by a newer instance.
    Lapsed,
    /// Its check has not passed since it was registered or undrained. It may be listed as failing meanwhile.
    Starting,
}

/// Returns a member's absent instances, by the service's name in lower case and the id. Skips what it does not know.
#[must_use]
pub fn absences(member: &Member) -> BTreeMap<(String, &str), Absence> {
    member.get(ABSENT_KEY).map(parse_absences).unwrap_or_default()
}

pub(crate) fn parse_absences(text: &str) -> BTreeMap<(String, &str), Absence> {
    let entries = text.split(' ').filter(|_| text.len() <= MAX_BYTES).filter_map(|entry| {
        let (instance, fields) = entry.rsplit_once('=')?;
        let absence = match fields.split(',').next()? {
            "lapsed" => Absence::Lapsed,
            "starting" => Absence::Starting,
            _ => return None,
        };
        let (name, id) = instance.rsplit_once('/')?;
        let name = name.replace("%20", " ").replace("%25", "%").to_ascii_lowercase();
        ((1..=MAX_NAME_BYTES).contains(&name.len()) && check_id(id).is_ok()).then_some(((name, id), absence))
    });
    entries.collect()
}

/// Returns the key's value. If not all instances fit, it prefers lapses, and then one instance of each service.
pub(crate) fn encode_absences<'a>(absences: impl Iterator<Item = (&'a str, &'a str, Absence)>) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    let mut ranked = Vec::from_iter(absences.map(|(name, id, absence)| {
        let rank = counts.entry((name, absence)).or_default();
        *rank += 1;
        (absence, *rank, name, id)
    }));
    ranked.sort_unstable();

    let mut text = String::new();
    for (absence, _, name, id) in ranked {
        let word = if absence == Absence::Lapsed { "lapsed" } else { "starting" };
        let entry = format!("{}/{id}={word} ", name.replace('%', "%25").replace(' ', "%20"));
        if text.len() + entry.len() <= MAX_BYTES {
            text.push_str(&entry);
        }
    }
    text.trim_end_matches(' ').to_owned()
}
