//! The table of all settings: the library's, and those that only an agent has. Flags, environment variables, the file
//! and the help are generated from it.

use std::sync::LazyLock;

use tidings_tokio::internal::settings::{NODE_SETTINGS, Row, variable_of};

use super::field::Field::{self, Bounded, File, Socket, Switch, Text, Time};
use super::settings::Settings;

/// A row of the settings table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setting {
    /// The dotted name in the settings file: `section.field`.
    pub(crate) name: &'static str,
    /// The description for `--help` and `--print-config`.
    pub(crate) help: &'static str,
    /// An example value in TOML, for settings without a default.
    pub(crate) example: &'static str,
    pub(crate) field: Field,
}

/// Settings whose flag is not derived from their name, each with its flag.
const FLAGS: [(&str, &str); 4] =
    [("seeds", "seed"), ("key_values", "set"), ("http.listen", "http"), ("dns.listen", "dns")];

impl Setting {
    /// Looks up the setting named `key`, ignoring case and treating `-` as `_`.
    pub(crate) fn resembling(key: &str) -> Option<&'static Setting> {
        Setting::named(&key.to_lowercase().replace('-', "_"))
    }

    pub(crate) fn named(name: &str) -> Option<&'static Setting> {
        SETTINGS.iter().find(|setting| setting.name == name)
    }

    /// Returns the flag without its leading dashes.
    pub(crate) fn flag(&self) -> String {
        let other = FLAGS.iter().find(|(name, _)| *name == self.name);
        other.map_or_else(|| self.name.replace(['.', '_'], "-"), |(_, flag)| flag.to_string())
    }

    /// Returns the name of the environment variable.
    pub(crate) fn env(&self) -> String {
        variable_of(self.name)
    }

    /// Formats the current value as TOML, or returns `None` if the setting is unset.
    pub(crate) fn value(&self, settings: &mut Settings) -> Option<String> {
        self.field.toml(settings)
    }

    /// Returns the setting's section in the file, which is empty at the top level.
    pub(crate) fn section(&self) -> &'static str {
        self.name.rsplit_once('.').map_or("", |(section, _)| section)
    }

    /// Returns the name without its section.
    pub(crate) fn key(&self) -> &'static str {
        self.name.rsplit_once('.').map_or(self.name, |(_, key)| key)
    }
}

const fn row(name: &'static str, help: &'static str, field: Field) -> Setting {
    Setting { name, help, example: "", field }
}

const fn without_default(name: &'static str, help: &'static str, example: &'static str, field: Field) -> Setting {
    Setting { name, help, example, field }
}

/// All settings in file order: top-level settings first, then the others grouped by section.
pub(crate) static SETTINGS: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    let mut all = Vec::new();
    for Row { name, help, example, field } in NODE_SETTINGS {
        all.push(Setting { name, help, example, field: Field::Node(*field) });
        if *name == "key_values" {
            all.extend(OWN_TOP_LEVEL);
        }
    }
    all.extend(OWN_SECTIONS);
    all
});

#[rustfmt::skip]
const OWN_TOP_LEVEL: &[Setting] = &[
    without_default("checks", "Keys to publish while a service answers. Each has a value or a value_template with {ip}, and http = URL or tcp = HOST:PORT; optionally interval (1s), timeout (1s), failures (2), successes (1), headers, and for HTTPS ca_file and server_name.",
        r#"{ "service.orders" = { value = "10.0.0.5:8080", http = "http://127.0.0.1:8080/health" } }"#, Field::Checks(|s| &mut s.checks)),
    row("service_hold", "How long the instances of a service stay listed if all of them seem to have ended, as when gossip fails. 0s holds none.",
        Time(|s| &mut s.service_hold)),
    row("remember_services", "Restart with the last instances of each service, and hold them until one answers or service_hold is over.",
        Switch(|s| &mut s.remembers_services)),
    without_default("data_dir", "Directory in which the agent keeps its keys, drains, members and history for its next start, or none. By default, one for its cluster_id and name in $STATE_DIRECTORY, or else in ~/.local/state/tidings.",
        r#""/var/lib/tidings""#, Field::Directory(|s| &mut s.data_dir)),
];

#[rustfmt::skip]
const OWN_SECTIONS: &[Setting] = &[
    without_default("http.listen", "Address of the HTTP API and the web UI. Addresses other than loopback require http.token_file.",
        r#""127.0.0.1:8000""#, Socket(|s| &mut s.http.listen)),
    without_default("http.token_file", "File with the token that callers must send. Alternatively, put the token itself in TIDINGS_HTTP_TOKEN. By default, the agent generates one at each start, in ~/.local/state/tidings.",
        r#""/etc/tidings/token""#, File(|s| &mut s.http.token_file)),
    without_default("http.read_token_file", "File with a second token, which can only read: for Prometheus and tidings follow.",
        r#""/etc/tidings/read-token""#, File(|s| &mut s.http.read_token_file)),
    row("http.allow_anonymous", "Generate no token, so that every user and process of this host can use the API. Only on loopback, and only if no token is set.",
        Switch(|s| &mut s.http.allows_anonymous)),
    row("http.announce", "Publish the API's port to the members, so that agents can compare their views. All need the same http.token_file, or http.allow_anonymous.",
        Switch(|s| &mut s.http.announce)),
    row("http.max_connections", "Maximum number of connections, 1 to 65536. One caller may use at most half. Further ones are answered with 503.", Bounded(|s| &mut s.http.max_connections, 1, 65_536)),
    row("http.max_streams", "Maximum number of event streams, 1 to 65536. Further ones are refused.", Bounded(|s| &mut s.http.max_streams, 1, 65_536)),
    row("http.read_timeout", "Time limit for receiving a request, and for idle connections.", Time(|s| &mut s.http.read_timeout)),
    row("http.write_timeout", "Time limit for a caller that stops reading an answer.", Time(|s| &mut s.http.write_timeout)),

    without_default("dns.listen", "Address at which to answer DNS queries for NAME.service.tidings and MEMBER.node.tidings, over UDP and TCP. DNS has no token.",
        r#""127.0.0.1:8600""#, Socket(|s| &mut s.dns.listen)),
    row("dns.domain", "The domain of those names.", Text(|s| &mut s.dns.domain)),
    row("dns.ttl", "How long resolvers may cache an answer, also a negative one: whole seconds, up to 1day.", Time(|s| &mut s.dns.ttl)),

    row("log.format", "Format of the log on stderr: text or json.", Field::LogFormat(|s| &mut s.log.format)),
    row("log.filter", "What to log: a level, or targets with levels, such as tidings_driver=debug,info.", Text(|s| &mut s.log.filter)),
];
