//! Prints the settings as a valid settings file.

use std::fmt::Write;

use super::table::SETTINGS;
use super::{Loaded, environment};

/// Formats each setting with its description, its value and, unless it is a default, its source. Unset settings are
/// commented out.
pub(crate) fn print(loaded: &Loaded, token_in_env: bool) -> String {
    let mut settings = loaded.settings.clone();
    let mut text = String::from("# Settings of a tidings agent. Use them with `tidings agent --config FILE`.\n");
    let mut section = "";
    for setting in SETTINGS.iter() {
        if setting.section() != section {
            section = setting.section();
            let _ = write!(text, "\n[{section}]\n");
        }
        let _ = writeln!(text, "\n# {}", setting.help);
        let _ = match setting.value(&mut settings) {
            // Written into a file, the default would count as a choice.
            Some(value) if setting.name == "cluster_id" && loaded.origin(setting.name).is_none() => {
                write!(text, "#cluster_id = {value}")
            }
            Some(value) => write!(text, "{} = {value}", setting.key()),
            None => write!(text, "#{} = {}", setting.key(), setting.example),
        };
        if let Some(origin) = loaded.origin(setting.name) {
            let origin = loaded.sources_of_keys(setting.name).unwrap_or_else(|| origin.to_string());
            // A line break in a path would end the TOML comment.
            let origin: String = origin.chars().map(|c| if c.is_control() { '?' } else { c }).collect();
            let _ = write!(text, "  # from {origin}");
        } else if setting.name == "http.token_file" && token_in_env {
            let _ = write!(text, "  # not used: the token is in {}", environment::TOKEN);
        }
        text.push('\n');
    }
    text
}
