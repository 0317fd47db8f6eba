//! What the members say about their instances, in the terms of the history.

use std::collections::{BTreeMap, BTreeSet};

use tidings_driver::internal::lacking_first_keys;

use super::cause::Cause;
use crate::catalogue::Catalogue;
use crate::catalogue::survey::{MAX_REASON_CHARS, State, survey_of};
use crate::keys::absent::read_absences;
use crate::keys::{ALL_IDS, Absence, Role, classify, is_drained, unlisted_drains};

/// What the catalogue answers at one moment.
#[derive(Default)]
pub(super) struct Survey {
    /// The instances of each member, in order of service and id.
    pub(super) instances: BTreeMap<String, Vec<SurveyedInstance>>,
    /// The services that have an instance that counts, even a dead or a held one.
    pub(super) listed: BTreeSet<String>,
    /// The members whose first keys are known to be missing, and so may have more instances.
    pub(super) lacking_keys: BTreeSet<String>,
    /// The reasons of the drains whose lists are still under way, by member, service and id. Their instances may be
    /// missing.
    pub(super) unlisted_drains: BTreeMap<(String, String, String), Box<str>>,
    /// The members and services of the deleted addresses. Empty unless a member that has ended has a lapsed instance.
    pub(super) withdrawn: BTreeSet<(String, String)>,
}

/// An instance in a [`Survey`].
#[derive(Default)]
pub(super) struct SurveyedInstance {
    pub(super) service: Box<str>,
    pub(super) id: Box<str>,
    /// Why its member says that it does not serve.
    pub(super) cause: Option<Cause>,
    pub(super) why: Option<Box<str>>,
    /// The process that published the instance has ended.
    pub(super) has_ended: bool,
    /// Its check passes, even if it is drained.
    pub(super) has_address: bool,
}

impl Survey {
    pub(super) fn of(catalogue: &Catalogue) -> Survey {
        // Ask first, so that a snapshot from before the keys' arrival is never called complete.
        let lacking_keys = lacking_first_keys(catalogue.cluster());
        // A member writes its lists and its absences at once. Read apart, they could show a start as a failure.
        let snapshot = catalogue.cluster().snapshot();
        let mut absent = BTreeMap::new();
        for member in &snapshot.members {
            read_absences(member, |service, id, absence, reason| {
                let cause = match absence {
                    _ if is_drained(member) => Cause::Drained,
                    Absence::Starting => Cause::Starting,
                    Absence::Lapsed => Cause::Lapsed,
                };
                let instance = SurveyedInstance {
                    service: service.as_str().into(),
                    id: id.into(),
                    cause: Some(cause),
                    why: reason.map(Into::into),
                    has_ended: !member.is_live(),
                    has_address: false,
                };
                absent.insert((member.name().to_owned(), service, id.to_owned()), instance);
            });
        }

        let mut survey = Survey { lacking_keys, ..Survey::default() };
        let has_ended_lapse = absent.values().any(|it| it.has_ended && it.cause == Some(Cause::Lapsed));
        for member in snapshot.members.iter().filter(|_| has_ended_lapse) {
            for (key, _) in member.state.iter_all().filter(|(_, held)| !held.is_readable()) {
                if let Some((service, Role::Address(_))) = classify(key) {
                    survey.withdrawn.insert((member.name().to_owned(), service));
                }
            }
        }
        for member in &snapshot.members {
            for (service, id, reason) in unlisted_drains(member) {
                let reason = format!("{reason:.MAX_REASON_CHARS$}").into();
                survey.unlisted_drains.insert((member.name().to_owned(), service, id.to_owned()), reason);
            }
        }
        for service in survey_of(&snapshot, catalogue, None) {
            if service.total() > 0 {
                survey.listed.insert(service.name.clone());
            }
            for instance in service.instances.into_iter().filter(|instance| instance.id != ALL_IDS) {
                let key = (instance.member, service.name.clone(), instance.id);
                let cause = match (instance.state, absent.remove(&key).and_then(|absent| absent.cause)) {
                    (State::Invalid, _) => continue,
                    (State::Failing, Some(Cause::Starting)) => Some(Cause::Starting),
                    (State::Failing, _) => Some(Cause::Failing),
                    (_, None) if instance.is_unregistered => Some(Cause::Withdrawn),
                    _ => instance.is_drained.then_some(Cause::Drained),
                };
                let (member, service, id) = key;
                survey.instances.entry(member).or_default().push(SurveyedInstance {
                    service: service.into(),
                    id: id.into(),
                    cause,
                    why: instance.why.map(Into::into),
                    has_ended: matches!(instance.state, State::Dead | State::Held | State::Left),
                    has_address: instance.address.is_some(),
                });
            }
        }
        for ((member, ..), instance) in absent {
            survey.instances.entry(member).or_default().push(instance);
        }
        for instances in survey.instances.values_mut() {
            instances.sort_by(|one, other| (&one.service, &one.id).cmp(&(&other.service, &other.id)));
        }
        survey
    }

    pub(super) fn of_member(&self, member: &str) -> &[SurveyedInstance] {
        self.instances.get(member).map_or(&[], Vec::as_slice)
    }

    /// Returns why an instance is drained, if so far only the drain's own key says that it is.
    pub(super) fn unlisted_drain(&self, member: &str, service: &str, id: &str) -> Option<&str> {
        let reason = |id: &str| self.unlisted_drains.get(&(member.to_owned(), service.to_owned(), id.to_owned()));
        reason(id).or_else(|| reason(ALL_IDS)).map(Box::as_ref)
    }

    /// Returns the instances of a member that are meant to serve, whether or not they do.
    pub(super) fn undrained(&self, member: &str) -> impl Iterator<Item = &SurveyedInstance> + use<'_> {
        self.of_member(member).iter().filter(|instance| is_meant_to_serve(instance.cause))
    }

    /// Like [`undrained`](Survey::undrained), for one service.
    pub(super) fn undrained_of(&self, member: &str, service: &str) -> impl Iterator<Item = &SurveyedInstance> {
        let all = self.of_member(member);
        let from = all.iter().skip(all.partition_point(|instance| *instance.service < *service));
        from.take_while(move |it| *it.service == *service).filter(|instance| is_meant_to_serve(instance.cause))
    }
}

pub(super) fn is_meant_to_serve(cause: Option<Cause>) -> bool {
    !matches!(cause, Some(Cause::Drained | Cause::Withdrawn))
}
