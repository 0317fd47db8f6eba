//! Traces broken links to the hosts that they have in common.
//!
//! Both ends of a link report it, and a firewall on one host breaks many. Each sentence covers all links of one host.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_driver::Member;

use super::{Reporter, elapsed, name, names};
use crate::health::report::{Peer, Peers, Report};
use crate::warning::Warning;

/// A member's report that its dials to another fail.
struct Link<'a> {
    from: &'a Member,
    to: &'a Member,
    /// What `from` says of `to`.
    peer: &'a Peer,
    /// All that `from` says of this kind of trouble.
    peers: &'a Peers,
}

/// The broken links from and to one host.
struct Star<'a> {
    host: &'a Member,
    outgoing: Vec<&'a Link<'a>>,
    incoming: Vec<&'a Link<'a>>,
}

/// Returns the warnings about live members that do not answer some others.
pub(super) fn unreachable(reporters: &[Reporter<'_>], now: u64) -> Vec<Warning> {
    const ADVICE: &str = "'tidings status' has the likely causes, such as a firewall, packet loss or a full link";

    let links = links(reporters, |report| report.unreachable.as_ref());
    let mut warnings = Vec::new();
    for star in stars(&links) {
        warnings
            .push(Warning::new("unreachable", star.describe_cut(), star.lasted(now), ADVICE).about([star.host.name()]));
    }
    warnings
}

/// Returns the warnings about members that answer only over TCP.
pub(super) fn without_udp(reporters: &[Reporter<'_>], now: u64) -> Vec<Warning> {
    const ADVICE: &str = "look for packet loss; if there is none, open the gossip port for UDP in both directions, or set \
                          transport to tcp";

    let links = links(reporters, |report| report.no_udp.as_ref());
    let mut warnings = Vec::new();
    for star in stars(&links) {
        let text =
            format!("UDP is lossy or blocked between {} and {}, so they use TCP", name(star.host), star.other_names());
        warnings.push(Warning::new("udp-blocked", text, star.lasted(now), ADVICE).about([star.host.name()]));
    }
    warnings
}

/// Returns the reported links of one kind whose other end is still live, in the same run.
fn links<'a>(reporters: &'a [Reporter<'a>], kind: fn(&Report) -> Option<&Peers>) -> Vec<Link<'a>> {
    if reporters.iter().all(|reporter| kind(&reporter.report).is_none()) {
        return Vec::new();
    }

    let mut by_run = BTreeMap::new();
    for Reporter { member, .. } in reporters {
        if let Some(run) = member.run {
            by_run.insert(run.to_string(), *member);
        }
    }

    let mut links = Vec::new();
    for Reporter { member: from, report } in reporters {
        let Some(peers) = kind(report) else { continue };
        for peer in &peers.named {
            if let Some(to) = by_run.get(&peer.id)
                && to.id != from.id
            {
                links.push(Link { from, to, peer, peers });
            }
        }
    }
    links
}

/// Groups links by host. The hosts with the most links come first, and each link belongs to the first of its two.
fn stars<'a>(links: &'a [Link<'a>]) -> Vec<Star<'a>> {
    let mut by_host = BTreeMap::new();
    for link in links {
        by_host.entry(link.from.name()).or_insert_with(|| Star::new(link.from)).outgoing.push(link);
        by_host.entry(link.to.name()).or_insert_with(|| Star::new(link.to)).incoming.push(link);
    }
    let mut stars: Vec<Star<'_>> = by_host.into_values().collect();
    stars.sort_by_cached_key(|star| Reverse(star.others().len()));

    let mut covered = BTreeSet::new();
    for star in &mut stars {
        star.outgoing.retain(|link| !covered.contains(link.to.name()));
        star.incoming.retain(|link| !covered.contains(link.from.name()));
        covered.insert(star.host.name());
    }
    stars.retain(|star| star.links().next().is_some());
    stars
}

impl<'a> Star<'a> {
    fn new(host: &'a Member) -> Star<'a> {
        Star { host, outgoing: Vec::new(), incoming: Vec::new() }
    }

    fn links(&self) -> impl Iterator<Item = &'a Link<'a>> {
        self.outgoing.iter().chain(&self.incoming).copied()
    }

    /// Returns the members at the other ends, in order of name.
    fn others(&self) -> Vec<&'a Member> {
        let others = self.outgoing.iter().map(|link| link.to).chain(self.incoming.iter().map(|link| link.from));
        let by_name: BTreeMap<_, _> = others.map(|member| (member.name(), member)).collect();
        by_name.into_values().collect()
    }

    /// Returns whether the host has more broken links than its report names.
    fn has_more(&self) -> bool {
        self.outgoing.iter().any(|link| link.peers.has_more)
    }

    fn other_names(&self) -> String {
        let others = self.others();
        let listed = names(&others, self.has_more());
        if others.len() == 1 && !self.has_more() { listed } else { format!("each of {listed}") }
    }

    fn lasted(&self, now: u64) -> Duration {
        self.links().map(|link| elapsed(link.peers.since, now)).max().unwrap_or_default()
    }

    fn describe_cut(&self) -> String {
        // A dial needs both directions, so both ends of a one-way cut fail. But one of them still hears the other.
        if let ([there], [back]) = (&self.outgoing[..], &self.incoming[..])
            && there.to.id == back.from.id
            && there.peer.is_heard != back.peer.is_heard
        {
            let lost = if there.peer.is_heard { there } else { back };
            let (from, to) = (name(lost.from), name(lost.to));
            return format!("packets from {from} to {to} are lost, but not those in the other direction");
        }

        let host = name(self.host);
        let others = names(&self.others(), self.has_more());
        let cut = if self.outgoing.is_empty() {
            format!("{host} is live, but cannot be reached by {others}")
        } else if self.incoming.is_empty() {
            format!("{host} cannot reach {others}")
        } else {
            format!("the link is broken between {host} and {}", self.other_names())
        };
        match self.links().find_map(|link| link.peer.failure) {
            Some(failure) => format!("{cut}: {failure}"),
            None => cut,
        }
    }
}
