//! The values of all settings of a node.

use std::path::PathBuf;

use tidings_core::{Address, Config, NodeId};

use super::NodeSettings;
use super::table::NODE_SETTINGS;
use crate::builder::advertise::Advertise;
use crate::builder::options::Options;

/// A value for each of [`NODE_SETTINGS`], by default the library's.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the table describes the fields")]
pub struct Values {
    /// Empty if unset.
    pub name: String,
    pub listen: Address,
    pub advertise: Option<Advertise>,
    /// Kept as text, because their default port, the node's own, may not be known yet.
    pub seeds: Vec<String>,
    pub preset: Preset,
    pub key_file: Option<PathBuf>,
    pub key_values: Vec<(String, String)>,
    pub has_shared_map: bool,
    pub tls: TlsValues,
    pub options: Options,
    /// Its `node_id` and `seeds` are ignored.
    pub protocol: Config,
}

/// The section `tls`, except for its `name`.
#[derive(Clone, Debug, Default)]
#[expect(missing_docs, reason = "the table describes the fields")]
pub struct TlsValues {
    pub certificates: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub authorities: Option<PathBuf>,
    pub default_server_name: Option<String>,
    pub server_auth_only: bool,
    pub is_watched: bool,
}

impl Default for Values {
    fn default() -> Values {
        let listen = Address::new("127.0.0.1", 0);
        Values {
            name: String::new(),
            advertise: None,
            seeds: Vec::new(),
            preset: Preset::Lan,
            key_file: None,
            key_values: Vec::new(),
            has_shared_map: false,
            tls: TlsValues::default(),
            options: Options::default(),
            protocol: Config::new(NodeId::new("", 0, listen.clone())),
            listen,
        }
    }
}

impl Values {
    /// Returns the settings in which those of these values are set whose names pass `is_set`.
    pub fn to_settings(&self, is_set: impl Fn(&str) -> bool) -> NodeSettings {
        let given = NODE_SETTINGS.iter().map(|row| row.name).filter(|name| is_set(name)).collect();
        NodeSettings { values: Box::new(self.clone()), given }
    }
}

/// The setting `preset`, which supplies the defaults of all timing settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    /// [`Config::local`].
    Local,
    /// [`Config::lan`].
    Lan,
    /// [`Config::wan`].
    Wan,
}

impl Preset {
    /// Returns `config` with this preset's timing.
    #[must_use]
    pub fn of(self, config: Config) -> Config {
        match self {
            Preset::Local => config.local(),
            Preset::Lan => config.lan(),
            Preset::Wan => config.wan(),
        }
    }
}

impl std::fmt::Display for Preset {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            Preset::Local => "local",
            Preset::Lan => "lan",
            Preset::Wan => "wan",
        })
    }
}
