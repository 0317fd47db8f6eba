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

/// Describes the instances that still get requests, although an operator may take a drained `scope` to cover them: those
/// at the same addresses, and those that other members offer on this host.
#[must_use]
pub fn still_serving(catalogue: &Catalogue, scope: &Scope) -> Vec<String> {
    let services = survey(catalogue, None);
    let mut addresses = BTreeSet::new();
    let mut hosts = BTreeSet::from([catalogue.cluster().id().gossip_advertise_addr().host().to_ascii_lowercase()]);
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

    let mut sentences = Vec::new();
    for service in &services {
        for instance in &service.instances {
            let gets_requests = matches!(instance.state, State::Serving | State::Held);
            if !gets_requests || is_within(catalogue, scope, &service.name, instance) {
                continue;
            }
            let Some(address) = address_of(instance) else { continue };

            // The loopback addresses of other hosts get no requests from here.
            let is_on_this_host = hosts.contains(address.host()) || is_loopback(&address);
            let seems_covered = is_on_this_host && scope.id().is_none() && scope.covers(&service.name, &instance.id);
            if seems_covered || addresses.contains(&address.to_string()) {
                let name = spelt(&service.name, &instance.id, &instance.member);
                sentences.push(format!("{address} still gets requests as {name}"));
            }
        }
    }
    sentences
}

fn address_of(instance: &InstanceHealth) -> Option<Address> {
    parse_target(&instance.address.as_ref()?.to_ascii_lowercase()).ok()
}

fn is_within(catalogue: &Catalogue, scope: &Scope, service: &str, instance: &InstanceHealth) -> bool {
    instance.member == catalogue.own_name() && scope.covers(service, &instance.id)
}
