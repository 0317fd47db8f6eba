//! `checks` and `key_values`, whose keys add up from all files, the variable and the flag.

use std::collections::BTreeSet;
use std::mem::take;

use super::checks::MAX_CHECKS;
use super::{ConfigError, Loaded, Origin};
use crate::agent::checks::Check;

/// The checks and key-values of the sources so far.
pub(super) struct Earlier(Vec<Check>, Vec<(String, String)>);

impl Loaded {
    /// Removes the keys, so that those of the next source can be told from them.
    pub(super) fn take_keys(&mut self) -> Earlier {
        Earlier(take(&mut self.settings.checks), take(&mut self.settings.node.key_values))
    }

    /// Puts the earlier keys back before those that `origin` has just given. A variable or a flag overrides a key. Two
    /// files must not have the same, since they typically belong to different services.
    pub(super) fn merge_keys(&mut self, earlier: Earlier, origin: &Origin) -> Result<(), ConfigError> {
        let Earlier(mut checks, mut pairs) = earlier;
        let (new_checks, new_pairs) = (&mut self.settings.checks, &mut self.settings.node.key_values);

        let keys = new_checks.iter().map(|check| ("checks", &check.key));
        for (setting, key) in keys.chain(new_pairs.iter().map(|(key, _)| ("key_values", key))) {
            match (self.key_origins.insert((setting, key.clone()), origin.clone()), origin) {
                (None, _) => {}
                (Some(other), Origin::File(_)) => {
                    let subject = format!("{origin}: the key {key:?} in {setting}");
                    let (value, advice) = (format!("also in {other}"), "remove one".to_owned());
                    return Err(ConfigError::Value { subject, value, advice });
                }
                (Some(_), _) if setting == "checks" => checks.retain(|check| check.key != *key),
                (Some(_), _) => pairs.retain(|(other, _)| other != key),
            }
        }

        checks.append(new_checks);
        pairs.append(new_pairs);
        (*new_checks, *new_pairs) = (checks, pairs);
        match self.settings.checks.len() {
            ..=MAX_CHECKS => Ok(()),
            count => {
                let value = format!("{count} checks with those of the other sources");
                Err(self.wrong("checks", value, format!("allowed: up to {MAX_CHECKS} checks")))
            }
        }
    }

    /// Like [`subject`](Loaded::subject), for one key of `checks` or `key_values`.
    pub(crate) fn subject_of_key(&self, setting: &'static str, key: &str) -> String {
        let origin = self.key_origins.get(&(setting, key.to_owned()));
        origin.map_or_else(|| self.subject(setting), |origin| origin.subject(setting))
    }

    /// Names the sources that have keys of `setting`, if any do.
    pub(super) fn sources_of_keys(&self, setting: &str) -> Option<String> {
        let origins = self.key_origins.iter().filter(|((name, _), _)| *name == setting).map(|(_, origin)| origin);
        let origins = Vec::from_iter(BTreeSet::from_iter(origins).into_iter().map(Origin::to_string));
        if origins.is_empty() { None } else { Some(origins.join(", ")) }
    }

    /// Returns the key-values from the variable and the flag, each after its source.
    pub(super) fn pairs_outside_files(&self) -> impl Iterator<Item = (&Origin, &str, &str)> {
        self.settings.node.key_values.iter().filter_map(|(key, value)| {
            match self.key_origins.get(&("key_values", key.clone()))? {
                Origin::File(_) => None,
                origin => Some((origin, &**key, &**value)),
            }
        })
    }
}
