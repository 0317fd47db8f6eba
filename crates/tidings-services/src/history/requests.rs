//! Spreads `tidings forget --everywhere` through [a key](crate::keys::forgotten), and follows the keys of other agents.
//!
//! A request covers the end that a member had reached by the time of the request, and no later one. If its publisher goes
//! away, another agent that has followed it publishes it instead.

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_driver::{AnyCluster, Member, Snapshot, WriteError};
use tracing::{debug, info};

use super::observer::{last_sign_of_life, run};
use super::record::Record;
use super::record::forgotten::Reason;
use super::record::losses::SHOWN_FOR;
use super::row::{Millis, SECOND, millis};
use crate::catalogue::Catalogue;
use crate::keys::forgotten::{FORGOTTEN_KEY, Request, encode_requests, parse_requests};

/// A key that arrives this long after its member became live was written a moment ago.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);
/// An agent waits for this time before it publishes a request that nobody else does, and then for its turn.
const TAKEOVER_DELAY: Millis = SECOND;
const TURN_PER_MEMBER: Millis = 200;
/// The most requests that one look follows, since each reads all rows.
const MAX_PER_LOOK: usize = 256;

/// Publishes a request to forget this process everywhere, and follows it. Changes nothing if the key does not fit.
pub(super) fn make(
    cluster: &AnyCluster,
    record: &mut Record,
    request: &Request,
    now: Millis,
) -> Result<(), WriteError> {
    let mut requests = record.requests(&Reason::Published, now);
    requests.retain(|other| other.name != request.name);
    requests.insert(0, request.clone());
    cluster.set(FORGOTTEN_KEY, encode_requests(&requests, now))?;

    record.follow_request(request, Reason::Published, now);
    record.published = record.requests(&Reason::Published, now);
    Ok(())
}

/// Follows the requests of the other members, and keeps this node's key current.
#[derive(Default)]
pub(super) struct Requests {
    /// Since when this node has known a request that nobody publishes.
    orphaned_since: Option<Millis>,
}

impl Requests {
    /// Returns the name and the run of each member that the record has forgotten just now.
    pub(super) fn review(
        &mut self,
        cluster: &AnyCluster,
        catalogue: Option<&Catalogue>,
        snapshot: &Snapshot,
        record: &mut Record,
        now: Millis,
    ) -> Vec<(String, u64)> {
        let mut followed = Vec::new();
        let mut published = BTreeSet::new();
        for publisher in snapshot.live().filter(|member| member.id != snapshot.self_id) {
            for request in requests_of(publisher, snapshot, now) {
                published.insert(request.name.clone());
                let member = snapshot.member(&request.name);
                let listed = member.map(|member| (run(member), last_sign_of_life(record, member, now)));
                if followed.len() >= MAX_PER_LOOK
                    || member.is_some_and(Member::is_live)
                    || !record.is_to_follow(&request, listed)
                {
                    continue;
                }

                info!(member = request.name, by = publisher.name(), "a member is forgotten at another's request");
                let request = Request { run: member.map_or(request.run, run), ..request };
                record.follow_request(&request, Reason::Heard, now);
                if let Some(catalogue) = catalogue {
                    catalogue.forget(&request.name);
                }
                followed.push((request.name, request.run));
            }
        }

        self.take_over(snapshot, record, &published, now);
        publish(cluster, record, now);
        followed
    }

    /// Returns whether time alone may change the result of a review.
    pub(super) fn is_waiting(&self) -> bool {
        self.orphaned_since.is_some()
    }

    fn take_over(&mut self, snapshot: &Snapshot, record: &mut Record, published: &BTreeSet<String>, now: Millis) {
        let mut orphans = record.requests(&Reason::Heard, now);
        orphans.retain(|request| !published.contains(&request.name));
        if orphans.is_empty() {
            self.orphaned_since = None;
            return;
        }

        let turn = snapshot.live().take_while(|member| member.id != snapshot.self_id).count() as u64;
        if now.abs_diff(*self.orphaned_since.get_or_insert(now)) >= TAKEOVER_DELAY + turn * TURN_PER_MEMBER {
            orphans.iter().for_each(|request| record.follow_request(request, Reason::Published, now));
            self.orphaned_since = None;
        }
    }
}

/// Writes the key if the requests have changed. One that has yielded is not written again, since making room for the
/// user's keys a second time would reset all copies of them.
fn publish(cluster: &AnyCluster, record: &mut Record, now: Millis) {
    let requests = record.requests(&Reason::Published, now);
    if requests == record.published {
        return;
    }

    if requests.is_empty() {
        let _ = cluster.delete(FORGOTTEN_KEY);
    } else if let Err(error) = cluster.set(FORGOTTEN_KEY, encode_requests(&requests, now)) {
        debug!(%error, "the requests to forget members are left to other agents");
        let _ = cluster.delete(FORGOTTEN_KEY);
    }
    record.published = requests;
}

/// Returns a member's requests that have not expired, with their times by this node's clock.
fn requests_of(publisher: &Member, snapshot: &Snapshot, now: Millis) -> Vec<Request> {
    let held = publisher.state.get_versioned(FORGOTTEN_KEY).filter(|held| held.is_readable());
    let Some((held, (written, mut requests))) = held.and_then(|held| Some((held, parse_requests(&held.value)?))) else {
        return Vec::new();
    };

    // A write that has come promptly needs no common clock. Any other may be much older than its arrival.
    let held_for = snapshot.at.saturating_duration_since(held.changed_at);
    let arrived = now.saturating_sub(millis(held_for));
    let is_prompt = publisher.unchanged_for >= held_for + CATCH_UP_TIME;
    let written_here = if is_prompt { arrived } else { arrived.min(written) };
    for request in &mut requests {
        request.at_ms = written_here.saturating_sub(written.saturating_sub(request.at_ms));
    }
    requests.retain(|request| now.saturating_sub(request.at_ms) < SHOWN_FOR);
    requests
}
