//! How the keys of services, checks and drains are spelt. No other module knows that.

pub(crate) mod absent;
mod doubts;
#[cfg(feature = "history")]
pub(crate) mod forgotten;
pub(crate) mod offers;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use tidings_driver::{Address, Member, NodeState};

pub(crate) use self::absent::encode_absences;
pub use self::absent::{ABSENT_KEY, Absence, STARTING_TIME, absences};
pub use self::doubts::{doubt, doubt_of_check};
pub use self::target::{is_loopback, parse_target};

/// A member offers the service `NAME` by publishing `HOST:PORT` under this prefix followed by `NAME`.
pub const SERVICE_PREFIX: &str = "service.";
/// The key that drains a member while it has the value [`MAINTENANCE`].
pub const MODE_KEY: &str = "mode";
/// The [mode](MODE_KEY) of a drained member.
pub const MAINTENANCE: &str = "maintenance";
/// The longest name of a service, which is the limit for a whole DNS name.
const MAX_NAME_BYTES: usize = 253;
/// While the check for `KEY` fails, its agent publishes the reason under this prefix followed by `KEY`.
pub const FAILING_PREFIX: &str = "agent.failing.";
/// How the reason of a failing check begins if its probe has timed out.
pub const TIMED_OUT: &str = "no answer within ";
/// The advice for that reason.
pub const RAISE_TIMEOUT: &str = "if it is healthy but that slow, raise the check's timeout";
/// The id of the instance that `service.NAME` registers.
pub const DEFAULT_ID: &str = "default";
/// Stands for the id in the drain of a whole service.
pub const ALL_IDS: &str = "*";
/// The most instances of one service at one member.
pub const MAX_INSTANCES: usize = 64;
/// The key with the reason for which a host is drained.
pub const HOST_DRAIN_KEY: &str = "agent.drain";
/// The key in which an agent stores the mode that a drain has replaced.
pub const FORMER_MODE_KEY: &str = "agent.drain-mode";

const MAX_ID_BYTES: usize = 63;
const INSTANCE_PREFIX: &str = "agent.instance.";
const DRAIN_PREFIX: &str = "agent.drain.";
const LIST_PREFIX: &str = "agent.service.";

/// What a key says about a service, and about which id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role<'a> {
    /// The instance's address.
    Address(&'a str),
    /// Why its check fails.
    Failing(&'a str),
    /// Why it is drained. The id may be [`ALL_IDS`].
    Drain(&'a str),
    /// All instances.
    List,
}

/// Returns the name of the service that a key belongs to, in lower case, and the key's role there.
#[must_use]
pub fn classify(key: &str) -> Option<(String, Role<'_>)> {
    let (name, role) = if let Some(name) = key.strip_prefix(LIST_PREFIX) {
        check_name(name).ok()?;
        (name, Role::List)
    } else if let Some((name, id)) = split(key, DRAIN_PREFIX) {
        check_name(name).ok()?;
        if id != ALL_IDS {
            check_id(id).ok()?;
        }
        (name, Role::Drain(id))
    } else if let Some(checked) = key.strip_prefix(FAILING_PREFIX) {
        registered_by(checked).map(|(name, id)| (name, Role::Failing(id)))?
    } else {
        registered_by(key).map(|(name, id)| (name, Role::Address(id)))?
    };
    Some((name.to_ascii_lowercase(), role))
}

/// Returns a key of `state` that belongs to the service `name`, in whatever case the key spells it.
pub(crate) fn find_key_of(state: &NodeState, name: &str) -> Option<String> {
    let mut starts = Vec::from([LIST_PREFIX, DRAIN_PREFIX, SERVICE_PREFIX, INSTANCE_PREFIX].map(String::from));
    starts.extend([SERVICE_PREFIX, INSTANCE_PREFIX].map(|checked| format!("{FAILING_PREFIX}{checked}")));
    for letter in name.chars() {
        let cases = BTreeSet::from([letter.to_ascii_lowercase(), letter.to_ascii_uppercase()]);
        let longer = starts.iter().flat_map(|start| cases.iter().map(move |case| format!("{start}{case}")));
        starts = longer.filter(|start| state.iter_prefix(start).next().is_some()).collect();
    }
    let mut keys = starts.iter().flat_map(|start| state.iter_prefix(start)).map(|(key, _)| key);
    keys.find(|key| classify(key).is_some_and(|(service, _)| service == name)).map(String::from)
}

fn registered_by(key: &str) -> Option<(&str, &str)> {
    match key.strip_prefix(SERVICE_PREFIX) {
        Some(name) => (1..=MAX_NAME_BYTES).contains(&name.len()).then_some((name, DEFAULT_ID)),
        None if check_instance(key, None).is_ok() => split(key, INSTANCE_PREFIX),
        None => None,
    }
}

fn split<'a>(key: &'a str, prefix: &str) -> Option<(&'a str, &'a str)> {
    key.strip_prefix(prefix)?.rsplit_once('/')
}

/// Returns the service, the id and the reason of each drain that has arrived ahead of the list that shows it. A member
/// writes the list after the drain's key.
#[cfg(feature = "history")]
pub(crate) fn unlisted_drains(member: &Member) -> impl Iterator<Item = (String, &str, &str)> {
    member.state.iter_prefix(DRAIN_PREFIX).filter_map(|(key, drain)| {
        let (service, Role::Drain(id)) = classify(key)? else { return None };
        let list = member.state.get_versioned(&list_key(&service));
        list.is_none_or(|list| list.version < drain.version).then_some((service, id, &*drain.value))
    })
}

/// Checks a key of the form `agent.instance.NAME/ID`, and its value if that is known. All other keys pass.
///
/// # Errors
///
/// Returns what is wrong, and what to do.
pub fn check_instance(key: &str, value: Option<&str>) -> Result<(), String> {
    let Some((name, id)) = split(key, INSTANCE_PREFIX) else { return Ok(()) };
    check_name(name)?;
    check_id(id)?;
    if id == DEFAULT_ID {
        return Err(format!("the id {id:?} belongs to the key {}; use that, or another id", plain_key(name)));
    }
    let Some(value) = value else { return Ok(()) };
    parse_target(value).map(drop).map_err(|reason| format!("the instance {id} is at {value:?}, but {reason}"))
}

fn check_name(name: &str) -> Result<(), String> {
    if (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return Ok(());
    }
    Err(format!("the service's name is {name:?}; write 1 to {MAX_NAME_BYTES} bytes in lower case"))
}

/// Checks a name that a program looks up, in any letter case.
pub(crate) fn check_name_to_find(name: &str) -> Result<(), String> {
    check_dns_name(name, &name.to_ascii_lowercase())
}

/// Checks a name that a program offers.
pub(crate) fn check_name_to_offer(name: &str) -> Result<(), String> {
    check_dns_name(name, name)
}

/// The libraries take only names that DNS clients can ask for. Agents accept any text.
fn check_dns_name(given: &str, name: &str) -> Result<(), String> {
    let advice = match name.strip_prefix(SERVICE_PREFIX) {
        Some(rest) => format!("that is the service's key, so write {rest:?}"),
        None if name.len() <= MAX_NAME_BYTES && name.split('.').all(|part| check_id(part).is_ok()) => return Ok(()),
        None => format!(
            "write 1 to {MAX_ID_BYTES} of the characters a-z, 0-9, _ and -, or such parts with dots between them, up to \
             {MAX_NAME_BYTES} in all"
        ),
    };
    Err(format!("the service's name is {given:?}; {advice}"))
}

/// Checks an instance's id.
pub fn check_id(id: &str) -> Result<(), String> {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-');
    if (1..=MAX_ID_BYTES).contains(&id.len()) && id.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(format!("the instance's id is {id:?}; write 1 to {MAX_ID_BYTES} of the characters a-z, 0-9, _ and -"))
}

/// Spells an instance, as in `orders/blue at web-1`.
#[must_use]
pub fn spelt(service: &str, id: &str, member: &str) -> String {
    if id == DEFAULT_ID { format!("{service} at {member}") } else { format!("{service}/{id} at {member}") }
}

/// Returns the key with one address of a service, which readers of all versions know.
#[must_use]
pub fn plain_key(service: &str) -> String {
    format!("{SERVICE_PREFIX}{service}")
}

/// Returns the key that registers an instance.
pub(crate) fn address_key(service: &str, id: &str) -> String {
    if id == DEFAULT_ID { plain_key(service) } else { format!("{INSTANCE_PREFIX}{service}/{id}") }
}

/// Returns the key with all instances of a service.
#[must_use]
pub fn list_key(service: &str) -> String {
    format!("{LIST_PREFIX}{service}")
}

/// Returns the key that drains an instance, or with [`ALL_IDS`] a service.
#[must_use]
pub fn drain_key(service: &str, id: &str) -> String {
    format!("{DRAIN_PREFIX}{service}/{id}")
}

fn failing_key(service: &str, id: &str) -> String {
    format!("{FAILING_PREFIX}{INSTANCE_PREFIX}{service}/{id}")
}

/// Returns the key that holds the reason while the check of `key` fails.
#[must_use]
pub fn failing_key_of(key: &str) -> String {
    format!("{FAILING_PREFIX}{key}")
}

/// The reverse of [`failing_key_of`]. Returns any other key as it is.
#[must_use]
pub fn checked_key(key: &str) -> &str {
    key.strip_prefix(FAILING_PREFIX).unwrap_or(key)
}

/// Returns whether a key-value drains a host, a service or an instance.
#[must_use]
pub fn is_drain(key: &str, value: &str) -> bool {
    (key, value) == (MODE_KEY, MAINTENANCE) || matches!(classify(key), Some((_, Role::Drain(_))))
}

/// Returns whether a key-value registers an instance that can serve.
#[must_use]
pub fn is_instance(key: &str, value: &str) -> bool {
    matches!(classify(key), Some((_, Role::Address(_)))) && parse_target(value).is_ok()
}

/// Returns the key and the reason of each failing check of a member.
pub fn failing(state: &NodeState) -> impl Iterator<Item = (&str, &str)> {
    state.iter_prefix(FAILING_PREFIX).map(|(key, held)| (&key[FAILING_PREFIX.len()..], &*held.value))
}

/// Returns whether a whole member is drained.
pub fn is_drained(member: &Member) -> bool {
    member.get(MODE_KEY) == Some(MAINTENANCE)
}

/// Returns whether all dead members were drained, and another member answers. They were then switched off on purpose.
#[cfg(feature = "history")]
pub(crate) fn only_drained_are_missing(snapshot: &tidings_driver::Snapshot) -> bool {
    use tidings_driver::Liveness::{Dead, Live};

    let others = || snapshot.members.iter().filter(|member| member.id != snapshot.self_id);
    others().filter(|member| member.liveness == Dead).all(is_drained) && others().any(|member| member.liveness == Live)
}

/// Returns why a whole member is drained, if it is and says so.
pub fn drain_reason(member: &Member) -> Option<&str> {
    member.get(HOST_DRAIN_KEY).filter(|reason| is_drained(member) && !reason.is_empty())
}

/// The instances of one service at one member, by id: `blue=serving,10.0.0.5:8001 green=failing`.
#[derive(Debug, Default, PartialEq)]
pub struct List<'a>(pub BTreeMap<&'a str, Listed>);

/// The state of an instance in a [`List`].
#[derive(Clone, Debug, PartialEq)]
pub enum Listed {
    /// It gets requests.
    Serving(Address),
    /// It has an address unless its check fails.
    Drained(Option<Address>),
    /// Only its drain is left.
    Left,
    /// Its check fails.
    Failing,
    /// Its address cannot be used, or a later version has added its state.
    Invalid,
}

impl<'a> List<'a> {
    /// Returns `None` unless the text is such a list. Later versions may add fields after the address.
    pub(crate) fn parse(text: &'a str) -> Option<List<'a>> {
        let mut list = BTreeMap::new();
        for entry in text.split_ascii_whitespace() {
            let (id, fields) = entry.split_once('=')?;
            let mut fields = fields.split(',');
            let listed = match (fields.next()?, fields.next().and_then(|address| parse_target(address).ok())) {
                ("serving", Some(address)) => Listed::Serving(address),
                ("drained", address) => Listed::Drained(address),
                ("left", _) => Listed::Left,
                ("failing", _) => Listed::Failing,
                _ => Listed::Invalid,
            };

            let is_named = check_id(id).is_ok() || (id, &listed) == (ALL_IDS, &Listed::Left);
            if !is_named || list.insert(id, listed).is_some() || list.len() > MAX_INSTANCES {
                return None;
            }
        }
        (!list.is_empty()).then_some(List(list))
    }
}

impl fmt::Display for List<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, (id, listed)) in self.0.iter().enumerate() {
            write!(f, "{}{id}=", if position > 0 { " " } else { "" })?;
            match listed {
                Listed::Serving(address) => write!(f, "serving,{address}"),
                Listed::Drained(Some(address)) => write!(f, "drained,{address}"),
                Listed::Drained(None) => f.write_str("drained"),
                Listed::Left => f.write_str("left"),
                Listed::Failing => f.write_str("failing"),
                Listed::Invalid => f.write_str("invalid"),
            }?;
        }
        Ok(())
    }
}
