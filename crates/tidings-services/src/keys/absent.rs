//! The key in which a member says what its lists cannot: `orders/blue=lapsed orders/green=starting`.
//!
//! Readers take an unknown state in a list for `invalid`, so these states need a key of their own.
//! Readers ignore what follows a comma, which is where an abandoned offer has its reason: `orders/blue=lapsed,a%20panic`.
//! The node deletes this key when any other needs the capacity.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_driver::Member;
pub use tidings_driver::core::internal::ABSENT_KEY;

use super::{MAX_NAME_BYTES, check_id};

const MAX_BYTES: usize = 1_024;
const MAX_REASON_CHARS: usize = 100;

/// An instance that is still starting after this time counts as failing, since its start.
pub const STARTING_TIME: Duration = Duration::from_mins(1);

/// Why an instance that is not drained does not serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Absence {
    /// Its lease has expired or its offer was abandoned, and it was neither drained nor replaced.
    Lapsed,
    /// Its check has not passed since it was registered or undrained. It may be listed as failing meanwhile.
    Starting,
}

/// An entry to write.
pub(crate) struct AbsentInstance<'a> {
    pub(crate) service: &'a str,
    pub(crate) id: &'a str,
    pub(crate) absence: Absence,
    /// The failure for which its offer was abandoned.
    pub(crate) reason: Option<&'a str>,
}

/// Returns a member's absent instances, by the service's name in lower case and the id. Skips what it does not know.
#[must_use]
pub fn absences(member: &Member) -> BTreeMap<(String, &str), Absence> {
    let mut absences = BTreeMap::new();
    read_absences(member, |service, id, absence, _| _ = absences.insert((service, id), absence));
    absences
}

/// Calls `visit` with the service, the id, the state and the reason of each absent instance.
pub(crate) fn read_absences<'a>(member: &'a Member, mut visit: impl FnMut(String, &'a str, Absence, Option<String>)) {
    let text = member.get(ABSENT_KEY).unwrap_or_default();
    if text.len() > MAX_BYTES {
        return;
    }

    for entry in text.split(' ') {
        let Some((instance, fields)) = entry.rsplit_once('=') else { continue };
        let Some((name, id)) = instance.rsplit_once('/') else { continue };
        let mut fields = fields.split(',');
        let absence = match fields.next() {
            Some("lapsed") => Absence::Lapsed,
            Some("starting") => Absence::Starting,
            _ => continue,
        };

        let name = unescape(name).to_ascii_lowercase();
        if (1..=MAX_NAME_BYTES).contains(&name.len()) && check_id(id).is_ok() {
            visit(name, id, absence, fields.next().map(decode_reason));
        }
    }
}

/// Returns the key's value. If not all instances fit, it prefers lapses, and then one instance of each service. Reasons
/// get the bytes that are left.
pub(crate) fn encode_absences<'a>(absences: impl Iterator<Item = AbsentInstance<'a>>) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    let mut ranked = Vec::new();
    for AbsentInstance { service, id, absence, reason } in absences {
        let rank = counts.entry((service, absence)).or_default();
        *rank += 1;
        ranked.push((absence, *rank, service, id, reason));
    }
    ranked.sort_unstable();

    let mut free = MAX_BYTES;
    let mut entries = Vec::new();
    let mut reasons = Vec::new();
    for (absence, _, service, id, reason) in ranked {
        let word = match absence {
            Absence::Lapsed if reason.is_some() => "lapsed,",
            Absence::Lapsed => "lapsed",
            Absence::Starting => "starting",
        };
        let entry = format!("{}/{id}={word}", escape(service));
        if entry.len() < free {
            free -= entry.len() + 1;
            entries.push(entry);
            reasons.push(encode_reason(reason.unwrap_or_default()));
        }
    }

    for (entry, reason) in entries.iter_mut().zip(reasons) {
        if reason.len() <= free {
            free -= reason.len();
            entry.push_str(&reason);
        }
    }
    entries.join(" ")
}

pub(super) fn escape(text: &str) -> String {
    text.replace('%', "%25").replace(' ', "%20")
}

pub(super) fn unescape(text: &str) -> String {
    text.replace("%20", " ").replace("%25", "%")
}

fn encode_reason(reason: &str) -> String {
    escape(&format!("{reason:.MAX_REASON_CHARS$}")).replace(',', "%2C").replace('=', "%3D")
}

fn decode_reason(field: &str) -> String {
    if field.is_empty() {
        return "no reason was published".to_owned();
    }
    format!("{:.MAX_REASON_CHARS$}", unescape(&field.replace("%2C", ",").replace("%3D", "=")))
}
