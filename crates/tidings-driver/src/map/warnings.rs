//! Warns of what endangers the shared map.

use std::time::Duration;

use tidings_core::Instant;

use super::participation::State;
use super::replica::HARD_CAP_FACTOR;
use crate::node::Shared;
use crate::notices::Topic;

const SOLE_SEED: Topic =
    Topic { code: "shared-sole-seed", advice: "give this node other members as seeds, or let it remember members" };
const HARD_CAP: Topic = Topic {
    code: "shared-hard-cap",
    advice: "find the member that writes past the limits, stop it, and delete its keys from the map",
};
const INBOX_FULL: Topic =
    Topic { code: "shared-inbox-full", advice: "read this node's messages faster, or stop sending them to it" };

/// The time between two looks at the node.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a warning outlasts its cause, so that it is not logged again and again.
const LINGER: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Warnings {
    has_memory: bool,
    next_check: Instant,
    refusals: Recent,
    drops: Recent,
}

impl Warnings {
    pub(super) fn new(has_memory: bool) -> Warnings {
        let never = Recent { count: 0, until: Instant::ZERO };
        Warnings { has_memory, next_check: Instant::ZERO, refusals: never, drops: never }
    }

    pub(super) fn check(&mut self, node: &Shared, state: &State) {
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

        let is_refusing = self.refusals.has_risen(now, state.replica.stats().entries_refused);
        let text = || format!("the shared map is at {HARD_CAP_FACTOR} times its limits, and refuses peers' entries");
        set(HARD_CAP, is_refusing.then(text));

        let is_full = self.drops.has_risen(now, state.inbox.dropped) || state.inbox.is_blocked();
        let text = "the inbox is full, so messages are dropped or the shared map's wait behind them";
        set(INBOX_FULL, is_full.then(|| text.to_owned()));
    }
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
