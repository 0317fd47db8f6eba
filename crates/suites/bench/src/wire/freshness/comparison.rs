//! Compares the costs of the two libraries at equal ages.

use std::fmt;

use super::{Cost, Library, Point, curve};

/// One result of chitchat, and what tidings costs at the same mean age.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Comparison {
    /// chitchat's result.
    pub chitchat: Point,
    /// The cost of tidings, or `None` if none of its intervals gave values that fresh.
    pub tidings: Option<Cost>,
}

/// Returns a comparison for each result of chitchat.
#[must_use]
pub fn compare(points: &[Point]) -> Vec<Comparison> {
    let of_chitchat = points.iter().filter(|point| point.cluster.library == Library::Chitchat);
    let comparisons = of_chitchat.map(|&chitchat| {
        let curve = curve(points, Library::Tidings, chitchat.cluster.nodes);
        Comparison { chitchat, tidings: cost_at(&curve, chitchat.mean_age_s) }
    });
    comparisons.collect()
}

/// Returns the cost of values that are at most this old. Nothing is extrapolated. Between two points the cost lies on a
/// straight line, which overstates it, because the true curve is convex.
fn cost_at(curve: &[Point], age_s: f64) -> Option<Cost> {
    let fresher = curve.iter().rfind(|point| point.mean_age_s <= age_s)?;
    let Some(older) = curve.iter().find(|point| point.mean_age_s > age_s) else { return Some(fresher.cost) };

    let share = (age_s - fresher.mean_age_s) / (older.mean_age_s - fresher.mean_age_s);
    let between = |of: fn(Cost) -> f64| of(fresher.cost) + share * (of(older.cost) - of(fresher.cost));
    Some(Cost {
        cpu_percent: between(|cost| cost.cpu_percent),
        bytes_per_s: between(|cost| cost.bytes_per_s),
        heap_kb: between(|cost| cost.heap_kb),
    })
}

impl Comparison {
    /// The header of the Markdown table whose rows are comparisons.
    pub const HEADER: &str = "\
| nodes | chitchat's round | mean age | CPU, tidings ÷ chitchat | bytes | heap |
|---|---|---|---|---|---|";
}

/// Formats the comparison's table row.
impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Point { cluster, mean_age_s, cost: theirs, .. } = self.chitchat;
        write!(f, "| {} | {} ms | {mean_age_s:.2} s | ", cluster.nodes, cluster.interval_ms)?;
        let Some(ours) = self.tidings else { return write!(f, "tidings was never that fresh | | |") };

        let cpu = ours.cpu_percent / theirs.cpu_percent;
        let bytes = ours.bytes_per_s / theirs.bytes_per_s;
        let heap = ours.heap_kb / theirs.heap_kb;
        write!(f, "{cpu:.2} | {bytes:.2} | {heap:.2} |")
    }
}
