//! Reads a member's instances from its keys.

use std::collections::BTreeMap;

use tidings_driver::{Address, Member};

use super::{
    ALL_IDS, DEFAULT_ID, FAILING_PREFIX, LIST_PREFIX, List, Listed, MAX_NAME_BYTES, Role, SERVICE_PREFIX, classify,
    drain_key, failing, failing_key, parse_target,
};

/// What a member says about one of its instances.
#[derive(Debug)]
pub(crate) enum Claim<'a> {
    Address(Address),
    /// The service's check fails, for this reason.
    Failing(&'a str),
    /// The instance or its service is drained, for this reason.
    Drained(Option<Address>, &'a str),
    /// It is no longer registered, but still drained for this reason.
    Left(&'a str),
    /// The name or the value cannot be used, for this reason.
    Invalid(&'static str),
}

impl Claim<'_> {
    fn of(value: &str) -> Self {
        parse_target(value).map_or_else(Claim::Invalid, Claim::Address)
    }
}

/// Returns what a member says about each instance of all services or `only` one, by the service's name and the id.
pub(crate) fn instance_offers<'a>(member: &'a Member, only: Option<&str>) -> BTreeMap<(String, &'a str), Claim<'a>> {
    let mut instances = BTreeMap::new();
    for (key, offer) in offers(member, only) {
        // Of two spellings, the first that has an address counts.
        let instance = (service_name(key), DEFAULT_ID);
        if !matches!(instances.get(&instance), Some(Claim::Address(_))) {
            instances.insert(instance, offer);
        }
    }

    let is_wanted = |key: &str| only.is_none_or(|only| key[LIST_PREFIX.len()..] == *only);
    for (key, held) in member.state.iter_prefix(LIST_PREFIX).filter(|(key, _)| is_wanted(key)) {
        let (Some((name, _)), Some(List(list))) = (classify(key), List::parse(&held.value)) else { continue };
        let has_plain_key = matches!(instances.remove(&(name.clone(), DEFAULT_ID)), Some(Claim::Address(_)));
        for (id, listed) in list {
            let reason =
                || [id, ALL_IDS].into_iter().find_map(|id| member.get(&drain_key(&name, id))).unwrap_or_default();
            let offer = match listed {
                Listed::Serving(address) if has_plain_key => Claim::Address(address),
                Listed::Serving(_) => Claim::Invalid("a list counts only beside an address in service.NAME; set that"),
                Listed::Drained(address) => Claim::Drained(address, reason()),
                Listed::Left => Claim::Left(reason()),
                Listed::Failing => Claim::Failing(failure(member, &name, id).unwrap_or("its member gives no reason")),
                Listed::Invalid => Claim::Invalid("the address is not HOST:PORT, or the state is unknown"),
            };
            instances.insert((name.clone(), id), offer);
        }
    }
    instances
}

fn failure<'a>(member: &'a Member, service: &str, id: &str) -> Option<&'a str> {
    if id != DEFAULT_ID {
        return member.get(&failing_key(service, id));
    }
    let is_default = |key| classify(key).is_some_and(|(name, role)| name == service && role == Role::Address(id));
    failing(&member.state).find_map(|(key, reason)| is_default(key).then_some(reason))
}

/// Returns the member's plain keys for all services or `only` one, each with what the member says about it.
pub(crate) fn offers<'a>(member: &'a Member, only: Option<&str>) -> impl Iterator<Item = (&'a str, Claim<'a>)> {
    let is_wanted = move |key: &str| {
        let name = key.strip_prefix(SERVICE_PREFIX).unwrap_or_default();
        !name.is_empty() && only.is_none_or(|only| name.eq_ignore_ascii_case(only))
    };

    let published = member.state.iter_prefix(SERVICE_PREFIX).filter(move |(key, _)| is_wanted(key));
    let failing = failing(&member.state)
        .filter(move |(key, _)| is_wanted(key) && member.get(key).is_none())
        .map(|(key, reason)| (key, Claim::Failing(reason)));
    published.map(|(key, held)| (key, Claim::of(&held.value))).chain(failing).map(|(key, offer)| {
        let is_too_long = key.len() > SERVICE_PREFIX.len() + MAX_NAME_BYTES;
        (key, if is_too_long { Claim::Invalid("the service's name has over 253 bytes; shorten it") } else { offer })
    })
}

/// The prefixes of the keys that [`offers`] reads.
pub(crate) fn offer_prefixes() -> [String; 2] {
    [SERVICE_PREFIX.to_owned(), format!("{FAILING_PREFIX}{SERVICE_PREFIX}")]
}

/// Returns the name of the service that a key from [`offers`] belongs to. As in DNS, letter case makes no difference.
pub(crate) fn service_name(key: &str) -> String {
    key[SERVICE_PREFIX.len()..].to_ascii_lowercase()
}
