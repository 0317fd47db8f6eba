//! What the report shows of each member's view at the end of a scenario.

use tidings_core::ValueStatus;

use crate::view::View;

/// The heading of the columns of [`line()`].
pub(crate) const HEADING: &str = "member          live  not live  held of each live node: keys to read at max_version";

pub(crate) fn line(view: &View) -> String {
    let not_live = view.replicas.len().saturating_sub(view.live.len());
    format!("{:<14} {:>5} {not_live:>9}  {}", view.node_id.name(), view.live.len(), held_of_each(view))
}

fn held_of_each(view: &View) -> String {
    let live = view.replicas.iter().filter(|(node_id, _)| view.live.contains(*node_id));
    let held = live.map(|(node_id, replica)| {
        let readable = replica.keys.values().filter(|held| held.status != ValueStatus::Deleted).count();
        format!("{} {readable}@{}", node_id.name(), replica.max_version)
    });
    held.collect::<Vec<_>>().join("  ")
}
