//! The idle baseline that every agent must return to when the load ends.

use anyhow::Result;
use tidings_harness::Attempt;

use super::agent::Agent;
use super::cluster::Cluster;
use super::history::{GAUGES, Reading};
use crate::linux::view::{Liveness, View};

/// Agents publish the ids of their keys under this name.
const KEY_IDS: &str = "cluster.key";

/// Once a cluster has settled, each agent keeps a connection to one member, and one from another.
const KEPT: f64 = 2.0;

/// Upper bounds on the resources of an idle agent.
#[derive(Debug)]
pub(super) struct Rest(Reading);

impl Rest {
    /// Takes the baseline from agents that have just started.
    pub(super) fn of_new(cluster: &Cluster<'_>) -> Result<Rest> {
        let readings = cluster.agents().iter().map(Agent::read).collect::<Result<Vec<_>>>()?;
        let least = |of: fn(&Reading) -> f64| readings.iter().map(of).fold(f64::INFINITY, f64::min);
        Ok(Rest(Reading {
            megabytes: f64::INFINITY,
            threads: least(|reading| reading.threads),
            sockets: least(|reading| reading.sockets) + KEPT,
            other_descriptors: least(|reading| reading.other_descriptors),
            members: readings.len() as f64,
            // Not bounded here: `knows_all` compares the key-values one by one.
            key_values: f64::INFINITY,
            tombstones: 0.0,
            watchers: 0.0,
        }))
    }

    /// Waits until each agent is back within the baseline and knows exactly what the members have published.
    pub(super) fn wait(&self, cluster: &mut Cluster<'_>) -> Result<()> {
        for at in 0..cluster.agents().len() {
            let name = cluster.agents()[at].name();
            cluster.idle_until(|cluster| Ok(self.is_reached(&name, &cluster.agents()[at].read()?)))?;
            cluster.idle_until(|cluster| Ok(knows_all(&cluster.agents()[at].view()?, cluster.agents())))?;
            cluster.agents()[at].check_log()?;
        }
        Ok(())
    }

    fn is_reached(&self, agent: &str, reading: &Reading) -> Attempt {
        for gauge in GAUGES {
            let (held, most) = ((gauge.of)(reading), (gauge.of)(&self.0));
            if held > most {
                return Attempt::NotYet(format!("{agent} has {held} {}, not {most}", gauge.name));
            }
        }
        Attempt::Done(())
    }
}

fn knows_all(view: &View, agents: &[Agent]) -> Attempt {
    for agent in agents {
        let name = agent.name();
        let Some(member) = view.member(&name).filter(|member| member.state == Liveness::Live) else {
            return Attempt::NotYet(format!("{name} is not live for {}", view.name));
        };
        let held = member.keys.iter().filter(|(key, _)| *key != KEY_IDS).map(|(key, held)| (key, &held.value));
        if !held.eq(agent.published()) {
            let published = agent.published();
            return Attempt::NotYet(format!("{} holds {:?} of {name}, not {published:?}", view.name, member.keys));
        }
    }
    Attempt::Done(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_check_fails_on_one_extra_socket() {
        let with = |sockets| Reading { sockets, ..Reading::default() };
        assert_eq!(Rest(with(6.0)).is_reached("a", &with(6.0)), Attempt::Done(()));
        assert_eq!(Rest(with(6.0)).is_reached("a", &with(7.0)), Attempt::NotYet("a has 7 sockets, not 6".into()));
    }
}
