//! The sentences about trouble that the history knows to be over.

use std::cmp::Reverse;
use std::time::Duration;

use tidings_core::internal::durations::format_duration;
use tidings_driver::{Member, Snapshot};

use super::problem::first_few;
use crate::history::present::{Ongoing, PastOutages};
use crate::keys::spelt;

/// So many services get a sentence about their outages.
const MAX_SERVICES: usize = 3;

pub(super) fn sentences(ongoing: &Ongoing, snapshot: &Snapshot, now_ms: u64) -> Vec<String> {
    let mut sentences = outages(ongoing, now_ms);
    sentences.extend(lapses(ongoing, snapshot));
    if ongoing.lost_members > 0 {
        let members = if ongoing.lost_members == 1 { "member" } else { "members" };
        sentences
            .push(format!("{} {members} died and never returned; see 'tidings history --lost'", ongoing.lost_members));
    }
    sentences
}

/// Describes the services' outages of the last hour, the latest first.
fn outages(ongoing: &Ongoing, now_ms: u64) -> Vec<String> {
    let mut services = Vec::from_iter(&ongoing.past_outages);
    services.sort_by_key(|(_, past)| Reverse(past.last_end_ms));

    let mut sentences = Vec::new();
    for (service, PastOutages { times, total_ms, last_end_ms }) in services.iter().take(MAX_SERVICES) {
        let total = format_duration(Duration::from_secs(total_ms.div_ceil(1_000)));
        let how_long = if *times == 1 { format!("for {total}") } else { format!("{times} times, for {total} in all") };
        let when = match now_ms.saturating_sub(*last_end_ms) / 60_000 {
            0 => "less than a minute".to_owned(),
            minutes => format!("{minutes}m"),
        };
        sentences.push(format!("{service} had no serving instance {how_long}, until {when} ago"));
    }
    if let (Some(last), more @ 1..) = (sentences.last_mut(), services.len().saturating_sub(MAX_SERVICES)) {
        last.push_str(&format!("; and {more} more like this"));
    }
    sentences
}

fn lapses(ongoing: &Ongoing, snapshot: &Snapshot) -> Option<String> {
    let mut names = Vec::new();
    for (service, lapses) in &ongoing.past_lapses {
        let marked = lapses.iter().filter(|lapse| snapshot.member(&lapse.member).is_some_and(Member::is_live));
        names.extend(marked.map(|lapse| spelt(service, &lapse.id, &lapse.member)));
    }
    let text = "lapsed over an hour ago, and as many instances have served since as before";
    (!names.is_empty()).then(|| format!("{} {text}", first_few(&names, ", ")))
}
