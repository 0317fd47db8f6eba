//! What a group knows about its members, and what its published list lacks of that.

use std::mem;
use std::sync::Arc;

use litemap::LiteMap;
use tidings_core::Member;

use super::backends::{Backends, Decision};
use super::list::List;
use super::selector::{Selector, is_same_process};
use super::survey::Sighting;

#[derive(Default)]
pub(super) struct Roster {
    pub(super) live: LiteMap<Arc<str>, Arc<Member>>,
    /// Empty unless the group holds.
    pub(super) backends: Backends,
    pub(super) decision: Decision,
    unpublished: Unpublished,
}

#[derive(Default)]
struct Unpublished {
    /// Newer states of listed members, oldest first.
    replaced: Vec<Arc<Member>>,
    /// One of these ends a wait in `changed`.
    is_notable: bool,
    /// A member has come or gone, or the decision is another.
    needs_rebuild: bool,
}

impl Roster {
    pub(super) fn observe(&mut self, selector: &Selector, sighting: &Sighting) {
        let Some(new) = sighting.matching().filter(|member| member.is_live()) else {
            self.unpublished.needs_rebuild |= self.live.remove(&sighting.name).is_some();
            return;
        };
        let Some(old) = self.live.get_mut(&sighting.name) else {
            self.live.insert(Arc::clone(&sighting.name), Arc::clone(new));
            self.unpublished.needs_rebuild = true;
            return;
        };

        let is_notable = old.run != new.run || old.liveness != new.liveness || selector.is_updated(old, new);
        if is_notable || !Arc::ptr_eq(&old.state, &new.state) {
            *old = Arc::clone(new);
            self.unpublished.replaced.push(Arc::clone(new));
            self.unpublished.is_notable |= is_notable;
        }
    }

    /// Takes the values of a listed member without asking the condition, which reads only the chosen keys. If one of
    /// those has changed, the member is stale, and a refresh will see to it.
    pub(super) fn take_other_keys(&mut self, selector: &Selector, new: Member) {
        let Some(old) = self.live.get_mut(new.name()) else { return };
        if is_same_process(old, &new) && !Arc::ptr_eq(&old.state, &new.state) && !selector.is_updated(old, &new) {
            Arc::make_mut(old).state = new.state;
            self.unpublished.replaced.push(Arc::clone(old));
        }
    }

    pub(super) fn decide(&mut self, new: Decision) {
        let old = &self.decision;
        self.unpublished.needs_rebuild |= old.is_rejoining != new.is_rejoining
            || old.held.iter().map(Arc::as_ptr).ne(new.held.iter().map(Arc::as_ptr));
        self.decision = new;
    }

    /// Returns the list that must follow the `published` one, if any. `own` is this node's name.
    pub(super) fn next_list(&mut self, published: &List, own: &str) -> Option<List> {
        let Unpublished { replaced, is_notable, needs_rebuild } = mem::take(&mut self.unpublished);
        if needs_rebuild {
            Some(List::new(&self.live, &self.decision, own, published))
        } else if replaced.is_empty() {
            None
        } else {
            Some(published.replacing(replaced, is_notable))
        }
    }
}
