//! The state of [early verdicts](super::early_verdicts).

use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

use crate::basics::time::{Instant, Timers};
use crate::suspicion::BATCH;
use crate::wire::tidings::NodeHash;

/// The number of other nodes that must be refused before the watcher accuses. If fewer answer, all of them must be.
pub(super) const CONFIRMATIONS: usize = 4;

/// The state of early verdicts on members whose ports refuse connections.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Refusals {
    pub(super) hangup: Option<Hangup>,
    pub(super) roles: BTreeMap<NodeHash, Role>,
    /// When a suspect may be declared dead early.
    pub(super) verdicts: Timers<NodeHash>,
}

/// The end of the connection to the watched member.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Hangup {
    pub(super) member: NodeHash,
    pub(super) at: Instant,
    /// The other nodes that the member has refused since.
    pub(super) confirmed_by: BTreeSet<NodeHash>,
}

/// This node's part in the early verdict on a suspect.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Role {
    /// A refused dial from `due` on decides the verdict. A process that is back by then has restarted, not died.
    Watcher {
        due: Instant,
    },
    Witness {
        heard_at: Instant,
    },
    Bystander {
        heard_at: Instant,
    },
}

impl Refusals {
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.verdicts.next()
    }

    /// Returns the last hangup, if it was that of `member`.
    pub(super) fn hangup_of(&self, member: NodeHash) -> Option<&Hangup> {
        self.hangup.as_ref().filter(|hangup| hangup.member == member)
    }

    /// Returns whether an accusation or an early verdict has to reach all members at once.
    pub(super) fn is_urgent(&self) -> bool {
        !self.roles.is_empty()
    }

    /// Ends the roles that silence alone would have settled by now.
    pub(super) fn expire(&mut self, now: Instant, suspicion_time: Duration) {
        self.roles.retain(|_, role| {
            let (Role::Watcher { due: at } | Role::Witness { heard_at: at } | Role::Bystander { heard_at: at }) = *role;
            now < at + suspicion_time
        });
    }

    /// Drops the early verdict on a member that is no longer accused.
    pub(super) fn forget(&mut self, member: NodeHash) {
        let was_watcher = matches!(self.roles.remove(&member), Some(Role::Watcher { .. }));
        if was_watcher && self.hangup_of(member).is_some() {
            self.hangup = None;
        }
        self.verdicts.cancel(&member);
    }

    /// Handles a call from a member, which cancels its hangup. A call right after the hangup does not, because it may
    /// be the member's last message.
    pub(super) fn called(&mut self, now: Instant, by: NodeHash) {
        if self.hangup_of(by).is_some_and(|hangup| now > hangup.at + BATCH) {
            self.hangup = None;
        }
    }

    /// Records that `member` refused a probe that `by` sent at `sent`. `by` dialled this node to report it, so a live
    /// `member` could call this node too.
    pub(super) fn confirm(&mut self, member: NodeHash, by: NodeHash, sent: Instant) {
        if let Some(hangup) = &mut self.hangup
            && hangup.member == member
            && sent >= hangup.at
            && hangup.confirmed_by.len() < CONFIRMATIONS
        {
            hangup.confirmed_by.insert(by);
        }
    }
}
