//! Tests a rolling upgrade from each released version, and the rollback.

mod cluster;
mod story;

use std::thread;

use anyhow::{Result, anyhow};
use tidings_harness::{Program, Release};

use self::cluster::{Encryption, Variant};

/// The name of the cluster that changes its key instead of its version.
const KEY_CHANGE: &str = "key-change";

/// The clusters, by name.
pub(crate) const CLUSTERS: [(&str, Variant); 6] = [
    ("tidings", Variant { dialect: "tidings", encryption: Encryption::None }),
    ("tidings-key", Variant { dialect: "tidings", encryption: Encryption::Key }),
    ("tidings-tls", Variant { dialect: "tidings", encryption: Encryption::Tls }),
    ("aiocluster", Variant { dialect: "aiocluster", encryption: Encryption::None }),
    ("aiocluster-tls", Variant { dialect: "aiocluster", encryption: Encryption::Tls }),
    (KEY_CHANGE, Variant { dialect: "tidings", encryption: Encryption::Key }),
];

/// Measures how fresh values stay during an upgrade, from each release in turn.
pub(crate) fn freshness(releases: &[Release], new: &Program) -> Vec<(String, Result<String>)> {
    let from = |release: Release| {
        let (name, (_, variant)) = (format!("freshness from {release}"), CLUSTERS[0]);
        let writes = release.program().and_then(|old| story::freshness(&name, variant, &old, new));
        (name, writes.map(|writes| format!("none of {writes} writes was lost")))
    };
    releases.iter().copied().map(from).collect()
}

/// Clusters mostly wait, but the released agents are not optimised: twenty clusters starve them on two cores.
const MAX_CLUSTERS_AT_ONCE: usize = 5;

/// Runs the chosen clusters, or all if none is chosen. Returns each one's name and outcome.
pub(crate) fn run(chosen: &[String], releases: &[Release], new: &Program) -> Result<Vec<(String, Result<String>)>> {
    let mut planned = Vec::new();
    for (name, variant) in
        CLUSTERS.into_iter().filter(|(name, _)| chosen.is_empty() || chosen.iter().any(|it| it == name))
    {
        if name == KEY_CHANGE {
            planned.push((name.to_owned(), variant, None));
            continue;
        }
        for release in releases {
            planned.push((format!("{name} from {release}"), variant, Some(release.program()?)));
        }
    }
    let play = |(name, variant, old): &(String, Variant, Option<Program>)| {
        let writes = match old {
            Some(old) => story::upgrade(name, *variant, old, new),
            None => story::key_change(name, *variant, new),
        };
        Ok(format!("none of {} writes was lost, and no member was declared dead", writes?))
    };

    let mut outcomes = Vec::new();
    for batch in planned.chunks(MAX_CLUSTERS_AT_ONCE) {
        thread::scope(|scope| {
            let running: Vec<_> = batch.iter().map(|plan| (&plan.0, scope.spawn(move || play(plan)))).collect();
            for (name, played) in running {
                outcomes.push((name.clone(), played.join().unwrap_or_else(|_| Err(anyhow!("panicked")))));
            }
        });
    }
    Ok(outcomes)
}
