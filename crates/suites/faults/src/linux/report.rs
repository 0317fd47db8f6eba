//! What the report and error messages show of an agent's view.

use std::fmt;

use crate::linux::view::{Liveness, View};

/// With more live members than this, the report shows a total of keys instead of listing each member.
const MOST_NAMED: usize = 8;

/// The heading of the columns of [`line()`].
pub(crate) const HEADING: &str = "at       live dead left  held of each live member: keys at max_version";

pub(crate) fn line(view: &View) -> String {
    let [live, dead, left] = [Liveness::Live, Liveness::Dead, Liveness::Left].map(|state| view.names(state).len());
    format!("{:<8} {live:>4} {dead:>4} {left:>4}  {}", view.name, held(view))
}

/// Summarises the key count and highest version that `view` has for each live member.
fn held(view: &View) -> String {
    let live = view.names(Liveness::Live);
    let members = live.iter().filter_map(|name| view.member(name));
    if live.len() > MOST_NAMED {
        return format!("{} keys in all", members.map(|member| member.keys.len()).sum::<usize>());
    }
    let held = members.map(|member| format!("{} {}@{}", member.name, member.keys.len(), member.max_version));
    held.collect::<Vec<_>>().join("  ")
}

/// Prints on one line the live, dead and left members, and a summary of the live ones' keys.
impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.name)?;
        for (word, state) in [("live", Liveness::Live), ("dead", Liveness::Dead), ("left", Liveness::Left)] {
            let names: Vec<&str> = self.names(state).into_iter().collect();
            if !names.is_empty() {
                write!(f, " {word} {};", names.join(" "))?;
            }
        }
        write!(f, " held: {}", held(self))
    }
}
