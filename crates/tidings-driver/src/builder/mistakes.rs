//! Finds mistakes in a node's names and addresses before it starts.

use std::net::IpAddr;

use tidings_core::internal::Reach;
use tidings_core::{Address, Config, ConfigError};

use super::advertise::{Advertise, loopback};
use crate::runtime::Runtime;

const ONLY_FIELDS: &str = "In Builder::config, assign single fields; for a file, use Builder::settings";

/// Returns advice if `text` has a variable that a shell, Kubernetes or a template engine should have replaced.
#[must_use]
pub fn unfilled(text: &str) -> Option<&'static str> {
    let is_variable = |rest: &str| rest.starts_with(|c: char| c.is_ascii_alphabetic() || "_{(".contains(c));
    let is_unfilled = text.contains("{{") || text.split('$').skip(1).any(is_variable);
    is_unfilled.then_some("it looks like a template that was not filled in, and tidings expands no variables")
}

/// Refuses a host that no resolver can know. With a port, any text parses as an address.
pub(super) fn check_host(field: &'static str, address: &Address) -> Result<(), ConfigError> {
    let host = address.host();
    let alone = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    // Unlike a seed without a port, this may be a number, as some containers' names are. The core checks the length.
    let is_name = host.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
    if is_name || Address::parse_seed(&alone, Some(1)).is_ok() {
        return Ok(());
    }

    let other_form = if field == "seeds" { ", or dnssrv+NAME" } else { "" };
    let cause = unfilled(host).map(|cause| format!("; {cause}")).unwrap_or_default();
    let allowed = format!("a DNS name or an IP address as the host{other_form}{cause}");
    Err(ConfigError::new(field, format!("{:?}", format!("{:.200}", address.to_string())), allowed))
}

/// Refuses a change of the settings that would take the node into another cluster than the `given` one.
pub(super) fn check_cluster_id(config: &Config, given: &str) -> Result<(), ConfigError> {
    if config.cluster_id == given {
        return Ok(());
    }
    let allowed = format!("{given:?}, which the builder was given before; set it in one place only. {ONLY_FIELDS}");
    Err(ConfigError::new("cluster_id", format!("{:?}", config.cluster_id), allowed))
}

/// Refuses changes of the settings that have dropped one of the `given` seeds.
pub(super) fn check_seeds_kept(config: &Config, given: &[Address]) -> Result<(), ConfigError> {
    let Some(lost) = given.iter().find(|seed| !config.seeds.contains(seed)) else { return Ok(()) };
    let allowed = format!("a list with {lost}, which the builder was given. {ONLY_FIELDS}");
    Err(ConfigError::new("seeds", format!("{:?}", config.seeds), allowed))
}

/// Returns warnings about the node's name and its cluster's id. Any text works there, so a running cluster may have one.
pub(super) fn in_names(config: &Config) -> impl Iterator<Item = String> {
    let names = [("name", config.node_id.name()), ("cluster_id", &config.cluster_id)];
    names.into_iter().filter_map(|(field, text)| Some(format!("{field} is {text:?}: {}", unfilled(text)?)))
}

/// Returns what a start on this host would say about these addresses, as far as that is known without a socket or a
/// resolver. The settings may be meant for another host, so none of it is an error.
pub(super) fn on_this_host<R: Runtime>(
    listen: &Address,
    advertise: Option<&Advertise>,
    seeds: &[Address],
    reach: Reach,
) -> Vec<String> {
    let Some(listening) = listen.to_socket_addr() else { return Vec::new() };
    let mut warnings = Vec::from_iter(foreign_address::<R>("listen", listening.ip()));

    match advertise {
        Some(Advertise::Address(address)) => {
            warnings.extend(
                loopback::unheard(address, listening, reach).map(|text| format!("{text}; {}", loopback::ADVICE)),
            );
        }
        // The choice of `auto` may depend on what the seeds resolve to.
        Some(Advertise::Auto) if seeds.iter().any(|seed| seed.to_socket_addr().is_none()) => {}
        Some(choice) => {
            let seeds = Vec::from_iter(seeds.iter().filter_map(Address::to_socket_addr));
            warnings.extend(match choice.host_ip::<R>(listening, &seeds) {
                Ok(chosen) => choice.chose_loopback(chosen, listening),
                Err(error) => Some(format!("the node would not start on this host: {error}")),
            });
        }
        None => {}
    }
    warnings
}

/// Returns a warning if the setting `field` listens at an address that this host lacks.
#[must_use]
pub fn foreign_address<R: Runtime>(field: &str, ip: IpAddr) -> Option<String> {
    let ip = ip.to_canonical();
    let is_absent = || R::interfaces().is_ok_and(|all| all.iter().all(|(_, own)| *own != ip));
    (!ip.is_unspecified() && !ip.is_loopback() && is_absent())
        .then(|| format!("{field}: this host does not have the address {ip}, so a start here would fail"))
}
