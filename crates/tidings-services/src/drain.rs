//! What the catalogue says about a drain on this host: whether it would take out too much, or takes out too little.

use std::collections::BTreeSet;

use crate::catalogue::Catalogue;
use crate::catalogue::survey::{InstanceHealth, State, survey};
use crate::keys::DEFAULT_ID;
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

/// Describes the instances that still get requests at the addresses of those in a drained `scope`.
#[must_use]
pub fn sharing_addresses(catalogue: &Catalogue, scope: &Scope) -> Vec<String> {
    let services = survey(catalogue, None);
    let all = services.iter().flat_map(|service| service.instances.iter().map(|instance| (&*service.name, instance)));
    let (drained, others): (Vec<_>, Vec<_>) = all.partition(|(name, it)| is_within(catalogue, scope, name, it));

    let address = |instance: &InstanceHealth| instance.address.as_deref().map(str::to_ascii_lowercase);
    let addresses = BTreeSet::from_iter(drained.into_iter().filter_map(|(_, instance)| address(instance)));
    let listed = others.into_iter().filter(|(_, instance)| matches!(instance.state, State::Serving | State::Held));
    let sharing = listed.filter_map(|(name, instance)| {
        let address = address(instance).filter(|address| addresses.contains(address))?;
        let id = if instance.id == DEFAULT_ID { String::new() } else { format!("/{}", instance.id) };
        Some(format!("{address} still gets requests as {name}{id} at {}", instance.member))
    });
    sharing.collect()
}

fn is_within(catalogue: &Catalogue, scope: &Scope, service: &str, instance: &InstanceHealth) -> bool {
    instance.member == catalogue.own_name() && scope.covers(service, &instance.id)
}
