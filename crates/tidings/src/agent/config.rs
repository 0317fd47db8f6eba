//! Collects the agent's settings. Flags override the environment, which overrides the file, which overrides the
//! defaults. The keys of `checks` and `key_values` [add up](merge).

mod args;
mod checks;
mod directory;
mod dns;
pub(crate) mod environment;
mod error;
mod field;
mod file;
mod key_values;
mod merge;
mod paths;
mod ports;
mod preset;
mod print;
mod probe;
mod settings;
mod table;

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings_services::internal::keys;
use tidings_tokio::internal::{is_secret_path, settings as node, shown_path};

pub(crate) use self::args::AgentArgs;
pub(crate) use self::dns::DnsSettings;
pub(crate) use self::environment::Environment;
pub(crate) use self::error::ConfigError;
pub(crate) use self::field::socket;
use self::field::{Field, Given};
pub(crate) use self::print::print;
pub(crate) use self::settings::{LogFormat, LogSettings, Settings};
use self::table::{SETTINGS, Setting};
use super::checks::IP_PLACEHOLDER;
use super::log;
use crate::words::plain;

const LONGEST_HTTP_TIMEOUT: Duration = Duration::from_hours(24);

/// The source of a setting's value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    File(PathBuf),
    Environment(String),
    Flag(String),
}

impl Origin {
    /// Names the setting for a message: `FILE: name` for a file, otherwise just the flag or variable.
    fn subject(&self, name: &str) -> String {
        match self {
            Origin::File(_) => format!("{self}: {name}"),
            Origin::Environment(_) | Origin::Flag(_) => self.to_string(),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::File(path) => path.display().fmt(f),
            Origin::Environment(variable) => f.write_str(variable),
            Origin::Flag(flag) => write!(f, "--{flag}"),
        }
    }
}

/// The settings, with the source of each value that is not a default.
#[derive(Clone, Debug, Default)]
pub(crate) struct Loaded {
    pub(crate) settings: Settings,
    origins: BTreeMap<&'static str, Origin>,
    /// Warnings to log about input that was accepted but may be a mistake.
    pub(crate) doubts: Vec<String>,
    /// The size of the settings files together.
    file_bytes: usize,
    /// The source of each key in `checks` and in `key_values`.
    key_origins: BTreeMap<(&'static str, String), Origin>,
    /// Whether `--config-dir` was given, and exists.
    has_directory: bool,
}

impl Loaded {
    /// Reads the settings files, if any, then applies variables and flags on top of them.
    pub(crate) fn from(args: &AgentArgs, environment: &Environment) -> Result<Loaded, ConfigError> {
        let mut loaded = Loaded::default();
        let mut results = Vec::from_iter(main_file(args, environment)?.map(|path| loaded.add_file(&path)));
        results.extend(args.config_dir.as_ref().map(|directory| loaded.add_directory(directory)));
        results.push(loaded.take_rust_log(environment));
        results.extend(SETTINGS.iter().map(|setting| {
            let variable = setting.env();
            let Some(text) = environment.get(&variable)? else { return Ok(()) };
            loaded.put(setting, Given::Text(text), Origin::Environment(variable))
        }));
        for (setting, words) in &args.given {
            results.push(loaded.put(setting, setting.field.of_flag(words), Origin::Flag(setting.flag())));
        }
        ConfigError::collect(results)?;

        let slip = |(variable, meant)| {
            format!("the variable {variable} is not a setting and has no effect; did you mean {meant}?")
        };
        loaded.doubts.extend(environment.slips().map(slip));
        loaded.settings.has_cluster_id = loaded.origin("cluster_id").is_some();
        loaded.apply_preset();
        loaded.doubt_raised_timeouts();
        loaded.doubt_ends();
        loaded.doubt_published_settings();
        loaded.doubt_instances();
        loaded.doubt_relative_paths();
        loaded.doubt_unexpanded_paths();
        loaded.doubt_literal_placeholders();
        loaded.doubt_public_dns();
        loaded.doubt_idle_settings();
        Ok(loaded)
    }

    /// Like [`from`](Loaded::from), for an agent that runs with these settings.
    pub(crate) fn read_again(&self, args: &AgentArgs, environment: &Environment) -> Result<Loaded, ConfigError> {
        if let Some(path) = main_file(args, environment)? {
            paths::require_regular(&path)?;
        }
        let loaded = Loaded::from(args, environment)?;

        if self.has_directory && !loaded.has_directory {
            let advice = "restore it; to remove all its settings, leave it empty".to_owned();
            return Err(ConfigError::Value { subject: "--config-dir".to_owned(), value: "gone".to_owned(), advice });
        }
        loaded.named_files().iter().try_for_each(|(_, path)| paths::require_regular(path))?;
        Ok(loaded)
    }

    /// Warns of settings that do nothing without another. A file without a node name is completed elsewhere.
    fn doubt_idle_settings(&mut self) {
        const NEEDS: [(&str, &str); 4] = [
            ("tls.watch", "tls.certificates"),
            ("http.token_file", "http.listen"),
            ("dns.domain", "dns.listen"),
            ("dns.ttl", "dns.listen"),
        ];
        if self.lacks_a_name() {
            return;
        }

        let changed: Vec<_> = self.settings.differences(&Settings::default()).collect();
        for (name, needed) in NEEDS {
            if changed.contains(&name) && !changed.contains(&needed) {
                self.doubts.push(format!("{} has no effect without {needed}; set that too", self.subject(name)));
            }
        }

        let secrets = ["key_file", "tls.key", "http.token_file", "http.read_token_file"];
        if self.settings.node.options.allows_world_readable_key && !secrets.iter().any(|name| changed.contains(name)) {
            let subject = self.subject("allow_world_readable_key");
            self.doubts
                .push(format!("{subject} has no effect without key_file, tls.key or a token file; set that too"));
        }
    }

    fn doubt_literal_placeholders(&mut self) {
        for check in self.settings.checks.iter().filter(|it| !it.is_template && it.value.contains(IP_PLACEHOLDER)) {
            self.doubts.push(format!(
                "{}: the value of {:?} is published as it is; to have {IP_PLACEHOLDER} replaced, write value_template",
                self.subject_of_key("checks", &check.key),
                check.key
            ));
        }
    }

    /// Sets `log.filter` from the directives in `RUST_LOG` that concern tidings. The variable may target other
    /// programs.
    fn take_rust_log(&mut self, environment: &Environment) -> Result<(), ConfigError> {
        const RUST_LOG: &str = "RUST_LOG";
        let filter = match environment.get(RUST_LOG) {
            Ok(Some(filter)) => filter,
            Ok(None) => return Ok(()),
            Err(error) => {
                self.doubts.push(format!("{error}; it has no effect"));
                return Ok(());
            }
        };
        match (log::own_part(plain(filter)), Setting::named("log.filter")) {
            (own, Some(setting)) if !own.is_empty() => {
                self.put(setting, Given::Text(&own), Origin::Environment(RUST_LOG.to_string()))
            }
            _ => {
                let doubt = format!(
                    "{RUST_LOG} is {filter:?}, which names no level and no target of tidings, and has no effect"
                );
                self.doubts.push(doubt);
                Ok(())
            }
        }
    }

    /// Warns if the cluster id or a published value has surrounding blanks or quotes, since those are kept verbatim.
    fn doubt_ends(&mut self) {
        let is_odd = |text: &str| plain(text) != text;
        let cluster_id = &self.settings.node.protocol.cluster_id;
        let doubt = |subject: String, text: &str| {
            format!("{subject} is {text:?}; are the blanks or quotes at its ends part of it?")
        };
        let mut doubts = Vec::new();
        if is_odd(cluster_id) {
            doubts.push(doubt(self.subject("cluster_id"), cluster_id));
        }
        // In a file, the quotes around a value show where it ends.
        for (origin, key, value) in self.pairs_outside_files().filter(|(.., value)| is_odd(value)) {
            doubts.push(doubt(format!("{origin}: the value of {key:?}"), value));
        }
        self.doubts.extend(doubts);
    }

    /// Returns the keys of `key_values` and `checks`, each after its setting, and with its value unless that is a template.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&'static str, &String, Option<&str>)> {
        let Settings { node, checks, .. } = &self.settings;
        let fixed = node.key_values.iter().map(|(key, value)| ("key_values", key, Some(&**value)));
        fixed.chain(checks.iter().map(|it| ("checks", &it.key, (!it.is_template).then_some(&*it.value))))
    }

    /// Warns of keys that probably do not register or drain what was meant.
    fn doubt_instances(&mut self) {
        // Any address of this host has the form of this one.
        const EXAMPLE_IP: &str = "10.0.0.5";

        let of_pairs =
            self.settings.node.key_values.iter().map(|(key, value)| ("key_values", key, keys::doubt(key, Some(value))));
        let of_checks = self.settings.checks.iter().map(|check| {
            let doubt = match check.is_template {
                true => keys::doubt_of_check(&check.key, &check.value.replace(IP_PLACEHOLDER, EXAMPLE_IP))
                    .map(|doubt| doubt.replace(&format!("{EXAMPLE_IP}:"), &format!("{IP_PLACEHOLDER}:"))),
                false => keys::doubt_of_check(&check.key, &check.value),
            };
            ("checks", &check.key, doubt)
        });
        let doubts = of_pairs.chain(of_checks);
        let doubts =
            Vec::from_iter(doubts.filter_map(|(setting, key, doubt)| {
                Some(format!("{}: {}", self.subject_of_key(setting, key), doubt?))
            }));
        self.doubts.extend(doubts);
    }

    /// Warns if a flag or variable such as `--set key_file=..` publishes a key named like a setting that is unset. In
    /// other programs, `--set` changes settings. [`read_text`](Loaded::read_text) does this check for the file.
    fn doubt_published_settings(&mut self) {
        let doubt = |(origin, key, _)| {
            let setting = Setting::resembling(key).filter(|setting| self.origin(setting.name).is_none())?;
            Some(format!(
                "{origin}: {key} is published as a key-value, and does not change the setting of that name; for the setting, \
                 use --{} or {}",
                setting.flag(),
                setting.env()
            ))
        };
        let doubts: Vec<_> = self.pairs_outside_files().filter_map(doubt).collect();
        self.doubts.extend(doubts);
    }

    /// Warns if a path in the settings file exists relative to that file but not relative to the working directory.
    fn doubt_relative_paths(&mut self) {
        for Setting { name, field, .. } in SETTINGS.iter() {
            let (Some(Origin::File(file)), Some(path)) = (self.origins.get(name), field.file(&mut self.settings))
            else {
                continue;
            };
            let beside = file.parent().map(|folder| folder.join(&path)).and_then(|beside| beside.canonicalize().ok());
            if let Some(beside) = beside.filter(|_| !path.exists()) {
                let (file, path, beside) = (file.display(), shown_path(path), beside.display());
                self.doubts.push(format!("{file}: {name} is {path}; for the file beside the settings, write {beside}"));
            }
        }
    }

    /// Returns a copy that is safe to print: credentials in headers and queries, and secrets in place of a path, are redacted.
    pub(crate) fn without_secrets(&self) -> Loaded {
        let mut copy = self.clone();
        for setting in SETTINGS.iter() {
            if let Some(path) = setting.field.file(&mut copy.settings).filter(|path| is_secret_path(path)) {
                *path = shown_path(path).into();
            }
        }
        copy.settings.checks.iter_mut().for_each(|check| probe::redact(&mut check.probe));
        copy
    }

    /// Returns the source of a setting's value, or `None` for a default.
    pub(crate) fn origin(&self, name: &str) -> Option<&Origin> {
        self.origins.get(name)
    }

    /// Returns whether a setting was given on the command line.
    pub(crate) fn is_flag(&self, name: &str) -> bool {
        matches!(self.origin(name), Some(Origin::Flag(_)))
    }

    /// Relaxes the settings so that a file shared by many nodes can be checked on any machine. Fills in a missing node
    /// name, and clears the paths that do not exist here. Returns those paths with their setting names.
    pub(crate) fn be_a_template(&mut self) -> Vec<(&'static str, PathBuf)> {
        // The key may be completed like the name, or be among the files that do not exist here.
        if self.lacks_a_name() || self.settings.has_credentials() {
            self.settings.excuse_credentials();
        }
        if self.lacks_a_name() {
            self.settings.node.name = "any".to_string();
        }
        let absent: Vec<_> = self.named_files().into_iter().filter(|(_, file)| !file.exists()).collect();
        let settings = &mut self.settings;
        for (name, _) in &absent {
            match *name {
                "http.token_file" => settings.http.token_file = None,
                "http.read_token_file" => settings.http.read_token_file = None,
                "ca_file" => {
                    for request in settings.checks.iter_mut().filter_map(|check| check.probe.request.as_mut()) {
                        request.https.take_if(|https| !https.ca_file.exists());
                    }
                }
                name => settings.skip_file(name),
            }
        }
        absent
    }

    fn lacks_a_name(&self) -> bool {
        self.settings.node.name.is_empty() && self.origin("name").is_none()
    }

    /// Validates the rules that parsing a single setting cannot check.
    ///
    /// # Errors
    ///
    /// The name is missing, an HTTP timeout is out of range, or settings conflict.
    pub(crate) fn check(&self, has_token: bool) -> Result<(), ConfigError> {
        if self.lacks_a_name() {
            let advice =
                "every node needs a unique name; set it with --name, TIDINGS_NAME, or name in the file".to_string();
            return Err(ConfigError::Missing { name: "name", advice });
        }
        if let Some(address) = self.settings.http.listen
            && !address.ip().to_canonical().is_loopback()
            && !has_token
        {
            let advice = format!(
                "it is not a loopback address, and other addresses require a token that you give, even with \
                 http.allow_anonymous: set --http-token-file, or listen on 127.0.0.1:{port} or [::1]:{port}",
                port = address.port(),
            );
            return Err(self.wrong("http.listen", address.to_string(), advice));
        }
        if self.settings.http.read_token_file.is_some() && self.settings.http.allows_anonymous && !has_token {
            let advice = "then every caller can write, and http.read_token_file restricts nobody; remove one of them";
            return Err(self.wrong("http.allow_anonymous", "true".to_string(), advice.to_string()));
        }
        if self.settings.http.announce && self.settings.http.listen.is_none() {
            let advice = "it needs the API: set --http too".to_string();
            return Err(self.wrong("http.announce", "true".to_string(), advice));
        }
        for (key, _) in &self.settings.node.key_values {
            if self.settings.checks.iter().any(|check| check.writes(key)) {
                let subject = format!("{}: the key {key:?}", self.subject_of_key("key_values", key));
                let advice = "remove it here, since the check publishes it".to_string();
                return Err(ConfigError::Value { subject, value: "also in checks".to_string(), advice });
            }
        }
        for (name, timeout) in [
            ("http.read_timeout", self.settings.http.read_timeout),
            ("http.write_timeout", self.settings.http.write_timeout),
        ] {
            if timeout.is_zero() || timeout > LONGEST_HTTP_TIMEOUT {
                let advice = "allowed: more than 0 s and at most one day".to_string();
                return Err(self.wrong(name, format!("{timeout:?}"), advice));
            }
        }
        self.check_ports()?;
        self.check_data_dir()?;
        self.check_dns()
    }

    /// Builds the error for an invalid value of the setting `name`.
    pub(crate) fn wrong(&self, name: &'static str, value: String, advice: String) -> ConfigError {
        ConfigError::Value { subject: self.subject(name), value, advice }
    }

    /// Names a setting as the user gave it: by its flag, its variable or its entry in the file.
    pub(crate) fn subject(&self, name: &str) -> String {
        self.origin(name).map_or_else(|| name.to_string(), |origin| origin.subject(name))
    }

    /// Parses `text`, the content of the settings file at `path`, and applies its settings.
    pub(crate) fn read_text(&mut self, path: &Path, text: &str) -> Result<(), ConfigError> {
        ConfigError::collect(file::settings(path, text)?.into_iter().map(|(setting, mut value)| {
            if let ("key_values", toml::Value::Table(table)) = (setting.name, &mut value) {
                *table = key_values::flatten(path, table)?;
                self.doubts.extend(key_values::doubts(path, table));
            }
            self.put(setting, Given::Toml(&value), Origin::File(path.to_path_buf()))
        }))
    }

    fn put(&mut self, setting: &Setting, given: Given<'_>, origin: Origin) -> Result<(), ConfigError> {
        let earlier = self.take_keys();
        setting.field.put(&mut self.settings, given).map_err(|advice| ConfigError::Value {
            subject: origin.subject(setting.name),
            // The advice for a check shows the field at fault. Others may hold credentials.
            value: if matches!(setting.field, Field::Checks(_)) { "not valid".to_owned() } else { shown(given) },
            advice,
        })?;
        self.origins.insert(setting.name, origin.clone());
        self.merge_keys(earlier, &origin)
    }
}

impl Settings {
    /// Returns the names of the settings whose values differ.
    pub(crate) fn differences(&self, other: &Settings) -> impl Iterator<Item = &'static str> + use<> {
        let (mut one, mut other) = (self.clone(), other.clone());
        SETTINGS.iter().filter(move |setting| setting.value(&mut one) != setting.value(&mut other)).map(|it| it.name)
    }
}

/// Returns the path in `--config` or its variable.
fn main_file(args: &AgentArgs, environment: &Environment) -> Result<Option<PathBuf>, ConfigError> {
    let path = match &args.config {
        Some(path) => Some(path.clone()),
        None => environment.get(environment::CONFIG)?.map(|path| plain(path).into()),
    };
    Ok(path.filter(|path| !path.as_os_str().is_empty()))
}

/// Formats a value for an error message. Truncates long values and hides those that look like secrets.
fn shown(given: Given<'_>) -> String {
    node::shown(match given {
        Given::Words(words) => format!("{:?}", words.join(",")),
        Given::Text(text) => format!("{text:?}"),
        Given::Toml(value) => value.to_string(),
    })
}

#[cfg(test)]
mod tests;
