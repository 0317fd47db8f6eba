//! `GET /v1/history`, and the history's notices and metrics.

use std::fmt;

use axum::Router;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::get;
use tidings_services::internal::Warning;
use tidings_services::internal::history::{History, Question};

use super::api::ClusterApi;
use super::diagnostics::Diagnostics;
use super::large::LargeAnswers;
use super::problem::Problem;
use crate::metrics::output::Output;

/// The most series of `tidings_member_excused`.
const MAX_EXCUSED: usize = 100;

pub(super) fn routes(api: &ClusterApi) -> Router {
    let Some(state) = api.history.clone() else { return Router::new() };
    Router::new().route("/v1/history", get(history)).with_state((state, api.large.clone()))
}

async fn history(
    State((history, large)): State<(History, LargeAnswers)>,
    question: Result<Query<Question>, QueryRejection>,
) -> Result<Response, Problem> {
    let Query(question) = question?;
    large.json(history, move |history, out| out.json(&history.answer(&question))).await
}

impl Diagnostics for History {
    fn notices(&self) -> Vec<Warning> {
        History::notices(self)
    }

    fn metrics(&self, out: &mut Output<'_>) -> fmt::Result {
        let losses = self.losses();
        let rows = losses.iter().map(|(name, alerts)| ([("service", &**name)], u64::from(*alerts)));
        out.gauges(
            "service_lost",
            "1 if a service has vanished with its last members, 0 once they are forgotten",
            rows,
        )?;

        let excused = self.excused();
        let rows = excused.iter().take(MAX_EXCUSED).map(|name| ([("member", &**name)], 1));
        out.gauges("member_excused", "1 for each member that is away, and was drained or has been forgotten", rows)
    }
}
