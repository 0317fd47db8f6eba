//! Guarantee 16: broadcasts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::campaigns::users::history::{History, Stop};
use crate::campaigns::users::settings::{Reader, Shortage};
use crate::campaigns::users::{Guarantee, secs};
use crate::runtime::elapsed;

const LIFE: Duration = secs(20);
/// For how long a member has to reach a holder.
const REACH: Duration = secs(5);

/// All broadcasts, by their indexes in the mail.
#[derive(Default)]
pub(in super::super) struct Broadcasts(BTreeMap<usize, Broadcast>);

struct Broadcast {
    author: usize,
    sent_at: Duration,
    /// The processes to which it is promised, if they reach a holder.
    audience: BTreeSet<usize>,
    /// Those of them that have reached one for long enough.
    due: BTreeSet<usize>,
    /// Since when each process is known to hold it.
    holders: BTreeMap<usize, Duration>,
}

impl History {
    /// Records that `author` has broadcast the message with this index.
    pub(in super::super) fn note_broadcast(&mut self, author: usize, index: usize) {
        let sent_at = elapsed();
        let mut audience = BTreeSet::new();
        for (me, process) in self.running() {
            // "had already listed the author as live for 2 s when the broadcast was sent"
            let knows_author = process
                .listed
                .get(&author)
                .is_some_and(|listed| listed.member.is_live() && listed.since + secs(2) <= sent_at);
            // "has room in its inbox"
            let has_room = process.habits.reader == Reader::Prompt || !self.settings.is_short_of_room();
            if knows_author && has_room {
                audience.insert(me);
            }
        }

        let holders = BTreeMap::from([(author, sent_at)]);
        self.broadcasts.0.insert(index, Broadcast { author, sent_at, audience, due: BTreeSet::new(), holders });
    }

    /// Records that `me` has read the message with this index, if it is a broadcast.
    pub(super) fn check_broadcast_read(&mut self, me: usize, index: usize) {
        let Some(broadcast) = self.broadcasts.0.get_mut(&index) else { return };
        broadcast.holders.insert(me, elapsed());

        // "at most 1 s in a healthy cluster"
        let sent_at = broadcast.sent_at;
        if self.is_healthy_since(sent_at) && sent_at + secs(1) < self.processes[me].started_at {
            self.violate(Guarantee::Broadcasts, me, format_args!("reads broadcast {index}, sent before its start"));
        }
    }

    /// Checks that `me` has got the broadcasts that it has had the time for.
    pub(super) fn check_broadcasts(&mut self, me: usize) {
        let mut broadcasts = std::mem::take(&mut self.broadcasts);
        for (index, broadcast) in &mut broadcasts.0 {
            if !broadcast.audience.contains(&me) || broadcast.holders.contains_key(&me) {
                continue;
            }

            if self.was_within_reach(broadcast) {
                broadcast.due.insert(me);
            }
            if broadcast.due.contains(&me) && self.processes[me].readings.is_inbox_empty {
                self.violate(Guarantee::Broadcasts, me, format_args!("has not got broadcast {index}"));
            }
        }
        self.broadcasts = broadcasts;
    }

    /// Returns whether every member "can reach a running node that sent or received the broadcast".
    fn was_within_reach(&self, broadcast: &Broadcast) -> bool {
        // "or a saturated link"
        let Some(healed_at) = self.healed_at.filter(|_| self.settings.shortage != Shortage::Bandwidth) else {
            return false;
        };

        broadcast.holders.iter().any(|(holder, since)| {
            let held_since = match self.processes[*holder].stop {
                None => *since,
                // "In a healthy cluster, `leave` first hands the node's broadcasts to a member that stays."
                Some((at, Stop::Leave))
                    if *holder == broadcast.author && self.is_healthy_since(at) && self.stops_around(at) == 1 =>
                {
                    at
                }
                Some(_) => return false,
            };
            held_since.max(healed_at) + REACH <= elapsed().min(broadcast.sent_at + LIFE)
        })
    }
}
