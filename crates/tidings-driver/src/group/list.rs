//! The immutable list that a group publishes.

use std::fmt;
use std::hash::RandomState;
use std::ops::Index;
use std::sync::Arc;

use arc_swap::Guard;
use indexmap::IndexSet;
use litemap::LiteMap;
use tidings_core::Member;
use tidings_core::internal::{Candidates, compact};

use super::backends::Decision;
use super::members::{MemberIter, Members};
use super::placement::Placement;

#[derive(Clone, Default)]
pub(super) struct List {
    /// In order of name.
    members: Members,
    /// Their names, in the same order. Lists share them until a member comes or goes.
    names: Arc<IndexSet<Box<str>, RandomState>>,
    /// The position of this node.
    own: Option<usize>,
    held: Members,
    is_rejoining: bool,
    /// Lists share this while they differ only in keys that the group has not chosen.
    edition: Arc<()>,
}

impl List {
    pub(super) fn new(live: &LiteMap<Arc<str>, Arc<Member>>, decision: &Decision, own: &str, previous: &List) -> List {
        let Decision { held, is_rejoining, .. } = decision;
        let mut named: Vec<(&str, &Arc<Member>)> = live.iter().map(|(name, member)| (&**name, member)).collect();
        if !held.is_empty() {
            named.extend(held.iter().map(|member| (member.name(), member)));
            compact::sort_by_key(&mut named, |(name, _)| *name);
        }

        let names = named.iter().map(|(name, _)| *name);
        let names = if names.clone().eq(previous.names.iter().map(|name| &**name)) {
            Arc::clone(&previous.names)
        } else {
            Arc::new(names.map(Box::from).collect::<IndexSet<_, _>>())
        };
        debug_assert_eq!(names.len(), named.len(), "a member is both live and held");

        List {
            members: Members::new(&Vec::from_iter(named.into_iter().map(|(_, member)| Arc::clone(member)))),
            own: names.get_index_of(own),
            names,
            held: Members::new(held),
            is_rejoining: *is_rejoining,
            edition: Arc::default(),
        }
    }

    /// Returns this list with newer states of live members.
    pub(super) fn replacing(&self, members: Vec<Arc<Member>>, is_new_edition: bool) -> List {
        let mut list = self.clone();
        for member in members {
            if let Some(position) = self.names.get_index_of(member.name()) {
                list.members.replace(position, member);
            }
        }
        if is_new_edition {
            list.edition = Arc::default();
        }
        list
    }

    pub(super) fn is_same_edition(&self, other: &List) -> bool {
        Arc::ptr_eq(&self.edition, &other.edition)
    }
}

/// The members of a [`Group`](crate::Group) at one moment, in order of name. The list never changes, and keeping it
/// blocks nothing. `list[position]` returns a member, for example for round-robin.
///
/// Each live [`Member`] has the values of all its keys at that moment, and a held one those at its end. For fields that
/// change all the time, such as `silent_for`, call [`Cluster::member`](crate::Cluster::member).
pub struct MemberList(Guard<Arc<List>>);

impl MemberList {
    #[inline]
    pub(super) fn new(list: Guard<Arc<List>>) -> MemberList {
        MemberList(list)
    }

    pub(super) fn is_same_edition(&self, other: &MemberList) -> bool {
        self.0.is_same_edition(&other.0)
    }

    /// This node, if it is listed.
    pub(super) fn own(&self) -> Option<&Member> {
        self.0.own.map(|position| &self[position])
    }

    /// The number of members.
    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        self.0.members.len()
    }

    /// Returns whether there is no member.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The members, in order of name.
    #[inline]
    pub fn iter(&self) -> MemberIter<'_> {
        self.0.members.iter()
    }

    /// Looks up a member by name, in constant time.
    #[must_use]
    #[inline]
    pub fn get(&self, name: &str) -> Option<&Member> {
        self.0.names.get_index_of(name).map(|position| &self[position])
    }

    /// The members that are listed only because the group [holds](crate::Group::hold) them. They are those for which
    /// [`Member::is_live`] is `false`.
    pub fn held(&self) -> MemberIter<'_> {
        self.0.held.iter()
    }

    /// Returns whether the list may be empty only because this node restarted while it was cut off. Keep using what you
    /// had, or answer with an error.
    ///
    /// That is so for a group that [holds](crate::Group::hold), until 3 s after the node has reached half of its
    /// [remembered members](crate::Builder::remember_members), and at most for the hold's time after its start.
    /// Members that were dead before the restart count only if they were held.
    #[must_use]
    pub fn is_inconclusive(&self) -> bool {
        self.0.is_rejoining && self.is_empty()
    }

    /// Returns whether both come from the same refresh of the same group. Use it to keep what you derive from a list: a
    /// new value of any key makes another list.
    #[must_use]
    #[inline]
    pub fn is_same(&self, other: &MemberList) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// # Placement
///
/// These methods assign a shard key of your own, such as a user's id, to members. They give the same results as
/// [those of a snapshot](tidings_core::Snapshot#placement) with the group's condition, and take time in proportion to the
/// group's size.
///
/// Held members own keys too. So [holding](crate::Group::hold) suits routing and not ownership: other nodes have given
/// those keys to new owners.
impl MemberList {
    /// The `count` members that own `key`, with the primary owner first. Returns fewer if the list is shorter. A larger
    /// `count` only appends to the result.
    #[must_use]
    pub fn owners(&self, key: impl AsRef<[u8]>, count: usize) -> Vec<&Member> {
        self.candidates().owners(key.as_ref(), count)
    }

    /// Like [`owners`](MemberList::owners), but each member is the primary owner of a share of the keys in proportion to
    /// its `weight`. A member of weight 0 owns nothing.
    #[must_use]
    pub fn owners_weighted(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        weight: impl FnMut(&Member) -> u32,
    ) -> Vec<&Member> {
        self.candidates().owners_weighted(key.as_ref(), count, weight)
    }

    /// Like [`owners_weighted`](MemberList::owners_weighted), but no two owners publish the same value in the key
    /// `distinct`, such as their zone. A member without that key owns nothing.
    #[must_use]
    pub fn owners_distinct(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        distinct: &str,
        weight: impl FnMut(&Member) -> u32,
    ) -> Vec<&Member> {
        self.candidates().owners_distinct(key.as_ref(), count, distinct, weight)
    }

    /// Places each key on `copies` members. The result says whether a key is this node's, how to hand a key over, and
    /// whether the owners have changed.
    #[inline]
    pub fn placement(self, copies: usize) -> Placement {
        Placement::new(self, copies)
    }

    #[inline]
    pub(super) fn candidates(&self) -> Candidates<impl Iterator<Item = (&[u8], &Member)>> {
        Candidates(self.0.names.iter().map(|name| name.as_bytes()).zip(self))
    }
}

impl Clone for MemberList {
    fn clone(&self) -> MemberList {
        MemberList(Guard::from_inner(Arc::clone(&self.0)))
    }
}

impl Index<usize> for MemberList {
    type Output = Member;

    #[inline]
    fn index(&self, position: usize) -> &Member {
        &self.0.members[position]
    }
}

impl<'a> IntoIterator for &'a MemberList {
    type Item = &'a Member;
    type IntoIter = MemberIter<'a>;

    #[inline]
    fn into_iter(self) -> MemberIter<'a> {
        self.iter()
    }
}

impl fmt::Debug for MemberList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter().map(|member| (member.name(), member.liveness))).finish()
    }
}
