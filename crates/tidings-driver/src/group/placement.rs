//! What a server must know to keep its shard: which keys are its own, and where the others go.

use std::fmt;
use std::sync::Arc;

use tidings_core::Member;

use super::list::MemberList;
use super::selector::is_same_process;

type Weight = dyn Fn(&Member) -> u32 + Send + Sync;

/// A member list, and the rule by which shard keys are placed on it; see [`MemberList::placement`].
///
/// Like its list, it never changes and sends nothing. All servers and clients must use the same rule.
///
/// ```
/// # fn example(servers: &tidings_driver::Group) {
/// let placement = servers.load().placement(2);
/// if !placement.is_mine("user:42") {
///     println!("ask {:?}", placement.owners("user:42").first().map(|owner| owner.name()));
/// }
/// # }
/// ```
#[derive(Clone)]
#[must_use = "a placement that is dropped places nothing"]
pub struct Placement {
    members: MemberList,
    copies: usize,
    weight: Option<Arc<Weight>>,
    distinct: Option<String>,
}

/// What a server does with a shard key that it stores; see [`Placement::handover`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Handover<'a> {
    /// The members that must get the key: its owners, except this node. Empty if this node is the only owner.
    pub recipients: Vec<&'a Member>,
    /// Whether this node may drop the key once all recipients have acknowledged it, **unless the key has arrived here
    /// again since it was sent**, with any value.
    ///
    /// `false` for an owner. Also `false` if this node is not in the list: a draining server keeps its keys to the end.
    pub may_drop: bool,
}

impl Placement {
    #[inline]
    pub(super) fn new(members: MemberList, copies: usize) -> Placement {
        Placement { members, copies, weight: None, distinct: None }
    }

    /// Gives each member a share in proportion to its `weight`, as [`MemberList::owners_weighted`] does. The function
    /// must read nothing but the member.
    pub fn weighted(self, weight: impl Fn(&Member) -> u32 + Send + Sync + 'static) -> Placement {
        Placement { weight: Some(Arc::new(weight)), ..self }
    }

    /// Chooses owners that differ in the value of `key`, such as their zone, as [`MemberList::owners_distinct`] does.
    pub fn distinct(self, key: impl Into<String>) -> Placement {
        Placement { distinct: Some(key.into()), ..self }
    }

    /// The members that own `key`, with the primary owner first.
    #[must_use]
    pub fn owners(&self, key: impl AsRef<[u8]>) -> Vec<&Member> {
        let weight = |member: &Member| self.weight(member);
        match (&self.distinct, &self.weight) {
            (Some(distinct), _) => self.members.owners_distinct(key, self.copies, distinct, weight),
            (None, Some(_)) => self.members.owners_weighted(key, self.copies, weight),
            (None, None) => self.members.owners(key, self.copies),
        }
    }

    /// Returns whether this node is one of the owners of `key`. That is no lock: another node's list may differ.
    #[must_use]
    pub fn is_mine(&self, key: impl AsRef<[u8]>) -> bool {
        self.owners(key).into_iter().any(|owner| self.is_own(owner))
    }

    /// Says who must get a `key` that this node stores, and whether this node may then drop it. Returns `None` if the key
    /// has no owner, for example because all servers drain: keep it, and ask again later.
    ///
    /// While two servers' lists differ, each may hand the key to the other. So a key that arrives during its own handover
    /// must stay, even if its value is no newer: the sender relies on this copy. "Hand data over" in `docs/services.md` has
    /// the whole recipe.
    #[must_use]
    pub fn handover(&self, key: impl AsRef<[u8]>) -> Option<Handover<'_>> {
        let mut recipients = self.owners(key);
        let owners = recipients.len();
        recipients.retain(|owner| !self.is_own(owner));
        let may_drop = recipients.len() == owners && self.members.own().is_some();
        (owners > 0).then_some(Handover { recipients, may_drop })
    }

    /// Returns whether both give every key to the same processes: no member has come, gone or restarted, or changed its
    /// weight or distinct value. Suspicions and other keys make no difference. Takes time in proportion to the list.
    #[must_use]
    pub fn has_same_owners(&self, other: &Placement) -> bool {
        let is_same = |(ours, theirs): (&Member, &Member)| {
            ours.name() == theirs.name()
                && is_same_process(ours, theirs)
                && self.weight(ours) == other.weight(theirs)
                && self.distinct_value(ours) == other.distinct_value(theirs)
        };
        (self.copies, &self.distinct, self.members.len()) == (other.copies, &other.distinct, other.members.len())
            && self.members.iter().zip(&other.members).all(is_same)
    }

    fn weight(&self, member: &Member) -> u32 {
        self.weight.as_ref().map_or(1, |weight| weight(member))
    }

    fn distinct_value<'a>(&self, member: &'a Member) -> Option<&'a str> {
        member.get(self.distinct.as_ref()?)
    }

    fn is_own(&self, member: &Member) -> bool {
        self.members.own().is_some_and(|own| std::ptr::eq(own, member))
    }
}

impl fmt::Debug for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Placement")
            .field("members", &self.members)
            .field("copies", &self.copies)
            .field("is_weighted", &self.weight.is_some())
            .field("distinct", &self.distinct)
            .finish()
    }
}
