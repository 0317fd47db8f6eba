//! The problems of services and their instances.
//!
//! The members' keys show what serves now. The history adds the times, and what the keys no longer show.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use tidings_driver::{Address, Liveness, Member, Snapshot};

use super::advice::{Remedy, advice, or_raise_timeout};
use super::problem::{Problem, Severity, before, distinct, first_few};
use crate::catalogue::Catalogue;
use crate::catalogue::survey::{InstanceHealth, State, survey_of};
use crate::health::{FailingCheck, Report};
use crate::history::present::{Failure, Ongoing};
use crate::keys::offers::offers;
use crate::keys::{DEFAULT_ID, address_key, list_key, spelt};

/// If more instances of a service have the same fault, they form one problem.
const MAX_APART: usize = 2;

/// What the problems of all services are derived from.
pub(super) struct Evidence<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) ongoing: Option<&'a Ongoing>,
    /// `ongoing` is also `None` while a history is starting.
    pub(super) has_history: bool,
    pub(super) now_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Failing,
    Crashed,
    Lapsed,
    Invalid,
}

/// An instance that should serve, and does not.
struct Faulty<'a> {
    fault: Fault,
    member: &'a str,
    id: &'a str,
    why: Cow<'a, str>,
    at_ms: Option<u64>,
}

/// When each failing check of a service began to fail, by member and id.
type CheckStarts<'a> = BTreeMap<(&'a str, &'a str), u64>;

impl<'a> Evidence<'a> {
    /// A service that is down is one problem, whose cause names its instances.
    pub(super) fn problems(&self, catalogue: &Catalogue, checks: &[FailingCheck<'_>]) -> Vec<Problem> {
        let mut services = BTreeMap::new();
        for service in survey_of(self.snapshot, catalogue, None) {
            services.insert(service.name, service.instances);
        }
        if let Some(ongoing) = self.ongoing {
            for name in ongoing.outages.keys().chain(ongoing.instances.keys()) {
                services.entry(name.clone()).or_default();
            }
        }

        let mut check_starts = BTreeMap::<String, CheckStarts<'_>>::new();
        for check in checks {
            if let Some((service, id)) = check.instance() {
                let at_ms = before(self.now_ms, check.lasted);
                check_starts.entry(service).or_default().insert((check.member.name(), id), at_ms);
            }
        }

        let mut problems = Vec::new();
        for (service, instances) in &services {
            let faulty = self.faulty(service, instances, &check_starts.remove(service).unwrap_or_default());
            if let Some(outage) = self.outage(service, instances, &faulty) {
                problems.push(outage);
                continue;
            }
            problems.extend(wholly_drained(service, instances));

            for alike in faulty.chunk_by(|one, other| one.fault == other.fault) {
                let per_problem = if alike.len() > MAX_APART { alike.len() } else { 1 };
                for together in alike.chunks(per_problem) {
                    problems.push(self.of_instances(service, together));
                }
            }
        }
        problems
    }

    /// Returns the faulty instances of a service, in order of fault, member and id.
    fn faulty(&self, service: &str, instances: &'a [InstanceHealth], checks: &CheckStarts<'_>) -> Vec<Faulty<'a>> {
        let mut unrecorded: BTreeMap<_, _> = instances.iter().map(|it| ((&*it.member, &*it.id), it)).collect();
        let mut faulty = Vec::new();

        let recorded = self.ongoing.and_then(|ongoing| ongoing.instances.get(service));
        for absent in recorded.into_iter().flatten() {
            let why = match unrecorded.remove(&(&*absent.member, &*absent.id)) {
                // The history follows the keys with a delay.
                Some(InstanceHealth { state: State::Serving | State::Drained, .. }) => continue,
                Some(InstanceHealth { state: State::Failing, why, .. }) => why.as_deref(),
                _ => absent.why.as_deref(),
            };
            let (fault, why) = match absent.failure {
                Some(Failure::Check) => (Fault::Failing, why.unwrap_or("its check has not passed")),
                // Only a program that ends its own offer can give a reason.
                Some(Failure::Lapse) => match why {
                    Some(why) => (Fault::Crashed, why),
                    None => (Fault::Lapsed, "its lease was not renewed"),
                },
                None => continue,
            };
            let (member, id) = (&absent.member, &absent.id);
            faulty.push(Faulty { fault, member, id, why: why.into(), at_ms: Some(absent.at_ms) });
        }

        for ((member, id), instance) in unrecorded {
            let at_ms = checks.get(&(member, id)).copied();
            let why = instance.why.as_deref().unwrap_or_default();
            let (fault, why) = match instance.state {
                // `checks` leaves out the instances that are starting.
                State::Failing if at_ms.is_some() => (Fault::Failing, why.into()),
                State::Invalid => {
                    let Some(live) = self.live(member) else { continue };
                    let key = published_key(live, service, id).unwrap_or_else(|| list_key(service));
                    (Fault::Invalid, format!("in the key {key:.300}, {why}").into())
                }
                _ => continue,
            };
            faulty.push(Faulty { fault, member, id, why, at_ms });
        }

        faulty.sort_by_key(|it| (it.fault, it.member, it.id));
        faulty
    }

    /// Returns the problem of a service that has no serving instance, unless somebody meant it to have none.
    fn outage(&self, service: &str, instances: &[InstanceHealth], faulty: &[Faulty<'_>]) -> Option<Problem> {
        if instances.iter().any(|instance| instance.state == State::Serving) {
            return None;
        }
        let recorded = self.ongoing.and_then(|ongoing| ongoing.outages.get(service));
        let has_failed = faulty.iter().any(|it| it.fault != Fault::Invalid)
            || instances.iter().any(|instance| self.has_lost_member(instance));
        if recorded.is_none() && !has_failed {
            return None;
        }

        let mut causes = Vec::new();
        let mut members = BTreeSet::new();
        let mut last_failure = None;
        for instance in faulty {
            causes.push(format!("{} ({})", instance.text(service), instance.why));
            members.insert(instance.member);
            last_failure = last_failure.max(instance.at_ms);
        }

        for instance in instances {
            let absent = self.ongoing.and_then(|ongoing| ongoing.members.get(&instance.member));
            let went_with_member = absent.is_some_and(|absent| absent.services.iter().any(|it| **it == *service));
            let what = match instance.state {
                State::Dead => "went with its member, which is dead",
                State::Held => "is held",
                State::Left if went_with_member => "went with its member, which has left",
                State::Failing if faulty.is_empty() => "has not passed its check yet",
                _ => continue,
            };
            let why = match (&instance.why, instance.state) {
                (None, _) => String::new(),
                (Some(why), State::Held | State::Failing) => format!(" ({why})"),
                (Some(why), _) => format!(" (before that: {why})"),
            };
            causes.push(format!("{} {what}{why}", spelt(service, &instance.id, &instance.member)));
            members.insert(&instance.member);
            last_failure = last_failure.max(absent.map(|absent| absent.at_ms));
        }

        let lost_with = recorded.map_or(&[][..], |outage| &outage.lost_with);
        for member in lost_with {
            if members.insert(member) {
                causes.push(format!("it ended with {member}"));
            }
        }
        for member in recorded.map_or(&[][..], |outage| &outage.awaited) {
            if members.insert(member) {
                causes.push(format!("it went with {member}"));
            }
        }

        let ended = members.iter().filter(|member| self.live(member).is_none()).map(|member| Remedy::forget(member));
        let remedies = faulty.iter().filter_map(|instance| match self.remedy(service, instance)? {
            // A drain would leave the service listed for ever.
            _ if instance.fault == Fault::Failing && self.live(instance.member).is_some() => {
                Some(Remedy::remove_check(instance.member))
            }
            remedy => Some(remedy),
        });
        let repair = "restore an instance, or its agent; 'tidings services' has the state of each";
        let repair = or_raise_timeout(repair, causes.iter().map(String::as_str));
        let advice = advice(&repair, "If the service is retired", remedies.chain(ended));

        Some(Problem {
            service: Some(service.to_owned()),
            members: distinct(members),
            cause: if causes.is_empty() { None } else { Some(first_few(&causes, "; ")) },
            at_ms: recorded.map(|outage| outage.at_ms).or(last_failure),
            ..Problem::new("service-down", Severity::Critical, format!("{service} has no serving instance"), &advice)
        })
    }

    fn has_lost_member(&self, instance: &InstanceHealth) -> bool {
        match instance.state {
            State::Dead => true,
            // An agent that has left may only be restarting. The history begins an outage once that is overdue.
            State::Held if self.has_history => {
                self.snapshot.member(&instance.member).is_some_and(|member| member.liveness == Liveness::Dead)
            }
            State::Held => true,
            _ => false,
        }
    }

    /// Returns one problem for instances that have the same fault. There is at least one.
    fn of_instances(&self, service: &str, instances: &[Faulty<'_>]) -> Problem {
        let Wording { code, plural, repair, condition, .. } = instances[0].fault.wording();
        let members = distinct(instances.iter().map(|instance| instance.member));
        let (text, instance) = match instances {
            [only] => (only.text(service), Some(only.id.to_owned())),
            _ => {
                (format!("{} instances of {service} {plural} at {}", instances.len(), first_few(&members, ", ")), None)
            }
        };
        let repair = or_raise_timeout(repair, instances.iter().map(|instance| &*instance.why));
        let advice = advice(&repair, condition, instances.iter().filter_map(|instance| self.remedy(service, instance)));

        Problem {
            service: Some(service.to_owned()),
            instance,
            members,
            cause: Some(first_few(&distinct(instances.iter().map(|instance| &*instance.why)), "; ")),
            at_ms: instances.iter().filter_map(|instance| instance.at_ms).min(),
            ..Problem::new(code, Severity::Warning, text, &advice)
        }
    }

    /// Returns the command that takes a faulty instance off the list without a repair, if there is one.
    fn remedy<'f>(&self, service: &str, instance: &Faulty<'f>) -> Option<Remedy<'f>> {
        let Faulty { fault, member, id, .. } = *instance;
        let Some(live) = self.live(member) else { return Some(Remedy::forget(member)) };
        // Of the other members, only agents take commands, and only they report their version.
        let takes_commands = || live.id == self.snapshot.self_id || Report::of(live).software.is_some();
        match fault {
            Fault::Crashed => Some(Remedy::stop_and_forget(member)),
            Fault::Lapsed => Some(Remedy::delete(member, address_key(service, id))),
            _ if !takes_commands() => None,
            Fault::Failing => Some(Remedy::drain(member, service, id)),
            Fault::Invalid => {
                // An address is meant as a service. It usually comes from a check, whose key no command deletes.
                let is_no_address = |key: &String| live.get(key).is_some_and(|value| value.parse::<Address>().is_err());
                published_key(live, service, id).filter(is_no_address).map(|key| Remedy::delete(member, key))
            }
        }
    }

    fn live(&self, name: &str) -> Option<&'a Member> {
        self.snapshot.member(name).filter(|member| member.is_live())
    }
}

/// Returns the note about a service that has no serving instance because somebody has drained them all.
fn wholly_drained(service: &str, instances: &[InstanceHealth]) -> Option<Problem> {
    let counted = Vec::from_iter(instances.iter().filter(|instance| instance.state.is_counted()));
    if counted.is_empty() || counted.iter().any(|instance| instance.state != State::Drained) {
        return None;
    }

    let text = format!("{service} is drained everywhere, so it gets no requests");
    let advice = "undrain an instance when it is ready; if the service is retired, remove its checks and keys";
    Some(Problem {
        service: Some(service.to_owned()),
        members: distinct(counted.iter().map(|instance| &*instance.member)),
        ..Problem::new("service-drained", Severity::Note, text, advice)
    })
}

/// Returns the key with an instance's address, as its member spells it. An instance may have only an entry in a list.
fn published_key(member: &Member, service: &str, id: &str) -> Option<String> {
    let key =
        if id == DEFAULT_ID { offers(member, Some(service)).next()?.0.to_owned() } else { address_key(service, id) };
    member.get(&key).is_some().then_some(key)
}

impl Faulty<'_> {
    fn text(&self, service: &str) -> String {
        format!("{} {}", spelt(service, self.id, self.member), self.fault.wording().singular)
    }
}

struct Wording {
    code: &'static str,
    singular: &'static str,
    plural: &'static str,
    repair: &'static str,
    /// When to run the [remedies](Evidence::remedy) instead.
    condition: &'static str,
}

impl Fault {
    fn wording(self) -> Wording {
        match self {
            Fault::Failing => Wording {
                code: "instance-failing",
                singular: "is failing",
                plural: "are failing",
                repair: "look at the program there",
                condition: "To drain it for the repair",
            },
            Fault::Lapsed => Wording {
                code: "instance-lapsed",
                singular: "has lapsed",
                plural: "have lapsed",
                repair: "restart the program",
                condition: "If it has moved or is retired",
            },
            Fault::Crashed => Wording {
                code: "instance-crashed",
                singular: "has crashed",
                plural: "have crashed",
                repair: "read the program's log, and restart it",
                condition: "If it is retired",
            },
            Fault::Invalid => Wording {
                code: "instance-invalid",
                singular: "is invalid",
                plural: "are invalid",
                repair: "correct the key, or the setting or check that writes it",
                condition: "If it is not meant as a service",
            },
        }
    }
}
