//! Turns the members' reports into sentences that name the host and the cause.

mod links;

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_driver::core::AGENT_KEY;
use tidings_driver::{Member, Snapshot};

use super::report::{Incident, LOCAL_TROUBLES, Report};
use crate::keys::{
    ABSENT_KEY, ALL_IDS, Absence, FAILING_PREFIX, Role, STARTING_TIME, absences, classify, drain_key, is_drained,
};
use crate::warning::Warning;

/// The most sentences for one kind of trouble.
const MAX_SENTENCES: usize = 3;

/// The most names in a list.
const MAX_NAMES: usize = 3;

/// By how many seconds two agents' accounts of the same incident may differ.
const INCIDENT_TOLERANCE: u64 = 10;

/// A live member and its report.
type Reporter<'a> = (&'a Member, Report);

/// Returns the trouble that live members report. `now` is in Unix seconds.
pub fn reported(snapshot: &Snapshot, now: u64) -> Vec<Warning> {
    let mut reporters: Vec<Reporter<'_>> = snapshot.live().map(|member| (member, Report::of(member))).collect();
    drop_explained_isolations(&mut reporters);

    let kinds = [
        wrong_keys(snapshot, &reporters, now),
        links::unreachable(&reporters, now),
        links::without_udp(&reporters, now),
        local_troubles(snapshot, &reporters, now),
        failing_checks(snapshot),
        incidents(snapshot, &reporters, now, &ISOLATED),
        incidents(snapshot, &reporters, now, &PAUSED),
    ];
    kinds.into_iter().flat_map(shortened).collect()
}

/// Keeps the first warnings of one kind, and says in the last of them how many are left out.
fn shortened(mut warnings: Vec<Warning>) -> Vec<Warning> {
    let left_out = warnings.len().saturating_sub(MAX_SENTENCES);
    warnings.truncate(MAX_SENTENCES);

    if let Some(last) = warnings.last_mut().filter(|_| left_out > 0) {
        last.text.push_str(&format!("; and {left_out} more like this"));
    }
    warnings
}

/// Returns a warning for each host whose key is refused.
fn wrong_keys(snapshot: &Snapshot, reporters: &[Reporter<'_>], now: u64) -> Vec<Warning> {
    let mut hosts: BTreeMap<&str, (u64, Vec<&Member>)> = BTreeMap::new();
    for (member, report) in reporters {
        let Some(peers) = &report.wrong_key else { continue };
        for peer in &peers.named {
            let (since, witnesses) = hosts.entry(&peer.id).or_insert((peers.since, Vec::new()));
            *since = peers.since.min(*since);
            witnesses.push(member);
        }
    }

    let mut ended: BTreeMap<&str, Vec<&Member>> = BTreeMap::new();
    for member in snapshot.members.iter().filter(|member| !member.is_live()) {
        ended.entry(member.address().host()).or_default().push(member);
    }

    let warnings = hosts.into_iter().map(|(host, (since, witnesses))| {
        // A peer with a wrong key cannot say its name, but it may be a member that has restarted.
        let culprit = match ended.get(host).map(Vec::as_slice) {
            Some([member]) => format!("{host}, the address of {},", name(member)),
            _ => host.to_owned(),
        };
        Warning::new(
            "wrong-key",
            format!("{culprit} has a different encryption key or cluster_id from {}", names(&witnesses, false)),
            elapsed(since, now),
            "give that host the key_file and cluster_id of the others, or stop its agent",
        )
    });
    warnings.collect()
}

/// Returns a warning for each kind of trouble that other agents have with their hosts. This one's has its own notices.
fn local_troubles(snapshot: &Snapshot, reporters: &[Reporter<'_>], now: u64) -> Vec<Warning> {
    const WORDING: [(&str, &str, &str); LOCAL_TROUBLES.len()] = [
        ("member-data-dir-failing", "data_dir cannot be written", "free some space there, or repair the disk"),
        ("member-data-dir-slow", "data_dir is slow", "find what keeps that disk busy"),
        ("member-reload-failed", "the last reload failed", "'tidings members' on that host shows the cause"),
    ];

    let warnings = LOCAL_TROUBLES.into_iter().zip(WORDING).filter_map(|(trouble, (code, what, advice))| {
        let others = reporters.iter().filter(|(member, _)| member.id != snapshot.self_id);
        let (members, began): (Vec<&Member>, Vec<u64>) =
            others.filter_map(|(member, report)| Some((*member, *report.local.get(trouble)?))).unzip();
        let lasted = elapsed(began.into_iter().min()?, now);
        Some(Warning::new(code, format!("{what} at {}", names(&members, false)), lasted, advice))
    });
    warnings.collect()
}

/// Returns a warning for each check that fails somewhere, with the time for which this node has known its reason.
fn failing_checks(snapshot: &Snapshot) -> Vec<Warning> {
    let mut checks: BTreeMap<&str, (Duration, Vec<&Member>)> = BTreeMap::new();
    for member in snapshot.live() {
        for (key, reason) in member.state.iter_prefix(FAILING_PREFIX) {
            let lasted = snapshot.at.saturating_duration_since(reason.changed_at);
            if !is_being_deployed(snapshot, member, key, lasted) {
                let (longest, members) = checks.entry(&key[FAILING_PREFIX.len()..]).or_default();
                *longest = lasted.max(*longest);
                members.push(member);
            }
        }
    }

    let warnings = checks.into_iter().map(|(key, (longest, members))| {
        let text = format!("the check {key:.200} fails at {}", names(&members, false));
        Warning::new("check-failing", text, longest, "look at the service there; the list of members has the reason")
    });
    warnings.collect()
}

/// Whether the check with this key for its reason is that of an instance that is drained, or has only just started.
fn is_being_deployed(snapshot: &Snapshot, member: &Member, key: &str, failing_for: Duration) -> bool {
    let Some((service, Role::Failing(id))) = classify(key) else { return false };
    if is_drained(member) || [id, ALL_IDS].iter().any(|id| member.get(&drain_key(&service, id)).is_some()) {
        return true;
    }

    // Both keys can change during a start, so the older one tells its age.
    let absent_for =
        member.state.get_versioned(ABSENT_KEY).map(|it| snapshot.at.saturating_duration_since(it.changed_at));
    absent_for.is_some_and(|absent_for| absent_for.max(failing_for) < STARTING_TIME)
        && absences(member).get(&(service, id)) == Some(&Absence::Starting)
}

/// An agent also hears nobody while most others are paused, as when one of two is. Its own link is then not at fault.
fn drop_explained_isolations(reporters: &mut [Reporter<'_>]) {
    let pauses: Vec<Incident> = reporters.iter().filter_map(|(_, report)| report.paused).collect();
    let others = reporters.len().saturating_sub(1);
    let began = |incident: &Incident| incident.ended.saturating_sub(incident.seconds);

    for (_, report) in reporters {
        report.isolated.take_if(|isolated| {
            let covering = pauses.iter().filter(|pause| {
                began(pause).saturating_sub(began(isolated)) <= INCIDENT_TOLERANCE
                    && isolated.ended.saturating_sub(pause.ended) <= INCIDENT_TOLERANCE
            });
            2 * covering.count() > others
        });
    }
}

/// A kind of incident, and the words for it.
struct Kind {
    of: fn(&Report) -> Option<Incident>,
    code: &'static str,
    what: &'static str,
    advice: &'static str,
}

const ISOLATED: Kind = Kind {
    of: |report| report.isolated,
    code: "was-isolated",
    what: "was cut off from the cluster",
    advice: "check that host's link and the network around it; 'tidings history' shows the effects",
};

const PAUSED: Kind = Kind {
    of: |report| report.paused,
    code: "was-paused",
    what: "was paused",
    advice: "check that host for a CPU limit, swapping, or a frozen virtual machine",
};

/// Returns a warning for each recent incident of this kind, the latest first.
fn incidents(snapshot: &Snapshot, reporters: &[Reporter<'_>], now: u64, kind: &Kind) -> Vec<Warning> {
    let mut recent = Vec::new();
    for (member, report) in reporters {
        let (Some(incident), Some(held)) = ((kind.of)(report), member.state.get_versioned(AGENT_KEY)) else { continue };

        // The incident ended before its report arrived, even if the member's clock is ahead.
        let ago = elapsed(incident.ended, now).max(snapshot.at.saturating_duration_since(held.changed_at)).as_secs();
        if ago < Incident::SHOWN_FOR {
            recent.push((ago, member, incident));
        }
    }
    recent.sort_by_key(|(ago, ..)| *ago);

    let warnings = recent.into_iter().map(|(ago, member, Incident { seconds, times, .. })| {
        let lasted = humantime::format_duration(Duration::from_secs(seconds));
        let when = if ago < 60 { "less than a minute".to_owned() } else { format!("{}m", ago / 60) };
        let again = if times > 1 { format!(", the last of {times} times") } else { String::new() };
        let text = format!("{} {} for about {lasted}, {when} ago{again}", name(member), kind.what);
        Warning { code: kind.code, text, since: None, advice: kind.advice }
    });
    warnings.collect()
}

/// Returns the time between two Unix seconds, or zero if the clocks disagree on their order.
fn elapsed(since: u64, now: u64) -> Duration {
    Duration::from_secs(now.saturating_sub(since))
}

/// Returns a member's name, cut to a length that leaves room for the sentence.
fn name(member: &Member) -> String {
    format!("{:.100}", member.name())
}

/// Lists members as in `a, b and c`. The list ends in `and others` if it is long, or if `has_more` is set.
pub fn names(members: &[&Member], has_more: bool) -> String {
    let mut names: Vec<String> = members.iter().take(MAX_NAMES).map(|member| name(member)).collect();
    if has_more || members.len() > MAX_NAMES {
        names.push("others".to_owned());
    }

    match names.split_last() {
        Some((last, first @ [_, ..])) => format!("{} and {last}", first.join(", ")),
        _ => names.concat(),
    }
}

#[cfg(test)]
mod tests;
