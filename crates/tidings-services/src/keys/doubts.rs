//! Notices keys that are accepted, but probably do not register or drain what their writer meant.

use super::{DRAIN_PREFIX, INSTANCE_PREFIX, Role, SERVICE_PREFIX, classify, parse_target, plain_key};

/// Says what such a key does, and what to write. `value` is `None` if it is not known yet.
#[must_use]
pub fn doubt(key: &str, value: Option<&str>) -> Option<String> {
    let (effect, advice) = match classify(key) {
        Some((name, Role::Address(id))) if name.contains('/') => {
            let (service, rest) = name.split_once('/')?;
            let rest = if key.starts_with(SERVICE_PREFIX) { rest.to_owned() } else { format!("{rest}-{id}") };
            let meant = format!("{INSTANCE_PREFIX}{service}/{}", rest.replace('/', "-"));
            (format!("registers the service {name:?}"), format!("for an instance of {service:?}, write {meant:?}"))
        }
        Some((name, Role::Address(_))) => {
            let (value, reason) = value.and_then(|value| Some((value, parse_target(value).err()?)))?;
            let port = value.rsplit(':').next()?.trim().parse().ok().filter(|port| *port != 0).unwrap_or(8080_u16);
            let effect = format!("registers an invalid instance of {name:?}, which gets no requests: {reason}");
            (effect, format!("write an address such as 10.0.0.5:{port}"))
        }
        Some(_) => return None,
        None => match (key.strip_prefix(INSTANCE_PREFIX), key.strip_prefix(DRAIN_PREFIX)) {
            // A key with a slash is refused, which needs no warning.
            (Some(rest), _) if !rest.contains('/') => {
                let (name, id) = rest.rsplit_once('.').unwrap_or((rest, "ID"));
                ("registers no instance".to_owned(), format!("write {:?}", format!("{INSTANCE_PREFIX}{name}/{id}")))
            }
            (_, Some(_)) => {
                let advice = format!("write {DRAIN_PREFIX}NAME/ID or {DRAIN_PREFIX}NAME/* in lower case");
                ("drains nothing".to_owned(), advice)
            }
            _ => {
                let prefixes = ["services.", "service/", "services/", "service_", "service-", "Service."];
                let by_prefix = prefixes.into_iter().find_map(|prefix| key.strip_prefix(prefix));
                return missed_service(key, by_prefix.or(key.strip_suffix(".service"))?, value?);
            }
        },
    };
    Some(format!("the key {key:?} {effect}; {advice}"))
}

/// Like [`doubt`], for the key of a check. Other programs name a check after its service alone.
#[must_use]
pub fn doubt_of_check(key: &str, value: &str) -> Option<String> {
    doubt(key, Some(value)).or_else(|| if key.contains('.') { None } else { missed_service(key, key, value) })
}

/// Warns of a key that seems meant for the service `name`, if its value is an address.
fn missed_service(key: &str, name: &str, value: &str) -> Option<String> {
    parse_target(value).ok().filter(|_| !name.is_empty())?;
    Some(format!("the key {key:?} registers no service; to register one, write {:?}", plain_key(name)))
}
