//! Starts a node from the agent's settings.

use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::sync::Arc;

use tidings_services::internal::keys::{check_instance, classify};
use tidings_services::internal::registry::{self, Input, Registrations, Registry, Source};
use tidings_tokio::internal::{Unstarted, called_by, check_addresses, check_quietly};
use tidings_tokio::{Builder, Cluster, Lifetime, StartError};
use tokio::task::spawn_blocking;

use super::config::{ConfigError, Loaded, Settings};
use super::data_dir::{DataDir, OpenError, Opened};
use super::writer::{Publisher, Writer};
use super::{AgentError, plaintext};

/// The last write of a key in the data directory.
#[derive(Debug, PartialEq)]
#[cfg_attr(not(feature = "data-dir"), expect(dead_code, reason = "nothing is stored"))]
pub(super) enum Stored {
    Value(String),
    Deleted,
    /// The key registered an instance, whose lease has ended.
    Lapsed,
}

/// Validates the settings before the agent opens any socket or claims a directory. Also refuses a node whose host names
/// would take it off loopback unencrypted.
pub(super) async fn check_first(loaded: &Loaded) -> Result<(), AgentError> {
    check(&without_pipes(loaded))?;
    if loaded.settings.has_credentials() {
        return Ok(());
    }
    check_addresses(builder(&loaded.settings)).await.map_err(|error| refusal(loaded, error))
}

/// Opens the data directory, if there is one.
pub(super) async fn prepare(loaded: &Loaded) -> Result<Option<Opened>, AgentError> {
    on_disk(&loaded.settings, |settings| settings.has_data_dir().then(|| Opened::open(settings))).await
}

/// Does `work` on another thread, so that a signal stops the agent even if the disk hangs.
async fn on_disk<T: Send + 'static>(
    settings: &Settings,
    work: impl FnOnce(&Settings) -> Option<Result<T, OpenError>> + Send + 'static,
) -> Result<Option<T>, AgentError> {
    let settings = settings.clone();
    let done = spawn_blocking(move || work(&settings)).await.unwrap_or_else(|error| resume_unwind(error.into_panic()));
    done.transpose().map_err(AgentError::DataDir)
}

/// Starts the node. It has its stored keys and the results of its checks before it dials anybody.
pub(super) async fn start(
    loaded: &Loaded,
    data_dir: Option<Opened>,
    check_results: Vec<(String, String)>,
) -> Result<Writer, AgentError> {
    let settings = &loaded.settings;
    let node = Unstarted::bind(builder(settings)).await.map_err(|error| refusal(loaded, error))?;
    let identity = node.identity();
    let data_dir = on_disk(settings, |settings| data_dir.map(|it| it.load(settings, identity))).await?;

    let stored = data_dir.as_ref().map(|it| it.own_keys()).unwrap_or_default();
    let (registry, key_values) = first_keys(loaded, &check_results, &stored);
    let restore = |builder| data_dir.iter().fold(builder, |builder, it| it.restore(builder)).key_values(key_values);
    let cluster = node.start(restore).await.map_err(|error| match error {
        // The key-values of the settings have passed in `check_first`.
        StartError::KeyValue { source, .. } if data_dir.is_some() => {
            ConfigError::Part { subject: "the keys in data_dir exceed the current limits".to_owned(), source }.into()
        }
        error => refusal(loaded, error),
    })?;
    let registrations = Registrations::new(&cluster, registry);
    let publisher = Publisher::new(cluster, registrations, settings);
    let data_dir =
        data_dir.map(|it| DataDir::start(it, Arc::clone(&publisher))).transpose().map_err(AgentError::Thread)?;
    Ok(Writer { publisher, data_dir })
}

/// Returns the registry and the key-values with which the node starts. Stored writes override the settings.
fn first_keys(
    loaded: &Loaded,
    results: &[(String, String)],
    stored: &[(String, Stored)],
) -> (Registry, Vec<(String, String)>) {
    fn set<'a>(source: Source, key: &'a str, value: &'a str) -> Input<'a> {
        Input::Write(source, (key, Some((value, Lifetime::Forever))))
    }

    let (key_values, checks) = (&loaded.settings.node.key_values, &loaded.settings.checks);
    let checked = Vec::from_iter(checks.iter().map(|check| check.key.clone()));
    let mut inputs = vec![Input::Checks(&checked)];
    inputs.extend(key_values.iter().map(|(key, value)| set(Source::Settings, key, value)));
    inputs.extend(results.iter().map(|(key, value)| set(Source::Check, key, value)));
    for (key, stored) in stored {
        inputs.push(match stored {
            Stored::Value(value) => set(Source::Command, key, value),
            Stored::Deleted | Stored::Lapsed => Input::Write(Source::Command, (key, None)),
        });
        inputs.extend((*stored == Stored::Lapsed).then_some(Input::Lapsed(key)));
    }

    // Without derived keys, the start itself is the only check that is needed.
    let mut written = BTreeSet::from_iter(key_values.iter().chain(results).map(|(key, value)| (key, value)));
    for (key, stored) in stored {
        if let Stored::Value(value) = stored {
            written.insert((key, value));
        }
    }
    let is_written = |(key, value): &(String, String)| written.contains(&(key, value));
    Registry::start(&inputs, |all| {
        all.iter().all(is_written)
            || check_quietly(builder(&without_pipes(loaded).settings).key_values(all.to_vec())).is_ok()
    })
}

/// The check that the start, a reload and `--print-config` share. It opens neither a socket nor the data directory.
/// Returns the warnings that a start would log itself, or turn into errors on this host.
pub(super) fn check(loaded: &Loaded) -> Result<Vec<String>, AgentError> {
    check_instances(loaded, &[])?;
    let Settings { node, checks, .. } = &loaded.settings;
    let checked = checks.iter().map(|check| (check.key.clone(), check.value.clone()));
    let warnings = check_quietly(builder(&loaded.settings).key_values(node.key_values.iter().cloned().chain(checked)));
    Ok(warnings.map_err(|error| refusal(loaded, error))?.into_iter().chain(loaded.foreign_addresses()).collect())
}

/// Validates the instances in the settings, beside those of the keys `others`.
pub(super) fn check_instances(loaded: &Loaded, others: &[String]) -> Result<(), ConfigError> {
    let ids = registry::ids(loaded.keys().map(|(_, key, _)| key).chain(others));

    for (setting, key, value) in loaded.keys() {
        let refuse = |advice| {
            let subject = format!("{}: the key {key:?}", loaded.subject_of_key(setting, key));
            ConfigError::Value { subject, value: "not valid".to_owned(), advice }
        };
        check_instance(key, value).map_err(refuse)?;
        if let Some((service, ids)) = classify(key).and_then(|(service, _)| ids.get_key_value(&service)) {
            registry::check_count(service, ids.len()).map_err(refuse)?;
        }
    }
    Ok(())
}

/// Returns a builder with all of the node's settings but its key-values.
fn builder(settings: &Settings) -> Builder {
    let node = settings.node.to_settings(|name| match name {
        "cluster_id" => settings.has_cluster_id,
        name => name != "key_values",
    });
    called_by(Cluster::builder(&settings.node.name), &plaintext::AGENT).settings(node)
}

/// Leaves out a key or certificates that come through a pipe. That can be read only once, which the start has to do.
fn without_pipes(loaded: &Loaded) -> Loaded {
    let mut rest = loaded.clone();
    for (name, path) in loaded.named_files() {
        let is_pipe = path.metadata().is_ok_and(|it| !it.is_file() && !it.is_dir());
        if is_pipe && (name == "key_file" || name.starts_with("tls.")) {
            rest.settings.excuse_credentials();
            rest.settings.skip_file(name);
        }
    }
    rest
}

/// Converts a startup error, naming an invalid setting by the flag, variable or file entry that supplied it.
fn refusal(loaded: &Loaded, error: StartError) -> AgentError {
    let wrong = |name, value, allowed| loaded.wrong(name, value, format!("allowed: {allowed}")).into();
    match error {
        StartError::Config(error) if error.value == "not set" => {
            ConfigError::Missing { name: error.field, advice: format!("name {}", error.allowed) }.into()
        }
        StartError::Config(error) => wrong(setting(error.field), error.value, error.allowed),
        StartError::Setting { field, value, allowed } => wrong(setting(field), value, allowed.to_string()),
        StartError::Address { field: "seed", source } => {
            let advice = "write host:port; a seed without a port uses this node's port, but that is 0 in listen";
            loaded.wrong("seeds", format!("{:?}", source.text()), advice.to_string()).into()
        }
        StartError::KeyValue { key, source } => {
            let is_checked = loaded.settings.checks.iter().any(|check| check.writes(&key));
            ConfigError::Part {
                subject: loaded.subject_of_key(if is_checked { "checks" } else { "key_values" }, &key),
                source,
            }
            .into()
        }
        error => AgentError::Start(Box::new(error)),
    }
}

/// Maps a field of the core's `Config`, or an option of the builder, to the name of the agent's setting.
fn setting(field: &'static str) -> &'static str {
    match field {
        "node_id.name" => "name",
        "node_id.tls_name" => "tls.name",
        "node_id.gossip_advertise_addr.host" | "node_id.gossip_advertise_addr.port" => "advertise",
        "seeds.host" | "seeds.port" => "seeds",
        "exchange_timeouts.connect" => "connect_timeout",
        "exchange_timeouts.packet" => "packet_timeout",
        "exchange_timeouts.total" => "exchange_timeout",
        "shared_map" => "shared",
        field => field,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn agent_has_the_config_of_a_plain_node_apart_from_its_stated_defaults() {
        let mut settings = Settings::default();
        settings.node.name = "one".to_owned();
        settings.excuse_credentials();
        let agent = builder(&settings).listen("127.0.0.1:0").start().await.unwrap();

        let plain = Cluster::builder("one").allow_plaintext(true).cluster_id("default-cluster");
        let mut expected = plain.start().await.unwrap().config();
        expected.node_id = agent.id();
        expected.fetch_ended_within = std::time::Duration::from_hours(1);
        assert_eq!(agent.config(), expected);
    }
}
