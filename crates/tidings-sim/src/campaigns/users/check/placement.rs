//! Guarantee 10: placement.

use std::collections::BTreeSet;

use tidings_core::Snapshot;

use crate::campaigns::users::Guarantee;
use crate::campaigns::users::history::History;

/// The pairs of names that any node has ever ranked in this order. If no pair occurs in both orders, then nodes with
/// the same live names agree, and a change of members moves only the keys that it must.
#[derive(Default)]
pub(in super::super) struct Rankings(BTreeSet<(String, String)>);

impl History {
    pub(super) fn check_placement(&mut self, me: usize, snapshot: &Snapshot) {
        const KEY: &str = "user:42";
        let ranking: Vec<&str> = snapshot.owners(KEY, snapshot.members.len()).iter().map(|it| it.name()).collect();
        let mut sorted = ranking.clone();
        sorted.sort_unstable();
        if !sorted.into_iter().eq(snapshot.live().map(|member| member.name())) {
            self.violate(Guarantee::Placement, me, format_args!("ranks {ranking:?}, which are not its live members"));
        }
        if !snapshot.owners(KEY, 2).iter().map(|owner| owner.name()).eq(ranking.iter().copied().take(2)) {
            self.violate(Guarantee::Placement, me, format_args!("finds two owners that do not begin {ranking:?}"));
        }
        for (position, first) in ranking.iter().enumerate() {
            for second in &ranking[position + 1..] {
                let is_new = self.rankings.0.insert((first.to_string(), second.to_string()));
                if is_new && self.rankings.0.contains(&(second.to_string(), first.to_string())) {
                    self.violate(Guarantee::Placement, me, format_args!("reverses the ranks of {first} and {second}"));
                }
            }
        }
    }
}
