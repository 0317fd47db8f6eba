//! Goes from what a node has observed to the likely causes of a problem, and so to its advice.

use std::collections::BTreeSet;

use tidings_driver::{AnyCluster, Direction, ExchangeOutcome, Member, Outcome, RecentExchange, Snapshot};

use super::problem::Problem;
use crate::health::{OUT_OF_DESCRIPTORS, Report};

/// The advice names at most this many causes.
const MAX_CAUSES: usize = 3;

/// What a problem shows, whatever is behind it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Symptom {
    DialsFail,
    DatagramsFail,
    HandshakesFail,
    SlowAnswers,
    Dropouts,
    /// The problem has good advice of its own, unless its host lacks descriptors, or a name does not resolve.
    Other,
}

impl Symptom {
    fn of(code: &str) -> Option<Symptom> {
        Some(match code {
            "member-unreached" | "unreachable" => Symptom::DialsFail,
            "udp-blocked" => Symptom::DatagramsFail,
            "handshakes-failing" => Symptom::HandshakesFail,
            "slow-links" => Symptom::SlowAnswers,
            "member-flapping" => Symptom::Dropouts,
            "data-dir-failing" | "member-data-dir-failing" | "key-values-missing" | "seeds-silent" | "isolated" => {
                Symptom::Other
            }
            _ => return None,
        })
    }
}

/// What else is known about the hosts and links that a problem is about.
#[derive(Debug, Default)]
struct Observed {
    /// How dials fail.
    failures: Vec<Outcome>,
    /// Dials of the failing kind also succeed.
    some_dials_succeed: bool,
    /// An answer has lately come within the time that a probe may take.
    has_been_fast: bool,
    /// The list also says that one of the members keeps dropping out.
    drops_out: bool,
    is_congested: bool,
    is_starved: bool,
    lacks_descriptors: bool,
    /// The problem is about most of the other members, so this node is what they have in common.
    is_about_most: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Cause {
    Descriptors,
    Names,
    Certificates,
    Damage,
    Key,
    Cpu,
    FullLink,
    OwnLink,
    FlappingLink,
    Loss,
    Firewall,
    UdpFirewall,
    Distance,
}

/// How well a cause fits the evidence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    /// It explains everything, so no other cause is named.
    Shown,
    Likely,
    Possible,
}

/// Returns the causes that the evidence allows, the most likely first.
fn likely_causes(symptom: Symptom, seen: &Observed) -> Vec<Cause> {
    use Symptom::*;

    let fails = |outcome| seen.failures.contains(&outcome);
    let is = |symptoms: &[Symptom]| symptoms.contains(&symptom);
    // A host that answers with a refusal has lost no packet.
    let may_be_lost = seen.failures.is_empty() || seen.failures.iter().any(|it| *it != Outcome::Refused);
    let is_loss = is(&[DialsFail, DatagramsFail, Dropouts]) && (may_be_lost || symptom != DialsFail);
    let is_delay = is_loss || is(&[SlowAnswers]);
    let is_local = seen.lacks_descriptors || fails(Outcome::NotOpened);
    let is_dial = is(&[DialsFail]);
    let is_handshake = is(&[HandshakesFail]) || (is_dial && fails(Outcome::KeyRefused));
    let also_answers = is(&[HandshakesFail]) || seen.some_dials_succeed;
    let likely_if = |is_likely| if is_likely { Fit::Likely } else { Fit::Possible };

    // Each cause with whether the evidence allows it, and how well it fits. Of equals, the earlier one comes first.
    let mut causes = vec![
        (Cause::Descriptors, is_local && is(&[DialsFail, Dropouts, Other]), Fit::Shown),
        (Cause::Names, is(&[DialsFail, Other]) && fails(Outcome::Unresolved), Fit::Shown),
        (Cause::Damage, is_handshake && also_answers, Fit::Likely),
        (Cause::Certificates, is_dial && fails(Outcome::TlsRefused), Fit::Likely),
        (Cause::Key, is_handshake, Fit::Likely),
        (Cause::Cpu, is_delay && seen.is_starved, Fit::Likely),
        (Cause::FullLink, is_delay && (seen.is_congested || seen.has_been_fast), Fit::Likely),
        (Cause::OwnLink, is(&[Dropouts]) && seen.is_about_most, Fit::Likely),
        (Cause::FlappingLink, is(&[Dropouts]) || (is_loss && seen.drops_out), Fit::Likely),
        (Cause::Firewall, is_dial && !seen.some_dials_succeed, Fit::Possible),
        (Cause::Loss, is_loss, likely_if(seen.some_dials_succeed)),
        (Cause::UdpFirewall, is(&[DatagramsFail]), Fit::Possible),
        (Cause::Distance, is(&[SlowAnswers]), Fit::Possible),
        (Cause::FullLink, is_delay && !(seen.is_congested || seen.has_been_fast), Fit::Possible),
        (Cause::Firewall, is_dial && seen.some_dials_succeed && !may_be_lost, Fit::Possible),
    ];
    let is_shown = causes.iter().any(|(_, is_allowed, fit)| *is_allowed && *fit == Fit::Shown);
    causes.retain(|(_, is_allowed, fit)| *is_allowed && (!is_shown || *fit == Fit::Shown));
    causes.sort_by_key(|(.., fit)| *fit);
    causes.into_iter().map(|(cause, ..)| cause).take(MAX_CAUSES).collect()
}

impl Cause {
    /// Returns its name, and what to do about it.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Cause::Descriptors => (
                "a lack of file descriptors or ports",
                "raise the agent's limit on open files (ulimit -n, or LimitNOFILE), or find what uses them up",
            ),
            Cause::Names => ("a host name that does not resolve", "check DNS, and the name in advertise or seeds"),
            Cause::Certificates => ("a refused certificate", "read the logs of both agents"),
            Cause::Damage => ("damaged packets", "look at the error counters of the interfaces and switches"),
            Cause::Key => ("a process with another key", "compare the key_file and cluster_id of the agents there"),
            Cause::Cpu => ("a lack of CPU", "check for a CPU limit, and what else runs on the host"),
            Cause::FullLink => ("a full link", "measure its load in both directions, including other traffic"),
            Cause::OwnLink => ("this node's own link", "ask another agent whether it sees the same"),
            Cause::FlappingLink => ("a link that flaps, or a process that stalls", "read the kernel's log there"),
            Cause::Loss => ("packet loss", "measure it from several ports, since only one of several paths may fail"),
            Cause::Firewall => (
                "a firewall, a route or a wrong address",
                "check the advertised address, and that the firewalls pass both TCP and UDP",
            ),
            Cause::UdpFirewall => {
                ("a firewall", "open the gossip port for UDP in both directions, or set transport to tcp")
            }
            Cause::Distance => (
                "a long distance",
                "set preset to wan on all members; if they have it, raise detection.probe_timeout and \
                 detection.suspicion_time",
            ),
        }
    }
}

fn advice(causes: &[Cause]) -> Option<String> {
    let sentence = |cause: &Cause| format!("{}: {}", cause.words().0, cause.words().1);
    Some(match causes.split_first()? {
        (only, []) => format!("the likely cause is {}", sentence(only)),
        (first, others) => {
            let others = Vec::from_iter(others.iter().map(sentence)).join(". Or ");
            format!("several causes fit. Most likely {}. Or {others}", sentence(first))
        }
    })
}

/// Gives each problem the advice for its likely causes. Where the evidence suggests none, its own advice stays.
pub(super) fn advise(problems: &mut [Problem], snapshot: &Snapshot, cluster: Option<&AnyCluster>) {
    if problems.iter().all(|problem| Symptom::of(&problem.code).is_none()) {
        return;
    }
    let has = |code| problems.iter().any(|problem| problem.code == code);
    let witness = Witness {
        snapshot,
        cluster,
        exchanges: cluster.map(AnyCluster::recent_exchanges).unwrap_or_default(),
        reports: snapshot.live().map(|member| (member, Report::of(member))).collect(),
        flapping: problems.iter().filter(|it| it.code == "member-flapping").flat_map(|it| it.members.clone()).collect(),
        is_congested: has("congested"),
        lacks_descriptors: has(OUT_OF_DESCRIPTORS),
    };

    for problem in problems.iter_mut().filter(|problem| problem.counts()) {
        if let Some(symptom) = Symptom::of(&problem.code)
            && let Some(advice) = advice(&likely_causes(symptom, &witness.observe(symptom, problem)))
        {
            problem.advice = advice;
        }
    }
}

/// All that one node has seen and heard.
struct Witness<'a> {
    snapshot: &'a Snapshot,
    cluster: Option<&'a AnyCluster>,
    exchanges: Vec<RecentExchange>,
    reports: Vec<(&'a Member, Report)>,
    flapping: BTreeSet<String>,
    is_congested: bool,
    lacks_descriptors: bool,
}

impl Witness<'_> {
    fn observe(&self, symptom: Symptom, problem: &Problem) -> Observed {
        let mut members = Vec::from_iter(problem.members.iter().filter_map(|name| self.snapshot.member(name)));
        if problem.code == "key-values-missing" {
            let owner = self.cluster.and_then(AnyCluster::missing_key_values);
            members.extend(owner.and_then(|(owner, _)| self.snapshot.get(&owner)));
        }
        let names = BTreeSet::from_iter(members.iter().map(|member| member.name()));
        let runs = BTreeSet::from_iter(members.iter().filter_map(|member| Some(member.run?.to_string())));
        // This node is one end of the links that it judges itself.
        let is_own = names.contains(self.snapshot.self_id.name())
            || matches!(&*problem.code, "member-unreached" | "member-flapping");

        let mut seen = Observed {
            drops_out: names.iter().any(|name| self.flapping.contains(*name)),
            is_congested: self.is_congested,
            lacks_descriptors: is_own && self.lacks_descriptors,
            is_starved: members.iter().any(|member| member.busy_for.is_some()),
            is_about_most: members.len() > 1 && 2 * members.len() >= self.snapshot.live().count(),
            has_been_fast: symptom == Symptom::SlowAnswers && self.has_been_fast(),
            ..Observed::default()
        };
        for (reporter, report) in &self.reports {
            let is_subject = names.contains(reporter.name());
            seen.lacks_descriptors |= is_subject && report.local.contains_key(OUT_OF_DESCRIPTORS);
            if problem.code == "unreachable" {
                let peers = report.unreachable.iter().flat_map(|peers| &peers.named);
                let links = peers.filter(|peer| is_subject || runs.contains(&peer.id));
                seen.failures.extend(links.filter_map(|peer| peer.failure));
            }
        }
        if problem.code == "seeds-silent" {
            let is_alone = self.snapshot.live().count() <= 1;
            let seeds = self.cluster.into_iter().flat_map(AnyCluster::seeds);
            let silent = seeds.filter(|seed| is_alone || seed.answered.is_none());
            seen.failures.extend(silent.filter_map(|seed| Some(seed.failure?.outcome)));
        }
        if symptom == Symptom::DialsFail {
            for member in members {
                let own_failure = member.contact.failure.filter(|_| member.is_out_of_reach());
                seen.failures.extend(own_failure.map(|it| it.outcome).or(member.failing_connections()));
                seen.some_dials_succeed |= self.has_mixed_dials(member);
            }
        }
        seen
    }

    /// Returns whether a dial to a member has lately succeeded after another had failed.
    fn has_mixed_dials(&self, member: &Member) -> bool {
        // An answer over UDP does not show that TCP gets through.
        if self.cluster.is_some_and(AnyCluster::uses_datagrams) && !member.is_out_of_reach() {
            return false;
        }
        let dials = self.exchanges.iter().filter(|it| it.direction == Direction::Dialled);
        let outcomes = dials.filter(|it| it.address == *member.address()).map(|it| it.outcome);
        let mut outcomes =
            outcomes.skip_while(|it| matches!(it, ExchangeOutcome::Completed | ExchangeOutcome::Cancelled));
        outcomes.any(|outcome| outcome == ExchangeOutcome::Completed)
    }

    /// Returns whether a member that is slow now has answered in time before, so that distance does not explain it.
    fn has_been_fast(&self) -> bool {
        let Some(limit) = self.cluster.map(|cluster| cluster.config().detection.probe_timeout) else { return false };
        let is_slow = |exchange: &RecentExchange| {
            let member = exchange.peer.as_ref().and_then(|peer| self.snapshot.get(peer));
            member.is_some_and(|member| member.contact.round_trip > Some(limit))
        };
        let answered =
            |it: &&RecentExchange| it.direction == Direction::Dialled && it.outcome == ExchangeOutcome::Completed;
        self.exchanges.iter().filter(answered).any(|exchange| exchange.duration < limit / 2 && is_slow(exchange))
    }
}

#[cfg(test)]
mod tests {
    use super::Cause::*;
    use super::Symptom::*;
    use super::*;

    fn failing(outcome: Outcome) -> Observed {
        Observed { failures: vec![outcome], ..Observed::default() }
    }

    #[test]
    fn evidence_orders_the_causes() {
        let mixed = |outcome| Observed { some_dials_succeed: true, ..failing(outcome) };
        let lacking = || Observed { lacks_descriptors: true, ..failing(Outcome::TimedOut) };
        let cases: [(_, _, &[Cause]); 16] = [
            (DialsFail, Observed { drops_out: true, ..failing(Outcome::TimedOut) }, &[FlappingLink, Firewall, Loss]),
            (DialsFail, failing(Outcome::TimedOut), &[Firewall, Loss, FullLink]),
            (DialsFail, mixed(Outcome::TimedOut), &[Loss, FullLink]),
            (DialsFail, failing(Outcome::Refused), &[Firewall]),
            (DialsFail, mixed(Outcome::Refused), &[Firewall]),
            (DialsFail, failing(Outcome::NotOpened), &[Descriptors]),
            (DialsFail, failing(Outcome::Unresolved), &[Names]),
            (DialsFail, lacking(), &[Descriptors]),
            (DialsFail, mixed(Outcome::KeyRefused), &[Damage, Key, Loss]),
            (Other, lacking(), &[Descriptors]),
            (Other, Observed::default(), &[]),
            (HandshakesFail, Observed::default(), &[Damage, Key]),
            (SlowAnswers, Observed::default(), &[Distance, FullLink]),
            (SlowAnswers, Observed { has_been_fast: true, ..Observed::default() }, &[FullLink, Distance]),
            (DatagramsFail, Observed::default(), &[Loss, UdpFirewall, FullLink]),
            (Dropouts, Observed { is_about_most: true, ..Observed::default() }, &[OwnLink, FlappingLink, Loss]),
        ];
        for (symptom, seen, causes) in cases {
            assert_eq!(likely_causes(symptom, &seen), causes, "{symptom:?} with {seen:?}");
        }
    }

    #[test]
    fn advice_says_whether_several_causes_fit() {
        assert!(advice(&[Names]).unwrap().starts_with("the likely cause is a host name"));
        let several = advice(&[Damage, Key]).unwrap();
        assert!(several.starts_with("several causes fit. Most likely damaged") && several.contains(". Or a process"));
    }
}
