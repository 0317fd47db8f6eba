//! `tidings reload`: reads the settings again, and applies or only names what has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};
use tidings_http::internal::ReloadRequest;
use tidings_services::internal::registry::{Input, Registrations, Source};
use tidings_tokio::{Cluster, Lifetime};
use tokio::sync::Mutex;
use tracing::{error, info, warn};
use tracing_subscriber::EnvFilter;

use super::config::{AgentArgs, ConfigError, Environment, Loaded, Settings, environment};
use super::log::{self, FilterHandle};
use super::monitor::{Monitor, Prepared};
use super::reload::ReloadFailures;
use super::writer::Writer;
use super::{AgentError, Tokens, reload, start};

/// Where the settings come from, and which are in force.
pub(super) struct Configuration {
    args: AgentArgs,
    environment: Environment,
    in_force: Loaded,
}

/// The parts of the agent that take new settings while it runs.
pub(super) struct Reconfigurer {
    /// Locked for a whole reload, so that they run one at a time.
    pub(super) configuration: Arc<Mutex<Configuration>>,
    pub(super) cluster: Cluster,
    pub(super) monitor: Arc<Monitor>,
    pub(super) registrations: Arc<Registrations>,
    pub(super) writer: Arc<Writer>,
    pub(super) log_filter: FilterHandle,
    pub(super) tokens: Option<Arc<Tokens>>,
    pub(super) failures: Arc<ReloadFailures>,
    pub(super) thread: reload::ReloadThread,
}

/// Valid new settings, and how they differ from those in force.
struct Plan {
    /// What will be in force: the new settings, except for those that need a restart.
    next: Loaded,
    checks: Vec<Prepared>,
    log_filter: EnvFilter,
    changes: Vec<String>,
    needs_restart: BTreeSet<&'static str>,
}

impl Configuration {
    pub(super) fn new(args: &AgentArgs, environment: &Environment, loaded: &Loaded) -> Configuration {
        Configuration { args: args.clone(), environment: environment.clone(), in_force: loaded.clone() }
    }

    /// Reads and validates the settings. Changes nothing.
    fn plan(&self, running: &[Prepared]) -> Result<Plan, AgentError> {
        // Settings with which the next start would fail are refused now, while somebody is watching.
        let read = self.in_force.read_again(&self.args, &self.environment)?;
        read.check(Tokens::load(&read, self.environment.get(environment::TOKEN)?)?.has_full())?;
        start::check(&read)?;
        let checks = Prepared::all(&read)?;
        let log_filter = log::filter_of(&read.settings.log.filter).map_err(AgentError::LogFilter)?;

        let old = &self.in_force.settings;
        let new = &read.settings;
        let mut next = read.clone();
        next.settings = Settings { checks: new.checks.clone(), ..old.clone() };
        next.settings.node.key_values.clone_from(&new.node.key_values);
        next.settings.node.seeds.clone_from(&new.node.seeds);
        next.settings.log.filter.clone_from(&new.log.filter);
        start::check(&next)?;

        let [before, after] = [running, &checks].map(|all| all.iter().map(|it| (&*it.check.key, it)).collect());
        let mut changes: Vec<_> = differing(&before, &after).iter().map(|key| format!("checks.{key}")).collect();
        changes.extend(differing(&pairs(old), &pairs(new)).iter().map(|key| format!("key_values.{key}")));
        let others = old.differences(&next.settings).filter(|name| !["checks", "key_values"].contains(name));
        changes.extend(others.map(str::to_owned));

        let needs_restart = next.settings.differences(new).collect();
        Ok(Plan { next, checks, log_filter, changes, needs_restart })
    }
}

impl Reconfigurer {
    /// Answers `POST /v1/reload`.
    pub(super) async fn reload(self: Arc<Self>, request: ReloadRequest) -> Result<Value, String> {
        let mut configuration = Arc::clone(&self.configuration).lock_owned().await;

        // Reading files blocks. Once begun, this also completes if the caller hangs up.
        let this = Arc::clone(&self);
        let done = self.thread.run(move || match request.settings {
            true => this.reload_all(&mut configuration, request.force),
            false => this.reload_credentials(&configuration, request.force),
        });
        let answer = done.await.map_err(|error| format!("the reload did not complete: {error}"))?;

        self.writer.flush().await;
        answer
    }

    /// Reloads the credentials and the settings, each even if the other fails. Only the log and the notices have the outcome.
    pub(super) async fn reload_what_works(self: Arc<Self>) {
        let mut configuration = Arc::clone(&self.configuration).lock_owned().await;

        let this = Arc::clone(&self);
        let done = self.thread.run(move || {
            let _ = this.failures.credentials.observe(reload::credentials(&this.cluster, false));
            let _ = this.failures.settings.observe(this.reload_settings(&mut configuration));
        });
        if let Err(error) = done.await {
            error!("the reload did not complete: {error}");
        }
        self.writer.flush().await;
    }

    fn plan(&self, configuration: &Configuration) -> Result<Plan, AgentError> {
        let mut plan = configuration.plan(&self.monitor.checks())?;
        if let Some(tokens) = &self.tokens {
            plan.changes.extend(tokens.read_again()?.into_iter().map(str::to_owned));
        }
        Ok(plan)
    }

    fn reload_all(&self, configuration: &mut Configuration, is_forced: bool) -> Result<Value, String> {
        let answer = self.failures.settings.observe(self.reload_settings(configuration))?;
        self.failures
            .credentials
            .observe(reload::credentials(&self.cluster, is_forced))
            .map_err(|cause| format!("the settings were applied, but {cause}"))?;
        Ok(answer)
    }

    fn reload_settings(&self, configuration: &mut Configuration) -> Result<Value, String> {
        let refuse = |error| {
            let cause = describe(error);
            error!("{cause}; the agent keeps its current settings");
            format!("the agent keeps its current settings: {cause}")
        };
        let plan = self.plan(configuration).map_err(refuse)?;
        self.replace_keys(&configuration.in_force.settings, &plan).map_err(refuse)?;
        if let Some(tokens) = &self.tokens {
            tokens.revoke_old();
        }

        let Plan { next, log_filter, changes, needs_restart, .. } = plan;
        let previous = std::mem::replace(&mut configuration.in_force, next).settings;
        let Loaded { settings, doubts, .. } = &configuration.in_force;
        if settings.node.seeds != previous.node.seeds {
            self.cluster
                .set_seeds(&settings.node.seeds)
                .map_err(|error| format!("the seeds were not applied: {error}"))?;
        }
        self.log_filter.reload(log_filter).map_err(|error| format!("log.filter was not applied: {error}"))?;

        info!(applied = ?changes, "the settings were read again");
        doubts.iter().for_each(|doubt| warn!("{doubt}"));
        if !needs_restart.is_empty() {
            warn!(settings = ?needs_restart, "changed settings need a restart");
        }

        Ok(json!({"applied": changes, "needs_restart": needs_restart, "warnings": doubts}))
    }

    /// Applies `checks` and `key_values`, wholly or not at all. The keys set through the API may leave no room for them.
    fn replace_keys(&self, old: &Settings, plan: &Plan) -> Result<(), AgentError> {
        let new = &plan.next.settings;
        let is_checked = |settings: &Settings, key: &str| settings.checks.iter().any(|check| check.key == key);
        for check in new.checks.iter().filter(|check| !is_checked(old, &check.key)) {
            let subject = plan.next.subject_of_key("checks", &check.key);
            let fits = self.cluster.check_set(&check.key, &check.value, Lifetime::Forever);
            fits.map_err(|source| ConfigError::Part { subject, source })?;
        }

        let (before, after) = (pairs(old), pairs(new));
        let mut from_api = self.registrations.keys(None);
        from_api.retain(|key| !before.contains_key(&**key) && !is_checked(old, key));
        start::check_instances(&plan.next, &from_api)?;

        // A key that moves between `key_values` and `checks` is never deleted on the way.
        let checked = old.checks.iter().flat_map(|check| [check.key.clone(), check.failing_key()]);
        let mut removed: Vec<_> = checked.chain(before.keys().map(ToString::to_string)).collect();
        removed.retain(|key| !after.contains_key(&**key) && !new.checks.iter().any(|check| check.writes(key)));

        let mut changes: Vec<_> = removed.iter().map(|key| (&**key, None)).collect();
        for (key, value) in after.iter().filter(|(key, value)| before.get(*key) != Some(value)) {
            changes.push((key, Some((*value, Lifetime::Forever))));
        }

        let checked = Vec::from_iter(new.checks.iter().map(|check| check.key.clone()));
        let writes = changes.iter().map(|change| Input::Write(Source::Settings, *change));
        let inputs = Vec::from_iter(writes.chain([Input::Checks(&checked)]));
        let publish = || self.monitor.replace(&plan.checks, || self.registrations.handle(&inputs).map(drop));
        let refusal = |error: tidings_tokio::WriteError| {
            plan.next.wrong("key_values", "not accepted".to_owned(), error.to_string()).into()
        };
        self.writer.reconfigure(new, publish).map_err(refusal)
    }

    /// Whatever is wrong with the settings, this succeeds if the credentials were reloaded.
    fn reload_credentials(&self, configuration: &Configuration, is_forced: bool) -> Result<Value, String> {
        let has_credentials = self.failures.credentials.observe(reload::credentials(&self.cluster, is_forced))?;

        let mut warnings = Vec::new();
        match self.plan(configuration) {
            Ok(Plan { changes, needs_restart, .. }) => {
                if !changes.is_empty() {
                    warnings.push(format!("not applied without --settings: {}", changes.join(", ")));
                }
                if !needs_restart.is_empty() {
                    warnings
                        .push(format!("not applied without a restart: {}", Vec::from_iter(needs_restart).join(", ")));
                }
            }
            Err(error) => warnings.push(format!("'tidings reload --settings' would fail: {}", describe(error))),
        }

        if !has_credentials {
            let advice = "for its settings, use 'tidings reload --settings' or restart it";
            warnings.insert(0, format!("this agent has neither TLS nor a key file; {advice}"));
            return Err(warnings.join("; "));
        }
        Ok(if warnings.is_empty() { json!({}) } else { json!({"warnings": warnings}) })
    }
}

/// Words an error for an agent that is running, and so has not failed to start.
fn describe(error: AgentError) -> String {
    match error {
        AgentError::Start(cause) => cause.to_string(),
        error => error.to_string(),
    }
}

fn pairs(settings: &Settings) -> BTreeMap<&str, &str> {
    settings.node.key_values.iter().map(|(key, value)| (&**key, &**value)).collect()
}

/// Returns the keys that were added, changed or removed.
fn differing<'a, T: PartialEq>(old: &BTreeMap<&'a str, T>, new: &BTreeMap<&'a str, T>) -> BTreeSet<&'a str> {
    old.keys().chain(new.keys()).copied().filter(|key| old.get(key) != new.get(key)).collect()
}
