//! Keeps one member's many problems from burying those of the others.

use std::collections::BTreeMap;

use super::problem::Problem;

/// Up to this many problems with the same code and members are all listed.
const MAX_ALIKE: usize = 100;
/// How many are listed if there are more.
const EXAMPLES: usize = 3;

/// Leaves only the oldest few of each crowd of problems, and says in the last of them how many are left out.
pub(super) fn thin_out(problems: &mut Vec<Problem>) {
    let mut alike = BTreeMap::<_, Vec<usize>>::new();
    for (position, problem) in problems.iter().enumerate() {
        alike.entry((&problem.code, &problem.members)).or_default().push(position);
    }
    let crowds = Vec::from_iter(alike.into_values().filter(|crowd| crowd.len() > MAX_ALIKE));

    let mut is_listed = vec![true; problems.len()];
    for mut crowd in crowds {
        crowd.sort_by_key(|position| problems[*position].at_ms.unwrap_or(u64::MAX));
        let left_out = crowd.split_off(EXAMPLES);
        if let Some(last) = crowd.iter().max() {
            problems[*last].text += &format!(" (and {} more like this)", left_out.len());
        }
        for position in left_out {
            is_listed[position] = false;
        }
    }

    let mut is_listed = is_listed.into_iter();
    problems.retain(|_| is_listed.next().unwrap_or(true));
}
