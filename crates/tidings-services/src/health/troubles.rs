//! Turns the members' reports into sentences that name the host and the cause.

mod links;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::internal::durations::format_duration;
use tidings_driver::core::internal::AGENT_KEY;
use tidings_driver::{Member, Snapshot};

use super::checks::failing_checks;
use super::report::{Incident, LOCAL_TROUBLES, Report};
use crate::warning::Warning;

/// The most sentences for one kind of trouble.
const MAX_SENTENCES: usize = 3;

/// The most names in a list.
const MAX_NAMES: usize = 3;

/// By how many seconds two agents' accounts of the same incident may differ.
const INCIDENT_TOLERANCE: u64 = 10;

/// A live member and its report.
struct Reporter<'a> {
    member: &'a Member,
    report: Report,
}

/// The members that have the same trouble.
#[derive(Default)]
struct Affected<'a> {
    members: Vec<&'a Member>,
    /// The longest time for which one of them has had it.
    longest: Duration,
}

impl<'a> Affected<'a> {
    fn add(&mut self, member: &'a Member, lasted: Duration) {
        self.members.push(member);
        self.longest = self.longest.max(lasted);
    }
}

/// Returns the trouble that live members report. `now` is in Unix seconds.
pub fn reported(snapshot: &Snapshot, now: u64) -> Vec<Warning> {
    let mut reporters: Vec<_> = snapshot.live().map(|member| Reporter { member, report: Report::of(member) }).collect();
    drop_explained_isolations(&mut reporters);

    let kinds = [
        wrong_keys(snapshot, &reporters, now),
        failing_handshakes(snapshot, &reporters, now),
        links::unreachable(&reporters, now),
        links::without_udp(&reporters, now),
        local_troubles(snapshot, &reporters, now),
        check_warnings(snapshot),
        incidents(snapshot, &reporters, now, |report| report.isolated, &ISOLATED),
        incidents(snapshot, &reporters, now, |report| report.paused, &PAUSED),
    ];
    kinds.into_iter().flat_map(shortened).collect()
}

/// Keeps the first warnings of one kind, and says in the last of them how many are left out.
fn shortened(mut warnings: Vec<Warning>) -> Vec<Warning> {
    let left_out = warnings.len().saturating_sub(MAX_SENTENCES);
    warnings.truncate(MAX_SENTENCES);

    if left_out > 0
        && let Some(last) = warnings.last_mut()
    {
        last.text.push_str(&format!("; and {left_out} more like this"));
    }
    warnings
}

/// Returns the hosts with which handshakes fail for the key, each with the members that say so: either those whose hosts
/// `also_answer`, or the others.
fn refused_hosts<'a>(reporters: &'a [Reporter<'a>], also_answer: bool, now: u64) -> BTreeMap<&'a str, Affected<'a>> {
    let mut hosts: BTreeMap<&str, Affected<'_>> = BTreeMap::new();
    for Reporter { member, report } in reporters {
        let Some(peers) = &report.wrong_key else { continue };
        for peer in peers.named.iter().filter(|peer| peer.is_heard == also_answer) {
            hosts.entry(&peer.id).or_default().add(member, elapsed(peers.since, now));
        }
    }
    hosts
}

/// Returns a warning for each host with which only some handshakes fail. A damaged packet looks like a wrong key to both
/// ends, so the host with the most witnesses comes first, and covers its own complaints about them.
fn failing_handshakes(snapshot: &Snapshot, reporters: &[Reporter<'_>], now: u64) -> Vec<Warning> {
    const ADVICE: &str = "look for damaged packets, or for a second process there with another key";

    let mut hosts = Vec::from_iter(refused_hosts(reporters, true, now));
    hosts.sort_by_key(|(_, witnesses)| Reverse(witnesses.members.len()));

    let mut covered = BTreeSet::new();
    let mut warnings = Vec::new();
    for (host, mut witnesses) in hosts {
        witnesses.members.retain(|member| !covered.contains(member.address().host()));
        if witnesses.members.is_empty() {
            continue;
        }
        covered.insert(host);

        let owners = Vec::from_iter(snapshot.live().filter(|member| member.address().host() == host));
        let culprit = if owners.is_empty() { host.to_owned() } else { format!("{} at {host}", names(&owners, false)) };
        let witness_names = names(&witnesses.members, false);
        let text = format!("some handshakes of {witness_names} with {culprit} fail, although others succeed");
        let warning = Warning::new("handshakes-failing", text, witnesses.longest, ADVICE);
        warnings.push(warning.about(owners.into_iter().map(Member::name)));
    }
    warnings
}

/// Returns a warning for each host whose key is refused.
fn wrong_keys(snapshot: &Snapshot, reporters: &[Reporter<'_>], now: u64) -> Vec<Warning> {
    let hosts = refused_hosts(reporters, false, now);

    let mut ended: BTreeMap<&str, Vec<&Member>> = BTreeMap::new();
    for member in snapshot.members.iter().filter(|member| !member.is_live()) {
        ended.entry(member.address().host()).or_default().push(member);
    }

    let mut warnings = Vec::new();
    for (host, witnesses) in hosts {
        // A peer with a wrong key cannot say its name, but it may be a member that has restarted.
        let owners = ended.remove(host).unwrap_or_default();
        let culprit = match owners[..] {
            [member] => format!("{host}, the address of {},", name(member)),
            _ => host.to_owned(),
        };
        let witness_names = names(&witnesses.members, false);
        let text = format!("{culprit} has a different encryption key or cluster_id from {witness_names}");
        let advice = "either side may be outdated, so compare key_file and cluster_id; on each outdated host, install \
                      the current key file and run 'tidings reload --force', or correct cluster_id and restart";
        warnings.push(
            Warning::new("wrong-key", text, witnesses.longest, advice).about(owners.into_iter().map(Member::name)),
        );
    }
    warnings
}

/// Returns a warning for each kind of trouble that other agents have with their hosts. This agent is left out, since it
/// has more detailed notices about its own host.
fn local_troubles(snapshot: &Snapshot, reporters: &[Reporter<'_>], now: u64) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (trouble, Wording { code, what, advice }) in LOCAL_TROUBLES.into_iter().zip(LOCAL_WORDINGS) {
        let mut affected = Affected::default();
        for Reporter { member, report } in reporters {
            if member.id != snapshot.self_id
                && let Some(since) = report.local.get(trouble)
            {
                affected.add(member, elapsed(*since, now));
            }
        }

        if !affected.members.is_empty() {
            let text = format!("{what} at {}", names(&affected.members, false));
            warnings.push(
                Warning::new(code, text, affected.longest, advice)
                    .about(affected.members.into_iter().map(Member::name)),
            );
        }
    }
    warnings
}

/// Returns a warning for each check that fails somewhere.
fn check_warnings(snapshot: &Snapshot) -> Vec<Warning> {
    let mut checks: BTreeMap<&str, Affected<'_>> = BTreeMap::new();
    for check in failing_checks(snapshot) {
        checks.entry(check.key).or_default().add(check.member, check.lasted);
    }

    let mut warnings = Vec::new();
    for (key, affected) in checks {
        let text = format!("the check {key:.200} fails at {}", names(&affected.members, false));
        let advice = "look at the service there; the list of members has the reason";
        warnings.push(Warning::new("check-failing", text, affected.longest, advice));
    }
    warnings
}

/// An agent also hears nobody while most others are paused, as when one of two is. Its own link is then not at fault.
fn drop_explained_isolations(reporters: &mut [Reporter<'_>]) {
    let pauses: Vec<Incident> = reporters.iter().filter_map(|reporter| reporter.report.paused).collect();
    let others = reporters.len().saturating_sub(1);

    for Reporter { report, .. } in reporters {
        let Some(isolation) = report.isolated else { continue };
        let paused_meanwhile = pauses.iter().filter(|pause| covers(**pause, isolation)).count();
        if 2 * paused_meanwhile > others {
            report.isolated = None;
        }
    }
}

fn covers(pause: Incident, isolation: Incident) -> bool {
    let pause_began = pause.ended.saturating_sub(pause.seconds);
    let isolation_began = isolation.ended.saturating_sub(isolation.seconds);
    pause_began.saturating_sub(isolation_began) <= INCIDENT_TOLERANCE
        && isolation.ended.saturating_sub(pause.ended) <= INCIDENT_TOLERANCE
}

/// The words for one kind of trouble.
struct Wording {
    code: &'static str,
    what: &'static str,
    advice: &'static str,
}

/// In the order of [`LOCAL_TROUBLES`].
const LOCAL_WORDINGS: [Wording; LOCAL_TROUBLES.len()] = [
    Wording {
        code: "member-data-dir-failing",
        what: "data_dir cannot be written",
        advice: "free some space there, or repair the disk",
    },
    Wording { code: "member-data-dir-slow", what: "data_dir is slow", advice: "find what keeps that disk busy" },
    Wording {
        code: "member-reload-failed",
        what: "the last reload failed",
        advice: "'tidings status' on that host shows the cause",
    },
    Wording {
        code: "member-no-descriptors",
        what: "the agent has no file descriptors left",
        advice: "raise its limit on open files (ulimit -n, or LimitNOFILE), or find what uses them up",
    },
];

const ISOLATED: Wording = Wording {
    code: "was-isolated",
    what: "was cut off from the cluster",
    advice: "check that host's link and the network around it; 'tidings history' shows the effects",
};

const PAUSED: Wording = Wording {
    code: "was-paused",
    what: "was paused",
    advice: "check that host for a CPU limit, swapping, or a frozen virtual machine",
};

/// Returns a warning for each recent incident of this kind, the latest first.
fn incidents(
    snapshot: &Snapshot,
    reporters: &[Reporter<'_>],
    now: u64,
    kind: fn(&Report) -> Option<Incident>,
    wording: &Wording,
) -> Vec<Warning> {
    struct Recent<'a> {
        member: &'a Member,
        incident: Incident,
        ago: u64,
    }

    let mut recent = Vec::new();
    for Reporter { member, report } in reporters {
        let Some(incident) = kind(report) else { continue };
        let Some(held) = member.state.get_versioned(AGENT_KEY) else { continue };

        // The incident ended before its report arrived, even if the member's clock is ahead.
        let ago = elapsed(incident.ended, now).max(snapshot.at.saturating_duration_since(held.changed_at)).as_secs();
        if ago < Incident::SHOWN_FOR {
            recent.push(Recent { member, incident, ago });
        }
    }
    recent.sort_by_key(|recent| recent.ago);

    let mut warnings = Vec::new();
    for Recent { member, incident: Incident { seconds, times, .. }, ago } in recent {
        let lasted = format_duration(Duration::from_secs(seconds));
        let when = if ago < 60 { "less than a minute".to_owned() } else { format!("{}m", ago / 60) };
        let again = if times > 1 { format!(", the last of {times} times") } else { String::new() };
        let text = format!("{} {} for about {lasted}, {when} ago{again}", name(member), wording.what);
        warnings.push(Warning::new(wording.code, text, None, wording.advice));
    }
    warnings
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
