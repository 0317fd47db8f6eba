//! Packs updates into a given number of bytes.

use alloc::vec::Vec;

use crate::basics::compact;
use crate::basics::rng::Random;
use crate::basics::work::Work;
use crate::reconcile::{Delta, News, NodeDelta};
use crate::state::{KeyValueUpdate, ValueStatus};

/// The encoded lengths of a delta's parts, in bytes. They add up, so packing takes linear time.
pub(crate) trait Lengths {
    /// Returns the length that one key-value adds to its node delta.
    fn key_value_len(&self, key: &str, value: &str, version: u64, status: ValueStatus) -> usize;

    /// Returns the length of a node delta's fields other than its key-values. It depends on the versions in them.
    fn node_delta_header_len(&self, node_delta: &NodeDelta) -> usize;

    /// Returns the length of a node delta, given the lengths of its header and of all its key-values.
    fn node_delta_len(&self, header_len: usize, key_values_len: usize) -> usize;
}

/// News packed into a budget.
#[derive(Debug, Default)]
pub(crate) struct Packed {
    pub(crate) delta: Delta,
    /// The encoded length of the delta's body, in bytes.
    pub(crate) len: usize,
    /// The number of nodes whose news was truncated or left out.
    pub(crate) truncated: u64,
    /// The cost of packing: the nodes considered, and the key-values measured and sent.
    pub(crate) work: Work,
}

/// The bytes that a delta may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Budget {
    /// The limit for all key-values together.
    pub(crate) usual: usize,
    /// The limit for a single key-value that exceeds `usual`.
    pub(crate) single: usize,
}

impl Budget {
    /// Creates a budget with the same limit for one key-value as for many.
    pub(crate) fn of(bytes: usize) -> Budget {
        Budget { usual: bytes, single: bytes }
    }
}

/// In `draw`, one node's news counts as at most `room / NODE_SHARE_DIVISOR`, so that large news does not shut out other
/// nodes.
const NODE_SHARE_DIVISOR: usize = 8;

/// Keeps the news of a random selection of nodes if not all of it fits in `room`. Peers that are asked at the same time
/// then send different news, instead of all sending the same small part of every node's. The selection is consecutive
/// from a random start, and has at least one node.
pub(crate) fn draw(news: &mut Vec<News<'_>>, room: usize, lengths: &impl Lengths, random: &mut Random) {
    let first = random.index(news.len());
    news.rotate_left(first);
    let most = (room / NODE_SHARE_DIVISOR).max(1);
    let mut left = room;
    let mut drawn = 0;

    for news in news.iter() {
        let mut len = lengths.node_delta_header_len(&news.header());
        let mut lens = news.lens(lengths);
        while len < most
            && let Some(key_value_len) = lens.next()
        {
            len += key_value_len;
        }
        if len.min(most) > left {
            break;
        }
        left -= len.min(most);
        drawn += 1;
    }

    news.truncate(drawn.max(1));
}

/// Packs news into a budget. Visits at most about three times as many key-values as the budget holds, plus three per
/// node.
///
/// Every node gets an equal share of the room. The smallest news is packed first, and its unused share goes to larger
/// news, so a node with much news starves no other. If there is no room for one key-value per node, fewer nodes share
/// it, still smallest first.
///
/// Room for one random node's first key-value is reserved in advance, so that a value larger than any share also gets
/// its turn. Only that key-value may exceed the usual budget.
///
/// A node's key-values are packed in order of version. The `max_version` of a truncated delta is that of its last
/// key-value.
///
/// Protocol: `fair-packing`.
pub(crate) fn pack(news: &[News<'_>], budget: Budget, lengths: &impl Lengths, random: &mut Random) -> Packed {
    let mut order: Vec<_> = news.iter().map(|news| Measure::new(news, news.lens(lengths), lengths)).collect();
    measure(&mut order, budget.usual, lengths);
    compact::sort_by_key(&mut order, |measure| measure.place(lengths));

    // For each position, the minimum of `smallest` over that node and all later ones.
    let mut smallest_from: Vec<usize> = order.iter().map(|measure| measure.smallest).collect();
    for position in (1..smallest_from.len()).rev() {
        smallest_from[position - 1] = smallest_from[position - 1].min(smallest_from[position]);
    }

    let mut packed = Packed::default();
    packed.work.visit(order.iter().map(|measure| 1 + measure.measured).sum());
    let lead = random.index(order.len());
    // Reserve nothing for a key-value that cannot fit at all.
    let most = budget.usual.max(budget.single);
    let mut reserved = order.get(lead).map(|measure| measure.smallest).filter(|len| *len <= most).unwrap_or(0);
    let mut left = budget.usual.saturating_sub(reserved);

    for (position, measure) in order.iter().enumerate() {
        let news = measure.news;
        let smallest = measure.smallest;
        // Share the remaining room only among as many nodes as can fit a key-value in it.
        let sharing = (order.len() - position).min(left / smallest_from[position].max(1)).max(1);
        let room = if position == lead {
            left += core::mem::take(&mut reserved);
            (left / sharing).max(smallest).min(left)
        } else {
            left / sharing
        };

        let whole_len = measure.len(lengths);
        let (node_delta, len) = if measure.is_whole && whole_len <= room {
            (Some(news.whole()), whole_len)
        } else if smallest <= room {
            news.cut(lengths, room)
        } else {
            (None, 0)
        };

        let is_cut = node_delta.as_ref().is_none_or(|node_delta| node_delta.max_version != Some(news.up_to));
        packed.truncated += u64::from(is_cut);
        left -= len;
        packed.len += len;
        packed.work.visit(node_delta.as_ref().map_or(0, |node_delta| node_delta.key_values.len()));
        packed.delta.node_deltas.extend(node_delta);
    }
    packed
}

/// Returns all news of a node and its encoded length, or `None` if it takes more than `most` bytes.
///
/// Protocol: `whole-batch`.
pub(crate) fn pack_whole(news: &News<'_>, most: usize, lengths: &impl Lengths) -> Option<(NodeDelta, usize)> {
    let mut measure = Measure::new(news, news.lens(lengths), lengths);
    measure.measure_to(most, lengths);
    let len = measure.len(lengths);
    if measure.is_whole && len <= most { Some((news.whole(), len)) } else { None }
}

/// The news of one node, with its length measured only as far as needed.
struct Measure<'a, I> {
    news: &'a News<'a>,
    /// The lengths of the key-values that are not in `key_values_len` yet.
    lens: I,
    header_len: usize,
    key_values_len: usize,
    /// The number of key-values in `key_values_len`.
    measured: usize,
    /// The length of the node delta with only its first key-value.
    smallest: usize,
    /// Whether all key-values have been measured.
    is_whole: bool,
}

impl<'a, I: Iterator<Item = usize>> Measure<'a, I> {
    fn new(news: &'a News<'a>, mut lens: I, lengths: &impl Lengths) -> Measure<'a, I> {
        let header_len = lengths.node_delta_header_len(&news.header());
        let first = lens.next();
        let key_values_len = first.unwrap_or(0);
        let smallest = lengths.node_delta_len(header_len, key_values_len);
        let measured = usize::from(first.is_some());
        let is_whole = first.is_none();
        Measure { news, lens, header_len, key_values_len, measured, smallest, is_whole }
    }

    /// Returns the length measured so far.
    fn len(&self, lengths: &impl Lengths) -> usize {
        lengths.node_delta_len(self.header_len, self.key_values_len)
    }

    /// Returns the sort key that puts the smallest news first. Partly measured news is longer than all fully measured
    /// news; its length is estimated from the number of versions in it.
    fn place(&self, lengths: &impl Lengths) -> (bool, usize) {
        let versions = usize::try_from(self.news.up_to.saturating_sub(self.news.from)).unwrap_or(usize::MAX);
        let most = versions.min(self.news.state.entries());
        let guess = self.len(lengths).saturating_mul(most) / self.measured.max(1);
        if self.is_whole { (false, self.len(lengths)) } else { (true, guess) }
    }

    /// Continues measuring until the length exceeds `limit` or all key-values are measured.
    fn measure_to(&mut self, limit: usize, lengths: &impl Lengths) {
        while !self.is_whole && self.len(lengths) <= limit {
            match self.lens.next() {
                Some(len) => {
                    self.key_values_len += len;
                    self.measured += 1;
                }
                None => self.is_whole = true,
            }
        }
    }
}

/// Finds the smallest news. Measures each node's news up to an equal share of the budget, then repeats with the room
/// that smaller news left unused. So the budget bounds the measuring of all nodes together, not of each node.
fn measure<I: Iterator<Item = usize>>(order: &mut [Measure<'_, I>], budget: usize, lengths: &impl Lengths) {
    // After a few rounds, the remaining news differs little in length.
    const ROUNDS: usize = 8;
    let mut left = budget;
    let mut waiting = order.len();
    for _ in 0..ROUNDS {
        let Some(share) = left.checked_div(waiting) else { return };
        let before = waiting;
        left = budget;
        waiting = 0;
        for measure in order.iter_mut() {
            measure.measure_to(share, lengths);
            if measure.is_whole {
                left = left.saturating_sub(measure.len(lengths));
            } else {
                waiting += 1;
            }
        }
        if waiting == before {
            return;
        }
    }
}

impl News<'_> {
    fn lens(&self, lengths: &impl Lengths) -> impl Iterator<Item = usize> {
        let news = self.state.news(self.from, self.up_to);
        news.map(|entry| {
            let value = &entry.value;
            lengths.key_value_len(&entry.key, &value.value, value.version, value.status)
        })
    }

    /// Returns as much of the news as fits in `room`, in order of version, and its length. Returns `None` if not even
    /// one key-value fits.
    fn cut(&self, lengths: &impl Lengths, room: usize) -> (Option<NodeDelta>, usize) {
        let mut node_delta = self.header();
        let header_len = lengths.node_delta_header_len(&node_delta);
        let mut key_values_len = 0;
        for (update, len) in self.updates().zip(self.lens(lengths)) {
            if lengths.node_delta_len(header_len, key_values_len + len) > room {
                node_delta.max_version = node_delta.key_values.last().map(|last: &KeyValueUpdate| last.version);
                break;
            }
            key_values_len += len;
            node_delta.key_values.push(update);
        }
        let header_len = lengths.node_delta_header_len(&node_delta);
        let len = lengths.node_delta_len(header_len, key_values_len);
        if node_delta.max_version.is_none() || len > room { (None, 0) } else { (Some(node_delta), len) }
    }
}

#[cfg(test)]
mod tests;
