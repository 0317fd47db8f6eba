//! Parses settings from a Python dictionary, with times in seconds.

use std::mem;
use std::path::PathBuf;
use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::PyDict;
use pythonize::{Depythonizer, depythonize, pythonize};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tidings_tokio::internal::{Caller, called_by};
use tidings_tokio::{Address, Config, Tls, Transport};

use crate::error::Error;
use crate::map::{GivenEntry, given_entry};
use crate::{Builder, Cluster};

const PYTHON: Caller = Caller {
    key: r#"key_file="cluster.key""#,
    tls: r#"tls=Tls("node.crt", "node.key", "ca.crt"), tls_name="node1.example""#,
    plaintext: "allow_plaintext=True",
    cluster_id: r#", cluster_id="default-cluster""#,
    place: "These are arguments of Cluster.",
    ..Caller::RUST
};

const AIOCLUSTER: Caller = Caller {
    key: "TIDINGS_KEY_FILE=cluster.key",
    tls: r#"tls=Tls("node.crt", "node.key", "ca.crt")"#,
    plaintext: "TIDINGS_ALLOW_PLAINTEXT=true",
    // Its `Config` always has an id.
    cluster_id: "",
    place: "The first and the last are environment variables. The second is an argument of Config, whose NodeId then \
            needs a tls_name. Nodes of aiocluster itself cannot use a key.",
    ..Caller::RUST
};

/// A node's startup settings, named after the methods of the library's builder.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    name: String,
    generation: Option<u64>,
    listen: Option<Address>,
    advertise: Option<String>,
    dial_from_listen: Option<bool>,
    #[serde(default)]
    seeds: Vec<String>,
    #[serde(default)]
    key_values: Vec<(String, String)>,
    tls_name: Option<String>,
    tls: Option<TlsFiles>,
    key_file: Option<PathBuf>,
    /// The text of a key file.
    keys: Option<String>,
    allow_world_readable_key: Option<bool>,
    allow_plaintext: Option<bool>,
    /// Whether the caller is `tidings.aiocluster`, whose users write other things.
    #[serde(default)]
    is_aiocluster: bool,
    transport: Option<String>,
    max_datagram_bytes: Option<usize>,
    detect_refusals: Option<bool>,
    reuse_connections: Option<bool>,
    replication_interval: Option<f64>,
    transfer_rate: Option<u64>,
    fetch_ended_within: Option<f64>,
    remember_members: Option<PathBuf>,
    resolve_interval: Option<f64>,
    leave_timeout: Option<f64>,
    shutdown_timeout: Option<f64>,
    event_buffer: Option<usize>,
    shared_map: Option<bool>,
    restore_shared_map: Option<Vec<GivenEntry>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TlsFiles {
    certificates: PathBuf,
    key: PathBuf,
    authorities: PathBuf,
    default_server_name: Option<String>,
    server_auth_only: bool,
    watch: bool,
}

/// Deserializes a Python object. Fails with a `SettingError` that names the invalid field.
pub(crate) fn read<T: DeserializeOwned>(given: &Bound<'_, PyAny>) -> PyResult<T> {
    let mut reader = Depythonizer::from_object(given);
    serde_path_to_error::deserialize(&mut reader).map_err(|error| {
        let path = error.path().to_string();
        let reason = error.inner().to_string();
        let reason = reason.strip_prefix("unexpected type: ").unwrap_or(&reason);
        Error::setting(if path == "." { reason.to_owned() } else { format!("{path}: {reason}") }).into()
    })
}

/// Builds the protocol configuration from `preset` and the overrides in `given`.
pub(crate) fn protocol(py: Python<'_>, preset: &str, given: &Bound<'_, PyDict>) -> PyResult<Config> {
    let default: Config = depythonize(&PyDict::new(py))?;
    let preset = match preset {
        "lan" => default.lan(),
        "local" => default.local(),
        "wan" => default.wan(),
        other => {
            return Err(Error::setting(format!("preset is {other:?}; allowed: \"local\", \"lan\", \"wan\"")).into());
        }
    };
    for name in ["node_id", "seeds"] {
        if given.contains(name)? {
            let text =
                format!("protocol has {name:?}, which it cannot set; use the arguments name, advertise and seeds");
            return Err(Error::setting(text).into());
        }
    }
    let all = pythonize(py, &preset)?.cast_into::<PyDict>()?;
    // The placeholder node id would not deserialize.
    all.del_item("node_id")?;
    merge(&all, given)?;
    read(&all)
}

fn merge(into: &Bound<'_, PyDict>, from: &Bound<'_, PyDict>) -> PyResult<()> {
    for (name, value) in from {
        match (into.get_item(&name)?, value.cast::<PyDict>()) {
            (Some(group), Ok(value)) if group.is_instance_of::<PyDict>() => merge(group.cast::<PyDict>()?, value)?,
            _ => into.set_item(name, value)?,
        }
    }
    Ok(())
}

/// Creates a node builder from the Python settings, the preset and the protocol overrides in `given`.
pub(crate) fn builder(settings: &Bound<'_, PyDict>, preset: &str, given: &Bound<'_, PyDict>) -> PyResult<Builder> {
    let (settings, protocol) = (read::<Settings>(settings)?, protocol(settings.py(), preset, given)?);
    let cluster_id = given.contains("cluster_id")?.then(|| protocol.cluster_id.clone());
    Ok(set(settings.builder(protocol)?, cluster_id, Builder::cluster_id))
}

/// Validates the settings as a start would, without opening a socket.
#[pyfunction]
pub(crate) fn check(settings: &Bound<'_, PyDict>, preset: &str, protocol: &Bound<'_, PyDict>) -> PyResult<()> {
    let builder = builder(settings, preset, protocol)?;
    Ok(settings.py().detach(|| builder.check()).map_err(Error::from)?)
}

impl Settings {
    fn builder(self, protocol: Config) -> Result<Builder, Error> {
        let time = |name, seconds: Option<f64>| seconds.map(|seconds| duration(name, seconds)).transpose();
        let builder = Cluster::builder(self.name).seeds(self.seeds).key_values(self.key_values).config(move |config| {
            let seeds = mem::take(&mut config.seeds);
            *config = protocol;
            config.seeds = seeds;
        });
        let builder = set(builder, self.generation, Builder::generation);
        let builder = set(builder, self.shared_map, Builder::shared_map);
        let restored = self.restore_shared_map.map(|entries| entries.into_iter().map(given_entry).collect());
        let builder = set(builder, restored, Builder::restore_shared_map);
        let builder = set(builder, self.listen, Builder::listen);
        let builder = set(builder, self.advertise, Builder::advertise);
        let builder = set(builder, self.tls_name, Builder::tls_name);
        let builder = set(builder, self.tls.map(Tls::from), Builder::tls);
        let builder = set(builder, self.key_file, Builder::key_file);
        let builder = set(builder, self.keys.map(|keys| keys.parse()).transpose()?, Builder::keys);
        let builder = set(builder, self.allow_world_readable_key, Builder::allow_world_readable_key);
        let builder = set(builder, self.allow_plaintext, Builder::allow_plaintext);
        let builder = called_by(builder, if self.is_aiocluster { &AIOCLUSTER } else { &PYTHON });
        let builder = set(builder, self.dial_from_listen, Builder::dial_from_listen);
        let builder = set(builder, self.transport.as_deref().map(transport).transpose()?, Builder::transport);
        let builder = set(builder, self.max_datagram_bytes, Builder::max_datagram_bytes);
        let builder = set(builder, self.detect_refusals, Builder::detect_refusals);
        let builder = set(builder, self.reuse_connections, Builder::reuse_connections);
        let interval = time("replication_interval", self.replication_interval)?;
        let builder = set(builder, interval, Builder::replication_interval);
        let builder = set(builder, self.transfer_rate, Builder::transfer_rate);
        let builder = set(builder, time("fetch_ended_within", self.fetch_ended_within)?, Builder::fetch_ended_within);
        let builder = set(builder, self.remember_members, Builder::remember_members);
        let builder = set(builder, time("resolve_interval", self.resolve_interval)?, Builder::resolve_interval);
        let builder = set(builder, time("leave_timeout", self.leave_timeout)?, Builder::leave_timeout);
        let builder = set(builder, time("shutdown_timeout", self.shutdown_timeout)?, Builder::shutdown_timeout);
        Ok(set(builder, self.event_buffer, Builder::event_buffer))
    }
}

fn transport(name: &str) -> Result<Transport, Error> {
    let found = [Transport::Auto, Transport::Tcp, Transport::Udp].into_iter().find(|each| each.to_string() == name);
    found.ok_or_else(|| Error::setting(format!("transport is {name:?}; allowed: \"auto\", \"tcp\", \"udp\"")))
}

/// Applies `setter` to the builder if `value` is set.
fn set<T>(builder: Builder, value: Option<T>, setter: impl FnOnce(Builder, T) -> Builder) -> Builder {
    match value {
        Some(value) => setter(builder, value),
        None => builder,
    }
}

impl From<TlsFiles> for Tls {
    fn from(files: TlsFiles) -> Tls {
        let mut tls = Tls::from_pem_files(files.certificates, files.key, files.authorities).watch(files.watch);
        if let Some(name) = files.default_server_name {
            tls = tls.default_server_name(name);
        }
        if files.server_auth_only { tls.server_auth_only() } else { tls }
    }
}

/// Converts the setting `name` from seconds to a duration. Infinity becomes `Duration::MAX`.
pub(crate) fn duration(name: &str, seconds: f64) -> Result<Duration, Error> {
    if seconds == f64::INFINITY {
        return Ok(Duration::MAX);
    }
    Duration::try_from_secs_f64(seconds)
        .map_err(|_| Error::setting(format!("{name} is {seconds}; allowed: a number of seconds, 0 or more")))
}
