//! Starts a node from the agent's settings.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidings_services::internal::keys::{check_instance, classify};
use tidings_services::internal::registry::{self, Input, Registrations, Registry, Source};
#[cfg(not(all(feature = "key", feature = "tls")))]
use tidings_tokio::internal::shown_path;
use tidings_tokio::internal::{check_addresses, withhold_shared_map};
use tidings_tokio::{Builder, Cluster, Lifetime, StartError};

use super::config::{ConfigError, Loaded, Settings};
use super::data_dir::DataDir;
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

/// Refuses a node that would gossip unencrypted without being told to, before the agent opens any socket.
pub(super) async fn check_plaintext(loaded: &Loaded) -> Result<(), AgentError> {
    check_addresses(protected(loaded)?).await.map_err(|error| refusal(loaded, error))
}

/// Opens the data directory, if there is one. Validates the settings first, so that invalid ones neither claim a
/// directory nor go unnoticed until a check passes.
pub(super) fn prepare(loaded: &Loaded) -> Result<Option<DataDir>, AgentError> {
    let settings = &loaded.settings;
    if settings.has_data_dir() || !settings.checks.is_empty() {
        check(loaded)?;
    } else {
        check_instances(loaded, &[])?;
    }
    settings.has_data_dir().then(|| DataDir::open(settings).map_err(AgentError::DataDir)).transpose()
}

/// Starts the node. It has its stored keys and the results of its checks before it dials anybody.
pub(super) async fn start(
    loaded: &Loaded,
    data_dir: Option<&DataDir>,
    check_results: Vec<(String, String)>,
) -> Result<(Cluster, Arc<Registrations>), AgentError> {
    let mut builder = protected(loaded)?;
    if let Some(data_dir) = &data_dir {
        builder = builder.remember_members(data_dir.members_file());
        let is_lost = data_dir.map_store().is_some_and(|store| store.starts_without_keys());
        builder = withhold_shared_map(builder, data_dir.withhold_rule(), is_lost);
    }
    if let Some(store) = data_dir.and_then(DataDir::map_store) {
        builder = builder.restore_shared_map(store.entries().await);
    }

    let (registry, key_values) =
        first_keys(loaded, &check_results, &data_dir.map(DataDir::restore).unwrap_or_default());
    let cluster = builder.key_values(key_values).start().await.map_err(|error| match error {
        // The key-values of the settings have passed in `prepare`.
        StartError::KeyValue { source, .. } if data_dir.is_some() => {
            ConfigError::Part { subject: "the keys in data_dir exceed the current limits".to_owned(), source }.into()
        }
        error => refusal(loaded, error),
    })?;
    let registrations = Registrations::new(&cluster, registry);
    if let Some(data_dir) = data_dir {
        data_dir.resume(&registrations);
    }
    Ok((cluster, registrations))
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

    let Settings { key_values, checks, .. } = &loaded.settings;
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
        all.iter().all(is_written) || protected(loaded).is_ok_and(|it| it.key_values(all.to_vec()).check().is_ok())
    })
}

/// Runs the startup validation without opening a socket or the data directory.
pub(super) fn check(loaded: &Loaded) -> Result<(), AgentError> {
    check_instances(loaded, &[])?;
    let Settings { key_values, checks, .. } = &loaded.settings;
    let checked = checks.iter().map(|check| (check.key.clone(), check.value.clone()));
    let builder = protected(loaded)?.key_values(key_values.iter().cloned().chain(checked));
    builder.check().map_err(|error| refusal(loaded, error))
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

fn protected(loaded: &Loaded) -> Result<Builder, ConfigError> {
    with_key(with_tls(builder(&loaded.settings), loaded)?, loaded)
}

fn builder(settings: &Settings) -> Builder {
    let protocol = settings.protocol.clone();
    let mut builder = Cluster::builder(&settings.name)
        // This comes first, because it replaces what earlier calls have set.
        .config(move |config| {
            let seeds = std::mem::take(&mut config.seeds);
            *config = protocol;
            config.seeds = seeds;
        })
        .listen(&settings.listen)
        .seeds(&settings.seeds)
        .dial_from_listen(settings.dials_from_listen)
        .transport(settings.transport)
        .max_datagram_bytes(settings.max_datagram_bytes)
        .detect_refusals(settings.detects_refusals)
        .reuse_connections(settings.reuses_connections)
        .resolve_interval(settings.resolve_interval)
        .leave_timeout(settings.leave_timeout)
        .shutdown_timeout(settings.shutdown_timeout)
        .event_buffer(settings.event_buffer)
        .replication_interval(settings.replication_interval)
        .transfer_rate(settings.transfer_rate as u64)
        .fetch_ended_within(settings.fetch_ended_within)
        .shared_map(settings.has_shared_keys);
    builder = plaintext::configure(builder, settings);
    if let Some(advertise) = &settings.advertise {
        builder = builder.advertise(advertise.to_string());
    }
    if let Some(generation) = settings.generation {
        builder = builder.generation(generation);
    }
    match &settings.tls.name {
        Some(name) => builder.tls_name(name),
        None => builder,
    }
}

#[cfg(feature = "tls")]
fn with_tls(builder: Builder, loaded: &Loaded) -> Result<Builder, ConfigError> {
    let tls = &loaded.settings.tls;
    let files = [("tls.certificates", &tls.certificates), ("tls.key", &tls.key), ("tls.authorities", &tls.authorities)];
    let [Some(certificates), Some(key), Some(authorities)] = files.map(|(_, file)| file.clone()) else {
        // TLS is off if no file is set. An incomplete set is an error.
        let missing =
            files.iter().find(|(_, file)| file.is_none()).filter(|_| files.iter().any(|(_, file)| file.is_some()));
        return match missing {
            Some((name, _)) => Err(ConfigError::Missing {
                name,
                advice: "TLS requires a PEM file for each of tls.certificates, tls.key and tls.authorities".to_string(),
            }),
            None => Ok(builder),
        };
    };
    let mut files = tidings_tokio::Tls::from_pem_files(certificates, key, authorities).watch(tls.is_watched);
    if let Some(name) = &tls.default_server_name {
        files = files.default_server_name(name);
    }
    if tls.server_auth_only {
        files = files.server_auth_only();
    }
    Ok(builder.tls(files).allow_world_readable_key(loaded.settings.allows_world_readable_key))
}

#[cfg(not(feature = "tls"))]
fn with_tls(builder: Builder, loaded: &Loaded) -> Result<Builder, ConfigError> {
    let tls = &loaded.settings.tls;
    let files = [("tls.certificates", &tls.certificates), ("tls.key", &tls.key), ("tls.authorities", &tls.authorities)];
    match files.iter().find_map(|(name, file)| Some((*name, file.as_ref()?))) {
        Some((name, file)) => {
            let advice = "this program was built without TLS; build it with the feature tls";
            Err(loaded.wrong(name, shown_path(file), advice.to_string()))
        }
        None => Ok(builder),
    }
}

#[cfg(feature = "key")]
fn with_key(builder: Builder, loaded: &Loaded) -> Result<Builder, ConfigError> {
    Ok(match &loaded.settings.key_file {
        Some(file) => builder.key_file(file).allow_world_readable_key(loaded.settings.allows_world_readable_key),
        None => builder,
    })
}

#[cfg(not(feature = "key"))]
fn with_key(builder: Builder, loaded: &Loaded) -> Result<Builder, ConfigError> {
    match &loaded.settings.key_file {
        Some(file) => {
            let advice = "this program was built without support for encryption keys; build it with the feature key";
            Err(loaded.wrong("key_file", shown_path(file), advice.to_string()))
        }
        None => Ok(builder),
    }
}

/// Converts a startup error, naming an invalid setting by the flag, variable or file entry that supplied it.
fn refusal(loaded: &Loaded, error: StartError) -> AgentError {
    let wrong = |name, value, allowed| loaded.wrong(name, value, format!("allowed: {allowed}")).into();
    match error {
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
