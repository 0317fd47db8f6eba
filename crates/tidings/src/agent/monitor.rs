//! Runs the checks: publishes a key while its service answers, and the reason while it does not.
//!
//! Each check has a task that probes, so that none waits for another. Results and reloads meet under one lock, so a
//! check that was removed or replaced never publishes again.

mod addresses;
mod health;
mod host_ip;
mod http;
mod impairment;
mod probe;
mod schedule;
mod status_log;
#[cfg_attr(not(feature = "tls"), path = "monitor/tls/disabled.rs")]
mod tls;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tidings_services::internal::registry::{Input, Registrations};
use tidings_tokio::{Cluster, WriteError};
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{info, warn};

#[cfg(feature = "data-dir")]
pub(super) use self::addresses::is_own;
use self::health::{Health, Status};
use self::host_ip::HostIp;
use self::impairment::{Cause, Impairment};
use self::probe::{Prober, Report};
use self::schedule::Schedule;
use self::status_log::StatusLog;
use self::tls::Connector;
use super::checks::Check;
use super::config::{ConfigError, Loaded, Settings};
use super::resolver::Resolver;

/// How long the agent's start waits for first results. Slower checks publish when they pass.
const MAX_START_DELAY: Duration = Duration::from_secs(1);

/// A check whose files have been read.
#[derive(Clone, PartialEq)]
pub(super) struct Prepared {
    pub(super) check: Check,
    tls: Option<Connector>,
}

impl Prepared {
    pub(super) fn all(loaded: &Loaded) -> Result<Vec<Prepared>, ConfigError> {
        let prepare = |check: &Check| {
            let tls = check.https().map(Connector::new).transpose().map_err(|advice| ConfigError::Value {
                subject: loaded.subject_of_key("checks", &check.key),
                value: "not valid".to_owned(),
                advice: format!("in the check {:?}, {advice}", check.key),
            })?;
            Ok(Prepared { check: check.clone(), tls })
        };
        loaded.settings.checks.iter().map(prepare).collect()
    }
}

/// All checks of an agent.
pub(super) struct Monitor {
    entries: Mutex<BTreeMap<String, Entry>>,
    /// Empty until the node has started, since the first probes run before that.
    cluster: Arc<OnceLock<Cluster>>,
    registrations: OnceLock<Arc<Registrations>>,
    resolver: Arc<Resolver>,
    host_ip: HostIp,
    started: Instant,
    new_result: Notify,
}

struct Entry {
    prepared: Prepared,
    task: AbortHandle,
    added: Instant,
    schedule: Schedule,
    health: Health,
    log: StatusLog,
    /// The registry's round in which `task` began.
    round: u64,
    /// What hindered the last probe, and since when probes have been hindered.
    impairment: Option<(Impairment, Instant)>,
}

impl Monitor {
    /// Starts to probe.
    pub(super) fn start(settings: &Settings, checks: &[Prepared], resolver: Arc<Resolver>) -> Arc<Monitor> {
        let cluster = Arc::default();
        let monitor = Arc::new(Monitor {
            entries: Mutex::default(),
            host_ip: HostIp::new(settings, Arc::clone(&cluster), Arc::clone(&resolver)),
            cluster,
            resolver,
            registrations: OnceLock::new(),
            started: Instant::now(),
            new_result: Notify::new(),
        });
        monitor.adopt(&mut monitor.entries(), checks);
        monitor
    }

    /// Waits briefly for the checks, and returns the key-values with which the node should join. Members then never
    /// see a restarted agent without its healthy services.
    pub(super) async fn first_results(&self) -> Vec<(String, String)> {
        let all_settled = async {
            while !self.entries().values().all(|entry| entry.health.is_settled()) {
                self.new_result.notified().await;
            }
        };
        let _ = timeout(MAX_START_DELAY, all_settled).await;

        self.entries().values().filter_map(Entry::key_value).collect()
    }

    /// Publishes results from now on, beginning with those that came while it started.
    pub(super) fn attach(&self, cluster: &Cluster, registrations: &Arc<Registrations>) {
        let mut entries = self.entries();
        self.cluster.get_or_init(|| cluster.clone());
        self.registrations.get_or_init(|| Arc::clone(registrations));
        for (key, entry) in entries.iter_mut() {
            if *entry.health.status() == Status::Unknown {
                warn!(key, "the agent has started without this check's result, and publishes the key once it passes");
            }
            if let Err(impairment) = entry.publish(registrations) {
                entry.set_impairment(Some(impairment));
            }
        }
    }

    /// Replaces the checks if `write` succeeds, which must delete the keys of those that go. No check publishes in
    /// between.
    pub(super) fn replace(
        self: &Arc<Self>,
        checks: &[Prepared],
        write: impl FnOnce() -> Result<(), WriteError>,
    ) -> Result<(), WriteError> {
        let mut entries = self.entries();
        write()?;
        self.adopt(&mut entries, checks);
        Ok(())
    }

    /// Probes again at once whenever the registry begins a new round for a check, which it does when a drain ends.
    pub(super) async fn follow_rounds(self: Arc<Self>, registrations: Arc<Registrations>) {
        loop {
            let next_round = registrations.next_round();
            for (key, entry) in self.entries().iter_mut() {
                let round = registrations.round(key);
                if std::mem::replace(&mut entry.round, round) == round {
                    continue;
                }
                entry.log = StatusLog::starting(Instant::now());
                entry.task.abort();
                entry.task = tokio::spawn(Arc::clone(&self).run(entry.prepared.clone())).abort_handle();
                if matches!(entry.health.status(), Status::Passing(_)) {
                    (entry.health, entry.added) = (Health::new(None), Instant::now());
                }
            }
            next_round.await;
        }
    }

    /// Returns the checks that run.
    pub(super) fn checks(&self) -> Vec<Prepared> {
        self.entries().values().map(|entry| entry.prepared.clone()).collect()
    }

    fn adopt(self: &Arc<Self>, entries: &mut BTreeMap<String, Entry>, checks: &[Prepared]) {
        let mut previous = std::mem::take(entries);
        let schedules = Schedule::spread(self.started, &Vec::from_iter(checks.iter().map(|prepared| &prepared.check)));

        for (prepared, schedule) in checks.iter().zip(schedules) {
            let key = &prepared.check.key;
            let entry = match previous.remove(key) {
                Some(entry) if entry.prepared == *prepared => Entry { schedule, ..entry },
                old => {
                    let registrations = self.registrations.get();
                    let (round, health, log) = match old.inspect(|old| old.task.abort()) {
                        // Earlier results still count if the service is asked the same question.
                        Some(old) if old.prepared.check.probe == prepared.check.probe => {
                            (old.round, old.health, old.log)
                        }
                        _ => (
                            registrations.map_or(0, |it| it.round(key)),
                            Health::new(registrations.and_then(|it| it.get(key))),
                            StatusLog::starting(Instant::now()),
                        ),
                    };
                    let task = tokio::spawn(Arc::clone(self).run(prepared.clone())).abort_handle();
                    Entry {
                        prepared: prepared.clone(),
                        task,
                        added: Instant::now(),
                        schedule,
                        health,
                        log,
                        round,
                        impairment: None,
                    }
                }
            };
            entries.insert(key.clone(), entry);
        }

        previous.values().for_each(|removed| removed.task.abort());
    }

    async fn run(self: Arc<Self>, prepared: Prepared) {
        let host_ip = prepared.check.needs_host_ip().then(|| self.host_ip.subscribe());
        let mut prober = Prober::new(&prepared, &self.resolver, host_ip);
        loop {
            let is_down = self.entries().get(&prepared.check.key).is_some_and(|entry| entry.health.is_down());
            let began = Instant::now();
            let report = prober.probe(is_down).await;
            let Some(next) = self.record(&prepared.check.key, began, report) else { return };
            tokio::select! {
                () = sleep_until(next) => {}
                () = prober.host_moved() => {}
            }
        }
    }

    /// Acts on a probe. Returns when to make the next, or `None` if the calling task's check is gone.
    fn record(&self, key: &str, began: Instant, report: Report) -> Option<Instant> {
        let now = Instant::now();
        let mut entries = self.entries();
        let entry = entries.get_mut(key).filter(|entry| entry.task.id() == tokio::task::id())?;

        entry.health.record(&entry.prepared.check, report.outcome, now);
        entry.log.note(key, entry.health.status(), entry.round, self.registrations.get().map(Arc::as_ref), now);

        // An unchanged result causes no gossip, and one that was over a limit gets another try.
        let unpublished = self.registrations.get().and_then(|keys| entry.publish(keys).err());
        entry.set_impairment(unpublished.or(report.impairment));
        self.new_result.notify_one();

        Some(entry.schedule.next(began, now, entry.health.retry_after(now)))
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entry {
    /// Returns the key-value that publishes the current status.
    fn key_value(&self) -> Option<(String, String)> {
        let check = &self.prepared.check;
        match self.health.status() {
            Status::Unknown => None,
            Status::Passing(value) => Some((check.key.clone(), value.clone())),
            Status::Failing(reason) => Some((check.failing_key(), reason.clone())),
        }
    }

    fn publish(&self, registrations: &Registrations) -> Result<(), Impairment> {
        let check = &self.prepared.check;
        let (result, outdated) = match self.health.status() {
            Status::Unknown => return Ok(()),
            Status::Passing(value) => (Ok(&**value), check.failing_key()),
            Status::Failing(reason) => (Err(&**reason), check.key.clone()),
        };

        match registrations.handle(&[Input::Probe { key: &check.key, round: self.round, result }]) {
            Ok(_) | Err(WriteError::Stopped) => Ok(()),
            Err(error) => {
                // Withdraw a failing service even if there is no room for the reason.
                let _ = registrations.delete(&outdated);
                let reason = match result {
                    Ok(_) => format!("its result cannot be published: {error}"),
                    Err(failure) => format!("it fails ({failure}), and that result cannot be published: {error}"),
                };
                Err(Impairment::new(Cause::Limits, reason))
            }
        }
    }

    fn set_impairment(&mut self, impairment: Option<Impairment>) {
        let key = &self.prepared.check.key;
        self.impairment = match (self.impairment.take(), impairment) {
            (Some((old, since)), Some(new)) if old.cause == new.cause => Some((new, since)),
            (_, Some(new)) => {
                warn!(key, reason = new.reason, "the check is impaired; {}", new.cause.advice());
                Some((new, Instant::now()))
            }
            (Some(_), None) => {
                info!(key, "the check is no longer impaired");
                None
            }
            (None, None) => None,
        };
    }
}
