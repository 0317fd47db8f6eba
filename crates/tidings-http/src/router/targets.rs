//! `GET /v1/prometheus/{key}`: scrape targets for Prometheus' HTTP service discovery.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use axum::Json;
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tidings_tokio::{Address, Member};

use super::api::ClusterApi;
use super::filter::MemberFilter;
use super::groups::{GroupQuery, parse_hold};
use super::path::OwnPath;
use super::problem::Problem;

/// The targets of one member.
#[derive(Serialize)]
struct TargetGroup<'a> {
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
    let mut hold = None;
    for (name, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        match &*name {
            "having" => filter.add_condition(&value),
            "state" => filter.add_states(&value)?,
            "show" => show.push(value.into_owned()),
            "hold_s" => hold = Some(parse_hold(&value)?),
            _ => {
                let known = "?having=FILTER, ?state=STATE, ?hold_s=SECONDS or ?show=KEY";
                let detail = format!("unknown parameter {name:?}; use {known}");
                return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail));
            }
        }
    }
    filter.require_key(&key);
    let query = GroupQuery::new(&filter, &show, hold)?;

    // Prometheus keeps its targets after an error, but would drop those that an incomplete list lacks.
    if !api.cluster.is_synced() {
        return Err(Problem::not_synced());
    }

    let respond = |members: Vec<&Member>| {
        let groups = members.into_iter().filter_map(|member| target_group(member, &key, &show, hold.is_some()));
        Json(groups.collect::<Vec<_>>()).into_response()
    };
    if filter.names_ended_state() {
        return Ok(respond(api.cluster.snapshot().members.iter().filter(|member| filter.admits(member)).collect()));
    }
    Ok(respond(api.list(&query).await?.iter().collect()))
}

fn target_group<'a>(member: &'a Member, key: &str, show: &[String], has_hold: bool) -> Option<TargetGroup<'a>> {
    let targets: Vec<_> =
        member.get(key)?.split(',').map(str::trim).filter(|text| parse_target(text).is_ok()).collect();
    if targets.is_empty() {
        return None;
    }

    let mut labels = BTreeMap::from([("__meta_tidings_name".to_owned(), member.name())]);
    if has_hold {
        labels.insert("__meta_tidings_held".to_owned(), if member.is_live() { "false" } else { "true" });
    }
    for key in show {
        if let Some(value) = member.get(key) {
            let name = key.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
            labels.insert(format!("__meta_tidings_key_{name}"), value);
        }
    }
    Some(TargetGroup { targets, labels })
}

/// Parses a `host:port` that others can call, or says why not. Refuses anything that would change another part of a URL.
pub(super) fn parse_target(text: &str) -> Result<Address, &'static str> {
    let text = text.trim();
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:[]".contains(c));
    let address = text.parse().ok().filter(|address: &Address| is_plain && address.port() != 0);
    let address = address.ok_or("the value is not HOST:PORT")?;

    match address.to_socket_addr().map(|socket| socket.ip().to_canonical()) {
        Some(ip) if ip.is_unspecified() || ip.is_multicast() || ip == Ipv4Addr::BROADCAST => {
            Err("the address names no single host; publish the one that callers use")
        }
        None if address.host().split('.').all(is_number) => {
            Err("the IP address is malformed; write four numbers up to 255 without leading zeros")
        }
        _ => Ok(address),
    }
}

/// Resolvers take a name that consists of such labels for an address: `010.0.0.5` and `0x8.5` are both 8.0.0.5.
fn is_number(label: &str) -> bool {
    match label.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => digits.bytes().all(|byte| byte.is_ascii_hexdigit()),
        _ => label.bytes().all(|byte| byte.is_ascii_digit()),
    }
}
