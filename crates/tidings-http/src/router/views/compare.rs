//! Compares views and summarises the differences: agents with the same view form one side, and members with the same
//! states share a row. So a cluster that is split in half gives a table of two by two, whatever its size.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::{Seen, SeenState};

/// The maximum number of rows. Those with the most members are kept.
const MOST_ROWS: usize = 12;
/// The maximum number of members named in a row.
const MOST_NAMED: usize = 20;

/// A comparison of several views.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Comparison {
    /// The agents, grouped by view, largest group first.
    sides: Vec<Vec<String>>,
    /// The members that are live for some agents but not for others.
    differences: Vec<Difference>,
    /// The number of members in omitted rows.
    left_out: usize,
}

/// Members that have the same states in all views.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Difference {
    /// Up to [`MOST_NAMED`] of the members' names. `count` is the total.
    members: Vec<String>,
    count: usize,
    /// The state in which each side sees these members.
    states: Vec<SeenState>,
}

impl Comparison {
    /// Compares the views. Ignores members whose state changed less than `settled` ago in any view, because the change
    /// may still be spreading.
    pub(super) fn of(all: &[Seen], settled: Duration) -> Comparison {
        let mut members: BTreeMap<&str, Vec<Option<(SeenState, f64)>>> = BTreeMap::new();
        for (at, seen) in all.iter().enumerate() {
            for member in &seen.members {
                let states = members.entry(&member.name).or_insert_with(|| vec![None; all.len()]);
                states[at] = Some((member.state, member.since));
            }
        }
        let is_settled = |states: &[Option<(SeenState, f64)>]| {
            states.iter().flatten().all(|(_, since)| *since >= settled.as_secs_f64())
        };
        let disputed: Vec<(&str, Vec<SeenState>)> = members
            .into_iter()
            .filter(|(_, states)| is_settled(states))
            .map(|(name, states)| {
                (name, states.iter().map(|state| state.map_or(SeenState::Unknown, |(state, _)| state)).collect())
            })
            .filter(|(_, states): &(_, Vec<_>)| {
                let live = states.iter().filter(|state| **state == SeenState::Live).count();
                0 < live && live < states.len()
            })
            .collect();

        let views = all.iter().enumerate().map(|(at, seen)| {
            let view: Vec<SeenState> = disputed.iter().map(|(_, states)| states[at]).collect();
            (view, (at, &*seen.by))
        });
        let sides = alike(views);
        let rows = disputed.iter().map(|(name, states)| {
            let states: Vec<SeenState> = sides.iter().map(|(_, agents)| states[agents[0].0]).collect();
            (states, *name)
        });
        let rows = alike(rows);
        let left_out = rows.iter().skip(MOST_ROWS).map(|(_, names)| names.len()).sum();
        let differences = rows.into_iter().take(MOST_ROWS).map(|(states, names)| Difference {
            count: names.len(),
            members: names.into_iter().take(MOST_NAMED).map(str::to_owned).collect(),
            states,
        });
        Comparison {
            differences: differences.collect(),
            left_out,
            sides: sides
                .iter()
                .map(|(_, agents)| agents.iter().map(|(_, name)| (*name).to_owned()).collect())
                .collect(),
        }
    }
}

/// Groups items by key, largest group first. Groups of equal size keep their order.
fn alike<K: Ord, T>(items: impl Iterator<Item = (K, T)>) -> Vec<(K, Vec<T>)> {
    let mut groups: BTreeMap<K, (usize, Vec<T>)> = BTreeMap::new();
    for (at, (key, item)) in items.enumerate() {
        groups.entry(key).or_insert_with(|| (at, Vec::new())).1.push(item);
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(_, (first, items))| (std::cmp::Reverse(items.len()), *first));
    groups.into_iter().map(|(key, (_, items))| (key, items)).collect()
}

#[cfg(test)]
mod tests {
    use super::super::SeenMember;
    use super::*;

    /// Builds a view. A state is an hour old, or a second old if it ends in `!`.
    fn seen(by: &str, members: &[(&str, &str)]) -> Seen {
        let member = |(name, state): &(&str, &str)| SeenMember {
            name: (*name).to_owned(),
            since: if state.ends_with('!') { 1.0 } else { 3_600.0 },
            state: match state.trim_end_matches('!') {
                "live" => SeenState::Live,
                "dead" => SeenState::Dead,
                other => panic!("{other}"),
            },
        };
        Seen { by: by.to_owned(), members: members.iter().map(member).collect() }
    }

    fn compared(all: &[Seen]) -> String {
        let Comparison { sides, differences, left_out } = Comparison::of(all, Duration::from_secs(10));
        let rows = differences.iter().map(|row| format!("{} ({}) {:?}", row.members.join("+"), row.count, row.states));
        let sides: Vec<_> = sides.iter().map(|side| side.join("+")).collect();
        format!("{} | {} | {left_out}", sides.join(" "), rows.collect::<Vec<_>>().join(", "))
    }

    #[test]
    fn agreeing_views_form_one_side_without_differences() {
        let all = [seen("a", &[("a", "live"), ("b", "live")]), seen("b", &[("a", "live"), ("b", "live")])];
        assert_eq!(compared(&all), "a+b |  | 0");
        // A dead member that only one agent has forgotten does not count as a difference.
        let all = [seen("a", &[("a", "live"), ("x", "dead")]), seen("b", &[("a", "live")])];
        assert_eq!(compared(&all), "a+b |  | 0");
    }

    #[test]
    fn split_cluster_gives_a_two_by_two_comparison() {
        let left = [("a", "live"), ("b", "live"), ("c", "dead"), ("d", "dead"), ("e", "live")];
        let right = [("a", "dead"), ("b", "dead"), ("c", "live"), ("d", "live"), ("e", "live")];
        let all = [seen("a", &left), seen("b", &left), seen("c", &right)];
        assert_eq!(compared(&all), "a+b c | a+b (2) [Live, Dead], c+d (2) [Dead, Live] | 0");
    }

    #[test]
    fn comparison_skips_recent_changes_and_marks_strangers_unknown() {
        let all = [seen("a", &[("a", "live"), ("x", "dead!")]), seen("b", &[("a", "live"), ("x", "live")])];
        assert_eq!(compared(&all), "a+b |  | 0");
        let all = [seen("a", &[("a", "live")]), seen("b", &[("b", "live")])];
        assert_eq!(compared(&all), "a b | a (1) [Live, Unknown], b (1) [Unknown, Live] | 0");
    }

    #[test]
    fn view_comparison_table_is_bounded() {
        // Each of 20 agents sees a different group of 30 members as dead.
        let name = |agent: usize, member: usize| format!("m{agent}-{member}");
        let all: Vec<Seen> = (0..20)
            .map(|agent| {
                let names: Vec<String> = (0..20).flat_map(|by| (0..30).map(move |member| name(by, member))).collect();
                let prefix = format!("m{agent}-");
                let state = |name: &String| if name.starts_with(&prefix) { "dead" } else { "live" };
                seen(&format!("a{agent}"), &names.iter().map(|name| (&**name, state(name))).collect::<Vec<_>>())
            })
            .collect();
        let compared = Comparison::of(&all, Duration::ZERO);
        assert_eq!((compared.sides.len(), compared.differences.len(), compared.left_out), (20, 12, 240));
        assert!(compared.differences.iter().all(|row| row.count == 30 && row.members.len() == 20));
    }
}
