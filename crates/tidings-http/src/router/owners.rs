//! `GET /v1/owners/{key}`: the members on which a key is placed.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tidings_tokio::{Member, MemberList};

use super::api::ClusterApi;
use super::filter::MemberFilter;
use super::groups::GroupQuery;
use super::path::OwnPath;
use super::problem::Problem;

#[derive(Serialize)]
struct OwnersJson<'a> {
    synced: bool,
    owners: Vec<OwnerJson<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    excluded: Vec<ExcludedJson<'a>>,
}

/// A member that satisfies the conditions, but owns nothing because of what it publishes.
#[derive(Serialize)]
struct ExcludedJson<'a> {
    name: &'a str,
    reason: String,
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
    OwnPath([key]): OwnPath<1>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let query = Query::parse(&query.unwrap_or_default())?;
    let synced = api.cluster.is_synced();
    let keys = query.show.iter().chain(&query.weight).chain(&query.distinct);
    let members = api.list(&GroupQuery::new(&query.filter, keys, None)?).await?;

    let owners = query.owners(&members, &key).into_iter().map(|member| OwnerJson {
        name: member.name(),
        address: member.address().to_string(),
        state: member.liveness.to_string(),
        values: query.show.iter().filter_map(|key| Some((key.as_str(), member.get(key)?))).collect(),
    });
    let excluded = members
        .iter()
        .filter_map(|member| Some(ExcludedJson { name: member.name(), reason: query.weigh(member).err()? }));
    Ok(Json(OwnersJson { synced, owners: owners.collect(), excluded: excluded.collect() }).into_response())
}

#[derive(Default)]
struct Query {
    count: Option<usize>,
    filter: MemberFilter,
    /// The key in which members publish their weights.
    weight: Option<String>,
    /// The key in which owners must differ.
    distinct: Option<String>,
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
                "distinct" if query.distinct.is_none() => query.distinct = Some(value.into_owned()),
                "count" | "weight" | "distinct" => return Err(refuse(format!("{name} is given twice; give it once"))),
                "having" => query.filter.add_condition(&value),
                "state" => query.filter.add_states(&value)?,
                "show" => query.show.push(value.into_owned()),
                _ => {
                    let known = "?count=NUMBER, ?having=FILTER, ?state=STATE, ?weight=KEY, ?distinct=KEY or ?show=KEY";
                    return Err(refuse(format!("unknown parameter {name:?}; use {known}")));
                }
            }
        }
        Ok(query)
    }

    fn owners<'a>(&self, members: &'a MemberList, key: &str) -> Vec<&'a Member> {
        let count = self.count.unwrap_or(1);
        let weight = |member: &Member| self.weigh(member).unwrap_or(0);
        match (&self.distinct, &self.weight) {
            (Some(distinct), _) => members.owners_distinct(key, count, distinct, weight),
            (None, Some(_)) => members.owners_weighted(key, count, weight),
            (None, None) => members.owners(key, count),
        }
    }

    /// Returns the member's weight, or why it cannot own anything.
    fn weigh(&self, member: &Member) -> Result<u32, String> {
        let value_of = |key: &str| member.get(key).ok_or_else(|| format!("it has no key {key:?}"));
        if let Some(key) = &self.distinct {
            value_of(key)?;
        }
        let Some(key) = &self.weight else { return Ok(1) };
        let value = value_of(key)?;
        // All versions must accept the same forms, or they would choose different owners.
        value.parse().map_err(|_| {
            let shown: String = value.chars().take(40).collect();
            let fault = if value.trim() == value { "is not" } else { "has white space, and must be only" };
            format!("its {key:?} is {shown:?}, which {fault} an integer from 0 to {}", u32::MAX)
        })
    }
}
