//! The state of a graceful leave: which members to notify next, and when enough of them know.
//!
//! Protocol: `farewell`.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::compact;
use crate::basics::id::{Address, NodeId};
use crate::basics::rng::Random;
use crate::basics::time::Instant;
use crate::config::Config;
use crate::members::{Members, Peer};
use crate::status::snapshot::Liveness;

/// How many gossip rounds the farewell may take.
pub(crate) const ROUNDS: u32 = 4;

/// The minimum time that a farewell is allowed, however short the rounds are.
const MIN_FAREWELL_TIME: Duration = Duration::from_secs(4);

/// How long a node waits, after its farewell, for members to pull its broadcasts.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);

/// The time in which news passes from one member to the next, apart from the network.
const HOP: Duration = Duration::from_millis(75);

/// The longest that a node waits for members to spread its farewell.
const MAX_SPREADING_TIME: Duration = Duration::from_secs(1);

/// The minimum number of members to notify, if there are that many. One of them may fail before it passes the news on.
const MIN_NOTIFIED: usize = 3;

/// If at most this many members stay, all are notified, because any of them may be about to leave too.
const NOTIFY_ALL_UP_TO: usize = 4;

/// One round tries at most this many times the number of members to notify. Otherwise, if every exchange fails at once,
/// as during process shutdown, this node would dial the whole cluster.
const ATTEMPTS_PER_TARGET: usize = 4;

impl Config {
    /// Returns how long a farewell may take. With short rounds, one answer may take longer than several rounds.
    pub(crate) fn longest_farewell(&self) -> Duration {
        (self.gossip_interval * ROUNDS).max(MIN_FAREWELL_TIME)
    }
}

/// A graceful leave in progress.
///
/// Only members that stay count. When many nodes leave at once, this node may first notify members that are leaving
/// too, and learns that from their answers. It then notifies members that stay, and passes on the other farewells with
/// its own.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Leaving {
    /// The version of this node's farewell key.
    version: u64,
    /// The watcher, which is notified first: it would take the end of the process for a crash at once.
    watcher: Option<Address>,
    notified: BTreeSet<NodeId>,
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    tried: LiteMap<Address, ()>,
    /// The members that have answered with an earlier version in this round.
    behind: BTreeSet<NodeId>,
    began: Instant,
    deadline: Instant,
    /// When the farewell will have spread. Set once enough members have it.
    spread_at: Option<Instant>,
}

impl Leaving {
    pub(crate) fn new(now: Instant, version: u64, config: &Config, watcher: Option<NodeId>) -> Leaving {
        let watcher = watcher.map(|id| id.gossip_advertise_addr().clone());
        let deadline = now + config.longest_farewell();
        Leaving {
            version,
            watcher,
            notified: BTreeSet::new(),
            tried: LiteMap::new(),
            behind: BTreeSet::new(),
            began: now,
            deadline,
            spread_at: None,
        }
    }

    /// Returns the version of this node's farewell key.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn began(&self) -> Instant {
        self.began
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Returns when to check next whether the leave is over, as of an input at `last_input`.
    pub(crate) fn next_due(&self, last_input: Instant) -> Instant {
        self.spread_at.filter(|spread_at| *spread_at > last_input).map_or(self.deadline, |at| at.min(self.deadline))
    }

    /// Returns whether the farewell may still be on its way to members that this node has not notified. A new process
    /// that reached one of them first would make the leave look like a crash. The first call starts that time. It lasts
    /// while this node `has_parcels` to send or to hand on.
    pub(crate) fn await_spreading(
        &mut self,
        now: Instant,
        members: &Members,
        config: &Config,
        has_parcels: bool,
    ) -> bool {
        let spread_at = *self.spread_at.get_or_insert_with(|| {
            let round_trips = self.notified.iter().filter_map(|id| members.get(id)?.round_trip());
            let hops = members.live_len().max(1).ilog2() + 2;
            now + (HOP + round_trips.max().unwrap_or_default()).saturating_mul(hops).min(MAX_SPREADING_TIME)
        });
        (now < spread_at || has_parcels)
            && now < self.deadline
            && candidates(members, config).iter().any(|id| !self.notified.contains(*id))
    }

    /// Returns whether there is still time for members to pull this node's broadcasts. The first call starts that time.
    ///
    /// Protocol: `broadcast-handover`.
    pub(crate) fn await_handover(&mut self, now: Instant) -> bool {
        self.deadline = self.deadline.min(now + HANDOVER_TIMEOUT);
        now < self.deadline
    }

    /// Returns how many of the members that stay have been notified.
    pub(crate) fn notified(&self, members: &Members, config: &Config) -> usize {
        candidates(members, config).iter().filter(|id| self.notified.contains(*id)).count()
    }

    /// Chooses the addresses to dial now, and marks them as tried. They belong to members that stay and were not tried
    /// in this round: as many as still have to be notified, less the `open` farewells that are under way, and within
    /// the round's limit on tries. Addresses in `hanging` come last; otherwise the watcher comes first.
    ///
    /// Protocol: `tell-watcher`.
    pub(crate) fn targets(
        &mut self,
        members: &Members,
        config: &Config,
        open: usize,
        hanging: &[&Address],
        random: &mut Random,
    ) -> Vec<Address> {
        let tries_left = enough(config).saturating_mul(ATTEMPTS_PER_TARGET).saturating_sub(self.tried.len());
        let missing = self.missing(members, config).saturating_sub(open).min(tries_left);
        if missing == 0 {
            return Vec::new();
        }
        let unnotified = candidates(members, config).into_iter().filter(|id| !self.notified.contains(*id));
        let mut targets: Vec<Address> = unnotified.map(|id| id.gossip_advertise_addr().clone()).collect();
        targets.retain(|address| !self.tried.contains_key(address));
        random.shuffle_to_front(&mut targets, missing);
        compact::sort_by_key(&mut targets, |address| {
            (hanging.contains(&address), Some(address) != self.watcher.as_ref())
        });
        targets.truncate(missing);
        for target in &targets {
            self.tried.insert(target.clone(), ());
        }
        targets
    }

    /// Records the end of an exchange of any purpose. `notified` is the peer and the version of this node that it now
    /// holds.
    pub(crate) fn exchange_over(&mut self, notified: Option<(NodeId, u64)>) {
        let Some((node, version)) = notified else { return };
        if version >= self.version {
            self.notified.insert(node);
        } else if self.behind.insert(node.clone()) {
            // The exchange has probably brought it the rest, so ask again at once. If not, it needs time for a transfer.
            self.tried.remove(node.gossip_advertise_addr());
        }
    }

    /// Allows another try at the members that could not be reached. Called once per round.
    pub(crate) fn try_again(&mut self) {
        self.tried.clear();
        self.behind.clear();
    }

    /// Returns true at the deadline, or earlier once enough of the members that may be dialled know of the farewell. If
    /// live members stay but none may be dialled, only the deadline ends the leave.
    pub(crate) fn is_over(&self, now: Instant, members: &Members, config: &Config) -> bool {
        if now >= self.deadline {
            return true;
        }
        if self.missing(members, config) > 0 {
            return false;
        }
        // If this node may dial no member, it waits, so that members can dial it and learn of the farewell.
        let any_stays = members.with_liveness(Liveness::Live).any(|(_, peer)| !peer.is_leaving());
        let is_waiting = any_stays && candidates(members, config).is_empty();
        !is_waiting
    }

    /// Returns how many more members should have been notified, or 0 if no live member stays and may be dialled.
    pub(crate) fn missing_live(&self, members: &Members, config: &Config) -> usize {
        let is_live = |id: &&NodeId| members.get(id).is_some_and(|peer| peer.liveness() == Liveness::Live);
        if candidates(members, config).iter().any(is_live) { self.missing(members, config) } else { 0 }
    }

    /// Returns how many of the members that stay still have to be notified.
    fn missing(&self, members: &Members, config: &Config) -> usize {
        let stay = candidates(members, config).len();
        let wanted = if stay <= NOTIFY_ALL_UP_TO { stay } else { stay.min(enough(config)) };
        wanted.saturating_sub(self.notified(members, config))
    }
}

/// Returns the number of members to notify if many stay.
fn enough(config: &Config) -> usize {
    config.gossip_count.max(MIN_NOTIFIED)
}

/// Returns the members that may be dialled and are not known to be leaving: the live ones or, if there are none, the
/// newly discovered ones, which may already list this node as live.
fn candidates<'a>(members: &'a Members, config: &Config) -> Vec<&'a NodeId> {
    let stays = |(id, peer): &(&NodeId, &Peer)| !peer.is_leaving() && config.allows_dial(id.gossip_advertise_addr());
    let live: Vec<&NodeId> = members.with_liveness(Liveness::Live).filter(stays).map(|(id, _)| id).collect();
    if !live.is_empty() {
        return live;
    }
    members.iter().filter(|(_, peer)| peer.was_never_live()).filter(stays).map(|(id, _)| id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{LEFT_KEY, ValueStatus};
    use crate::testing::{self, NOW, config, id, random};
    use alloc::format;
    use alloc::sync::Arc;
    use core::time::Duration;

    const VERSION: u64 = 7;

    /// A farewell, and what its node knows besides.
    struct Fixture {
        farewell: Leaving,
        config: Config,
        open: usize,
    }

    impl Fixture {
        fn new(config: &Config) -> Fixture {
            Fixture { farewell: Leaving::new(NOW, VERSION, config, None), config: config.clone(), open: 0 }
        }

        fn targets(&mut self, members: &Members, random: &mut Random) -> Vec<Address> {
            let targets = self.farewell.targets(members, &self.config, self.open, &[], random);
            self.open += targets.len();
            targets
        }

        fn exchange_over(&mut self, notified: Option<(NodeId, u64)>, was_for_farewell: bool) {
            self.open -= usize::from(was_for_farewell);
            self.farewell.exchange_over(notified);
        }

        fn notified(&self, members: &Members) -> usize {
            self.farewell.notified(members, &self.config)
        }

        fn is_over(&self, now: Instant, members: &Members) -> bool {
            self.farewell.is_over(now, members, &self.config)
        }
    }

    fn nodes(count: usize) -> Vec<NodeId> {
        (0..count).map(|number| id(&format!("n{number}"), 1)).collect()
    }

    /// A farewell to so many live nodes; a dead one is about as well.
    fn farewell_to(live: usize) -> (Fixture, Members) {
        let config = config("me");
        let members = testing::members(&config, &nodes(live), &[id("dead", 1)]);
        (Fixture::new(&config), members)
    }

    fn at(address: &Address) -> NodeId {
        id(address.host(), 1)
    }

    #[test]
    fn leave_completes_after_notifying_three_live_nodes() {
        let (mut farewell, members) = farewell_to(8);
        let mut random = random(1);
        let targets = farewell.targets(&members, &mut random);
        assert_eq!(targets.len(), 3);
        assert!(!targets.contains(id("dead", 1).gossip_advertise_addr()));
        assert_eq!(farewell.targets(&members, &mut random), [], "enough are on their way");
        for (number, target) in targets.iter().enumerate() {
            assert!(!farewell.is_over(NOW, &members));
            farewell.exchange_over(Some((at(target), VERSION)), true);
            assert_eq!(farewell.notified(&members), number + 1);
        }
        assert!(farewell.is_over(NOW, &members));
    }

    #[test]
    fn leave_skips_members_that_may_not_be_dialled() {
        let config = Config { dial_allowed: alloc::vec!["10.0.0.0/8:1".parse().unwrap()], ..config("me") };
        let members = testing::members(&config, &nodes(8), &[]);
        let mut farewell = Fixture::new(&config);
        assert_eq!(farewell.targets(&members, &mut random(1)), []);
        assert!(!farewell.is_over(NOW, &members), "they may dial this one, and hear of it");
        assert!(
            farewell.is_over(farewell.farewell.deadline(), &members)
                && farewell.farewell.missing_live(&members, &config) == 0
        );
    }

    #[test]
    fn leave_replaces_an_unreachable_target_with_an_untried_one() {
        let (mut farewell, members) = farewell_to(5);
        let mut random = random(1);
        let first = farewell.targets(&members, &mut random);
        farewell.exchange_over(None, true);
        let second = farewell.targets(&members, &mut random);
        assert_eq!(second.len(), 1);
        assert!(!first.contains(&second[0]));
        // With nobody left to try it waits for the next round, which tries again whom it has not told.
        farewell.exchange_over(Some((at(&second[0]), VERSION)), true);
        farewell.exchange_over(None, true);
        farewell.exchange_over(None, true);
        assert_eq!(farewell.targets(&members, &mut random).len(), 1);
        assert_eq!(farewell.targets(&members, &mut random), []);
        farewell.exchange_over(None, true);
        farewell.farewell.try_again();
        let again = farewell.targets(&members, &mut random);
        assert_eq!(again.len(), 2);
        assert!(!again.contains(&second[0]));
    }

    #[test]
    fn leave_counts_each_notified_member_once_from_any_exchange() {
        let (mut farewell, members) = farewell_to(3);
        assert_eq!(farewell.targets(&members, &mut random(1)).len(), 3);
        farewell.exchange_over(Some((id("n0", 1), VERSION)), true);
        farewell.exchange_over(Some((id("n0", 1), VERSION)), false);
        assert_eq!((farewell.notified(&members), farewell.is_over(NOW, &members)), (1, false));
        farewell.exchange_over(Some((id("n1", 1), VERSION)), false);
        farewell.exchange_over(Some((id("n2", 1), VERSION)), false);
        assert!(farewell.is_over(NOW, &members));
    }

    #[test]
    fn leave_ends_immediately_alone_and_otherwise_within_four_rounds() {
        let config = config("me");
        let nobody = testing::members(&config, &[], &[]);
        assert!(Fixture::new(&config).is_over(NOW, &nobody));
        let (farewell, members) = farewell_to(2);
        assert_eq!(farewell.farewell.deadline(), NOW + Duration::from_secs(4));
        assert!(!farewell.is_over(NOW + Duration::from_millis(3_999), &members));
        assert!(farewell.is_over(farewell.farewell.deadline(), &members));
    }

    #[test]
    fn leave_notifies_newly_heard_nodes_when_none_is_live() {
        let (mut farewell, members) = farewell_to(0);
        let targets = farewell.targets(&members, &mut random(1));
        assert_eq!(targets, [id("dead", 1).gossip_advertise_addr().clone()]);
    }

    #[test]
    fn exchange_predating_the_farewell_does_not_count_as_notification() {
        let (mut farewell, members) = farewell_to(1);
        farewell.exchange_over(Some((id("n0", 1), VERSION - 1)), false);
        assert_eq!((farewell.notified(&members), farewell.is_over(NOW, &members)), (0, false));
    }

    #[test]
    fn member_that_is_behind_is_asked_twice_in_each_round() {
        let (mut farewell, members) = farewell_to(1);
        for _round in 0..2 {
            for _ in 0..2 {
                assert_eq!(farewell.targets(&members, &mut random(1)).len(), 1);
                farewell.exchange_over(Some((id("n0", 1), VERSION - 1)), true);
            }
            assert_eq!(farewell.targets(&members, &mut random(1)), []);
            farewell.farewell.try_again();
        }
    }

    /// The node says that it leaves as well.
    fn leave(members: &mut Members, node: &NodeId) {
        let peer = members.get_mut(node).unwrap();
        let (key, value) = (Arc::from(LEFT_KEY), Arc::from("1"));
        peer.change_state(|state| state.write(NOW, key, value, ValueStatus::Set, &mut Vec::new()));
    }

    #[test]
    fn leave_discounts_other_leavers_and_notifies_the_few_remaining() {
        let (mut farewell, mut members) = farewell_to(7);
        let mut random = random(1);
        for notified in farewell.targets(&members, &mut random) {
            leave(&mut members, &at(&notified));
            farewell.exchange_over(Some((at(&notified), VERSION)), true);
        }
        assert_eq!((farewell.notified(&members), farewell.is_over(NOW, &members)), (0, false));
        let stay = farewell.targets(&members, &mut random);
        assert_eq!(stay.len(), 4);
        for notified in &stay[..3] {
            farewell.exchange_over(Some((at(notified), VERSION)), true);
        }
        assert!(!farewell.is_over(NOW, &members));
        leave(&mut members, &at(&stay[3]));
        assert!(farewell.is_over(NOW, &members));
        assert_eq!(farewell.notified(&members), 3);
    }

    #[test]
    fn higher_fanout_notifies_more_members_of_a_leave() {
        let mut config = config("me");
        config.gossip_count = 6;
        let members = testing::members(&config, &nodes(8), &[]);
        let mut farewell = Fixture::new(&config);
        assert_eq!(farewell.targets(&members, &mut random(1)).len(), 6);
    }
}
