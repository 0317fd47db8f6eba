//! Guarantees 17 and 18: groups and holding.
//!
//! The check follows a process's snapshots to learn when the members of its group came and went. From that it derives
//! which members the group must hold, and which it may hold.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use tidings_core::{Liveness, Member, NodeId, Snapshot};
use tidings_driver::{Group, MemberList};

use crate::campaigns::users::client::ROLE;
use crate::campaigns::users::history::History;
use crate::campaigns::users::readers::{has_role, roles};
use crate::campaigns::users::{Guarantee, millis, secs};
use crate::runtime::{Cluster, elapsed};

/// "members that died or left during the preceding minute"
const TOGETHER: Duration = secs(60);
/// "the remaining held members stay listed for at most a minute"
const AFTER_RETURN: Duration = secs(60);
/// "died or left at least 5 s before another"
const CONFIRMED_AFTER: Duration = secs(5);
/// "only after the group has had no live member for 10 s"
const RESTART_TIME: Duration = secs(10);
const TIMER_PRECISION: Duration = millis(1);

/// Two groups of the members that have a role, one of which holds.
pub(in super::super) struct Groups {
    plain: Group,
    holding: Group,
    hold_time: Duration,
    past: Past,
}

/// What the snapshots of one process have shown of the other processes.
#[derive(Default)]
struct Past {
    live: BTreeSet<usize>,
    /// The live ones that have a role.
    serving: BTreeSet<usize>,
    /// Those that have ended, are still listed, and have a role.
    ended_with_role: BTreeSet<usize>,
    /// When each process last ceased to be live.
    ended_at: BTreeMap<usize, Duration>,
    /// When each listed name first became live.
    joined_at: BTreeMap<String, Duration>,
    /// When a live process last gained its role, or returned with one that it lacked.
    latest_join: Duration,
    /// Since when each id has been live with a role, including that of the observer.
    serving_since: BTreeMap<NodeId, Duration>,
    /// Since when the observer has been isolated or alone.
    cut_off_since: Option<Duration>,
    /// When a name that had ended last became live again.
    returned_at: Duration,
    /// The processes that the group must hold, while no other member of it is live.
    outage: BTreeSet<usize>,
    /// When that outage began.
    outage_at: Duration,
    /// Whether the observer has had a role since then.
    has_served: bool,
}

impl Groups {
    pub(in super::super) fn new(node: &Cluster, me: usize) -> Groups {
        let hold_time = secs([3_600, 3_600, 15][me % 3]);
        let plain = node.group(has_role).keys([ROLE]);
        let plain = if me.is_multiple_of(2) { plain.ignore_other_keys() } else { plain };

        Groups { holding: plain.clone().hold(hold_time), plain, hold_time, past: Past::default() }
    }
}

impl Past {
    fn follow(&mut self, own: &Member, others: &BTreeMap<usize, &Member>, is_isolated: bool) {
        let now = elapsed();
        let select = |condition: fn(&Member) -> bool| -> BTreeSet<usize> {
            others.iter().filter(|(_, member)| condition(member)).map(|(process, _)| *process).collect()
        };
        let were_live = mem::replace(&mut self.live, select(Member::is_live));
        let were_serving = mem::replace(&mut self.serving, select(|member| member.is_live() && has_role(member)));
        let had_ended = mem::replace(&mut self.ended_with_role, select(|member| !member.is_live() && has_role(member)));

        self.cut_off_since = self.cut_off_since.or(Some(now)).filter(|_| is_isolated || self.live.is_empty());
        let serving = others.values().chain([&own]).filter(|member| member.is_live() && has_role(member));
        let since = |id: &NodeId| (id.clone(), self.serving_since.get(id).copied().unwrap_or(now));
        self.serving_since = serving.map(|member| since(&member.id)).collect();

        self.ended_at.extend(were_live.difference(&self.live).map(|process| (*process, now)));
        self.joined_at.retain(|name, _| others.values().any(|member| member.name() == name));
        for process in self.live.difference(&were_live) {
            if *self.joined_at.entry(others[process].name().to_owned()).or_insert(now) < now {
                self.returned_at = now;
            }
        }

        if self.serving.iter().any(|process| !were_serving.contains(process) && !had_ended.contains(process)) {
            self.latest_join = now;
        }

        // A last write can add or remove a role after the end: "A member that stops satisfying the group's condition is
        // removed at once"
        let has_past_changed = self.ended_with_role.symmetric_difference(&had_ended).any(|process| {
            others.get(process).is_some_and(|member| !member.is_live()) && !were_serving.contains(process)
        });
        // A held member may return without its role: "the remaining held members stay listed for at most a minute"
        let has_returned = !self.outage.is_disjoint(&self.live);
        if !self.serving.is_empty() || has_past_changed || has_returned {
            self.outage.clear();
        } else if !were_serving.is_empty() && were_serving.is_subset(&self.ended_with_role) {
            // "if another member has joined the group since its death or leave"
            let latest_join = self.joined_at.values().copied().fold(self.latest_join, Duration::max);
            let is_recent = |at: &Duration| *at > latest_join && now < *at + TOGETHER;
            let recent =
                self.ended_with_role.iter().filter(|process| self.ended_at.get(process).is_some_and(is_recent));
            self.outage = recent.copied().collect();
            self.outage_at = now;
            self.has_served = false;
        }

        // "A member also stops being held when the node [forgets]"
        self.outage.retain(|process| self.ended_with_role.contains(process));
        self.has_served |= has_role(own);
    }
}

impl History {
    /// Notes who has come and gone in a snapshot of `me`.
    pub(super) fn follow_groups(&mut self, me: usize, snapshot: &Snapshot) {
        let node = self.processes[me].node.as_ref().and_then(|node| node.cluster());
        let is_isolated = node.is_some_and(|node| node.reachable_ratio() < 0.5);
        let Some(groups) = &mut self.processes[me].groups else { return };
        let members = snapshot.members.iter().filter_map(|member| Some((*self.by_id.get(&member.id)?, member)));
        let mut others: BTreeMap<usize, &Member> = members.collect();

        if let Some(own) = others.remove(&me) {
            groups.past.follow(own, &others, is_isolated);
        }
    }

    /// Checks that the groups of `me` show its write of the role at once.
    pub(in super::super) fn check_own_role(&self, me: usize, role: Option<&str>) {
        let process = &self.processes[me];
        for group in process.groups.iter().flat_map(|groups| [&groups.plain, &groups.holding]) {
            if group.load().get(&process.name).and_then(|member| member.get(ROLE)) != role {
                self.violate(Guarantee::Groups, me, "does not find its own write in a group");
            }
        }
    }

    /// Checks the groups of `me` against its current snapshot. Call it when no task is ready to run.
    pub(super) fn check_groups(&self, me: usize, snapshot: &Snapshot) {
        const KEY: &str = "user:42";
        let Some(groups) = &self.processes[me].groups else { return };
        let plain = groups.plain.load();
        let holding = groups.holding.load();

        if roles(&plain) != roles(snapshot.live()) {
            self.violate(Guarantee::Groups, me, "has a group that is out of date");
        }
        let names = |owners: Vec<&Member>| owners.iter().map(|owner| owner.name().to_owned()).collect::<Vec<_>>();
        if names(plain.owners(KEY, 2)) != names(snapshot.owners_where(KEY, 2, has_role)) {
            self.violate(Guarantee::Groups, me, "finds other owners in a group than in its snapshot");
        }

        if roles(holding.iter().filter(|member| member.is_live())) != roles(&plain) {
            self.violate(Guarantee::Holding, me, "lists other live members with a hold than without");
        }
        self.check_outage_is_held(me, groups, snapshot, &holding);
        for member in holding.held() {
            self.check_may_be_held(me, groups, member);
        }
    }

    fn check_outage_is_held(&self, me: usize, groups: &Groups, snapshot: &Snapshot, list: &MemberList) {
        let past = &groups.past;
        let mut outage: Vec<&usize> = past.outage.iter().collect();
        if past.has_served {
            // "even if members on its own host are live", and each process has its own.
            let is_dead = |member: &Member| member.liveness == Liveness::Dead;
            outage.retain(|process| snapshot.member(&self.processes[**process].name).is_some_and(is_dead));
            // "port refuses connections, and some other host has answered this node since the member died"
            let refuses = |member: &Member| member.evidence.as_ref().is_some_and(|evidence| evidence.port_refuses);
            outage.retain(|process| {
                let was_outlived =
                    !past.live.is_empty() || past.ended_at.values().any(|at| *at > past.ended_at[*process]);
                !(was_outlived && snapshot.member(&self.processes[**process].name).is_some_and(refuses))
            });
            // "at least two"
            if outage.len() < 2 || past.cut_off_since.is_none_or(|since| since > past.outage_at) {
                return;
            }
        }

        for process in outage {
            let subject = &self.processes[*process];
            let may_be_confirmed = past.ended_at[process] + CONFIRMED_AFTER <= past.outage_at;
            let is_waiting = elapsed() <= past.outage_at + RESTART_TIME + TIMER_PRECISION;
            if may_be_confirmed
                && (is_waiting || (past.outage_at..=past.outage_at + RESTART_TIME).contains(&past.returned_at))
            {
                continue;
            }
            // "held for at most the duration passed to `hold`, counted from that member's death or leave"
            if elapsed() < past.ended_at[process] + groups.hold_time && list.get(&subject.name).is_none() {
                self.violate(Guarantee::Holding, me, format_args!("does not hold {subject}"));
            }
        }
    }

    fn check_may_be_held(&self, me: usize, groups: &Groups, member: &Member) {
        let now = elapsed();
        let past = &groups.past;
        let observer = &self.processes[me];
        let process = self.by_id[&member.id];
        let subject = &self.processes[process];
        let violate = |why: &str| self.violate(Guarantee::Holding, me, format_args!("holds {subject}, {why}"));

        let Some(&ended_at) = past.ended_at.get(&process) else { return violate("which has not ended") };
        if now > ended_at + groups.hold_time + TIMER_PRECISION {
            violate("although the time is over");
        }

        if observer.listed.contains_key(&process) && !past.ended_with_role.contains(&process) {
            violate("which has withdrawn");
        }
        if !observer.listed.values().any(|listed| listed.member.name() == subject.name) {
            violate("which it has forgotten");
        }

        let joined_at = |process: &usize| past.joined_at[&self.processes[*process].name];
        if past.serving.iter().any(|process| joined_at(process) > ended_at) {
            violate("although a new name has joined since");
        }

        // "If one member leaves and another stays live throughout, the group never holds the member that left."
        if member.liveness == Liveness::Left && past.serving_since.values().any(|since| *since < ended_at) {
            violate("which has left beside a member that has stayed");
        }

        // "In a healthy cluster, a group lists held members only while it has no live member"
        let has_settled = now > ended_at.max(past.returned_at) + AFTER_RETURN + TIMER_PRECISION;
        if !past.serving.is_empty() && has_settled && self.is_healthy_since(now) {
            violate("although another member has long answered");
        }
    }
}
