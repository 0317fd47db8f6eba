//! `GET /v1/owners/{key}`: the members on which a key is placed.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tidings_tokio::{Member, Snapshot};

use super::api::ClusterApi;
use super::keys::{KeyPath, key_of};
use super::problem::Problem;

#[derive(Serialize)]
struct OwnersJson<'a> {
    owners: Vec<OwnerJson<'a>>,
}

#[derive(Serialize)]
struct OwnerJson<'a> {
    name: &'a str,
    address: String,
    state: String,
    values: BTreeMap<&'a str, &'a str>,
}

pub(crate) async fn owners(
    State(api): State<ClusterApi>,
    key: KeyPath,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let (key, query) = (key_of(key)?, Query::parse(&query.unwrap_or_default())?);
    let snapshot = api.cluster.snapshot();
    let owners = query.owners(&snapshot, &key).into_iter().map(|member| OwnerJson {
        name: member.name(),
        address: member.address().to_string(),
        state: member.liveness.to_string(),
        values: query.show.iter().filter_map(|key| Some((key.as_str(), member.get(key)?))).collect(),
    });
    Ok(Json(OwnersJson { owners: owners.collect() }).into_response())
}

#[derive(Default)]
struct Query {
    count: Option<usize>,
    /// The keys that an owner must have, each with an optional required value.
    having: Vec<(String, Option<String>)>,
    /// The key in which members publish their weights.
    weight: Option<String>,
    show: Vec<String>,
}

impl Query {
    fn parse(text: &str) -> Result<Query, Problem> {
        let refuse = |detail: String| Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail);
        let mut query = Query::default();
        for (name, value) in form_urlencoded::parse(text.as_bytes()) {
            match &*name {
                "count" if query.count.is_none() => {
                    let detail = || format!("count is {value:?}; write the number of owners, as in ?count=2");
                    query.count = Some(value.parse().map_err(|_| refuse(detail()))?);
                }
                "weight" if query.weight.is_none() => query.weight = Some(value.into_owned()),
                "count" | "weight" => return Err(refuse(format!("{name} is given twice; give it once"))),
                "having" => query.having.push(match value.split_once('=') {
                    Some((key, value)) => (key.to_owned(), Some(value.to_owned())),
                    None => (value.into_owned(), None),
                }),
                "show" => query.show.push(value.into_owned()),
                _ => {
                    let known = "?count=NUMBER, ?having=KEY=VALUE, ?weight=KEY or ?show=KEY";
                    return Err(refuse(format!("unknown parameter {name:?}; use {known}")));
                }
            }
        }
        Ok(query)
    }

    fn owners<'a>(&self, snapshot: &'a Snapshot, key: &str) -> Vec<&'a Member> {
        let count = self.count.unwrap_or(1);
        match &self.weight {
            None => snapshot.owners_where(key, count, |member| self.admits(member)),
            Some(weight) => snapshot.owners_weighted(key, count, |member| {
                let weight = member.get(weight).filter(|_| self.admits(member));
                weight.and_then(|weight| weight.parse().ok()).unwrap_or(0)
            }),
        }
    }

    fn admits(&self, member: &Member) -> bool {
        self.having.iter().all(|(key, wanted)| {
            member.get(key).is_some_and(|value| wanted.as_ref().is_none_or(|wanted| wanted == value))
        })
    }
}
