//! Plans periods in which running hosts refuse connections. They are derived from the seed; a scenario cannot list
//! them.

use std::time::Duration;

use tidings_core::{Dialect, Instant};

use crate::random::Random;
use crate::scenario::Scenario;
use crate::scenario::plan::Action;
use crate::world::host::Refuser;

/// For one seed in four, makes up to three hosts refuse connections for a while. Applies only to scenarios in the
/// dialect of tidings nodes that have poor links and heal at the end.
pub(super) fn plan(scenario: &Scenario) -> Vec<(Instant, Action)> {
    let is_drawn = scenario.seed / 16 % 4 == 3 && scenario.heal && !scenario.is_clean();
    if !is_drawn || scenario.protocol.dialect != Dialect::Tidings {
        return Vec::new();
    }
    let mut random = Random::from_seed(scenario.seed.rotate_left(32));
    let mut plan = Vec::new();
    for _ in 0..=random.index(3) {
        let (host, some) = (random.index(scenario.nodes), 1 + random.index(scenario.nodes));
        let refuser = match random.index(4) {
            0 => Refuser::Proxy,
            1 => Refuser::FullBacklog,
            2 => Refuser::Firewall((0..scenario.nodes).collect()),
            _ => Refuser::Firewall(random.sample(scenario.nodes, some)),
        };
        let from = Instant::ZERO + random.duration(Duration::ZERO, scenario.duration);
        plan.push((from, Action::Refuse(host, Some(refuser))));
        plan.extend(random.chance(0.7).then_some((from, Action::BreakConnections(host))));
        plan.push((from + random.duration(Duration::ZERO, scenario.duration / 2), Action::Refuse(host, None)));
    }
    plan
}
