//! Weighs the node's notices. An absence that was announced, or has an entry of its own, is only a note.

use std::time::Duration;

use tidings_driver::{Liveness, Member, Seed, SeedState, Snapshot};

use super::advice::{Remedy, advice};
use super::problem::{Problem, Severity, before};
use crate::history::present::Ongoing;
use crate::keys::{is_drained, only_drained_are_missing};
use crate::warning::Warning;

/// What a notice is weighed against.
pub(super) struct Circumstances<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) seeds: &'a [Seed],
    pub(super) ongoing: &'a Ongoing,
    pub(super) now_ms: u64,
}

impl Circumstances<'_> {
    pub(super) fn problem(&self, notice: Warning) -> Problem {
        let members = notice.members.unwrap_or_else(|| vec![self.snapshot.self_id.name().to_owned()]);
        let or_forget = |repair, names: &mut dyn Iterator<Item = &str>| {
            let ended = names.filter(|name| !self.snapshot.member(name).is_some_and(Member::is_live));
            advice(repair, "If they are gone for good", ended.map(Remedy::forget))
        };
        let mut named = members.iter().map(String::as_str);

        let (severity, advice) = match notice.code {
            "isolated" if only_drained_are_missing(self.snapshot) => {
                let repair = "nothing needs repair, since only drained members are missing";
                (Severity::Note, or_forget(repair, &mut self.dead().map(Member::name)))
            }
            "isolated" | "shared-lost" => (Severity::Critical, notice.advice.to_owned()),
            "seeds-silent" if self.are_silent_seeds_known() => {
                let advice = "that address is a member's; if its name does not resolve, check DNS; \
                              if it is gone for good, remove it from seeds";
                (Severity::Note, advice.to_owned())
            }
            "members-missing" if self.is_with_connected_seed() => {
                // This node learns only of the recent deaths during its downtime.
                let advice = "they have retired, unless 'tidings status' at a seed lists them as dead; to end the wait, \
                              forget them, by name or by their addresses in the file 'members'";
                (Severity::Note, advice.to_owned())
            }
            // Each restart of an agent may begin a hold. A dead member has an entry of its own.
            "members-held" => (Severity::Note, or_forget(notice.advice, &mut named)),
            "name-refused" => {
                let condition = "To hand the name over at this agent";
                (Severity::Warning, advice(notice.advice, condition, named.map(Remedy::release)))
            }
            "instances-restored" => (Severity::Warning, or_forget(notice.advice, &mut named)),
            "settings-differ" | "no-data-dir" | "open-to-all" | "shared-default-id" | "shared-sole-seed"
            | "throttled" => (Severity::Note, notice.advice.to_owned()),
            _ => (Severity::Warning, notice.advice.to_owned()),
        };

        let lasted = notice.since.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        let at_ms = lasted.map(|lasted| before(self.now_ms, lasted));
        Problem { members, at_ms, ..Problem::new(notice.code, severity, notice.text, &advice) }
    }

    /// Returns whether this node has company, and each seed that has never answered it is or was a member. Any other may
    /// be the far side of a firewall.
    fn are_silent_seeds_known(&self) -> bool {
        let is_silent = |seed: &&Seed| seed.answered.is_none() && matches!(seed.state, SeedState::Unreachable { .. });
        let is_known = |seed: &Seed| {
            self.ongoing.known_seeds.contains(&seed.address.to_string())
                || self.snapshot.members.iter().any(|member| *member.address() == seed.address)
        };
        self.live_peers() > 0 && self.seeds.iter().filter(is_silent).all(is_known)
    }

    /// Returns whether a seed answers, and the deaths that this node knows of do not show that seed to be isolated.
    fn is_with_connected_seed(&self) -> bool {
        let lost = self.dead().filter(|member| !is_drained(member)).count() + self.ongoing.lost_members;
        self.seeds.iter().any(|seed| seed.state == SeedState::Reachable) && self.live_peers() >= lost.max(1)
    }

    fn dead(&self) -> impl Iterator<Item = &Member> {
        self.snapshot.members.iter().filter(|member| member.liveness == Liveness::Dead)
    }

    fn live_peers(&self) -> usize {
        self.snapshot.live().filter(|member| member.id != self.snapshot.self_id).count()
    }
}
