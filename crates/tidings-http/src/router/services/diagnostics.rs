//! The metrics and notices of the services.

use std::fmt;

use tidings_services::internal::{Catalogue, ServiceHealth, State, Warning, shares, survey};

use crate::metrics::output::Output;
use crate::router::diagnostics::Diagnostics;

/// The most services that get series of their own, besides those that this node serves.
const MAX_SERVICES_IN_METRICS: usize = 100;

impl Diagnostics for Catalogue {
    fn notices(&self) -> Vec<Warning> {
        self.overflow_notice().into_iter().chain(self.restored_notice()).chain(self.loopback_notice()).collect()
    }

    fn metrics(&self, out: &mut Output<'_>) -> fmt::Result {
        let mut services = survey(self, None);
        services.retain(|service| service.total() > 0);
        out.gauge("services", "Services that members offer", services.len() as u64)?;

        // Past the limit, the alerts must still see the services with the smallest share of serving instances.
        services.sort_by_cached_key(|service| 1_000 * service.count(State::Serving) / service.total());
        let mut services = with_excess_last(&services);
        let rest = services.split_off(services.len().min(MAX_SERVICES_IN_METRICS));
        // The alerts go by the best view. Without it, a service that only others hold would seem to have no instance.
        services.extend(rest.into_iter().filter(|service| service.is_served_by(self.own_name())));

        let rows = services.iter().flat_map(|service| {
            let states = State::ALL.into_iter().filter(|state| state.is_counted());
            states.map(|state| ([("service", &*service.name), ("state", state.name())], service.count(state) as u64))
        });
        let help = format!(
            "Instances by state, of the services that this node serves and the {MAX_SERVICES_IN_METRICS} that are worst off"
        );
        out.gauges("service_instances", &help, rows)
    }
}

/// Keeps the order, except that a member that could take all series gets only half of them before the others' turn.
fn with_excess_last(services: &[ServiceHealth]) -> Vec<&ServiceHealth> {
    let members = services.iter().map(|service| {
        service.instances.iter().filter(|instance| instance.state.is_counted()).map(|instance| &*instance.member)
    });
    let mut ranked = Vec::from_iter(services.iter().zip(shares(members)));
    ranked.sort_by_key(|(_, share)| {
        share.load >= MAX_SERVICES_IN_METRICS && share.position >= MAX_SERVICES_IN_METRICS / 2
    });
    ranked.into_iter().map(|(service, _)| service).collect()
}
