//! Reports a failed reload until one succeeds. The agent runs on, but may not start again with those files.

use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use tidings_http::internal::{Diagnostics, MetricsOutput};
use tidings_services::internal::Warning;

/// The two are kept apart, since a reload of the credentials says nothing about the settings.
#[derive(Default)]
pub(crate) struct ReloadFailures {
    pub(crate) settings: LastFailure,
    pub(crate) credentials: LastFailure,
}

/// Since when all reloads have failed, and the latest cause.
#[derive(Default)]
pub(crate) struct LastFailure(Mutex<Option<(Instant, String)>>);

impl LastFailure {
    /// Notes the result of a reload, and returns it.
    pub(crate) fn observe<T>(&self, result: Result<T, String>) -> Result<T, String> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let since = last.as_ref().map_or_else(Instant::now, |(since, _)| *since);
        *last = result.as_ref().err().map(|cause| (since, cause.clone()));
        result
    }

    fn notice(&self, advice: &'static str) -> Option<Warning> {
        let (since, cause) = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        Some(Warning::new("reload-failed", format!("the last reload failed, so {cause}"), since.elapsed(), advice))
    }
}

impl Diagnostics for ReloadFailures {
    fn notices(&self) -> Vec<Warning> {
        let notices = [
            self.settings.notice("correct the files and run 'tidings reload --settings', or the next start may fail"),
            self.credentials.notice("correct the files and run 'tidings reload', or the next start may fail"),
        ];
        notices.into_iter().flatten().collect()
    }

    fn metrics(&self, out: &mut MetricsOutput<'_>) -> fmt::Result {
        let help = "1 if the last reload of the settings, or of the key or certificates, failed";
        out.gauge("reload_failed", help, u64::from(!self.notices().is_empty()))
    }
}
