//! What only the agent adds to an API, or reads from it.

use std::sync::Arc;

use tidings_services::internal::Catalogue;
use tidings_services::internal::history::{History, Record};
use tidings_services::internal::registry::Registrations;
use tokio::sync::oneshot;

use super::{Api, ApiBuilder};
use crate::router::access::TokenSource;
use crate::router::api::ReloadRequest;
use crate::router::diagnostics::Diagnostics;
use crate::router::inbox::UnreadMessage;
use crate::router::set_aside::Recovery;
use crate::router::shared_store::SharedStore;
use crate::router::writer::KeyWriter;

/// The agent's options of an [`ApiBuilder`]. They are in a trait, so that they are no part of the builder's public API.
pub trait AgentOptions {
    /// Adds a history that continues the agent's `stored` one, or begins anew if the sender is dropped.
    fn stored_history(self, stored: oneshot::Receiver<Record>) -> ApiBuilder;

    /// Passes `POST /v1/reload` to the agent, which also makes the answer.
    fn on_reload_request<F>(self, reload: impl Fn(ReloadRequest) -> F + Send + Sync + 'static) -> ApiBuilder
    where
        F: Future<Output = Result<serde_json::Value, String>> + Send + 'static;

    /// Takes the tokens from the agent, which can replace them.
    fn token_source(self, source: Arc<dyn TokenSource>) -> ApiBuilder;

    /// Passes all writes of keys to the agent.
    fn key_writer(self, keys: Arc<dyn KeyWriter>) -> ApiBuilder;

    /// Adds `/v1/drain` for the registry through which the [`key_writer`](AgentOptions::key_writer) publishes.
    fn registrations(self, registrations: Arc<Registrations>) -> ApiBuilder;

    /// Makes writes of shared keys wait for the agent's disk.
    fn shared_store(self, store: Arc<dyn SharedStore>) -> ApiBuilder;

    /// Passes `/v1/recovery` to the agent's data directory.
    fn recovery(self, recovery: Arc<dyn Recovery>) -> ApiBuilder;

    /// Starts the inbox with the messages that the last run has left.
    fn unread_messages(self, messages: Vec<UnreadMessage>) -> ApiBuilder;

    /// Adds the agent's metric `tidings_log_lines_lost_total`.
    fn log_lines_lost(self, count: fn() -> u64) -> ApiBuilder;

    /// Adds the notices and metrics of a part of the agent.
    fn diagnostics(self, part: Arc<dyn Diagnostics>) -> ApiBuilder;
}

// rustdoc would otherwise list these methods on the page of `ApiBuilder`.
#[doc(hidden)]
impl AgentOptions for ApiBuilder {
    fn stored_history(mut self, stored: oneshot::Receiver<Record>) -> ApiBuilder {
        self.history = Some(stored);
        self
    }

    fn on_reload_request<F>(mut self, reload: impl Fn(ReloadRequest) -> F + Send + Sync + 'static) -> ApiBuilder
    where
        F: Future<Output = Result<serde_json::Value, String>> + Send + 'static,
    {
        self.on_reload = Some(Box::new(move |request| Box::pin(reload(request))));
        self
    }

    fn token_source(mut self, source: Arc<dyn TokenSource>) -> ApiBuilder {
        self.access.tokens = source.tokens();
        self.access.source = Some(source);
        self
    }

    fn key_writer(mut self, keys: Arc<dyn KeyWriter>) -> ApiBuilder {
        self.writer = Some(keys);
        self
    }

    fn registrations(mut self, registrations: Arc<Registrations>) -> ApiBuilder {
        self.registrations = Some(registrations);
        self
    }

    fn shared_store(mut self, store: Arc<dyn SharedStore>) -> ApiBuilder {
        self.shared_store = Some(store);
        self
    }

    fn recovery(mut self, recovery: Arc<dyn Recovery>) -> ApiBuilder {
        self.recovery = Some(recovery);
        self
    }

    fn unread_messages(mut self, messages: Vec<UnreadMessage>) -> ApiBuilder {
        self.unread = messages;
        self
    }

    fn log_lines_lost(mut self, count: fn() -> u64) -> ApiBuilder {
        let help = "Log lines that could not be written";
        self.metrics.extra.push(Arc::new(move |out| out.counter("log_lines_lost", help, count())));
        self
    }

    fn diagnostics(mut self, part: Arc<dyn Diagnostics>) -> ApiBuilder {
        self.diagnostics.push(Arc::clone(&part));
        self.metrics.extra.push(Arc::new(move |out| part.metrics(out)));
        self
    }
}

/// Returns the catalogue that [`ApiBuilder::services`] has started, for the agent's DNS server.
#[must_use]
pub fn catalogue_of(api: &Api) -> Option<Catalogue> {
    api.0.catalogue.clone()
}

/// Returns the history, for the agent's data directory.
#[must_use]
pub fn history_of(api: &Api) -> Option<History> {
    api.0.history.clone()
}

/// Takes the direct messages that no listener has read out of the inbox, for the agent's data directory.
pub async fn take_unread(api: &Api) -> Vec<UnreadMessage> {
    match &api.0.inbox {
        Some(inbox) => inbox.take_unread(&api.0.cluster).await,
        None => Vec::new(),
    }
}

/// Returns whether [`Api::set_leaving`] was called or `POST /v1/leave` was accepted.
#[must_use]
pub fn is_leaving(api: &Api) -> bool {
    api.0.was_told_to_leave()
}
