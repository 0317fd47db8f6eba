//! The native halves of a group and of its lists.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Waker;

use futures_lite::{StreamExt, stream};
use pyo3::prelude::*;
use tidings_tokio::Member;

use crate::background::Background;
use crate::condition::Condition;
use crate::convert::{self, Zero};
use crate::error::Error;
use crate::feed::{Feed, Item};
use crate::owned::Owned;

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Group(Owned<Inner>);

struct Inner {
    group: tidings_tokio::Group,
    condition: Arc<Condition>,
    zero: Zero,
    background: Arc<Background>,
}

impl Group {
    pub(crate) fn new(
        group: tidings_tokio::Group,
        condition: Arc<Condition>,
        zero: Zero,
        background: &Arc<Background>,
    ) -> Group {
        Group(Owned::new(Inner { group, condition, zero, background: Arc::clone(background) }))
    }
}

#[pymethods]
impl Group {
    /// Returns the current list. This keeps the GIL, since getting it back from a busy thread takes milliseconds.
    fn load(&self) -> PyResult<MemberList> {
        let Inner { group, condition, zero, .. } = self.0.get()?;
        // Unlike the loaded list, its clone does not refer to this thread.
        let list = group.load().clone();
        match condition.take_error(Waker::noop()) {
            Some(error) => Err(error),
            None => Ok(MemberList { list, zero: *zero }),
        }
    }

    fn refresh(&self) -> PyResult<()> {
        self.0.get()?.group.refresh();
        Ok(())
    }

    /// Returns a feed that yields the first list after `seen`. A future would run the condition on the gossip thread.
    fn after(&self, seen: &MemberList) -> PyResult<Feed> {
        let Inner { group, zero, background, .. } = self.0.get()?;
        let (group, zero, seen) = (group.clone(), *zero, seen.list.clone());

        let newer = stream::once_future(async move { group.changed(&seen).await });
        let items = newer.filter_map(move |list| -> Option<Item> {
            let list = MemberList { list: list?.clone(), zero };
            Some(Box::new(|py| Ok(Bound::new(py, list)?.into_any())))
        });
        Ok(Feed::new(items, background))
    }
}

/// A list whose methods return names, so that Python converts only the members that it reads.
#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct MemberList {
    pub(crate) list: tidings_tokio::MemberList,
    pub(crate) zero: Zero,
}

#[pymethods]
impl MemberList {
    fn count(&self) -> usize {
        self.list.len()
    }

    fn names(&self) -> Vec<&str> {
        self.list.iter().map(Member::name).collect()
    }

    fn get<'py>(&self, py: Python<'py>, name: &str) -> PyResult<Option<Bound<'py, PyAny>>> {
        self.list.get(name).map(|member| convert::member(py, self.zero, member)).transpose()
    }

    fn held(&self) -> Vec<&str> {
        self.list.held().map(Member::name).collect()
    }

    fn is_inconclusive(&self) -> bool {
        self.list.is_inconclusive()
    }

    fn is_same(&self, other: &MemberList) -> bool {
        self.list.is_same(&other.list)
    }

    /// A member that `weights` lacks owns nothing.
    fn placement(
        &self,
        copies: usize,
        weights: Option<BTreeMap<String, u32>>,
        distinct: Option<&str>,
        spread: Option<&str>,
    ) -> Placement {
        let mut placement = self.list.clone().placement(copies);
        if let Some(weights) = weights {
            placement = placement.weighted(move |member| *weights.get(member.name()).unwrap_or(&0));
        }
        if let Some(key) = distinct {
            placement = placement.distinct(key);
        }
        if let Some(key) = spread {
            placement = placement.spread(key);
        }
        Placement(placement)
    }
}

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Placement(pub(crate) tidings_tokio::Placement);

#[pymethods]
impl Placement {
    fn owners(&self, key: &[u8]) -> Vec<&str> {
        self.0.owners(key).into_iter().map(Member::name).collect()
    }

    fn try_owners(&self, key: &[u8]) -> PyResult<Vec<&str>> {
        Ok(self.0.try_owners(key).map_err(Error::from)?.into_iter().map(Member::name).collect())
    }

    fn is_mine(&self, key: &[u8]) -> bool {
        self.0.is_mine(key)
    }

    /// Returns the recipients, and whether this node may drop the key.
    fn handover(&self, key: &[u8]) -> Option<(Vec<&str>, bool)> {
        let handover = self.0.handover(key)?;
        Some((handover.recipients.into_iter().map(Member::name).collect(), handover.may_drop))
    }

    fn has_same_owners(&self, other: &Placement) -> bool {
        self.0.has_same_owners(&other.0)
    }
}
