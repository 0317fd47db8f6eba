//! What a server must know to keep its shard: which keys are its own, and where the others go.

use std::error::Error;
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
    zones: Option<Zones>,
}

/// How a placement keeps copies apart, with the key in which members publish their zone.
#[derive(Clone, Debug, PartialEq)]
enum Zones {
    Distinct(String),
    Spread(String),
}

/// A shard key has fewer owners than copies; see [`Placement::try_owners`]. Refuse the write, and let its caller try again.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TooFewOwners {
    /// The number of owners that the key has.
    pub owners: usize,
    /// The number of copies that the placement asks for.
    pub copies: usize,
    members: usize,
    distinct: Option<String>,
}

impl fmt::Display for TooFewOwners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TooFewOwners { owners, copies, members, distinct } = self;
        write!(f, "too few owners: {owners} of {copies}; ")?;
        match distinct {
            _ if members < copies => write!(f, "start more servers, or restore this node's gossip with them"),
            Some(key) => write!(f, "start servers with other values of {key:?}, or place keys with `spread`"),
            None => write!(f, "give more servers a weight above 0"),
        }
    }
}

impl Error for TooFewOwners {}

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
        Placement { members, copies, weight: None, zones: None }
    }

    /// Gives each member a share in proportion to its `weight`, as [`MemberList::owners_weighted`] does. The function
    /// must read nothing but the member.
    pub fn weighted(self, weight: impl Fn(&Member) -> u32 + Send + Sync + 'static) -> Placement {
        Placement { weight: Some(Arc::new(weight)), ..self }
    }

    /// Chooses owners that differ in the value of `key`, such as their zone, and fills up with the best of the other
    /// members if there are too few values. A member without that key can only fill up.
    ///
    /// With enough zones, the owners are those of [`distinct`](Placement::distinct), which this call replaces.
    pub fn spread(self, key: impl Into<String>) -> Placement {
        Placement { zones: Some(Zones::Spread(key.into())), ..self }
    }

    /// Like [`spread`](Placement::spread), but never fills up, as in [`MemberList::owners_distinct`]. So a key has at
    /// most as many owners as there are zones.
    pub fn distinct(self, key: impl Into<String>) -> Placement {
        Placement { zones: Some(Zones::Distinct(key.into())), ..self }
    }

    /// The members that own `key`, with the primary owner first. There may be fewer than copies, so use
    /// [`try_owners`](Placement::try_owners) for a write.
    #[must_use]
    pub fn owners(&self, key: impl AsRef<[u8]>) -> Vec<&Member> {
        let (key, candidates) = (key.as_ref(), self.members.candidates());
        let weight = |member: &Member| self.weight(member);
        match (&self.zones, &self.weight) {
            (Some(Zones::Spread(zone)), _) => candidates.owners_spread(key, self.copies, zone, weight),
            (Some(Zones::Distinct(zone)), _) => candidates.owners_distinct(key, self.copies, zone, weight),
            (None, Some(_)) => candidates.owners_weighted(key, self.copies, weight),
            (None, None) => candidates.owners(key, self.copies),
        }
    }

    /// Like [`owners`](Placement::owners), but returns one owner for each copy.
    ///
    /// # Errors
    ///
    /// Fails if there are fewer, for example because a partition has left this node with a single server.
    pub fn try_owners(&self, key: impl AsRef<[u8]>) -> Result<Vec<&Member>, TooFewOwners> {
        let owners = self.owners(key);
        if owners.len() == self.copies {
            return Ok(owners);
        }

        let distinct = match &self.zones {
            Some(Zones::Distinct(key)) => Some(key.clone()),
            _ => None,
        };
        Err(TooFewOwners { owners: owners.len(), copies: self.copies, members: self.members.len(), distinct })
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
    /// must stay, even if its value is no newer: the sender relies on this copy. A
    /// [`Rebalancer`](crate::Rebalancer) sees to that, for all keys of a server.
    #[must_use]
    pub fn handover(&self, key: impl AsRef<[u8]>) -> Option<Handover<'_>> {
        let mut recipients = self.owners(key);
        let owners = recipients.len();
        recipients.retain(|owner| !self.is_own(owner));
        let may_drop = recipients.len() == owners && self.members.own().is_some();
        (owners > 0).then_some(Handover { recipients, may_drop })
    }

    /// Returns whether both give every key to the same processes: no member has come, gone or restarted, or changed its
    /// weight or zone. Suspicions and other keys make no difference. Takes time in proportion to the list.
    #[must_use]
    pub fn has_same_owners(&self, other: &Placement) -> bool {
        let is_same = |(ours, theirs): (&Member, &Member)| {
            ours.name() == theirs.name()
                && is_same_process(ours, theirs)
                && self.weight(ours) == other.weight(theirs)
                && self.zone(ours) == other.zone(theirs)
        };
        (self.copies, &self.zones, self.members.len()) == (other.copies, &other.zones, other.members.len())
            && self.members.iter().zip(&other.members).all(is_same)
    }

    pub(super) fn members(&self) -> &MemberList {
        &self.members
    }

    pub(super) fn copies(&self) -> usize {
        self.copies
    }

    fn weight(&self, member: &Member) -> u32 {
        self.weight.as_ref().map_or(1, |weight| weight(member))
    }

    fn zone<'a>(&self, member: &'a Member) -> Option<&'a str> {
        let (Zones::Distinct(key) | Zones::Spread(key)) = self.zones.as_ref()?;
        member.get(key)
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
            .field("zones", &self.zones)
            .finish()
    }
}
