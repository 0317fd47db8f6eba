//! `GET /v1/prometheus/{key}`: scrape targets for Prometheus' HTTP service discovery.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tidings_tokio::{Address, Member};

use super::api::ClusterApi;
use super::filter::MemberFilter;
use super::path::OwnPath;
use super::problem::Problem;

/// The targets of one member.
#[derive(Serialize)]
struct Group<'a> {
    targets: Vec<&'a str>,
    labels: BTreeMap<String, &'a str>,
}

pub(crate) async fn targets(
    State(api): State<ClusterApi>,
    OwnPath([key]): OwnPath<1>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let mut filter = MemberFilter::default();
    let mut show = Vec::new();
    for (name, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        match &*name {
            "having" => filter.add_condition(&value),
            "state" => filter.add_states(&value)?,
            "show" => show.push(value.into_owned()),
            _ => {
                let detail = format!("unknown parameter {name:?}; use ?having=FILTER, ?state=STATE or ?show=KEY");
                return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail));
            }
        }
    }
    filter.default_to_live();
    // Prometheus keeps its targets after an error, but would drop those that an incomplete list lacks.
    if !api.cluster.is_synced() {
        return Err(Problem::not_synced());
    }
    let snapshot = api.cluster.snapshot();
    let chosen = snapshot.members.iter().filter(|member| filter.admits(member));
    let groups: Vec<_> = chosen.filter_map(|member| group(member, &key, &show)).collect();
    Ok(Json(groups).into_response())
}

fn group<'a>(member: &'a Member, key: &str, show: &[String]) -> Option<Group<'a>> {
    let targets: Vec<_> = member.get(key)?.split(',').map(str::trim).filter(|text| is_target(text)).collect();
    if targets.is_empty() {
        return None;
    }
    let mut labels = BTreeMap::from([("__meta_tidings_name".to_owned(), member.name())]);
    for key in show {
        if let Some(value) = member.get(key) {
            let name = key.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            labels.insert(format!("__meta_tidings_key_{name}"), value);
        }
    }
    Some(Group { targets, labels })
}

/// Returns whether `text` is `host:port`, and nothing that would change another part of a URL.
fn is_target(text: &str) -> bool {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:[]".contains(c));
    is_plain && text.parse::<Address>().is_ok_and(|address| address.port() != 0)
}
