//! Problems with a node's view as a whole: what is wrong, for how long, and what to do.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use tidings_driver::core::internal::tombstone_size;
use tidings_driver::{AnyCluster, Cluster, internal};
use tidings_services::internal::format_duration;
use tidings_services::internal::health::{names, reported, slow_links};
use tidings_services::internal::{Warning, now_ms, seconds};
use tidings_tokio::{Direction, Liveness, Member, NodeId, ReportedSettings, Seed, SeedState, Snapshot};

use super::api::ClusterApi;
use super::shared;

/// Consecutive failed dials after which a seed is reported. Fewer are normal while a cluster starts up.
const SILENT_AFTER: u32 = 3;

/// Returns the problems with this node's view of the cluster, most severe first, and then those with its host, its
/// network and its settings.
pub(crate) fn warnings(api: &ClusterApi, snapshot: &Snapshot, seeds: &[Seed]) -> Vec<Warning> {
    let is_alone = snapshot
        .members
        .iter()
        .all(|member| member.id == snapshot.self_id || !matches!(member.liveness, Liveness::Live | Liveness::Suspect));
    conflicts(api)
        .into_iter()
        .chain(refused_names(api))
        .chain(isolated(api))
        .chain(silent_seeds(seeds, is_alone, (api.runtime.now)()))
        .chain(differing_settings(snapshot))
        .chain(held(&api.cluster))
        .chain(busy(&api.cluster))
        .chain(congested(&api.cluster).or_else(|| throttled(&api.cluster)))
        .chain(kept_out(&api.cluster))
        .chain(own_keys(&api.cluster))
        .chain(missing_values(api))
        .chain(shared::notices(api))
        .chain(of_the_host(api))
        .chain(api.diagnostics.iter().flat_map(|part| part.notices()))
        .chain(slow_links(&api.cluster, (api.runtime.now)()))
        .chain(open_to_all(&api.cluster))
        .chain(reported(snapshot, now_ms() / 1_000))
        .collect()
}

/// Returns the problems with this node's address and certificates.
fn of_the_host(api: &ClusterApi) -> impl Iterator<Item = Warning> {
    let now = (api.runtime.now)();
    internal::notices(&api.cluster).into_iter().map(move |notice| Warning {
        code: notice.topic.code,
        text: notice.text,
        since: Some(seconds(now.saturating_duration_since(notice.since))),
        members: None,
        advice: notice.topic.advice,
    })
}

fn conflicts(api: &ClusterApi) -> Vec<Warning> {
    let own = api.cluster.id();
    let conflicts = api.cluster.conflicts().into_iter().map(|conflict| {
        let name = conflict.node.name();
        let [here, there] = [&conflict.node, &conflict.other].map(|id| id.gossip_advertise_addr().to_string());
        let mut text = match name == own.name() {
            true => format!("another process runs under this node's name, {name:?}, at {there}"),
            false if here == there => format!("two processes run under the name {name:?}, both at {here}"),
            false => format!("two processes run under the name {name:?}, at {here} and at {there}"),
        };

        // A clone advertises the address of its original.
        if here == there {
            text.push_str(&callers(&api.cluster, [&conflict.node, &conflict.other]));
        }
        Warning {
            code: "name-conflict",
            text,
            since: Some(seconds(conflict.active_for)),
            members: Some(vec![name.to_owned()]),
            advice: "stop one of them, or restart it with another --name",
        }
    });
    conflicts.collect()
}

fn refused_names(api: &ClusterApi) -> impl Iterator<Item = Warning> {
    const ADVICE: &str = "if the refused node has the wrong name or certificate, correct that; otherwise stop or rename \
                          the node that used the name first, and have every agent forget it";
    let now = (api.runtime.now)();
    let certificate = |id: &NodeId| match id.tls_name() {
        Some(name) => format!("the certificate for {name:?} at {}", id.gossip_advertise_addr()),
        None => format!("a node without a certificate at {}", id.gossip_advertise_addr()),
    };
    internal::refused_names(&api.cluster).into_iter().map(move |it| {
        let (name, owner, refused) = (it.owner.name(), certificate(&it.owner), certificate(&it.refused));
        let text = format!("the name {name:?} is refused to {refused}, because {owner} used it first");
        Warning::new("name-refused", text, now.saturating_duration_since(it.since), ADVICE).about([name])
    })
}

/// Says from which IP addresses these processes have lately called, as the end of a sentence.
fn callers(cluster: &AnyCluster, ids: [&NodeId; 2]) -> String {
    let mut calls = cluster.recent_exchanges();
    calls
        .retain(|call| call.direction == Direction::Accepted && call.peer.as_ref().is_some_and(|id| ids.contains(&id)));

    let hosts = BTreeSet::from_iter(calls.iter().map(|call| call.address.host()));
    if hosts.is_empty() {
        return "; other members may show their IP addresses".to_owned();
    }
    format!("; calls come from {}", Vec::from_iter(hosts.into_iter().take(4)).join(" and "))
}

fn isolated(api: &ClusterApi) -> Option<Warning> {
    let share = api.cluster.reachable_ratio();
    (share < 0.5).then(|| Warning {
        code: "isolated",
        text: format!(
            "this node reaches only {:.0} % of the members that it knew: they are down, or it is cut off",
            share * 100.0
        ),
        since: api.events.isolated_for().map(seconds),
        members: None,
        advice: "check its network, and ask an agent on the other side",
    })
}

/// Warns if the node is alone and no seed answers, or if a seed has never answered, which suggests a wrong address.
fn silent_seeds(seeds: &[Seed], is_alone: bool, now: Instant) -> Option<Warning> {
    let others = seeds.iter().filter(|seed| seed.state != SeedState::ThisNode);
    let silent = others.clone().filter_map(|seed| match &seed.state {
        SeedState::Unreachable { reason, since, consecutive_failures } if *consecutive_failures >= SILENT_AFTER => {
            Some((seed, reason, *since))
        }
        _ => None,
    });
    let is_every_one = silent.clone().count() == others.count();
    let told: Vec<_> = silent.filter(|(seed, ..)| (is_alone && is_every_one) || seed.answered.is_none()).collect();
    let since = told.iter().map(|(_, _, since)| *since).min()?;
    let reasons: Vec<_> = told.iter().take(3).map(|(seed, reason, _)| format!("{}: {reason}", seed.address)).collect();
    let more =
        if told.len() > reasons.len() { format!("; and {} more", told.len() - reasons.len()) } else { String::new() };
    let what = match (is_alone && is_every_one, &told[..]) {
        (true, _) => "no seed answers".to_string(),
        (false, [_]) => "a seed has never answered".to_string(),
        (false, _) => format!("{} seeds have never answered", told.len()),
    };
    Some(Warning {
        code: "seeds-silent",
        text: format!("{what}; {}{more}", reasons.join("; ")),
        since: Some(seconds(now.saturating_duration_since(since))),
        members: None,
        advice: if is_alone && is_every_one {
            "check the address, the node there and the firewall, or try another address with 'tidings join HOST:PORT'"
        } else {
            "check the node there and the firewall, or correct seeds and run 'tidings reload --settings'"
        },
    })
}

fn held(cluster: &AnyCluster) -> Option<Warning> {
    let held = cluster.held_members();
    if held.is_empty() {
        return None;
    }

    let names: Vec<_> = held.iter().take(3).map(|id| id.name()).collect();
    let more = if held.len() > names.len() { format!(" and {} more", held.len() - names.len()) } else { String::new() };
    Some(Warning {
        code: "members-held",
        text: format!("members that have ended are held, and still get requests: {}{more}", names.join(", ")),
        since: None,
        members: Some(held.iter().map(|id| id.name().to_owned()).collect()),
        advice: "restore gossip to this node, or start their agents, before the hold runs out",
    })
}

fn busy(cluster: &AnyCluster) -> Option<Warning> {
    Some(Warning {
        code: "busy",
        text: "this node is CPU-starved: it gossips less, and learns of deaths later".to_string(),
        since: Some(seconds(cluster.busy_for()?)),
        members: None,
        advice: "check whether its CPU limit throttles it, and what else runs on its host",
    })
}

fn congested(cluster: &AnyCluster) -> Option<Warning> {
    Some(Warning {
        code: "congested",
        text: "a link to other members seems full: this node gossips less, and learns of deaths later".to_string(),
        since: Some(seconds(cluster.congested_for()?)),
        members: None,
        advice: "check the links between your sites for drops; give gossip more bandwidth, write less, or set preset to \
                 wan on all members",
    })
}

fn throttled(cluster: &AnyCluster) -> Option<Warning> {
    Some(Warning {
        code: "throttled",
        text: "this node is throttled: it gossips less to spare a link, so writes may spread slowly".to_string(),
        since: Some(seconds(cluster.throttled_for().filter(|time| *time >= internal::LASTING_THROTTLE)?)),
        members: None,
        advice: "this usually ends within three minutes; if it does not, check the links between your sites for queues \
                 and loss",
    })
}

/// Returns one warning for each limit that keeps key-values out. It names the member that has waited longest.
fn kept_out(cluster: &AnyCluster) -> Vec<Warning> {
    let mut all = cluster.kept_out();
    all.sort_by_key(|kept_out| (kept_out.limit, Reverse(kept_out.kept_out_for)));
    let mut warnings = Vec::new();
    for of_limit in all.chunk_by(|a, b| a.limit == b.limit) {
        let longest = &of_limit[0];
        let text = match of_limit.len() - 1 {
            0 => longest.to_string(),
            others => format!("{longest}, as do those of {others} more"),
        };
        warnings.push(Warning {
            code: "key-values-over-limit",
            text,
            since: Some(seconds(longest.kept_out_for)),
            members: None,
            advice: "restart this node with a higher limit, or have the members publish less",
        });
    }
    warnings
}

/// Warns if this node's own keys take four fifths of a limit, and says whether live or deleted ones do.
fn own_keys(cluster: &AnyCluster) -> Option<Warning> {
    let own = cluster.node_state(&cluster.id())?;
    let limits = cluster.config().limits;
    let deleted = tombstone_size(&own);
    let limits = [
        ("max_keys_per_node", "keys", limits.max_keys_per_node, own.entries(), deleted.entries),
        ("max_state_bytes_per_node", "bytes", limits.max_state_bytes_per_node, own.bytes(), deleted.bytes),
    ];
    let is_near = |used: usize, max: usize| used >= max - max / 5;
    let near = limits.into_iter().filter(|(_, _, max, used, _)| is_near(*used, *max));
    let (limit, unit, max, used, deleted) =
        near.max_by_key(|(_, _, max, used, deleted)| is_near(used - deleted, *max))?;

    let live = used - deleted;
    let (culprit, advice) = if is_near(live, max) {
        (
            "live keys",
            "delete keys, or raise that limit on all members; at the limit, a drain or a new service is refused",
        )
    } else {
        (
            "deleted keys",
            "have the program reuse its keys' names, or lower marked_for_deletion_grace_period; at the limit, deletions \
             are forgotten early, and a member that has missed one fetches all of this node's keys again",
        )
    };
    let text = format!(
        "{culprit} are filling this node's limits.{limit}: of {max} {unit}, {live} are live and {deleted} deleted"
    );
    Some(Warning::new("own-keys-near-limit", text, None, advice))
}

/// Warns if a member's key-values are overdue. Delays of a few seconds are normal on a lossy network.
fn missing_values(api: &ClusterApi) -> Option<Warning> {
    const UNDER_WAY: Duration = Duration::from_secs(15);
    let (owner, missing_for) = api.cluster.missing_key_values().filter(|(_, time)| *time >= UNDER_WAY)?;
    let (cause, advice) = match internal::tcp_failure(&api.cluster, owner.name()) {
        Some(outcome) => (
            format!("large values need TCP, which fails with that member: {outcome}"),
            "open that member's port for TCP as well as UDP, in its firewall and in this host's",
        ),
        None => (
            "large messages may not get through to this node".to_string(),
            "compare the MTU of its interfaces with that of the path, and see /v1/exchanges for what fails",
        ),
    };
    Some(Warning {
        code: "key-values-missing",
        text: format!("key-values of {} do not arrive: {cause}", owner.name()),
        since: Some(seconds(missing_for)),
        members: None,
        advice,
    })
}

/// Returns a warning if anybody can join the cluster through a non-loopback address.
pub fn open_to_all<R>(cluster: &Cluster<R>) -> Option<Warning> {
    let address = cluster.local_addr();
    (cluster.is_open() && !address.ip().to_canonical().is_loopback()).then(|| Warning {
        code: "open-to-all",
        text: format!("whoever reaches {address} can join this cluster, and read and write in it"),
        since: None,
        members: None,
        advice: "give all members a key_file, which 'tidings keygen' makes, or certificates; a service mesh does not \
                 protect UDP, so behind one set transport to tcp",
    })
}

fn differing_settings(snapshot: &Snapshot) -> Option<Warning> {
    type Setting = fn(&ReportedSettings) -> Duration;

    let range = snapshot.settings_range().filter(|range| range.differs())?;
    let settings: [(_, _, Setting); 3] = [
        ("gossip_interval", range.gossip_interval, ReportedSettings::gossip_interval),
        ("time to detect a death", range.suspicion_time, ReportedSettings::suspicion_time),
        ("dead_node_grace_period", range.dead_node_grace_period, ReportedSettings::dead_node_grace_period),
    ];

    let differ = settings.into_iter().filter(|(_, (least, most), _)| most > least);
    let texts: Vec<_> = differ
        .map(|(name, (least, most), setting)| {
            format!("{name} {} to {} ({})", time(least), time(most), exceptions(snapshot, setting))
        })
        .collect();
    Some(Warning {
        code: "settings-differ",
        text: format!("the members' settings differ: {}", texts.join(", ")),
        since: None,
        members: None,
        advice: "give all agents the same settings; 'tidings agent --print-config' shows them",
    })
}

/// Names the members whose value of a setting is not the most common one, as in `5s at a and b`.
fn exceptions(snapshot: &Snapshot, setting: fn(&ReportedSettings) -> Duration) -> String {
    const MAX_VALUES: usize = 3;

    let mut by_value: BTreeMap<Duration, Vec<&Member>> = BTreeMap::new();
    for member in snapshot.live() {
        if let Some(settings) = &member.settings {
            by_value.entry(setting(settings)).or_default().push(member);
        }
    }

    // Of two values that are equally common, this node's is the usual one.
    let mut values = Vec::from_iter(by_value);
    values.sort_by_key(|(_, members)| Reverse((members.len(), members.iter().any(|it| it.id == snapshot.self_id))));
    let rare = values.iter().skip(1).take(MAX_VALUES);
    rare.map(|(value, members)| format!("{} at {}", time(*value), names(members, false))).collect::<Vec<_>>().join("; ")
}

/// Formats a duration, truncated to milliseconds so that it looks like the configured value.
fn time(time: Duration) -> String {
    let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    format_duration(Duration::from_millis(millis))
}
