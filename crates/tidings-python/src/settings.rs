//! Parses settings from a Python dictionary, with times in seconds.

use std::mem;
use std::path::PathBuf;
use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::PyDict;
use pythonize::{Depythonizer, depythonize, pythonize};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tidings_tokio::internal::settings::{Field, Row, Value, put};
use tidings_tokio::internal::{Caller, OnLoopback, called_by};
use tidings_tokio::{Config, NodeSettings};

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
    // Its peers may be aiocluster's own nodes.
    on_loopback: OnLoopback::Open,
    key: "TIDINGS_KEY_FILE=cluster.key",
    tls: r#"tls=Tls("node.crt", "node.key", "ca.crt")"#,
    plaintext: "TIDINGS_ALLOW_PLAINTEXT=true",
    // Its `Config` always has an id.
    cluster_id: "",
    place: "The first and the last are environment variables. The second is an argument of Config, whose NodeId then \
            needs a tls_name. Nodes of aiocluster itself cannot use a key.",
    ..Caller::RUST
};

/// The keywords whose setting has another name in [`NodeSettings`].
const RENAMED: [(&str, &str); 3] =
    [("detect_refusals", "detection.refusals"), ("shared_map", "shared"), ("tls_name", "tls.name")];

/// The keywords that do not go through [`NodeSettings`]: it lacks them, or would tidy their text.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Others {
    name: String,
    #[serde(default)]
    key_values: Vec<(String, String)>,
    /// The text of a key file.
    keys: Option<String>,
    /// Whether the caller is `tidings.aiocluster`, whose users write other things.
    #[serde(default)]
    is_aiocluster: bool,
    remember_members: Option<PathBuf>,
    restore_shared_map: Option<Vec<GivenEntry>>,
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
    let (mut node, others) = (NodeSettings::default(), PyDict::new(settings.py()));
    sort(settings, "", &mut node, &others)?;
    let Others { name, key_values, keys, is_aiocluster, remember_members, restore_shared_map } = read(&others)?;

    let protocol = protocol(settings.py(), preset, given)?;
    let cluster_id = given.contains("cluster_id")?.then(|| protocol.cluster_id.clone());
    let builder = Cluster::builder(name).key_values(key_values).config(move |config| {
        let seeds = mem::take(&mut config.seeds);
        *config = protocol;
        config.seeds = seeds;
    });

    let builder = set(builder.settings(node), cluster_id, Builder::cluster_id);
    let builder = set(builder, keys.map(|keys| keys.parse()).transpose().map_err(Error::from)?, Builder::keys);
    let builder = set(builder, remember_members, Builder::remember_members);
    let restored = restore_shared_map.map(|entries| entries.into_iter().map(given_entry).collect());
    let builder = set(builder, restored, Builder::restore_shared_map);
    Ok(called_by(builder, if is_aiocluster { &AIOCLUSTER } else { &PYTHON }))
}

/// Puts each of the `keywords` of a section into `node`, or else into `others`.
fn sort(
    keywords: &Bound<'_, PyDict>,
    section: &str,
    node: &mut NodeSettings,
    others: &Bound<'_, PyDict>,
) -> PyResult<()> {
    for (keyword, value) in keywords {
        let keyword = format!("{section}{keyword}");
        let name = RENAMED.iter().find(|(ours, _)| *ours == keyword).map_or(&*keyword, |(_, name)| name);

        match Row::named(name).filter(|_| !["name", "key_values"].contains(&name)) {
            Some(row) => {
                let value = match (row.field, read(&value)?) {
                    (Field::Time(_), Value::Decimal(seconds)) => Value::Time(duration(&keyword, seconds)?),
                    (Field::Time(_), Value::Integer(seconds)) => Value::Time(duration(&keyword, seconds as f64)?),
                    (_, value) => value,
                };
                put(node, row, &value, &keyword).map_err(Error::setting)?;
            }
            None if name == "tls" => sort(value.cast::<PyDict>()?, "tls.", node, others)?,
            None => others.set_item(keyword, value)?,
        }
    }
    Ok(())
}

/// Validates the settings as a start would, without opening a socket.
#[pyfunction]
pub(crate) fn check(settings: &Bound<'_, PyDict>, preset: &str, protocol: &Bound<'_, PyDict>) -> PyResult<()> {
    let builder = builder(settings, preset, protocol)?;
    Ok(settings.py().detach(|| builder.check()).map_err(Error::from)?)
}

/// Applies `setter` to the builder if `value` is set.
fn set<T>(builder: Builder, value: Option<T>, setter: impl FnOnce(Builder, T) -> Builder) -> Builder {
    match value {
        Some(value) => setter(builder, value),
        None => builder,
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
