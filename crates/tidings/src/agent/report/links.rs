//! Notices the peers with which the agent has lasting trouble.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_services::internal::health::{MAX_NAMED, Peer, Peers, Report};
use tidings_services::internal::keys::is_loopback;
use tidings_tokio::core::Instant;
use tidings_tokio::core::internal::INITIAL_TCP_ONLY_TIME;
use tidings_tokio::{
    Address, Cluster, ClusterStats, Direction, ExchangeOutcome, Member, NodeId, RecentExchange, Snapshot,
};

use super::Now;
use super::witnesses::{PeersOf, Witnesses};

/// When one kind of trouble is reported.
#[derive(Clone, Copy)]
struct Timing {
    /// It counts once it has been seen over this time.
    lasting: Duration,
    /// It counts for this long after it was last seen.
    memory: Duration,
}

/// A restart, a lost packet, or a crash until its verdict does not last this long.
const LASTING: Duration = Duration::from_secs(10);

/// An answer ends this trouble at once, but in a large cluster the next dial may be far off.
const UNREACHABLE: Timing = Timing { lasting: LASTING, memory: Duration::from_mins(10) };

/// A few lost datagrams make a node use only TCP for a while, so only its next try shows a firewall. The memory bridges
/// those tries.
const NO_UDP: Timing =
    Timing { lasting: INITIAL_TCP_ONLY_TIME.saturating_add(Duration::from_secs(5)), memory: Duration::from_secs(30) };

const WRONG_KEY: Timing = Timing { lasting: LASTING, memory: Duration::from_mins(1) };

/// Where other handshakes succeed, the failures are frequent or over.
const MEMORY_IF_ANSWERED: Duration = Duration::from_secs(20);

/// The most peers that are followed for one kind of trouble.
const MAX_CASES: usize = 64;

#[derive(Default)]
pub(super) struct Links {
    unreachable: Cases,
    no_udp: Cases,
    wrong_key: Cases,
    /// The counters of failures, at the last tick and at the last scan.
    failures: u64,
    scanned_failures: u64,
    keys_refused: u64,
    /// The sequence number of the last exchange that was looked at.
    last_exchange: u64,
    /// The members that have dialled this node since the last scan, while any member is unreachable.
    callers: Vec<NodeId>,
}

impl Links {
    /// Looks at the latest exchanges, if they may show something.
    pub(super) fn tick(&mut self, now: Now, cluster: &Cluster, stats: &ClusterStats) {
        self.failures = stats.core.exchanges_failed + stats.core.datagrams_unanswered;
        if stats.driver.key_refused == self.keys_refused && self.unreachable.0.is_empty() && self.wrong_key.0.is_empty()
        {
            return;
        }
        self.keys_refused = stats.driver.key_refused;

        for exchange in cluster.recent_exchanges() {
            if exchange.sequence > self.last_exchange {
                self.last_exchange = exchange.sequence;
                self.note_exchange(now, exchange);
            }
        }
    }

    fn note_exchange(&mut self, now: Now, exchange: RecentExchange) {
        self.note_outcome(now, &exchange.address, exchange.outcome);
        if exchange.direction == Direction::Accepted && !self.unreachable.0.is_empty() {
            self.callers.extend(exchange.peer);
        }
    }

    /// Follows the hosts whose key is refused. If one also answers, its packets may be damaged instead.
    fn note_outcome(&mut self, now: Now, address: &Address, outcome: ExchangeOutcome) {
        match (outcome, self.wrong_key.0.get_mut(address.host())) {
            (ExchangeOutcome::KeyRefused, _) => {
                // An answer that no refusal follows only shows a repair.
                if let Some(case) = self.wrong_key.see(now, address.host(), now.instant) {
                    // Answers end when the host is evicted, while its refusals go on.
                    case.answered_at.take_if(|at| now.since(*at) > MEMORY_IF_ANSWERED);
                    case.peer.is_heard = case.answered_at.is_some();
                }
            }
            // No packet is damaged on loopback, where many processes share the address.
            (ExchangeOutcome::Completed, Some(case)) if !is_loopback(address) => {
                // An answer in the first seconds may come from a process that has since been replaced.
                let counts = now.since(case.began.instant) >= LASTING / 5;
                case.answered_at = counts.then_some(now.instant);
            }
            _ => {}
        }
    }

    /// Returns whether a scan could find anything new.
    pub(super) fn needs_scan(&self) -> bool {
        let has_cases = [&self.unreachable, &self.no_udp, &self.wrong_key].iter().any(|cases| !cases.0.is_empty());
        has_cases || self.failures != self.scanned_failures
    }

    /// Looks at how this node reaches each member. Congestion explains any new failure, and each report and its withdrawal
    /// would add to it.
    pub(super) fn scan(&mut self, now: Now, snapshot: &Snapshot, is_congested: bool) {
        self.scanned_failures = self.failures;
        let callers = std::mem::take(&mut self.callers);

        let mut out_of_reach = Vec::new();
        for member in snapshot.live().filter(|member| member.is_out_of_reach() || member.contact.datagrams_fail) {
            let Some(run) = member.run.map(|run| run.to_string()) else { continue };
            if member.is_out_of_reach() {
                self.note_unreachable(now, member, &run, callers.contains(&member.id));
                out_of_reach.push(run);
            } else if member.busy_for.is_none() && !Report::of(member).is_tcp_only {
                self.no_udp.see(now, &run, now.instant);
            }
        }

        self.unreachable.0.retain(|run, case| out_of_reach.contains(run) && !(is_congested && case.lasted() < LASTING));
        self.unreachable.expire(now, UNREACHABLE);
        self.no_udp.expire(now, NO_UDP);
        self.wrong_key.expire(now, WRONG_KEY);
        self.wrong_key.0.retain(|_, case| case.answered_at.is_none() || now.since(case.seen_at) <= MEMORY_IF_ANSWERED);
    }

    fn note_unreachable(&mut self, now: Now, member: &Member, run: &str, has_called: bool) {
        // A member that is CPU-starved answers late over the best of links.
        let Some(failure) = member.contact.failure.filter(|_| member.busy_for.is_none()) else { return };

        // It takes both a failure and a sign of life. The far side of a partition gives only failures, and a member that
        // was not dialled since the link came back only signs of life.
        let ago = failure.ago.max(member.silent_for.unwrap_or_default());
        let Some(case) = self.unreachable.see(now, run, now.instant - ago) else { return };

        // Each later change would cost a write.
        if case.lasted() < LASTING || case.peer.failure.is_none() {
            case.peer.failure = Some(failure.outcome);
        }
        // Calls in the first seconds may be older than the cut.
        case.peer.is_heard |= has_called && now.since(case.began.instant) >= LASTING / 2;
    }

    /// Adds the lasting trouble that needs another witness.
    pub(super) fn add_to(&self, report: &mut Report, witnesses: &Witnesses<'_>) {
        report.unreachable = self.unreachable.peers(UNREACHABLE, witnesses, |report| report.unreachable.as_ref());
        report.no_udp = self.no_udp.peers(NO_UDP, witnesses, |report| report.no_udp.as_ref());
        report.wrong_key = self.wrong_key.peers(WRONG_KEY, witnesses, |report| report.wrong_key.as_ref());
    }
}

/// The peers with one kind of trouble, by id.
#[derive(Default)]
struct Cases(BTreeMap<String, Case>);

struct Case {
    peer: Peer,
    began: Now,
    seen_at: Instant,
    /// When a host whose key is refused last completed an exchange.
    answered_at: Option<Instant>,
}

impl Case {
    fn lasted(&self) -> Duration {
        self.seen_at.saturating_duration_since(self.began.instant)
    }
}

impl Cases {
    /// Notes that the trouble was seen at `seen_at`, and returns its case, unless there are too many.
    fn see(&mut self, now: Now, id: &str, seen_at: Instant) -> Option<&mut Case> {
        if self.0.len() < MAX_CASES && !self.0.contains_key(id) {
            let peer = Peer { id: id.to_owned(), ..Peer::default() };
            self.0.insert(id.to_owned(), Case { peer, began: now, seen_at, answered_at: None });
        }

        let case = self.0.get_mut(id)?;
        case.seen_at = seen_at;
        Some(case)
    }

    fn expire(&mut self, now: Now, timing: Timing) {
        self.0.retain(|_, case| now.since(case.seen_at) <= timing.memory);
    }

    /// Returns the peers to report. It names the oldest cases, so that new ones do not change the text.
    fn peers(&self, timing: Timing, witnesses: &Witnesses<'_>, kind: PeersOf) -> Option<Peers> {
        let lasting = self.0.values().filter(|case| case.lasted() >= timing.lasting);
        let mut cases: Vec<_> = lasting.filter(|case| witnesses.lack_peer(kind, &case.peer.id)).collect();
        cases.sort_by_key(|case| case.began.instant);

        Some(Peers {
            since: cases.first()?.began.unix,
            named: cases.iter().take(MAX_NAMED).map(|case| case.peer.clone()).collect(),
            has_more: cases.len() > MAX_NAMED,
        })
    }
}

#[cfg(test)]
mod tests {
    use tidings_tokio::ExchangeOutcome::{Completed, KeyRefused};
    use tidings_tokio::core::Node;
    use tidings_tokio::core::internal::Carriers;
    use tidings_tokio::{Config, DialFailure, Outcome};

    use super::*;

    fn now(second: u64) -> Now {
        Now { instant: Instant::from_secs(second), unix: second }
    }

    fn lone_snapshot() -> Snapshot {
        let config = Config::new(NodeId::new("a", 1, Address::new("10.0.0.1", 7000)));
        Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [7; 32]).unwrap().snapshot(Instant::ZERO)
    }

    fn report(links: &Links) -> Report {
        let mut report = Report::default();
        links.add_to(&mut report, &Witnesses::new(None, std::iter::empty()));
        report
    }

    /// Returns the seconds in which a member is reported with this `kind` of trouble. `update` sets its state for each.
    fn seconds_with(kind: PeersOf, update: impl Fn(u64, &mut Member)) -> Vec<u64> {
        let mut snapshot = lone_snapshot();
        let mut links = Links::default();

        let is_reported = |second: &u64| {
            update(*second, &mut snapshot.members[0]);
            links.scan(now(*second), &snapshot, false);
            kind(&report(&links)).is_some()
        };
        (0..1_000).filter(is_reported).collect()
    }

    /// Returns the seconds in which a member is reported as unreachable. `ages` gives, for each second, the ages of its last
    /// failure and of its last sign of life.
    fn reported(ages: impl Fn(u64) -> (u64, u64)) -> Vec<u64> {
        let update = |second, member: &mut Member| {
            let (failed, heard) = ages(second);
            member.contact.failure = Some(DialFailure::new(Outcome::TimedOut, Duration::from_secs(failed), 3));
            member.silent_for = Some(Duration::from_secs(heard));
        };
        seconds_with(|report| report.unreachable.as_ref(), update)
    }

    #[test]
    fn udp_counts_as_blocked_only_after_a_second_try_has_failed() {
        let reported = |fails: fn(u64) -> bool| {
            seconds_with(
                |report| report.no_udp.as_ref(),
                |second, member| member.contact.datagrams_fail = fails(second),
            )
        };
        assert_eq!(reported(|second| second <= 60), [0; 0], "some datagrams were lost");
        assert_eq!(reported(|second| second != 61), Vec::from_iter(65..1_000));
    }

    #[test]
    fn member_is_unreachable_only_while_it_both_fails_and_lives() {
        assert_eq!(reported(|_| (0, 0)), Vec::from_iter(10..1_000));
        assert_eq!(reported(|second| (0, second)), [0; 0], "it is beyond a partition");
        assert_eq!(reported(|second| (second, 0)), [0; 0], "it was not dialled again");
        assert_eq!(reported(|second| (second.saturating_sub(20), 0)), Vec::from_iter(10..=620));
    }

    #[test]
    fn congestion_holds_back_new_failures_and_withdraws_no_report() {
        let reported = |congested: std::ops::Range<u64>| {
            let mut snapshot = lone_snapshot();
            snapshot.members[0].contact.failure = Some(DialFailure::new(Outcome::TimedOut, Duration::ZERO, 3));

            let mut links = Links::default();
            let is_reported = |second: &u64| {
                links.scan(now(*second), &snapshot, congested.contains(second));
                report(&links).unreachable.is_some()
            };
            (0..100).filter(is_reported).collect::<Vec<_>>()
        };
        assert_eq!(reported(8..40), Vec::from_iter(50..100));
        assert_eq!(reported(12..40), Vec::from_iter(10..100));
    }

    /// Before the last step of an eviction, the member refuses this agent's key, but its own calls still succeed.
    #[test]
    fn evicted_host_stops_counting_as_one_that_answers() {
        let (mut links, address) = (Links::default(), Address::new("10.0.0.2", 7000));
        for second in 0..=60 {
            let outcome = if second < 20 && second % 2 == 1 { Completed } else { KeyRefused };
            links.note_outcome(now(second), &address, outcome);
        }
        assert!(!report(&links).wrong_key.unwrap().named[0].is_heard);
    }

    #[test]
    fn refused_key_of_a_host_that_also_answers_is_marked_and_ends_sooner() {
        let reported = |host: &str, answers: fn(u64) -> bool| {
            let (mut links, address) = (Links::default(), Address::new(host, 7000));
            for second in 0..=20 {
                let outcome = if answers(second) { Completed } else { KeyRefused };
                links.note_outcome(now(second), &address, outcome);
            }
            let is_heard = report(&links).wrong_key.unwrap().named[0].is_heard;
            links.scan(now(45), &lone_snapshot(), false);
            (is_heard, report(&links).wrong_key.is_some())
        };
        assert_eq!(reported("10.0.0.2", |second| second % 2 == 1), (true, false));
        assert_eq!(reported("10.0.0.2", |_| false), (false, true));
        assert_eq!(reported("10.0.0.2", |second| second > 15), (false, false), "its key was corrected");
        assert_eq!(reported("127.0.0.1", |second| second % 2 == 1), (false, true));
    }

    #[test]
    fn one_refused_key_is_no_trouble_and_a_flood_is_bounded() {
        let mut links = Links::default();
        links.wrong_key.see(now(0), "scanner", now(0).instant);
        assert_eq!(report(&links).wrong_key, None);

        for second in [1, 11] {
            (0..1_000).for_each(|host| _ = links.wrong_key.see(now(second), &host.to_string(), now(second).instant));
        }
        let peers = report(&links).wrong_key.unwrap();
        assert_eq!((links.wrong_key.0.len(), peers.named.len(), peers.has_more), (MAX_CASES, MAX_NAMED, true));
        assert!(!peers.names("scanner"));
    }
}
