//! What the catalogue says about a drain on this host: whether it would take out too much, or takes out too little.

use std::collections::BTreeSet;

use tidings_driver::Address;

use crate::catalogue::Catalogue;
use crate::catalogue::survey::{InstanceHealth, State, survey};
use crate::keys::{is_loopback, parse_target, spelt};
use crate::registry::Scope;

/// Returns a service that has no serving instance outside `scope`, but one within it.
#[must_use]
pub fn last_instance(catalogue: &Catalogue, scope: &Scope) -> Option<String> {
    let mut services = survey(catalogue, scope.service()).into_iter();
    let last = services.find(|service| {
        let mut serving = service.instances.iter().filter(|instance| instance.state == State::Serving).peekable();
        serving.peek().is_some() && serving.all(|instance| is_within(catalogue, scope, &service.name, instance))
    });
    last.map(|service| service.name)
}

/// An instance that still gets requests after a drain.
#[derive(Debug)]
pub struct StillServing {
    /// A sentence that names the instance and its address.
    pub sentence: String,
    /// Whether another member serves it on this host, so that work on the host or the service would fail its requests.
    pub is_other_members_here: bool,
}

/// Returns the instances that still get requests, although an operator may take a drained `scope` to cover them: those
/// at the same addresses, and those that other members offer on this host.
#[must_use]
pub fn still_serving(catalogue: &Catalogue, scope: &Scope) -> Vec<StillServing> {
    let services = survey(catalogue, None);
    let mut addresses = BTreeSet::new();
    let own_host = catalogue.cluster().id().gossip_advertise_addr().host().to_ascii_lowercase();
    let mut hosts = BTreeSet::from([own_host.clone()]);
    for service in &services {
        for instance in &service.instances {
            if is_within(catalogue, scope, &service.name, instance)
                && let Some(address) = address_of(instance)
            {
                hosts.insert(address.host().to_owned());
                addresses.insert(address.to_string());
            }
        }
    }

    // The loopback addresses of other hosts get no requests from here.
    let is_on_this_host =
        |address: &Address| hosts.contains(&address.host().to_ascii_lowercase()) || is_loopback(address);
    let mut found = Vec::new();
    for service in &services {
        for instance in &service.instances {
            let gets_requests = matches!(instance.state, State::Serving | State::Held);
            if !gets_requests || is_within(catalogue, scope, &service.name, instance) {
                continue;
            }
            let Some(address) = address_of(instance) else { continue };

            let seems_covered =
                is_on_this_host(&address) && scope.id().is_none() && scope.covers(&service.name, &instance.id);
            if seems_covered || addresses.contains(&address.to_string()) {
                // Members on several hosts may all register one outside server, which no drain here concerns.
                let member = catalogue.cluster().member(&instance.member);
                let runs_here = address.host() == own_host || member.is_some_and(|it| is_on_this_host(it.address()));
                let name = spelt(&service.name, &instance.id, &instance.member);
                found.push(StillServing {
                    sentence: format!("{address} still gets requests as {name}"),
                    is_other_members_here: seems_covered && runs_here && instance.state == State::Serving,
                });
            }
        }
    }
    found
}

fn address_of(instance: &InstanceHealth) -> Option<Address> {
    parse_target(&instance.address.as_ref()?.to_ascii_lowercase()).ok()
}

fn is_within(catalogue: &Catalogue, scope: &Scope, service: &str, instance: &InstanceHealth) -> bool {
    instance.member == catalogue.own_name() && scope.covers(service, &instance.id)
}
