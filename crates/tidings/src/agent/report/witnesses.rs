//! Decides what an agent need not report, because enough others do.
//!
//! What the agent has published stays, or agents would take turns to withdraw and repeat the same news.

use tidings_services::internal::health::{Incident, Peers, Report};

/// This many agents are enough to report the same peer, or incidents at the same time.
const MAX_WITNESSES: usize = 3;

/// This many agents are enough to report one kind of trouble with peers, as when UDP is blocked everywhere.
const MAX_REPORTERS: usize = 16;

/// Incidents that end within this many seconds of each other probably have one cause.
const TOGETHER: u64 = 60;

/// Selects one kind of trouble with peers from a report.
pub(super) type PeersOf = fn(&Report) -> Option<&Peers>;

/// The published reports of this agent and of the other live members.
pub(super) struct Witnesses<'a> {
    own: Option<&'a Report>,
    others: Vec<Report>,
}

impl<'a> Witnesses<'a> {
    pub(super) fn new(own: Option<&'a Report>, others: impl Iterator<Item = Report>) -> Witnesses<'a> {
        Witnesses { own, others: others.collect() }
    }

    /// Returns whether this agent should report this kind of trouble with the peer `id`.
    pub(super) fn lack_peer(&self, kind: PeersOf, id: &str) -> bool {
        let own = self.own.and_then(kind);
        if own.is_some_and(|own| own.names(id)) {
            return true;
        }

        let others = self.others.iter().filter_map(kind);
        let has_room = own.is_some() || others.clone().count() < MAX_REPORTERS;
        has_room && others.filter(|peers| peers.names(id)).count() < MAX_WITNESSES
    }

    /// Returns the incident of this kind to report: `latest`, or the one that is already published.
    pub(super) fn choose(&self, kind: fn(&Report) -> Option<Incident>, latest: Incident) -> Option<Incident> {
        let others = self.others.iter().filter_map(kind);
        let together = others.filter(|other| other.ended.abs_diff(latest.ended) <= TOGETHER).count();
        if together < MAX_WITNESSES { Some(latest) } else { self.own.and_then(kind) }
    }
}

#[cfg(test)]
mod tests {
    use tidings_services::internal::health::Peer;

    use super::*;

    const NO_UDP: PeersOf = |report| report.no_udp.as_ref();

    fn without_udp(id: &str) -> Report {
        let named = vec![Peer { id: id.to_owned(), ..Peer::default() }];
        Report { no_udp: Some(Peers { since: 0, named, has_more: false }), ..Report::default() }
    }

    /// Gives each of 200 agents its turn, and returns the reports that they publish.
    fn published(report: impl Fn(u64, &Witnesses<'_>) -> Option<Report>) -> Vec<Report> {
        let mut reports = Vec::new();
        for agent in 0..200 {
            let new = report(agent, &Witnesses::new(None, reports.iter().cloned()));
            reports.extend(new);
        }
        reports
    }

    #[test]
    fn one_bad_host_has_three_witnesses_and_hides_no_other() {
        let reports = published(|_, witnesses| witnesses.lack_peer(NO_UDP, "a").then(|| without_udp("a")));
        assert_eq!(reports.len(), 3);
        assert!(Witnesses::new(None, reports.iter().cloned()).lack_peer(NO_UDP, "b"));
        assert!(Witnesses::new(Some(&reports[0]), reports.iter().cloned()).lack_peer(NO_UDP, "a"), "it is published");
    }

    #[test]
    fn trouble_on_all_hosts_has_few_reporters() {
        let reports = published(|agent, witnesses| {
            let successor = agent.to_string();
            witnesses.lack_peer(NO_UDP, &successor).then(|| without_udp(&successor))
        });
        assert_eq!(reports.len(), 16);
    }

    #[test]
    fn partition_has_three_witnesses_and_hides_no_later_one() {
        let reports = published(|agent, witnesses| {
            let ended = if agent < 199 { 1_000 + agent % 20 } else { 1_100 };
            let isolated = witnesses.choose(|report| report.isolated, Incident { ended, seconds: 30, times: 1 })?;
            Some(Report { isolated: Some(isolated), ..Report::default() })
        });
        let ends: Vec<_> = reports.iter().map(|report| report.isolated.unwrap().ended).collect();
        assert_eq!(ends, [1_000, 1_001, 1_002, 1_100]);
    }
}
