//! The cluster as JSON. The names and structures here are part of the HTTP API's contract.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::{Serialize, Serializer};
use tidings_services::internal::keys::is_drained;
use tidings_services::internal::problems::Problems;
use tidings_services::internal::{Warning, seconds};
use tidings_tokio::{DialFailure, Member, MemberList, NodeId, NodeState, Seed, SeedState};

use super::choice::Choice;
use super::filter::state_name;
use super::value::ValueJson;
use super::view::View;

/// The response of `GET /v1/members` (`keys` is a count) and `GET /v1/state` (`keys` holds the key-values).
#[derive(Serialize)]
pub(crate) struct MembersJson<'a, K> {
    cluster_id: &'a str,
    /// This node's name.
    #[serde(rename = "self")]
    self_name: &'a str,
    /// The sequence number of the last event that this response reflects.
    sequence: u64,
    /// Whether this node holds the key-values that its cluster had when it joined.
    synced: bool,
    /// The keys that the `common` parameter selected, the most common first.
    #[serde(skip_serializing_if = "Option::is_none")]
    common_keys: Option<Vec<&'a str>>,
    /// Problems with this node's view of the whole cluster, and with its host, its network or its settings.
    warnings: &'a [Warning],
    /// All that is wrong now, if the `problems` parameter asks for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) problems: Option<&'a Problems>,
    seeds: Vec<SeedJson<'a>>,
    members: Vec<MemberJson<'a, K>>,
}

/// A seed and its reachability.
#[derive(Serialize)]
struct SeedJson<'a> {
    address: String,
    state: &'static str,
    /// Seconds since another node last answered at this address. Null if none ever has.
    answered: Option<f64>,
    failure: Option<FailureJson<'a>>,
}

#[derive(Serialize)]
struct MemberJson<'a, K> {
    name: &'a str,
    /// By default, the node's start time in Unix nanoseconds. The value exceeds the precision of a JavaScript number.
    generation_id: u64,
    /// The member's advertised gossip address, as `host:port`.
    address: String,
    state: &'static str,
    /// Whether the member is listed only because of the `hold_s` parameter.
    #[serde(skip_serializing_if = "Option::is_none")]
    held: Option<bool>,
    /// Whether the member has `mode=maintenance`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    drained: bool,
    /// Seconds since the member entered its current state.
    since: f64,
    /// A human-readable reason for the state, or a warning about a live member. Null for a healthy member.
    why: Option<String>,
    evidence: Option<EvidenceJson<'a>>,
    /// The node that reported the member's last sign of life. After direct contact, this is the member itself.
    heard_from: Option<&'a str>,
    /// The last measured round-trip time, in seconds.
    round_trip: Option<f64>,
    failure: Option<FailureJson<'a>>,
    /// Seconds since the member's last sign of life, direct or relayed. Null for this node.
    silent_for: Option<f64>,
    /// Seconds for which the member has been CPU-starved. Null if it is not.
    busy_for: Option<f64>,
    /// The id of the member's process, as seven hexadecimal digits. Null if unknown.
    run: Option<String>,
    /// The version of tidings that the member runs. Null if unknown.
    software: Option<String>,
    /// The failure detector's suspicion level. Null if unknown, and for this node.
    phi: Option<f64>,
    heartbeat: u64,
    max_version: u64,
    last_gc_version: u64,
    keys: K,
    /// The key-values selected by the `show` and `search` parameters.
    #[serde(skip_serializing_if = "Option::is_none")]
    values: Option<BTreeMap<String, &'a str>>,
}

/// The evidence for a member being suspect or dead.
#[derive(Serialize)]
struct EvidenceJson<'a> {
    /// The length of the member's silence, in seconds.
    silent_for: f64,
    /// The name of the node that detected the silence.
    detected_by: &'a str,
    /// The strength of this node's own evidence. Null if another node detected the silence.
    strength: Option<f64>,
    port_refuses: bool,
}

/// The reason why dialling a member or seed fails.
#[derive(Serialize)]
struct FailureJson<'a> {
    code: &'static str,
    reason: Cow<'a, str>,
    /// Seconds since the last failed dial.
    ago: f64,
    consecutive_failures: u32,
}

/// The response of `GET /v1/nodes/{name}/keys`. Deleted keys are omitted.
pub(crate) struct KeysJson<'a> {
    state: &'a NodeState,
    /// What is left of the lifetimes, which a node knows only of its own keys.
    lifetimes: &'a BTreeMap<String, Duration>,
}

#[derive(Serialize)]
struct KeyJson<'a> {
    #[serde(flatten)]
    value: ValueJson<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_s: Option<f64>,
}

impl Serialize for KeysJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.state.iter().map(|(key, held)| {
            (key, KeyJson { value: ValueJson::of(held), ttl_s: self.lifetimes.get(key).copied().map(seconds) })
        }))
    }
}

/// Describes the members of `group`, or without one, all that `choice` admits.
pub(crate) fn members<'a>(view: &'a View, mut choice: Choice, group: Option<&'a MemberList>) -> MembersJson<'a, usize> {
    let chosen: Vec<_> = match group {
        Some(list) => list.iter().map(|member| choice.refreshed(member, &view.snapshot)).collect(),
        None => view.snapshot.members.iter().filter(|member| choice.filter.admits(member)).collect(),
    };
    let common_keys = choice.add_common_keys(&chosen);
    let values = |state| if choice.is_any() { Some(choice.of(state)) } else { None };

    let mut json = MembersJson { common_keys, ..describe(view, chosen.iter().copied(), NodeState::len, values) };
    if group.is_some() {
        for (described, member) in json.members.iter_mut().zip(chosen) {
            described.held = Some(!member.is_live());
        }
    }
    json
}

pub(crate) fn state(view: &View) -> MembersJson<'_, KeysJson<'_>> {
    static NONE: BTreeMap<String, Duration> = BTreeMap::new();
    describe(view, view.snapshot.members.iter(), |state| keys(state, &NONE), |_| None)
}

pub(crate) fn keys<'a>(state: &'a NodeState, lifetimes: &'a BTreeMap<String, Duration>) -> KeysJson<'a> {
    KeysJson { state, lifetimes }
}

fn describe<'a, K>(
    view: &'a View,
    members: impl Iterator<Item = &'a Member>,
    keys: impl Fn(&'a NodeState) -> K,
    values: impl Fn(&'a NodeState) -> Option<BTreeMap<String, &'a str>>,
) -> MembersJson<'a, K> {
    let snapshot = &view.snapshot;
    let member = |member: &'a Member| MemberJson {
        name: member.id.name(),
        generation_id: member.id.generation_id(),
        address: member.id.gossip_advertise_addr().to_string(),
        state: state_name(member.liveness),
        held: None,
        drained: is_drained(member),
        since: seconds(member.unchanged_for),
        why: view.why(member),
        evidence: member.evidence.as_ref().map(|evidence| EvidenceJson {
            silent_for: seconds(evidence.silent_for),
            detected_by: evidence.detected_by.name(),
            strength: evidence.strength,
            port_refuses: evidence.port_refuses,
        }),
        heard_from: member.contact.heard_from.as_ref().map(NodeId::name),
        round_trip: member.contact.round_trip.map(|time| time.as_secs_f64()),
        failure: member.contact.failure.map(|failure| FailureJson::of(failure, failure.outcome.to_string().into())),
        silent_for: member.silent_for.map(seconds),
        busy_for: member.busy_for.map(seconds),
        run: member.run.map(|run| run.to_string()),
        software: view.software(member),
        phi: member.phi,
        heartbeat: member.heartbeat,
        max_version: member.state.max_version(),
        last_gc_version: member.state.last_gc_version(),
        keys: keys(&member.state),
        values: values(&member.state),
    };
    MembersJson {
        cluster_id: &snapshot.cluster_id,
        self_name: snapshot.self_id.name(),
        sequence: snapshot.sequence,
        synced: view.is_synced,
        common_keys: None,
        warnings: &view.warnings,
        problems: None,
        seeds: view.seeds.iter().map(|seed| SeedJson::of(seed, view.at)).collect(),
        members: members.map(member).collect(),
    }
}

impl<'a> FailureJson<'a> {
    fn of(failure: DialFailure, reason: Cow<'a, str>) -> FailureJson<'a> {
        let DialFailure { outcome, ago, consecutive_failures, .. } = failure;
        FailureJson { code: outcome.code(), reason, ago: seconds(ago), consecutive_failures }
    }
}

impl SeedJson<'_> {
    fn of(seed: &Seed, now: Instant) -> SeedJson<'_> {
        let (state, reason) = match &seed.state {
            SeedState::Reachable => ("reachable", None),
            SeedState::ThisNode => ("self", None),
            SeedState::Unreachable { reason, .. } => ("unreachable", Some(&**reason)),
            _ => ("untried", None),
        };
        let answered = seed.answered.map(|at| seconds(now.saturating_duration_since(at)));
        let failure = seed.failure.map(|failure| FailureJson::of(failure, reason.unwrap_or_default().into()));
        SeedJson { address: seed.address.to_string(), state, answered, failure }
    }
}
