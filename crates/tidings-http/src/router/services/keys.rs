//! The key-values with which a member offers a service, or is drained.

use tidings_tokio::{Address, Member};

use crate::checks::FAILING_PREFIX;
use crate::router::targets::parse_target;

/// A member offers the service `NAME` by publishing `HOST:PORT` under this prefix followed by `NAME`.
pub(super) const SERVICE_PREFIX: &str = "service.";
/// The key that drains a member while it has the value `maintenance`.
pub const MODE_KEY: &str = "mode";
/// That of a whole DNS name.
const MAX_NAME_BYTES: usize = 253;

/// What a member says about one of its services.
#[derive(Debug)]
pub(super) enum Offer<'a> {
    Address(Address),
    /// The service's check fails, for this reason.
    Failing(&'a str),
    /// The name or the value cannot be used, for this reason.
    Invalid(&'static str),
}

impl Offer<'_> {
    fn of(value: &str) -> Self {
        parse_target(value).map_or_else(Offer::Invalid, Offer::Address)
    }
}

/// Returns the member's keys for all services or `only` one, each with what the member says about it.
pub(super) fn offers<'a>(member: &'a Member, only: Option<&str>) -> impl Iterator<Item = (&'a str, Offer<'a>)> {
    let is_wanted = move |key: &str| {
        let name = key.strip_prefix(SERVICE_PREFIX).unwrap_or_default();
        !name.is_empty() && only.is_none_or(|only| name.eq_ignore_ascii_case(only))
    };

    let published = member.state.iter_prefix(SERVICE_PREFIX).filter(move |(key, _)| is_wanted(key));
    let failing = crate::checks::failing(&member.state)
        .filter(move |(key, _)| is_wanted(key) && member.get(key).is_none())
        .map(|(key, reason)| (key, Offer::Failing(reason)));
    published.map(|(key, held)| (key, Offer::of(&held.value))).chain(failing).map(|(key, offer)| {
        let is_too_long = key.len() > SERVICE_PREFIX.len() + MAX_NAME_BYTES;
        (key, if is_too_long { Offer::Invalid("the service's name has over 253 bytes; shorten it") } else { offer })
    })
}

/// The prefixes of the keys that [`offers`] reads.
pub(super) fn offer_prefixes() -> [String; 2] {
    [SERVICE_PREFIX.to_owned(), format!("{FAILING_PREFIX}{SERVICE_PREFIX}")]
}

/// Returns the name of the service that a key from [`offers`] belongs to. As in DNS, letter case makes no difference.
pub(super) fn service_name(key: &str) -> String {
    key[SERVICE_PREFIX.len()..].to_ascii_lowercase()
}

pub(crate) fn is_drained(member: &Member) -> bool {
    member.get(MODE_KEY) == Some("maintenance")
}
