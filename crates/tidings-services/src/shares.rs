//! How much each member uses of a limit that all share. At such a limit, the member that uses most gives way first.

use std::collections::BTreeMap;

/// The part of one item, such as a service, in what a member uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Share<'a> {
    /// How many items the member has.
    pub load: usize,
    /// How many of them precede this one.
    pub position: usize,
    /// The member's name.
    pub member: &'a str,
}

/// Takes the members of each item, and returns the item's share at the one that has the fewest items. So nobody loses an
/// item because a greedy member has it too. The items without a member count as those of one member without a name.
pub fn shares<'a, M: IntoIterator<Item = &'a str>>(items: impl IntoIterator<Item = M>) -> Vec<Share<'a>> {
    let mut loads = BTreeMap::<&str, usize>::new();
    let mut positions = Vec::new();
    for members in items {
        let mut members = Vec::from_iter(members);
        members.sort_unstable();
        members.dedup();
        if members.is_empty() {
            members.push("");
        }

        let next_position = |member| {
            let load = loads.entry(member).or_default();
            *load += 1;
            (member, *load - 1)
        };
        positions.push(Vec::from_iter(members.into_iter().map(next_position)));
    }

    let share = |(member, position)| Share { load: loads[member], position, member };
    positions.into_iter().filter_map(|positions| positions.into_iter().map(share).min()).collect()
}
