//! The task that tells the record what the node sees.
//!
//! Events give each end and return of a member. Instances, reports and late goodbyes need a *look* at all members, which
//! a quiet cluster rarely gets.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures_lite::future::yield_now;
use tidings_driver::internal::{dismiss, missing_members, pooled};
use tidings_driver::{
    AnyCluster, Event, EventKind, Evidence, Lagged, Liveness, Member, NodeId, Outcome, Runtime, Seed, Subscription,
};

use super::cause::Cause;
use super::record::{Record, Sighting};
use super::requests::Requests;
use super::row::{Millis, SECOND, millis};
use super::survey::Survey;
use super::{lock, successors, wall_clock};
use crate::catalogue::Catalogue;
use crate::health::report::Report;
use crate::keys::{MODE_KEY, Role, SERVICE_PREFIX, classify, is_drained, only_drained_are_missing};

/// The key whose value an incident names, if its members share it.
const ZONE_KEY: &str = "zone";
const MAX_ZONE_CHARS: usize = 64;

const TICK: Duration = Duration::from_secs(1);
/// A change of an instance is looked at this soon, so that few short absences are missed.
const PROMPTLY: Duration = Duration::from_millis(100);
/// This time without a tick is a pause.
const MIN_PAUSE: Duration = Duration::from_secs(3);
const MIN_CLOCK_STEP: Millis = 2 * SECOND;

/// The time between two looks grows with the members and instances, as does the cost of a look.
const LOOK_INTERVAL_PER_ITEM: Duration = Duration::from_micros(500);
const QUIET_LOOK_INTERVAL: Duration = Duration::from_mins(1);

/// Keeps `record` current until the node stops.
pub(super) async fn observe<R: Runtime>(
    cluster: AnyCluster,
    catalogue: Option<Catalogue>,
    record: Arc<Mutex<Record>>,
    stored: impl Future<Output = Record>,
) {
    let mut stored = stored.await;
    stored.start(cluster.name(), wall_clock::<R>());
    let to_forget = stored.forgotten().map(|(name, run)| (name.to_owned(), run)).collect();
    *lock(&record) = stored;

    let mut observer = Observer {
        runtime: PhantomData::<R>,
        events: cluster.subscribe(),
        cluster,
        catalogue,
        record,
        clocks: (R::now(), wall_clock::<R>()),
        suspects: BTreeMap::new(),
        to_forget,
        requests: Requests::default(),
        is_isolated: false,
        needs_look: true,
        has_key_changed: false,
        awaits_report: false,
        next_look: R::now(),
    };
    observer.see_first_members();

    loop {
        observer.tick().await;
        let mut next_tick = R::now() + TICK;
        while R::now() < next_tick {
            match R::timeout(next_tick.saturating_duration_since(R::now()), observer.events.next()).await {
                Some(Some(event)) => observer.hear_waiting(event),
                Some(None) => return,
                None => break,
            }
            if std::mem::take(&mut observer.has_key_changed) {
                next_tick = next_tick.min(observer.next_look.max(R::now() + PROMPTLY));
            }
            yield_now().await;
        }
    }
}

struct Observer<R: Runtime> {
    runtime: PhantomData<R>,
    cluster: AnyCluster,
    catalogue: Option<Catalogue>,
    record: Arc<Mutex<Record>>,
    events: Subscription,
    /// The last reading of the host's two clocks.
    clocks: (Instant, Millis),
    /// How and when each suspect went away, in case it is replaced before the verdict.
    suspects: BTreeMap<String, (Cause, Millis)>,
    /// The runs of the members that the record has forgotten, and that the node may list or fetch.
    to_forget: BTreeMap<String, u64>,
    requests: Requests,
    is_isolated: bool,
    needs_look: bool,
    has_key_changed: bool,
    /// Whether a member has yet to report why it was absent. A report causes no event, so each tick checks for it.
    awaits_report: bool,
    next_look: Instant,
}

impl<R: Runtime> Observer<R> {
    /// Returns the time, and records a step of the clock or a pause since the last call.
    fn now(&mut self) -> Millis {
        let (instant, now) = (R::now(), wall_clock::<R>());
        let (last_instant, last) = std::mem::replace(&mut self.clocks, (instant, now));
        let passed = instant.saturating_duration_since(last_instant);

        let step = now.wrapping_sub(last.saturating_add(millis(passed))).cast_signed();
        if step.unsigned_abs() >= MIN_CLOCK_STEP {
            lock(&self.record).note_clock_step(step, now);
        }
        if passed >= MIN_PAUSE {
            lock(&self.record).note_pause(millis(passed), now);
        }
        now
    }

    /// Records the members that were live before the subscription's first event.
    fn see_first_members(&mut self) {
        let now = self.now();
        for member in self.events.snapshot().live() {
            lock(&self.record).see(&sighting(member, now), now);
        }
    }

    /// Hears `first`, and a batch of the events that wait behind it.
    fn hear_waiting(&mut self, first: Result<Event, Lagged>) {
        const BATCH: usize = 256;

        self.hear(first);
        for _ in 0..BATCH {
            let Some(event) = self.events.try_next() else { break };
            self.hear(event);
        }
    }

    fn hear(&mut self, event: Result<Event, Lagged>) {
        match event.map(|event| event.kind) {
            Ok(EventKind::KeyChanged { node, key, old, new, .. }) => {
                if let Some(last) = old.as_ref().filter(|old| old.is_readable() && !new.is_readable())
                    && let Some((service, Role::Address(id))) = classify(&key)
                {
                    let age = millis(self.cluster.now().saturating_duration_since(last.changed_at));
                    let at = self.now().saturating_sub(age);
                    lock(&self.record).note_last_renewal(node.name(), &service, id, at);
                }

                let is_renewal =
                    old.is_some_and(|old| old.value == new.value && old.is_readable() == new.is_readable());
                let is_of_service = key.starts_with(SERVICE_PREFIX) || key.starts_with("agent.");
                let matters = !is_renewal && (is_of_service || [MODE_KEY, ZONE_KEY].contains(&&*key));
                self.needs_look |= matters;
                self.has_key_changed |= matters;
            }
            Ok(kind) => self.hear_of_member(&kind),
            Err(Lagged(_)) => {
                let now = self.now();
                lock(&self.record).note_gap(now);
                self.events.resubscribe();
                self.suspects.clear();
                self.see_first_members();
                self.needs_look = true;
            }
        }
    }

    fn hear_of_member(&mut self, kind: &EventKind) {
        let now = self.now();
        let (node, end) = match kind {
            EventKind::NodeJoined { node } | EventKind::NodeRecovered { node } => (node, None),
            EventKind::NodeLeft { node } => (node, Some((Cause::Stopped, now))),
            EventKind::NodeDied { node, evidence } => (node, Some(self.end(node, evidence, now))),
            EventKind::NodeRestarted { old, .. } => {
                (old, Some(self.suspects.get(old.name()).copied().unwrap_or((Cause::Restarted, now))))
            }
            EventKind::NodeSuspected { node, evidence } => {
                // A suspect that is replaced before the verdict was silent too briefly to suggest a power loss.
                let (cause, from) = self.end(node, evidence, now);
                let cause = if cause == Cause::Silent { Cause::Restarted } else { cause };
                self.suspects.insert(node.name().to_owned(), (cause, from));
                return;
            }
            _ => {
                self.needs_look |= matches!(kind, EventKind::NodeForgotten { .. });
                return;
            }
        };
        if let Some((_, from)) = self.suspects.remove(node.name())
            && matches!(kind, EventKind::NodeRecovered { .. })
        {
            lock(&self.record).note_dropout(node.name(), from, now);
        }
        self.needs_look = true;

        let seen = match self.member(node) {
            Some(member) => sighting(&member, now),
            None if end.is_some() => Sighting { name: node.name().to_owned(), ..Sighting::default() },
            None => return,
        };
        lock(&self.record).see(&Sighting { end, ..seen }, now);
    }

    /// Returns a member, unless it has been replaced or forgotten since the event.
    fn member(&self, id: &NodeId) -> Option<Member> {
        self.cluster.member(id.name()).filter(|member| member.id == *id)
    }

    /// Returns how and when a member went away. Silence counts from the first failed dial, so the time may be 10 s off.
    fn end(&self, node: &NodeId, evidence: &Evidence, now: Millis) -> (Cause, Millis) {
        let failure = self.member(node).and_then(|member| member.contact.failure);
        let refuses = evidence.port_refuses || failure.is_some_and(|failure| failure.outcome == Outcome::Refused);
        (if refuses { Cause::Refused } else { Cause::Silent }, now.saturating_sub(millis(evidence.silent_for)))
    }

    async fn tick(&mut self) {
        let now = self.now();
        lock(&self.record).note_watching(now);
        self.drop_forgotten(now);
        let is_isolated = self.cluster.reachable_ratio() < 0.5 && {
            let snapshot = self.cluster.snapshot();
            !only_drained_are_missing(&lock(&self.record).without_excused(&snapshot))
        };
        match (std::mem::replace(&mut self.is_isolated, is_isolated), is_isolated) {
            (false, true) => lock(&self.record).note_isolation(now),
            (true, false) => lock(&self.record).end_own_absence(now),
            _ => {}
        }

        let due = if self.needs_look { self.next_look } else { self.next_look + QUIET_LOOK_INTERVAL };
        if R::now() >= due && self.cluster.is_synced() {
            self.needs_look = false;
            if let Some(survey) = self.survey().await {
                self.look(&survey);
                self.awaits_report = true;
            }
        }
        if self.awaits_report {
            self.read_reports();
        }
    }

    /// Reads only the members that were absent lately. The wait can last many minutes, so a look would cost too much.
    fn read_reports(&mut self) {
        let now = self.now();
        let report_of =
            |name: &str, wanted| self.cluster.member(name).filter(|it| run(it) == wanted).as_ref().map(Report::of);
        self.awaits_report = lock(&self.record).read_reports(report_of, now);
    }

    /// Drops the forgotten members that the node lists: it has fetched them since its restart, or another agent has asked.
    /// It drops each only once, since a member that returns may be listed as dead at first.
    fn drop_forgotten(&mut self, now: Millis) {
        for id in missing_members(&self.cluster).into_iter().filter_map(|missing| missing.id) {
            if self.to_forget.contains_key(id.name()) {
                dismiss(&self.cluster, &id);
            }
        }
        self.to_forget.retain(|name, forgotten_run| {
            let Some(member) = self.cluster.member(name) else { return true };
            let mut record = lock(&self.record);
            note_if_outlived(&mut record, &member, now);
            let is_forgotten = run(&member) == *forgotten_run && record.is_forgotten(name);
            drop(record);

            if is_forgotten {
                dismiss(&self.cluster, &member.id);
                self.needs_look = true;
            }
            false
        });
    }

    /// Asks the catalogue on another thread, and keeps reading events, since transfers wait for a slow subscriber.
    async fn survey(&mut self) -> Option<Survey> {
        let catalogue = self.catalogue.clone();
        let mut asked = std::pin::pin!(pooled::<R, _>(move || catalogue.as_ref().map(Survey::of).unwrap_or_default()));
        loop {
            if let Some(survey) = R::timeout(TICK / 50, &mut asked).await {
                return survey.ok();
            }
            self.now();
            if let Some(event) = self.events.try_next() {
                self.hear_waiting(event);
            }
        }
    }

    fn look(&mut self, survey: &Survey) {
        // Record the events that precede the snapshot first, and the others after it. Otherwise the older of the two
        // would overwrite the newer.
        let snapshot = self.cluster.snapshot();
        let later = loop {
            match self.events.try_next() {
                Some(Ok(event)) if event.sequence <= snapshot.sequence => self.hear(Ok(event)),
                Some(Err(lagged)) => return self.hear(Err(lagged)),
                later => break later,
            }
        };

        let now = self.now();
        let members = Vec::from_iter(snapshot.members.iter().map(|member| sighting(member, now)));
        let mut record = lock(&self.record);
        snapshot.members.iter().for_each(|member| note_if_outlived(&mut record, member, now));
        let followed = self.requests.review(&self.cluster, self.catalogue.as_ref(), &snapshot, &mut record, now);
        self.needs_look |= record.look(&members, survey, now) || self.requests.is_waiting() || !followed.is_empty();
        successors::review(&snapshot, &mut record, now);
        self.to_forget.extend(followed);
        self.to_forget.retain(|name, _| record.is_forgotten(name));
        drop(record);
        self.drop_forgotten(now);

        let is_known =
            |seed: &Seed| seed.answered.is_some() || snapshot.members.iter().any(|it| *it.address() == seed.address);
        let seeds = self.cluster.seeds().iter().map(|seed| (seed.address.to_string(), is_known(seed))).collect();
        lock(&self.record).note_seeds(seeds);
        if let Some(event) = later {
            self.hear(event);
        }

        let items = members.len() + survey.instances.values().map(Vec::len).sum::<usize>();
        self.next_look = R::now() + LOOK_INTERVAL_PER_ITEM * u32::try_from(items).unwrap_or(u32::MAX);
    }
}

fn sighting(member: &Member, now: Millis) -> Sighting {
    let cause = match member.liveness {
        Liveness::Live | Liveness::Suspect => None,
        Liveness::Left => Some(Cause::Stopped),
        Liveness::Dead if member.evidence.as_ref().is_some_and(|it| it.port_refuses) => Some(Cause::Refused),
        Liveness::Dead => Some(Cause::Silent),
    };
    let is_plain = |outcome: &Outcome| matches!(outcome, Outcome::Refused | Outcome::TimedOut | Outcome::Unreachable);
    Sighting {
        dial_failure: member.contact.failure.map(|failure| failure.outcome).filter(|outcome| !is_plain(outcome)),
        name: member.name().to_owned(),
        run: run(member),
        end: cause.map(|cause| (cause, now.saturating_sub(member.silent_for.map_or(0, millis)))),
        has_keys: member.state.max_version() > 0,
        zone: member.get(ZONE_KEY).map(|zone| format!("{zone:.MAX_ZONE_CHARS$}").into()),
        is_drained: is_drained(member),
    }
}

/// Returns when a member was last alive, according to all nodes. aiocluster nodes do not pass that on.
pub(super) fn last_sign_of_life(record: &Record, member: &Member, now: Millis) -> Option<Millis> {
    let ago = |time: Duration| now.saturating_sub(millis(time));
    let reported = ago(member.run.and(member.silent_for)?);

    // Nobody reports on a member while it is well, so it may have lived until the silence that led to its verdict. But a
    // node that was away itself may have noticed that silence late.
    let is_witness = member.liveness == Liveness::Dead && record.has_watched_since(reported);
    let verdict = member.evidence.as_ref().filter(|_| is_witness);
    Some(verdict.map_or(reported, |it| reported.max(ago(it.silent_for.saturating_add(member.unchanged_for)))))
}

/// Makes the death of a forgotten member count if it has run since. One that has left may still talk after its goodbye.
fn note_if_outlived(record: &mut Record, member: &Member, now: Millis) {
    if let Some(at) = last_sign_of_life(record, member, now).filter(|_| member.liveness == Liveness::Dead) {
        record.note_sign_of_life(member.name(), at);
    }
}

/// aiocluster nodes have no run, but each of their processes has a generation of its own.
pub(super) fn run(member: &Member) -> u64 {
    member.run.map_or(member.id.generation_id(), |run| run.number().into())
}
