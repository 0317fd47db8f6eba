//! Notices links that are too slow for the node's timing.

use std::time::{Duration, Instant};

use tidings_driver::{Cluster, Direction, ExchangeOutcome, Member, RecentExchange};

use crate::warning::Warning;

/// How many successive exchanges with a member are compared. A single answer may be late, and the first exchanges take
/// several round trips.
const SAMPLES: usize = 5;
/// A node counts as busy for 5 s after a stall. So if neither side is busy, no stall has delayed an answer this recent.
const RECENT: Duration = Duration::from_secs(4);

/// Returns a warning if a quarter of the members that this node often dials take longer than a probe may, and one
/// of them has just done so.
pub fn slow_links<R>(cluster: &Cluster<R>, now: Instant) -> Option<Warning> {
    if cluster.busy_for().is_some() {
        return None;
    }

    let limit = cluster.config().detection.probe_timeout;
    let exchanges = cluster.recent_exchanges();
    // The usual case needs no snapshot, whose cost grows with the cluster.
    if exchanges.iter().filter(|exchange| exchange.duration > limit).count() < SAMPLES {
        return None;
    }

    let mut fast = 0;
    let mut slow = Vec::new();
    let mut is_still_slow = false;
    for member in cluster.snapshot().live().filter(|member| member.busy_for.is_none()) {
        let Some(round_trip) = member.contact.round_trip else { continue };
        let mut latest = exchanges.iter().rev().filter(|exchange| is_answered_by(exchange, member));
        let Some(shortest) = shortest_duration(latest.clone()) else { continue };
        let Some(last) = latest.next() else { continue };

        let shortest = shortest.min(round_trip);
        if shortest > limit {
            slow.push(shortest);
            is_still_slow |= now < last.ended + RECENT;
        } else if last.duration <= limit {
            // A node at rest seldom dials most members, so earlier answers may be from before the link became slow.
            fast += 1;
        }
    }
    let measured = slow.len() + fast;
    if !is_still_slow || slow.len() * 4 < measured {
        return None;
    }

    slow.sort_unstable();
    let median = slow.get(slow.len() / 2)?;
    Some(Warning {
        code: "slow-links",
        text: format!(
            "the links are slow: a round trip to {} of {measured} members takes about {} ms, but \
             detection.probe_timeout is {} ms, so healthy members may be suspected",
            slow.len(),
            median.as_millis(),
            limit.as_millis()
        ),
        since: None,
        members: None,
        advice: "check whether a link is full; if not, set preset to wan on all members, or if they have it, raise \
                 detection.probe_timeout and detection.suspicion_time",
    })
}

/// Returns the shortest duration among the `latest` exchanges, back to the last of the [`SAMPLES`]. Exchanges that overlap
/// are one sample, because they share their delays: all wait for the first token, for example.
fn shortest_duration<'a>(latest: impl Iterator<Item = &'a RecentExchange>) -> Option<Duration> {
    let mut samples: Vec<&RecentExchange> = Vec::new();
    let mut shortest = Duration::MAX;
    for exchange in latest {
        shortest = shortest.min(exchange.duration);
        if samples.last().is_none_or(|next| exchange.ended + next.duration <= next.ended) {
            samples.push(exchange);
        }
        if samples.len() == SAMPLES {
            return Some(shortest);
        }
    }
    None
}

fn is_answered_by(exchange: &RecentExchange, member: &Member) -> bool {
    exchange.direction == Direction::Dialled
        && exchange.outcome == ExchangeOutcome::Completed
        && exchange.peer.as_ref() == Some(&member.id)
}
