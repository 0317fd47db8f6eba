//! Applies [`NodeSettings`] to a builder.

use std::mem;

use tidings_core::{Config, ConfigError};

use super::NodeSettings;
use super::values::Values;
use crate::builder::Builder;
use crate::runtime::Runtime;

impl<R: Runtime> Builder<R> {
    /// Returns a builder for a node that takes its name from the `settings`, and applies them as
    /// [`settings`](Builder::settings) does. If they have no `name`, the node does not start.
    pub fn from_settings(settings: NodeSettings) -> Self {
        let mut builder = Builder::new(String::new());
        if !settings.has("name") {
            let allowed = "a name that is unique in the cluster, as name in the settings or in TIDINGS_NAME";
            builder.mistake = Some(ConfigError::new("name", "not set", allowed).into());
        }
        builder.settings(settings)
    }

    /// Applies those of the `settings` that are set, as if you had called their methods here. Default: none.
    ///
    /// - `name` replaces the name given to [`Cluster::builder`](crate::Cluster::builder).
    /// - `seeds` and `key_values` are added to the builder's.
    /// - `preset` applies first, so the other timing settings override it.
    /// - If the builder already has another [`cluster_id`](Builder::cluster_id), the node does not start.
    pub fn settings(mut self, mut settings: NodeSettings) -> Self {
        let mut given = Values { options: self.options, ..Values::default() };
        settings.copy_into(&mut given);
        self.options = given.options.clone();

        if settings.has("name") {
            self.name = mem::take(&mut given.name);
        }
        if settings.has("listen") {
            self = self.listen(&given.listen);
        }
        if let Some(advertise) = &given.advertise {
            self = self.advertise(advertise.to_string());
        }
        if settings.has("shared") {
            self = self.shared_map(given.has_shared_map);
        }
        self = self.seeds(&given.seeds).key_values(mem::take(&mut given.key_values));

        let encryption = self.take_key_file(&given).and_then(|()| self.take_tls(&given, &settings));
        if let Err(error) = encryption {
            self.mistake.get_or_insert(error.into());
        }

        let cluster_id = settings.has("cluster_id").then_some(given.protocol.cluster_id);
        self = self.config(move |config| settings.change(config));
        self.cluster_id = cluster_id.or(self.cluster_id);
        self
    }

    fn take_key_file(&mut self, given: &Values) -> Result<(), ConfigError> {
        let Some(file) = &given.key_file else { return Ok(()) };
        cfg_select! {
            feature = "key" => {
                self.keys = Some(crate::encryption::key::KeySource::File(file.clone()));
                Ok(())
            }
            _ => Err(needs_feature("key_file", file, "key")),
        }
    }

    #[cfg(feature = "tls-no-provider")]
    fn take_tls(&mut self, given: &Values, settings: &NodeSettings) -> Result<(), ConfigError> {
        let tls = match files(given) {
            [(_, Some(certificates)), (_, Some(key)), (_, Some(authorities))] => {
                Some(crate::encryption::tls::Tls::from_pem_files(certificates, key, authorities))
            }
            [(_, None), (_, None), (_, None)] => self.tls.take(),
            [(name, None), ..] | [_, (name, None), _] | [.., (name, None)] => {
                let allowed = "a PEM file, since TLS needs each of tls.certificates, tls.key and tls.authorities";
                return Err(ConfigError::new(name, "not set", allowed));
            }
        };
        let Some(mut tls) = tls else { return Ok(()) };

        if settings.has("tls.watch") {
            tls = tls.watch(given.tls.is_watched);
        }
        if let Some(name) = &given.tls.default_server_name {
            tls = tls.default_server_name(name);
        }
        if settings.has("tls.server_auth_only") {
            tls.server_auth_only = given.tls.server_auth_only;
        }
        self.tls = Some(tls);
        Ok(())
    }

    #[cfg(not(feature = "tls-no-provider"))]
    fn take_tls(&mut self, given: &Values, _: &NodeSettings) -> Result<(), ConfigError> {
        let first = files(given).into_iter().find_map(|(name, file)| Some((name, file?)));
        first.map_or(Ok(()), |(name, file)| Err(needs_feature(name, file, "tls")))
    }
}

impl NodeSettings {
    fn has(&self, name: &str) -> bool {
        self.given.contains(name)
    }

    fn copy_into(&mut self, target: &mut Values) {
        for row in Vec::from_iter(self.given()) {
            row.field.copy(&mut self.values, target);
        }
    }

    /// Applies the settings of the protocol.
    fn change(&mut self, config: &mut Config) {
        let protocol = if self.has("preset") { self.values.preset.of(config.clone()) } else { config.clone() };
        let mut target = Values { protocol, ..Values::default() };
        self.copy_into(&mut target);
        *config = target.protocol;
    }
}

fn files(Values { tls, .. }: &Values) -> [(&'static str, Option<&std::path::Path>); 3] {
    [("tls.certificates", &tls.certificates), ("tls.key", &tls.key), ("tls.authorities", &tls.authorities)]
        .map(|(name, file)| (name, file.as_deref()))
}

/// Ignoring such a setting would leave the node unprotected.
#[cfg(not(all(feature = "key", feature = "tls-no-provider")))]
fn needs_feature(name: &'static str, file: &std::path::Path, feature: &str) -> ConfigError {
    let allowed = format!("only in a program that is built with the feature {feature}");
    ConfigError::new(name, crate::text::shown_path(file), allowed)
}
