//! Reads settings from environment variables, and detects misspelled variable names.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use tidings_tokio::internal::settings::text_of_variable;

use super::error::ConfigError;
use super::table::{SETTINGS, Setting};

/// The variable that holds the path of the settings file.
pub(super) const CONFIG: &str = "TIDINGS_CONFIG";
/// The variable that holds the API token.
pub(crate) const TOKEN: &str = "TIDINGS_HTTP_TOKEN";
/// Valid variables that are not settings. Only the client commands read `TIDINGS_API`.
const OTHERS: [&str; 3] = [TOKEN, CONFIG, "TIDINGS_API"];

const PREFIX: &str = "TIDINGS_";
/// Minimum Levenshtein similarity (1.0 is identical) at which an unknown name counts as a typo of a known one.
const SLIP: f64 = 0.85;
/// Minimum fraction of shared words at which a known name is suggested for an unknown one that is not a typo.
const KINDRED: f64 = 0.3;
/// Words that other programs use in variable names, each with the tidings equivalent.
const WORDS: [(&str, &str); 14] = [
    ("ADDR", "LISTEN"),
    ("ADDRESS", "LISTEN"),
    ("BIND", "LISTEN"),
    ("PORT", "LISTEN"),
    ("LEVEL", "FILTER"),
    ("CERT", "CERTIFICATES"),
    ("CA", "AUTHORITIES"),
    ("LABELS", "VALUES"),
    ("JOIN", "SEEDS"),
    ("PEERS", "SEEDS"),
    ("BOOTSTRAP", "SEEDS"),
    ("ENCRYPT", "KEY_FILE"),
    ("ENCRYPTION", "KEY_FILE"),
    ("SECRET", "KEY_FILE"),
];

/// A snapshot of environment variables.
#[derive(Clone, Debug, Default)]
pub(crate) struct Environment(BTreeMap<String, OsString>);

impl Environment {
    /// Captures this process's environment, skipping names that are not UTF-8.
    pub(crate) fn of_process() -> Environment {
        std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value))).collect()
    }

    /// Returns a variable's raw value. A blank value counts as unset, but for a key, a certificate or a token it is an error.
    pub(crate) fn get(&self, name: &str) -> Result<Option<&str>, ConfigError> {
        let Some(value) = self.0.get(name) else { return Ok(None) };
        text_of_variable(name, value, is_credential(name)).map_err(ConfigError::Variable)
    }

    /// Returns the unknown `TIDINGS_*` variables that resemble a known one, each with the suggested name.
    pub(super) fn slips(&self) -> impl Iterator<Item = (&str, String)> {
        let is_ours = |name: &str| name.get(..PREFIX.len()).is_some_and(|prefix| prefix.eq_ignore_ascii_case(PREFIX));
        let candidates = self.0.iter().filter(move |(name, value)| is_ours(name) && !is_of_kubernetes(name, value));
        candidates.filter_map(|(name, _)| Some((&**name, meant(name)?)))
    }
}

impl FromIterator<(String, OsString)> for Environment {
    fn from_iter<I: IntoIterator<Item = (String, OsString)>>(variables: I) -> Environment {
        Environment(variables.into_iter().collect())
    }
}

/// Returns whether a variable holds the token, or names the file of a key, a certificate or a token.
fn is_credential(variable: &str) -> bool {
    variable == TOKEN || SETTINGS.iter().any(|it| it.field.is_file() && it.env() == variable)
}

/// Returns whether Kubernetes injected this variable for a service whose name begins with "tidings", such as
/// `TIDINGS_SERVICE_HOST`, `TIDINGS_HTTP_PORT=tcp://10.0.0.1:80` or `TIDINGS_PORT_7000_TCP_ADDR`.
fn is_of_kubernetes(name: &str, value: &OsString) -> bool {
    let is_link = value.to_str().is_some_and(|value| value.contains("://"));
    let words: Vec<_> = name.split('_').collect();
    words.windows(2).any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]))
        || words
            .windows(3)
            .any(|three| matches!(three, ["PORT", port, "TCP" | "UDP" | "SCTP"] if port.parse::<u16>().is_ok()))
        || (is_link && name.ends_with("_PORT"))
}

/// Suggests the known variable closest to `name`. Returns `None` if `name` is valid or resembles no variable.
fn meant(name: &str) -> Option<String> {
    let known = || SETTINGS.iter().map(Setting::env).chain(OTHERS.map(str::to_string));
    if known().any(|known| known == name) {
        return None;
    }
    let name = name.to_uppercase();
    // The user may have derived the variable from the flag, as in TIDINGS_SET.
    let by_flag = |setting: &&Setting| format!("{PREFIX}{}", setting.flag().replace('-', "_").to_uppercase()) == name;
    if let Some(setting) = SETTINGS.iter().find(by_flag) {
        return Some(setting.env());
    }
    let alike = |known: &String| strsim::normalized_levenshtein(known, &name);
    let kindred = |known: &String| shared(known, &name) + strsim::jaro_winkler(known, &name) / 100.0;
    let best = |measure: &dyn Fn(&String) -> f64, least| {
        let nearest = known().max_by(|a, b| measure(a).total_cmp(&measure(b)));
        nearest.filter(|nearest| measure(nearest) >= least)
    };
    best(&alike, SLIP).or_else(|| best(&kindred, KINDRED))
}

/// Returns the number of words that both names share, divided by the number of words in either.
fn shared(known: &str, name: &str) -> f64 {
    let words = |name: &str| -> BTreeSet<String> {
        let words = name.split('_').skip(1).filter(|word| !word.is_empty());
        let words = words.map(|word| WORDS.iter().find(|(other, _)| *other == word).map_or(word, |(_, ours)| ours));
        words.flat_map(|word| word.split('_')).map(str::to_string).collect()
    };
    let (known, name) = (words(known), words(name));
    let both = known.intersection(&name).count();
    both as f64 / (known.len() + name.len() - both).max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slips(variables: &[(&str, &str)]) -> Vec<(String, String)> {
        let environment: Environment = variables.iter().map(|(name, value)| (name.to_string(), value.into())).collect();
        environment.slips().map(|(name, meant)| (name.to_string(), meant)).collect()
    }

    #[test]
    fn unknown_environment_variable_gets_a_suggestion() {
        for (name, meant) in [
            ("TIDINGS_HTTP", "TIDINGS_HTTP_LISTEN"),
            ("TIDINGS_SET", "TIDINGS_KEY_VALUES"),
            ("TIDINGS_SEED", "TIDINGS_SEEDS"),
            ("TIDINGS_LOG", "TIDINGS_LOG_FILTER"),
            ("TIDINGS_LOG_LEVEL", "TIDINGS_LOG_FILTER"),
            ("TIDINGS_NODE_NAME", "TIDINGS_NAME"),
            ("TIDINGS_CLUSTER", "TIDINGS_CLUSTER_ID"),
            ("TIDINGS_TOKEN", "TIDINGS_HTTP_TOKEN"),
            ("TIDINGS_HTTP_TOKENS", "TIDINGS_HTTP_TOKEN"),
            ("TIDINGS_HTTP_PORT", "TIDINGS_HTTP_LISTEN"),
            ("TIDINGS_PORT", "TIDINGS_LISTEN"),
            ("TIDINGS_TLS_CERT", "TIDINGS_TLS_CERTIFICATES"),
            ("TIDINGS_GOSIP_INTERVAL", "TIDINGS_GOSSIP_INTERVAL"),
            ("TIDINGS_RETRY_JOIN", "TIDINGS_SEEDS"),
            ("TIDINGS_ENCRYPTION_KEY", "TIDINGS_KEY_FILE"),
            ("tidings_name", "TIDINGS_NAME"),
        ] {
            assert_eq!(slips(&[(name, "7000")]), [(name.to_string(), meant.to_string())]);
        }
    }

    #[test]
    fn valid_and_unrelated_variables_are_not_flagged_as_typos() {
        let ours = ["TIDINGS_NAME", "TIDINGS_HTTP_TOKEN", "TIDINGS_API", "TIDINGS_CONFIG", "TIDINGS_LOG_FILTER"];
        let others = ["TIDINGS_VERSION", "TIDINGS_IMAGE", "TIDINGS_REPLICAS", "GOSSIP_INTERVAL", "RUST_LOG", "TIDING"];
        for name in ours.into_iter().chain(others) {
            assert_eq!(slips(&[(name, "1")]), []);
        }
        let kubernetes = [
            ("TIDINGS_SERVICE_HOST", "10.0.0.1"),
            ("TIDINGS_SERVICE_PORT", "7000"),
            ("TIDINGS_SERVICE_PORT_HTTP", "80"),
            ("TIDINGS_PORT", "tcp://10.0.0.1:7000"),
            ("TIDINGS_PORT_7000_TCP", "tcp://10.0.0.1:7000"),
            ("TIDINGS_PORT_7000_TCP_ADDR", "10.0.0.1"),
            // Kubernetes sets these for a service named tidings-http.
            ("TIDINGS_HTTP_SERVICE_HOST", "10.0.0.1"),
            ("TIDINGS_HTTP_PORT", "tcp://10.0.0.1:80"),
            ("TIDINGS_HTTP_PORT_80_TCP_PROTO", "tcp"),
        ];
        assert_eq!(slips(&kubernetes), []);
    }
}
