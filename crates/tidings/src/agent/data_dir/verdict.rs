//! Decides whose state a directory holds. Hosts are moved, renamed, cloned and restored, and bring their disks along.
//!
//! [`judge`] is the table "Copies and moves" of docs/agent.md. Every store follows its answer, and none guesses by itself.

use std::net::IpAddr;

use tidings_tokio::internal::{Origin, Seeds};

use super::run::{LastRun, ThisRun};
use super::set_aside::Reason;

/// What becomes of the stored state. The default keeps all of it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Verdict {
    /// Why the own keys are set aside, if they are.
    pub(super) own_keys: Option<Reason>,
    /// Whether the drains of services and instances are among those. The host's drain always stays.
    pub(super) ends_service_drains: bool,
    /// The former host, whose instances lapse.
    pub(super) lapsed_host: Option<String>,
    pub(super) shared_keys: SharedKeys,
    pub(super) members: Members,
    pub(super) drops_services: bool,
    /// Whether the directory is another node's, or another cluster's. Its history and messages then do not apply.
    pub(super) is_other_node: bool,
    /// Whether the new seeds or keys have yet to show that they lead to the same cluster.
    pub(super) is_unproven: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum SharedKeys {
    /// Each row names its cluster id, so those of a former id stay out of the map.
    #[default]
    Kept,
    /// Until the cluster's map is known.
    Withheld,
    SetAside,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Members {
    #[default]
    Expected,
    /// The seeds get a head start.
    DialledLater,
    /// Their files stay for the return of the seeds.
    Ignored,
    Dropped,
}

impl Verdict {
    pub(super) fn is_other_cluster(&self) -> bool {
        self.shared_keys == SharedKeys::SetAside
    }

    /// Returns the answer on the members in the driver's terms.
    pub(super) fn seeds(&self) -> Seeds {
        match self.members {
            Members::Expected | Members::Dropped => Seeds::Familiar,
            Members::DialledLater => Seeds::New,
            Members::Ignored => Seeds::Removed,
        }
    }
}

/// Compares a directory's last run with this one. What the directory does not say counts as unchanged. `is_own` says whether
/// this machine has an address.
pub(super) fn judge(last: &LastRun, this: &ThisRun, is_own: impl Fn(IpAddr) -> bool) -> Verdict {
    let now = &this.identity;
    let has_new_name = last.owner.name != this.owner.name;
    let has_new_id = last.owner.cluster_id != this.owner.cluster_id;
    let former_host = last.record.host.clone().filter(|former| has_moved(former, now.address.host(), &is_own));

    let recorded =
        |seeds: &Vec<String>| Origin { seeds: seeds.clone(), began_seedless: seeds.is_empty(), has_left: false };
    let recorded = last.record.seeds.as_ref().map(recorded);
    let compare = |origin: &Origin| origin.compare(&now.origin, &last.members, now.seed_port);
    // The seeds of a reload may never have answered, so the record counts only if no seed has led to a member.
    let seeds = last.origin.as_ref().or(recorded.as_ref()).map_or(Seeds::Familiar, compare);
    let has_new_seeds = seeds != Seeds::Familiar;

    let (former, present) = (&last.record.credentials, &now.credentials);
    let has_new_keys = !former.is_empty() && !present.is_empty() && !former.iter().any(|id| present.contains(id));

    let is_other_cluster = has_new_seeds && has_new_keys;
    let is_other_node = is_other_cluster || has_new_name || has_new_id;
    let may_be_copy = former_host.is_some() && now.origin.began_seedless;
    let had_nobody_to_meet = now.origin.seeds.is_empty() && last.members.is_empty() && !has_new_seeds;

    Verdict {
        own_keys: if is_other_cluster {
            Some(Reason::OtherCluster { batch: 0 })
        } else {
            has_new_name.then(|| Reason::FormerName { name: last.owner.name.clone() })
        },
        ends_service_drains: has_new_name,
        lapsed_host: former_host,
        shared_keys: match () {
            () if is_other_cluster => SharedKeys::SetAside,
            () if has_new_seeds || has_new_name => SharedKeys::Withheld,
            () => SharedKeys::Kept,
        },
        members: match seeds {
            _ if is_other_node || may_be_copy => Members::Dropped,
            Seeds::Familiar => Members::Expected,
            Seeds::New => Members::DialledLater,
            Seeds::Removed => Members::Ignored,
        },
        // The last instances are never passed on, so a seed that has not answered is enough for them.
        drops_services: is_other_node
            || may_be_copy
            || (has_new_seeds
                && (seeds == Seeds::Removed || recorded.is_none_or(|it| compare(&it) != Seeds::Familiar))),
        is_other_node,
        is_unproven: (has_new_seeds || has_new_keys) && !is_other_cluster && !had_nobody_to_meet,
    }
}

/// A machine that advertises another of its addresses, or its name, has not moved. Agents on one machine use different
/// loopback addresses to stand for hosts.
fn has_moved(former: &str, present: &str, is_own: impl Fn(IpAddr) -> bool) -> bool {
    let is_loopback = |host: &str| host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    !former.eq_ignore_ascii_case(present)
        && ((is_loopback(former) && is_loopback(present)) || !former.parse().is_ok_and(is_own))
}

#[cfg(test)]
mod tests;
