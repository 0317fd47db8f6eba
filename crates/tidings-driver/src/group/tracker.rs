//! Keeps the list of one group current.
//!
//! A refresh reads the stale members under the node's lock, runs the condition outside it, and publishes a new list
//! under the roster's lock. That lock is taken before the node's, never after it.
//!
//! Writes of keys that a group ignores cause no refresh. The next `load` fetches them, so they cost nothing until then.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use arc_swap::ArcSwap;
use event_listener::Event;
use tidings_core::{Instant, Member, NodeId};
use tracing::error;

use super::backends::with_former_keys;
use super::list::{List, MemberList};
use super::roster::Roster;
use super::selector::Selector;
use super::survey::{Sighting, Survey};
use super::task::{Alarm, Groups};
use crate::events::hooks::text_of;
use crate::node::Shared;
use crate::node::stale::Observer;

thread_local! {
    /// Set while this thread runs a condition. A `load` from there must not run a condition again.
    static IS_IN_CONDITION: Cell<bool> = const { Cell::new(false) };
}

/// The state that all clones of a [`Group`](super::Group) share.
pub(super) struct Tracker {
    pub(super) shared: Arc<Shared>,
    pub(super) groups: Arc<Groups>,
    pub(super) selector: Selector,
    /// Notified after each new edition of the list.
    pub(super) published: Event,
    list: ArcSwap<List>,
    /// How many editions of the list were published.
    editions: AtomicU64,
    pub(super) observer: Observer,
    /// How many of the observer's own changes the list includes.
    own_changes: AtomicU64,
    /// How many of the observer's writes the list includes.
    writes: AtomicU64,
    alarm: Arc<Alarm>,
    /// Held during a refresh, so that surveys are applied in order.
    refreshing: Mutex<()>,
    has_panicked: AtomicBool,
    roster: Mutex<Roster>,
}

/// This node's own entry, as read when the observer had counted `changes` changes of it.
struct OwnState {
    sighting: Sighting,
    changes: u64,
    now: Instant,
}

impl Tracker {
    /// Computes the first list on the calling thread, and hands the group to the node's task.
    pub(super) fn start(shared: &Arc<Shared>, groups: &Arc<Groups>, selector: Selector) -> Arc<Tracker> {
        let tracker = Arc::new(Tracker {
            shared: Arc::clone(shared),
            groups: Arc::clone(groups),
            published: Event::new(),
            list: ArcSwap::default(),
            editions: AtomicU64::new(0),
            observer: shared.bus.observers.add(selector.interest_of_group()),
            own_changes: AtomicU64::new(0),
            writes: AtomicU64::new(u64::MAX),
            alarm: groups.alarm(),
            refreshing: Mutex::default(),
            has_panicked: AtomicBool::new(false),
            roster: Mutex::default(),
            selector,
        });

        tracker.refresh();
        groups.add(&tracker);
        tracker
    }

    #[inline]
    pub(super) fn load(&self) -> MemberList {
        self.selector.warn_if_keys_are_missing(&self.shared.span);
        if self.lacks_own_change() && !IS_IN_CONDITION.get() {
            self.refresh_own();
        } else if self.writes.load(Ordering::Acquire) < self.observer.writes() {
            self.refresh_other_keys();
        }
        self.last_list()
    }

    /// Returns the published list. Unlike `load`, this never runs the condition.
    #[inline]
    pub(super) fn last_list(&self) -> MemberList {
        MemberList::new(self.list.load())
    }

    #[inline]
    pub(super) fn revision(&self) -> u64 {
        self.editions.load(Ordering::Acquire) + self.observer.own_changes()
    }

    #[inline]
    fn lacks_own_change(&self) -> bool {
        self.own_changes.load(Ordering::Acquire) < self.observer.own_changes()
    }

    /// Returns when the group needs its next refresh, unless a member changes first.
    pub(super) fn due(&self) -> Option<Instant> {
        if self.alarm.has_rung() { Some(Instant::ZERO) } else { self.roster().decision.review_at }
    }

    pub(super) fn upcoming_holds(&self) -> Vec<(Arc<Member>, Instant)> {
        self.roster().decision.upcoming.clone()
    }

    /// Brings this node's own entry up to date. Any number of threads may do so at once.
    #[cold]
    fn refresh_own(&self) {
        // The node's stop counts as a change, so the first `load` after it comes here.
        self.groups.warn_if_abandoned(&self.shared.span);
        let writes = self.observer.writes();
        let own = self.read_own();
        self.apply(&mut self.roster(), writes, Some(own), |_| {});
    }

    #[cold]
    fn refresh_other_keys(&self) {
        self.apply(&mut self.roster(), u64::MAX, None, |_| {});
    }

    fn read_own(&self) -> OwnState {
        let name = self.shared.id.name();
        let (member, changes, now) =
            self.shared.read(|node, now| (node.member(now, name), self.observer.own_changes(), now));
        let mut sighting = Sighting::new(name.into(), member);
        self.evaluate(&mut sighting);
        OwnState { sighting, changes, now }
    }

    /// Publishes at most one list for this node's state, for `update`, and for the keys that the group ignores. The
    /// first two were read after the observer had counted `read_after` writes.
    fn apply(&self, roster: &mut Roster, read_after: u64, own: Option<OwnState>, update: impl FnOnce(&mut Roster)) {
        let own = own.filter(|own| own.changes >= self.own_changes.load(Ordering::Acquire));
        if let Some(own) = &own {
            roster.backends.observe_own(own.sighting.is_match, own.now);
            roster.observe(&self.selector, &own.sighting);
        }
        update(roster);

        // A `load` may have fetched newer values while the condition ran, and the older ones must not replace them.
        let (included, writes) = (read_after.min(self.writes.load(Ordering::Acquire)), self.observer.writes());
        if included < writes {
            self.fetch_other_keys(roster, included);
        }

        self.publish(roster);
        self.writes.store(writes, Ordering::Release);
        if let Some(own) = own {
            self.own_changes.store(own.changes, Ordering::Release);
        }
    }

    /// Reads the listed members that have written since the observer had counted `included` writes.
    fn fetch_other_keys(&self, roster: &mut Roster, included: u64) {
        let writers = self.observer.writers_since(included);
        let names: Vec<&str> = match &writers {
            Some(writers) => writers.iter().map(NodeId::name).filter(|name| roster.live.contains_key(*name)).collect(),
            None => roster.live.keys().map(|name| &**name).collect(),
        };
        if names.is_empty() {
            return;
        }
        let members = self.shared.read(|node, now| Vec::from_iter(names.iter().filter_map(|it| node.member(now, it))));
        for member in members {
            roster.take_other_keys(&self.selector, member);
        }
    }

    /// Brings the whole list up to date.
    pub(super) fn refresh(&self) {
        let _refreshing = self.refreshing.lock().unwrap_or_else(PoisonError::into_inner);
        self.alarm.reset();
        let waker = Waker::from(Arc::clone(&self.alarm));
        let writes = self.observer.writes();
        let mut survey =
            self.shared.read_liveness(|node, liveness, now| Survey::new(node, liveness, now, &self.observer, &waker));

        let own = if survey.is_complete || self.lacks_own_change() { Some(self.read_own()) } else { None };
        for sighting in &mut survey.others {
            self.evaluate(sighting);
            sighting.is_ruled_out = self.is_ruled_out(sighting);
        }

        let mut roster = self.roster();
        if survey.is_complete {
            let names = roster.live.keys().chain(roster.backends.names());
            let forgotten = names.filter(|name| ***name != *self.shared.id.name() && survey.lacks(name));
            let forgotten: Vec<_> = forgotten.map(|name| Sighting::new(Arc::clone(name), None)).collect();
            survey.others.extend(forgotten);
        }

        self.apply(&mut roster, writes, own, |roster| {
            for sighting in &survey.others {
                roster.observe(&self.selector, sighting);
            }
            if !self.selector.hold.is_zero() {
                self.review_hold(roster, &survey);
            }
        });

        let ask = roster.decision.ask.take();
        drop(roster);
        if let Some(address) = ask {
            // If this node cannot dial now, the next review asks again.
            let _ = self.shared.dial(&address);
        }
    }

    /// Decides again which members to hold, if anything suggests it.
    fn review_hold(&self, roster: &mut Roster, survey: &Survey) {
        let mut is_due = survey.is_complete || roster.decision.review_at.is_some_and(|at| at <= survey.now);
        for sighting in &survey.others {
            is_due |= roster.backends.observe(&self.selector, sighting, survey.now);
        }
        if !is_due {
            return;
        }
        if !roster.backends.has_decided
            && let Some(chosen) = &self.selector.chosen
        {
            let own = self.shared.read(|node, now| node.member(now, self.shared.id.name()));
            roster.backends.infer_withdrawals(chosen, survey, own.as_ref());
        }

        self.shared.read_liveness(|node, liveness, now| {
            roster.backends.read_node(node, now, survey.cut.is_some());
            let lacks_first_keys = |name: &str| liveness.lacks_first_keys(name, node, now);
            roster.backends.await_keys(self.selector.hold, survey.now, lacks_first_keys);
        });
        let decision = roster.backends.decide(self.selector.hold, survey);
        roster.decide(decision);
    }

    /// Runs the condition, if the member is live or could be held.
    fn evaluate(&self, sighting: &mut Sighting) {
        let may_be_held = !self.selector.hold.is_zero() && sighting.timeline.is_some();
        let Some(member) = sighting.member.as_ref().filter(|member| member.is_live() || may_be_held) else { return };
        sighting.is_match = self.satisfies(member);
        sighting.outsider.take_if(|former| !(may_be_held && sighting.is_match) || self.satisfies(former));
    }

    /// Returns whether a restarted member fails the condition because of a key that has arrived, such as a drain, rather
    /// than for lack of one that may still follow.
    fn is_ruled_out(&self, sighting: &Sighting) -> bool {
        let Some(member) = &sighting.member else { return false };
        if sighting.is_match || self.selector.hold.is_zero() || member.state.max_version() == 0 {
            return false;
        }

        let Some(former) = self.roster().backends.stand_in(member) else { return false };
        !self.satisfies(&with_former_keys(member, &former, &self.selector.interest()))
    }

    fn satisfies(&self, member: &Member) -> bool {
        let was_in_condition = IS_IN_CONDITION.replace(true);
        let result = catch_unwind(AssertUnwindSafe(|| (self.selector.condition)(member)));
        IS_IN_CONDITION.set(was_in_condition);

        if let Err(panic) = &result {
            let (node, member, text) = (self.shared.id.name(), member.name(), text_of(&**panic));
            (self.shared.report_panic)(&format!("a group's condition on {node:?} panicked for {member:?}: {text}"));
        }
        if result.is_err() && !self.has_panicked.swap(true, Ordering::Relaxed) {
            let text = "a group's condition panicked; the group leaves out each member for which it does so";
            error!(parent: &self.shared.span, member = member.name(), "{text}");
        }
        result.unwrap_or(false)
    }

    fn publish(&self, roster: &mut Roster) {
        let old = self.list.load();
        let Some(new) = roster.next_list(&old, self.shared.id.name()) else { return };
        let is_new_edition = !new.is_same_edition(&old);
        drop(old);

        self.list.store(Arc::new(new));
        if is_new_edition {
            self.editions.fetch_add(1, Ordering::Release);
            self.published.notify(usize::MAX);
        }
    }

    fn roster(&self) -> MutexGuard<'_, Roster> {
        self.roster.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
