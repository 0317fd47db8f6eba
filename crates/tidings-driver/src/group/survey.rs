//! What a group reads while the node is locked.

use std::sync::Arc;
use std::task::Waker;

use tidings_core::{Instant, Member, Node};

use crate::node::liveness::{Cut, LivenessHistory, Timeline};
use crate::node::stale::{Observer, Stale};

/// The current state of one name.
pub(super) struct Sighting {
    pub(super) name: Arc<str>,
    /// `None` if the member is forgotten.
    pub(super) member: Option<Arc<Member>>,
    /// `None` for this node, and for a member that was never live here.
    pub(super) timeline: Option<Timeline>,
    /// Whether the member satisfies the condition. It is set once the node is unlocked.
    pub(super) is_match: bool,
    /// The member has restarted, and fails the condition even with its former process's keys in place of missing ones.
    pub(super) is_ruled_out: bool,
    /// The member's process before a recent restart, if that process was outside the group. Only a complete survey sets
    /// it, and running the condition clears it for a process that was inside.
    pub(super) outsider: Option<Arc<Member>>,
}

impl Sighting {
    pub(super) fn new(name: Arc<str>, member: Option<Member>) -> Sighting {
        Sighting {
            name,
            member: member.map(Arc::new),
            timeline: None,
            is_match: false,
            is_ruled_out: false,
            outsider: None,
        }
    }

    /// Returns the member, if it satisfies the condition.
    pub(super) fn matching(&self) -> Option<&Arc<Member>> {
        if self.is_match { self.member.as_ref() } else { None }
    }
}

/// The stale members other than this node, and the node's own situation, at one moment.
pub(super) struct Survey {
    pub(super) now: Instant,
    /// In order of name.
    pub(super) others: Vec<Sighting>,
    /// A member that is missing from `others` is forgotten, or never had the group's indexed key.
    pub(super) is_complete: bool,
    pub(super) cut: Option<Cut>,
    /// When this node reached half of the members that it remembered at its start, or the far future. `None` if it
    /// remembered none.
    pub(super) rejoined: Option<Instant>,
}

impl Survey {
    pub(super) fn new(
        node: &Node,
        liveness: &LivenessHistory,
        now: Instant,
        observer: &Observer,
        waker: &Waker,
    ) -> Survey {
        let stale = observer.take(waker);
        let mut others: Vec<Sighting> = match &stale {
            Stale::Members(ids) => {
                ids.iter().map(|id| Sighting::new(id.name().into(), node.member(now, id.name()))).collect()
            }
            Stale::Everyone | Stale::Closed => {
                let members = match observer.publishers(node, now) {
                    Some(names) => names.iter().filter_map(|name| node.member(now, name)).collect(),
                    None => node.snapshot(now).members,
                };
                members.into_iter().map(|member| Sighting::new(member.name().into(), Some(member))).collect()
            }
        };

        let own_name = node.id().name();
        others.retain(|sighting| *sighting.name != *own_name);
        let is_complete = !matches!(stale, Stale::Members(_));
        for sighting in &mut others {
            if is_complete {
                sighting.outsider = liveness.former(&sighting.name).cloned();
            }
            sighting.timeline = liveness.of(&sighting.name).cloned();
        }

        Survey {
            now,
            others,
            is_complete,
            cut: liveness.cut(now),
            rejoined: if !liveness.awaited.is_empty() {
                Some(liveness.rejoined.unwrap_or(Instant::FAR_FUTURE))
            } else {
                None
            },
        }
    }

    /// Returns whether the survey shows that there is no other member of this name.
    pub(super) fn lacks(&self, name: &str) -> bool {
        self.is_complete && self.others.binary_search_by(|sighting| (*sighting.name).cmp(name)).is_err()
    }
}
