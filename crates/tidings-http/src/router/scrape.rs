//! Serves `GET /metrics` with content negotiation, and counts requests.

use std::fmt;
use std::sync::PoisonError;

use axum::extract::{MatchedPath, Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use prometheus_client::encoding;
use tracing::debug;

use super::api::ClusterApi;
use super::problem::Problem;
use crate::metrics::RequestLabels;

const OPEN_METRICS: &str = "application/openmetrics-text";

/// Middleware that counts requests by route pattern rather than by path, to bound the number of series.
pub(super) async fn count(State(api): State<ClusterApi>, request: Request, next: Next) -> Response {
    let route = request.extensions().get::<MatchedPath>().map_or("none", MatchedPath::as_str).to_string();
    let known = [Method::GET, Method::PUT, Method::DELETE, Method::POST, Method::HEAD, Method::OPTIONS];
    let method = known.iter().find(|known| *known == request.method()).map_or("other", Method::as_str).to_string();
    let path = request.uri().path().to_string();
    let response = next.run(request).await;
    debug!(method, path, status = response.status().as_u16(), "answered");
    let labels = RequestLabels { route, method, status: response.status().as_str().to_owned() };
    *api.metrics.api.requests.lock().unwrap_or_else(PoisonError::into_inner).entry(labels).or_default() += 1;
    response
}

pub(super) async fn metrics(State(api): State<ClusterApi>, headers: HeaderMap) -> Result<Response, Problem> {
    let format = Format::asked_for(&headers);
    let (registry, mut text) = (api.metrics.registry(), String::new());
    let written = match format {
        Format::OpenMetrics => encoding::text::encode(&mut text, &registry),
        Format::Prometheus => encoding::prometheus_text::encode(&mut text, &registry),
    };
    written.map_err(|fmt::Error| {
        let detail = "the metrics cannot be written as text; this is a defect, please report it";
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "defect", detail)
    })?;
    Ok(([(header::CONTENT_TYPE, format.content_type()), (header::VARY, "accept")], text).into_response())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    OpenMetrics,
    /// Text format 0.0.4, which every scraper supports.
    Prometheus,
}

impl Format {
    /// Chooses OpenMetrics if the `Accept` header names it and does not prefer plain text. Other clients get plain
    /// text, as they do from Prometheus' own libraries.
    fn asked_for(headers: &HeaderMap) -> Format {
        let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
        let (mut open_metrics, mut text) = (0.0, 0.0);
        for range in accepted.flat_map(|value| value.split(',')) {
            let mut parts = range.split(';').map(str::trim);
            let kind = parts.next().unwrap_or_default();
            let quality = parts.find_map(|part| part.to_ascii_lowercase().strip_prefix("q=")?.trim().parse().ok());
            let quality = quality.unwrap_or(1.0_f32);
            if kind.eq_ignore_ascii_case(OPEN_METRICS) {
                open_metrics = quality.max(open_metrics);
            } else if ["text/plain", "text/*"].iter().any(|text| kind.eq_ignore_ascii_case(text)) {
                text = quality.max(text);
            }
        }
        if open_metrics > 0.0 && open_metrics >= text { Format::OpenMetrics } else { Format::Prometheus }
    }

    fn content_type(self) -> &'static str {
        match self {
            Format::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Format::Prometheus => encoding::prometheus_text::CONTENT_TYPE,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accept_header_selects_the_metrics_format() {
        let asked = |accept: &[&str]| {
            let values = accept.iter().map(|value| (header::ACCEPT, value.parse().unwrap()));
            Format::asked_for(&values.collect())
        };
        let prometheus_2 = "application/openmetrics-text;version=1.0.0;q=0.5,application/openmetrics-text;version=0.0.1;q=0.4,\
                            text/plain;version=0.0.4;q=0.3,*/*;q=0.2";
        let telegraf = "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited;q=0.7,\
                        text/plain;version=0.0.4;q=0.3,*/*;q=0.1";
        for accept in [
            &[prometheus_2][..],
            &["Application/OpenMetrics-Text"],
            &["application/openmetrics-text;q=0.5, */*"],
            &["text/plain;q=0.5", "application/openmetrics-text"],
        ] {
            assert_eq!(asked(accept), Format::OpenMetrics, "{accept:?}");
        }
        for accept in [
            &[][..],
            &["*/*"],
            &["text/html, application/xhtml+xml, */*;q=0.8"],
            &["text/plain;version=0.0.4"],
            &["Text/*"],
            &[telegraf],
            &["application/openmetrics-text; q=0.2, text/plain"],
            &["application/openmetrics-text;Q=0, text/plain;Q=0.1"],
            &["application/openmetrics-text;q=0"],
        ] {
            assert_eq!(asked(accept), Format::Prometheus, "{accept:?}");
        }
    }
}
