//! `tidings agent --print-config`: prints the settings and validates them as at startup.

use std::process::ExitCode;

use tidings_tokio::internal::shown_path;
use tracing::warn;

use super::config::{self, Loaded};
use super::log::Log;
use super::monitor::Prepared;
use super::{AgentError, Tokens, start, write_out};
use crate::generated_token;

/// Prints the settings even if they are invalid, then fails if an agent would not start with them.
pub(super) fn print_and_check(mut loaded: Loaded, token_in_env: Option<&str>) -> Result<ExitCode, AgentError> {
    write_out(&config::print(&loaded.without_secrets(), token_in_env.is_some())).map_err(AgentError::Output)?;
    let absent = loaded.be_a_template();
    let has_token =
        Tokens::load(&loaded, token_in_env)?.has_full() || absent.iter().any(|(name, _)| *name == "http.token_file");
    loaded.check(has_token)?;
    let log = Log::start(&loaded.settings.log)?;
    loaded.doubts.iter().for_each(|doubt| warn!("{doubt}"));
    for (name, path) in absent {
        warn!("{name}: there is no {} on this machine, so it was not checked", shown_path(&path));
    }
    let http = &loaded.settings.http;
    if http.listen.is_some()
        && !(has_token || http.allows_anonymous)
        && let Err(nowhere) = generated_token::check(loaded.settings.named_data_dir())
    {
        warn!("as this user, the agent would not start: it {nowhere}");
    }
    let checked = start::check(&loaded).and_then(|warnings| {
        warnings.iter().for_each(|warning| warn!("{warning}"));
        Ok(Prepared::all(&loaded)?)
    });
    log.finish();
    checked.map(|_| ExitCode::SUCCESS)
}
