//! Warns of what endangers the shared map.

use std::time::Duration;

use tidings_core::internal::is_loopback;
use tidings_core::internal::shared_map::HARD_CAP_FACTOR;
use tidings_core::{Config, Instant, MapParticipant, Node, NodeId, SharedEntry};

use super::future_writes::{FutureWrites, MAX_LEAD};
use crate::encryption::Protection;
use crate::node::Shared;
use crate::notices::Topic;

const SOLE_SEED: Topic =
    Topic { code: "shared-sole-seed", advice: "give this node other members as seeds, or let it remember members" };
const HARD_CAP: Topic = Topic {
    code: "shared-hard-cap",
    advice: "find the member that writes past the limits, stop it, and delete its keys from the map",
};
const DEFAULT_ID: Topic =
    Topic { code: "shared-default-id", advice: "give each cluster its own cluster_id or encryption key" };
const FUTURE_DELETION: Topic = Topic {
    code: "shared-future-deletion",
    advice: "correct the members' clocks, and give such keys a value again instead of deleting them",
};
const FUTURE_WRITE: Topic = Topic {
    code: "shared-future-write",
    advice: "correct the clock of its writer or of this host, and then write the key again; if its stamps are \
             positions, add 2^42 to them",
};
const SET_ASIDE: Topic =
    Topic { code: "shared-set-aside", advice: "list them with the map's set_aside(), and set or delete each key" };
const SILENT_PARTICIPANT: Topic = Topic {
    code: "shared-silent-participant",
    advice: "check the firewall and the advertised address there, since each start waits for that answer",
};

/// The time between two looks at the node.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a warning outlasts its cause, so that it is not logged again and again.
const LINGER: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Warnings {
    has_memory: bool,
    is_stored: bool,
    next_check: Instant,
    refusals: Recent,
    skipped_keepers: Recent,
    future_writes: FutureWrites,
}

impl Warnings {
    pub(super) fn new(has_memory: bool, is_stored: bool) -> Warnings {
        let never = Recent { count: 0, until: Instant::ZERO };
        Warnings {
            has_memory,
            is_stored,
            next_check: Instant::ZERO,
            refusals: never,
            skipped_keepers: never,
            future_writes: FutureWrites::default(),
        }
    }

    pub(super) fn check(&mut self, node: &Shared, map: &MapParticipant, unix_time: Duration) {
        let now = node.clock.now();
        if now < self.next_check {
            return;
        }
        self.next_check = now + CHECK_INTERVAL;
        let set = |topic, text| node.notices.set(node.clock.system_now(), topic, text);

        let is_alone = !self.has_memory && node.read(|core, _| node.is_sole_seed(core));
        let text =
            "this node has no seed but itself, so after a restart its shared map opens before it has the others' keys";
        set(SOLE_SEED, is_alone.then(|| text.to_owned()));

        let skipped = map.replica.skipped_keepers();
        let text = || {
            let names = Vec::from_iter(skipped.iter().map(NodeId::name)).join(", ");
            format!("the shared map has opened late, and without an answer from {names}")
        };
        set(SILENT_PARTICIPANT, self.skipped_keepers.has_risen(now, skipped.len() as u64).then(text));

        let set_aside = if self.is_stored { Vec::new() } else { map.set_aside() };
        let text = |first: &SharedEntry| {
            format!(
                "the shared map has set aside values that were written before this node met its cluster, or may have been \
                 deleted: {}, such as that of {:?}",
                set_aside.len(),
                first.key
            )
        };
        set(SET_ASIDE, set_aside.first().map(text));

        let is_refusing = self.refusals.has_risen(now, map.stats().entries_refused);
        let text = || format!("the shared map is at {HARD_CAP_FACTOR} times its limits, and refuses peers' entries");
        set(HARD_CAP, is_refusing.then(text));

        let is_exposed = matches!(node.protection, Protection::None) && node.read(|core, _| may_meet_namesake(core));
        let text = "this cluster has the default id and no encryption key, so its shared map merges with that of any \
                    such cluster that reuses a member's address";
        set(DEFAULT_ID, is_exposed.then(|| text.to_owned()));

        let deletions = map.replica.deletions();
        let future = deletions.partition_point(|(stamp, _)| Duration::from_millis(*stamp) <= unix_time + MAX_LEAD);
        let text = |(stamp, key): &(u64, _)| {
            format!(
                "the deletion of shared key {key:?} has the stamp {stamp}, over an hour ahead of this host's \
                 clock, so it can beat later writes"
            )
        };
        set(FUTURE_DELETION, deletions.get(future).map(text));

        let text = |(key, lead): (&str, Duration)| {
            let hours = (lead.as_secs() + 1_800) / 3_600;
            format!(
                "shared key {key:?} was written by a clock that is about {hours} h ahead of this host's, so it can beat \
                 later writes"
            )
        };
        set(FUTURE_WRITE, self.future_writes.find(map.replica.view(), unix_time).map(text));
    }
}

/// Returns whether the node has the default cluster id, and other hosts can reach it.
fn may_meet_namesake(node: &Node) -> bool {
    !is_loopback(node.id().gossip_advertise_addr())
        && node.config().cluster_id == Config::new(node.id().clone()).cluster_id
}

/// Remembers until when a counter's last rise counts as recent.
#[derive(Clone, Copy, Debug)]
struct Recent {
    count: u64,
    until: Instant,
}

impl Recent {
    fn has_risen(&mut self, now: Instant, count: u64) -> bool {
        if count > self.count {
            *self = Recent { count, until: now + LINGER };
        }
        now < self.until
    }
}
