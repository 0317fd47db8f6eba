//! Finds the dead members in whose place newer ones serve, as when a server gets a new name at each start.

use std::collections::{BTreeMap, BTreeSet};

use tidings_driver::{Liveness, Member, Snapshot};

use super::observer::{last_sign_of_life, run};
use super::record::Record;
use super::row::{Millis, millis};
use crate::keys::offers::{Claim, instance_offers};
use crate::keys::{is_drained, is_loopback};

/// A member may have ended this long before the cluster noticed its silence, and its successor may have started since.
const UNNOTICED: Millis = 5_000;

/// Notes each dead member that had instances, all of whose addresses are served by members that came after its end.
pub(super) fn review(snapshot: &Snapshot, record: &mut Record, now: Millis) {
    let unexpected = BTreeSet::from_iter(record.unexpected());
    let dead = snapshot.members.iter().filter(|it| it.liveness == Liveness::Dead && !is_drained(it));
    let dead = dead.filter(|member| !unexpected.contains(&(member.name(), run(member))));
    let with_addresses = |member| Some((member, instances(member).into_iter().collect::<Option<Vec<_>>>()?));
    let dead = Vec::from_iter(dead.filter_map(with_addresses).filter(|(_, instances)| !instances.is_empty()));
    if dead.is_empty() {
        return;
    }

    let mut servers = BTreeMap::<String, Vec<&Member>>::new();
    for member in snapshot.live().filter(|member| !is_drained(member)) {
        for instance in instances(member).into_iter().flatten() {
            servers.entry(instance).or_default().push(member);
        }
    }

    for (member, instances) in dead {
        let seen = now.saturating_sub(member.silent_for.map_or(0, millis));
        let ended = last_sign_of_life(record, member, now).map_or(seen, |at| at.saturating_sub(UNNOTICED).max(seen));
        // A sibling that shared the address all along is no successor, even after a restart.
        let is_newer = |other: &&Member| {
            // Unless the user has chosen it, a generation is the time of the start in nanoseconds.
            let started = record.arrival(other.name()).unwrap_or(other.id.generation_id() / 1_000_000);
            other.id.generation_id() > member.id.generation_id()
                && started >= ended
                && !record.went_away_after(other.name(), ended)
        };
        let is_served = |instance: &String| servers.get(instance).is_some_and(|all| all.iter().any(is_newer));

        if instances.iter().all(is_served)
            && let Some(first) = instances.into_iter().next()
        {
            record.note_replaced(member.name(), run(member), first, now);
        }
    }
}

/// Spells the service and the address of each instance that is meant to serve. A failing one has no address.
fn instances(member: &Member) -> Vec<Option<String>> {
    let mut instances = Vec::new();
    for ((service, _), claim) in instance_offers(member, None) {
        match claim {
            Claim::Address(address) if is_loopback(&address) => {
                instances.push(Some(format!("{service} at {address} on {}", member.address().host())));
            }
            Claim::Address(address) => instances.push(Some(format!("{service} at {address}"))),
            Claim::Failing(_) => instances.push(None),
            Claim::Drained(..) | Claim::Left(_) | Claim::Invalid(_) => {}
        }
    }
    instances
}
