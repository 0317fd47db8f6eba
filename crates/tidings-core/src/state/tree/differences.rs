//! Compares two trees without visiting the parts that they share.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::iter;

use super::{Child, Entry, Node, Order, Tree};

/// An entry of the left tree and the one in the same place of the right tree. At most one is missing.
pub(in crate::state) type Pair<'a> = (Option<&'a Entry>, Option<&'a Entry>);

impl<O: Order> Tree<O> {
    /// Returns the entries that the trees do not share, in order. If both come from one tree, each change since then
    /// takes logarithmic time.
    pub(in crate::state) fn differences<'a>(&'a self, other: &'a Tree<O>) -> impl Iterator<Item = Pair<'a>> {
        let [mut left, mut right] = [self, other].map(|tree| Cursor::new(tree.root.as_deref()));
        iter::from_fn(move || {
            while left.skip_shared(&mut right) {}

            let order = match (left.leaf.first(), right.leaf.first()) {
                (Some(left), Some(right)) => O::compare(left, right),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (None, None) => return None,
            };
            Some((left.take_if(order.is_le()), right.take_if(order.is_ge())))
        })
    }
}

/// The unvisited part of a tree: the rest of a leaf, and then the rest of each branch above it.
struct Cursor<'a> {
    leaf: &'a [Arc<Entry>],
    /// The root comes first.
    branches: Vec<&'a [Child]>,
}

impl<'a> Cursor<'a> {
    fn new(root: Option<&'a Node>) -> Cursor<'a> {
        let mut cursor = Cursor { leaf: &[], branches: Vec::new() };
        root.into_iter().for_each(|root| cursor.enter(root));
        cursor
    }

    fn enter(&mut self, node: &'a Node) {
        match node {
            Node::Leaf(entries) => self.leaf = entries,
            Node::Branch(children) => self.branches.push(children),
        }
    }

    /// Returns the nodes that come next, unless entries do, or the tree has ended.
    fn next_nodes(&mut self) -> Option<&mut &'a [Child]> {
        while self.branches.pop_if(|children| children.is_empty()).is_some() {}
        if self.leaf.is_empty() { self.branches.last_mut() } else { None }
    }

    /// Enters the next node, and returns whether one came next.
    fn descend(&mut self) -> bool {
        let child = self.next_nodes().and_then(|children| children.split_off_first());
        child.map(|child| self.enter(&child.node)).is_some()
    }

    /// Takes a step towards the next difference, and returns `false` once both cursors are there.
    fn skip_shared(&mut self, other: &mut Cursor<'a>) -> bool {
        let has_skipped = match (self.next_nodes(), other.next_nodes()) {
            (Some(left), Some(right)) => skip_equal(left, right, |left, right| Arc::ptr_eq(&left.node, &right.node)),
            _ => skip_equal(&mut self.leaf, &mut other.leaf, Arc::ptr_eq),
        };
        has_skipped || (self.descend() | other.descend())
    }

    fn take_if(&mut self, is_taken: bool) -> Option<&'a Entry> {
        if is_taken { self.leaf.split_off_first().map(Arc::as_ref) } else { None }
    }
}

/// Removes the common beginning of two slices, and returns whether they had one.
fn skip_equal<'a, T>(left: &mut &'a [T], right: &mut &'a [T], is_equal: impl Fn(&T, &T) -> bool) -> bool {
    let count = left.iter().zip(*right).take_while(|(left, right)| is_equal(left, right)).count();
    for slice in [left, right] {
        *slice = slice.get(count..).unwrap_or_default();
    }
    count > 0
}
