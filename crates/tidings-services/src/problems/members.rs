//! The problems of members, and the reasons for their states.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_driver::core::internal::RememberedMember;
use tidings_driver::{Liveness, Member, NodeId, Outcome, ReportedSettings, Snapshot};

use super::advice::{Remedy, advice, or_raise_timeout};
use super::problem::{Problem, Severity, before, distinct, first_few};
use crate::catalogue::survey::MAX_REASON_CHARS;
use crate::health::{FailingCheck, Report};
use crate::history::present::Ongoing;
use crate::history::{MAX_GAP, MAX_SPAN};
use crate::keys::is_drained;

/// A member in trouble.
struct Case<'a> {
    name: &'a str,
    why: Option<String>,
    at_ms: Option<u64>,
}

/// Members that have the same trouble form one problem, since they tend to share its cause.
pub(super) fn problems(
    snapshot: &Snapshot,
    ongoing: &Ongoing,
    checks: &[FailingCheck<'_>],
    now_ms: u64,
) -> Vec<Problem> {
    let own_report = snapshot.get(&snapshot.self_id).map(Report::of).unwrap_or_default();
    let mut dead = Vec::new();
    let mut suspect = Vec::new();
    let mut unreached = Vec::new();
    let mut starved = Vec::new();

    for member in &snapshot.members {
        let name = member.name();
        match member.liveness {
            // This node has notices about itself.
            _ if member.id == snapshot.self_id => {}
            Liveness::Left => {}
            // A drained host may be switched off.
            Liveness::Dead | Liveness::Suspect if is_drained(member) => {}
            Liveness::Dead | Liveness::Suspect => {
                // The history counts from the start of the silence, and outlasts a restart of this node.
                let at_ms = ongoing.members.get(name).map_or(before(now_ms, member.unchanged_for), |it| it.at_ms);
                let cases = if member.liveness == Liveness::Dead { &mut dead } else { &mut suspect };
                cases.push(Case { name, why: why_in_state(member, &snapshot.self_id), at_ms: Some(at_ms) });
            }
            Liveness::Live => {
                if let Some(why) = why_unreached(member)
                    && !is_reported(member, &own_report)
                {
                    unreached.push(Case { name, why: Some(why), at_ms: None });
                }
                if let Some(busy_for) = member.busy_for {
                    starved.push(Case { name, why: None, at_ms: Some(before(now_ms, busy_for)) });
                }
            }
        }
    }

    let mut problems = deaths(dead, ongoing);
    problems.extend(failing_checks(checks, now_ms));
    if !suspect.is_empty() {
        let advice = "wait a few seconds for the verdict; if this recurs, look for packet loss or a lack of CPU";
        problems.push(warning("member-suspect", are(&suspect, "suspect"), &suspect, advice));
    }
    if !unreached.is_empty() {
        // The advice follows from the evidence.
        problems.push(warning("member-unreached", are(&unreached, "live, but dials fail"), &unreached, ""));
    }
    if !starved.is_empty() {
        let advice = "check whether a CPU limit throttles the process, and what else runs on its host";
        problems.push(warning("member-busy", are(&starved, "CPU-starved"), &starved, advice));
    }
    problems
}

/// Returns the problem of the remembered members that the node can neither find nor list as dead.
pub(super) fn missing(
    members: &[RememberedMember],
    snapshot: &Snapshot,
    ongoing: &Ongoing,
    now_ms: u64,
) -> Option<Problem> {
    let name_of =
        |member: &RememberedMember| member.id.as_ref().map_or(member.address.to_string(), |id| id.name().into());
    let mut members = Vec::from_iter(members.iter().map(|member| (name_of(member), member)));
    members.retain(|(name, _)| !ongoing.unexpected.contains(name));

    // The members files of earlier versions have no names, and the history has no addresses.
    let settings = snapshot.get(&snapshot.self_id).and_then(|own| own.settings.as_ref());
    let grace = settings.map(ReportedSettings::dead_node_grace_period).unwrap_or_default();
    let deaths = Vec::from_iter(ongoing.stored_deaths.iter().filter(|(name, at_ms)| {
        let is_known = snapshot.member(name).is_some() || members.iter().any(|(other, _)| other == *name);
        !is_known && Duration::from_millis(at_ms.abs_diff(now_ms)) < grace
    }));
    // So an address may be that of one of these deaths, and does not count as a further member.
    let unclaimed = members.extract_if(.., |(_, member)| member.id.is_none() && !deaths.is_empty());
    let unclaimed = Vec::from_iter(unclaimed.map(|(address, _)| address));

    let mut places = Vec::new();
    let mut cases = Vec::new();
    for (name, member) in &members {
        places.push(format!(
            "{} is missing at {}",
            if member.id.is_some() { name } else { "a member" },
            member.address
        ));
        cases.push(Case {
            name,
            why: member.last_dial.map(|outcome| why_silent(outcome, member.port_refuses)),
            at_ms: member.silent_for.map(|silence| before(now_ms, silence)),
        });
    }
    for (name, at_ms) in &deaths {
        places.push(format!("{name} is missing"));
        cases.push(Case { name, why: Some("died before this agent restarted".to_owned()), at_ms: Some(**at_ms) });
    }
    let mut text = first_few(&places, "; ");
    if !unclaimed.is_empty() {
        text += &format!(", and no member answers at {}", first_few(&unclaimed, ", "));
    }

    let has_died = !deaths.is_empty() || members.iter().any(|(_, member)| member.is_dead);
    let remedies = cases.iter().map(|case| case.name).chain(unclaimed.iter().map(String::as_str)).map(Remedy::forget);
    let advice = advice("start its agent or its host, or restore gossip to it", "If it is gone for good", remedies);
    let severity = if has_died { Severity::Critical } else { Severity::Warning };
    (!cases.is_empty()).then(|| Problem { severity, ..warning("member-missing", text, &cases, &advice) })
}

/// Returns whether this agent has published its broken link to a member. A notice then describes that link.
fn is_reported(member: &Member, own_report: &Report) -> bool {
    let (Some(peers), Some(run)) = (&own_report.unreachable, member.run) else { return false };
    peers.names(&run.to_string())
}

/// Returns a problem for each group of members that died together, as the history groups them. The latest comes first.
fn deaths(mut dead: Vec<Case<'_>>, ongoing: &Ongoing) -> Vec<Problem> {
    dead.sort_by_key(|case| case.at_ms);
    let mut groups = Vec::<Vec<Case<'_>>>::new();
    for case in dead {
        match groups.last_mut() {
            Some(group) if case.follows(&group[0], MAX_SPAN) && case.follows(&group[group.len() - 1], MAX_GAP) => {
                group.push(case)
            }
            _ => groups.push(vec![case]),
        }
    }

    let mut problems = Vec::new();
    for group in groups.iter().rev() {
        let mut text = are(group, "dead");
        let (mut repair, mut condition) = ("start its agent or its host", "If it is gone for good");
        if group.len() > 1 {
            let place = shared_zone(group, ongoing).map(|zone| format!(" of zone {zone}")).unwrap_or_default();
            text = format!("{} members{place} went away together: {text}", group.len());
            repair = "look at what they share, such as power or a switch; 'tidings history' has the times";
            condition = "If they are gone for good";
        }
        let advice = advice(repair, condition, group.iter().map(|case| Remedy::forget(case.name)));
        problems.push(Problem { severity: Severity::Critical, ..warning("member-dead", text, group, &advice) });
    }
    problems
}

impl Case<'_> {
    fn follows(&self, earlier: &Case<'_>, within_ms: u64) -> bool {
        self.at_ms <= earlier.at_ms.map(|at_ms| at_ms.saturating_add(within_ms))
    }
}

fn shared_zone<'a>(cases: &[Case<'_>], ongoing: &'a Ongoing) -> Option<&'a str> {
    let mut zones = cases.iter().map(|case| ongoing.members.get(case.name)?.zone.as_deref());
    let first = zones.next()?;
    if zones.all(|zone| zone == first) { first } else { None }
}

fn failing_checks(checks: &[FailingCheck<'_>], now_ms: u64) -> Vec<Problem> {
    let mut by_key = BTreeMap::<&str, Vec<Case<'_>>>::new();
    for FailingCheck { member, key, reason, lasted } in checks {
        if !is_drained(member) {
            let why = Some(format!("{reason:.MAX_REASON_CHARS$}"));
            by_key.entry(key).or_default().push(Case {
                name: member.name(),
                why,
                at_ms: Some(before(now_ms, *lasted)),
            });
        }
    }

    let mut problems = Vec::new();
    for (key, cases) in by_key {
        let text = format!("the check {key:.200} fails at {}", first_few(&names(&cases), ", "));
        let reasons = cases.iter().filter_map(|case| case.why.as_deref());
        let advice = or_raise_timeout("look at the program that it checks, or remove the check", reasons);
        problems.push(warning("check-failing", text, &cases, &advice));
    }
    problems
}

fn warning(code: &str, text: String, cases: &[Case<'_>], advice: &str) -> Problem {
    let reasons = distinct(cases.iter().filter_map(|case| case.why.as_deref()));
    Problem {
        members: names(cases),
        cause: if reasons.is_empty() { None } else { Some(first_few(&reasons, "; ")) },
        at_ms: cases.iter().filter_map(|case| case.at_ms).min(),
        ..Problem::new(code, Severity::Warning, text, advice)
    }
}

fn names(cases: &[Case<'_>]) -> Vec<String> {
    distinct(cases.iter().map(|case| case.name))
}

/// Returns a sentence such as `a, b are dead`.
fn are(cases: &[Case<'_>], state: &str) -> String {
    format!("{} {} {state}", first_few(&names(cases), ", "), if cases.len() == 1 { "is" } else { "are" })
}

/// Explains a member's state, or the trouble of a live member, as the node `own` sees it. Returns `None` if all is well.
#[must_use]
pub fn why_in_state(member: &Member, own: &NodeId) -> Option<String> {
    match member.liveness {
        _ if member.id == *own => None,
        Liveness::Live => match (why_unreached(member), member.busy_for) {
            (Some(why), Some(_)) => Some(format!("{why}; CPU-starved")),
            (None, Some(_)) => Some("CPU-starved".to_owned()),
            (why, None) => why,
        },
        Liveness::Left => Some("said goodbye".to_owned()),
        Liveness::Suspect | Liveness::Dead => Some(why_missed(member, own)),
    }
}

fn why_unreached(member: &Member) -> Option<String> {
    if let Some(failure) = member.contact.failure
        && member.is_out_of_reach()
    {
        return Some(format!("heard through others; dialled: {}", failure.outcome));
    }
    Some(format!("over TCP: {}", member.failing_connections()?))
}

fn why_missed(member: &Member, own: &NodeId) -> String {
    let port_refuses = member.evidence.as_ref().is_some_and(|evidence| evidence.port_refuses);
    if let Some(failure) = member.contact.failure {
        return why_silent(failure.outcome, port_refuses);
    }

    match &member.evidence {
        Some(evidence) if evidence.detected_by != *own => {
            let what = if port_refuses { "its port refuses connections" } else { "silent" };
            format!("{what}, heard from {}", evidence.detected_by.name())
        }
        _ if port_refuses => "its port refuses connections".to_owned(),
        _ => "silent".to_owned(),
    }
}

/// Explains the failed dial to a suspect or dead member. Scripts match the outcome, so it must come first.
fn why_silent(outcome: Outcome, port_refuses: bool) -> String {
    match outcome {
        Outcome::Refused if port_refuses => format!("{outcome}: no process"),
        // On a local network, the system reports this when a host no longer answers ARP.
        Outcome::Unreachable => format!("{outcome}: host down, or no route"),
        _ => outcome.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unplugged_host_is_not_blamed_on_the_network_alone() {
        assert_eq!(why_silent(Outcome::Unreachable, false), "network unreachable: host down, or no route");
        assert_eq!(why_silent(Outcome::Refused, true), "connection refused: no process");
        assert_eq!(why_silent(Outcome::Refused, false), "connection refused");
    }
}
