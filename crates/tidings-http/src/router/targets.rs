//! `GET /v1/prometheus/{key}`: scrape targets for Prometheus' HTTP service discovery.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;
use serde::Serialize;
use tidings_services::internal::keys::{SERVICE_PREFIX, parse_target};
use tidings_services::internal::{Catalogue, Instances, Locality, Lookup};
use tidings_tokio::{Member, Tokio};

use super::api::ClusterApi;
use super::filter::MemberFilter;
use super::groups::{GroupQuery, parse_hold};
use super::large::Chunks;
use super::path::OwnPath;
use super::problem::Problem;

/// The targets of one member, or one instance.
#[derive(Serialize)]
struct TargetGroup<'a> {
    targets: Vec<String>,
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
    let mut lists_instances = false;
    for (name, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        match &*name {
            "having" => filter.add_condition(&value),
            "state" => filter.add_states(&value)?,
            "show" => show.push(value.into_owned()),
            "hold_s" => hold = Some(parse_hold(&value)?),
            "instances" => {
                let refuse = |_| bad_instances(format!("instances is {value:?}; write true or false"));
                lists_instances = value.parse().map_err(refuse)?;
            }
            _ => {
                let known = "?having=FILTER, ?state=STATE, ?hold_s=SECONDS, ?instances=true or ?show=KEY";
                let detail = format!("unknown parameter {name:?}; use {known}");
                return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail));
            }
        }
    }
    if lists_instances {
        if filter != MemberFilter::default() || hold.is_some() {
            return Err(bad_instances(
                "instances lists what serves or is held; leave out having, state and hold_s".into(),
            ));
        }
        return instance_targets(&api, &key, show).await;
    }
    filter.require_key(&key);
    let query = GroupQuery::new(&filter, &show, hold)?;

    // Prometheus keeps its targets after an error, but would drop those that an incomplete list lacks.
    if !api.cluster.is_synced() {
        return Err(Problem::not_synced());
    }

    let members = if filter.names_ended_state() {
        Vec::from_iter(api.cluster.snapshot().members.into_iter().filter(|member| filter.admits(member)))
    } else {
        Vec::from_iter(api.list(&query).await?.iter().cloned())
    };
    let locality =
        api.catalogue.as_ref().map_or_else(|| Arc::new(Locality::new::<Tokio>(&api.cluster)), Catalogue::locality);
    let describe = move |members: &Vec<Member>, out: &mut Chunks| {
        let groups = members.iter().filter_map(|member| target_group(member, &key, &show, hold.is_some(), &locality));
        out.json(&Vec::from_iter(groups))
    };
    api.large.json(members, describe).await
}

fn target_group<'a>(
    member: &'a Member,
    key: &str,
    show: &[String],
    has_hold: bool,
    locality: &Locality,
) -> Option<TargetGroup<'a>> {
    let targets: Vec<_> = member
        .get(key)?
        .split(',')
        .map(str::trim)
        .filter(|text| parse_target(text).is_ok_and(|address| locality.can_call(member, &address)))
        .map(str::to_owned)
        .collect();
    if targets.is_empty() {
        return None;
    }

    let mut labels = BTreeMap::from([("__meta_tidings_name".to_owned(), member.name())]);
    if has_hold {
        labels.insert("__meta_tidings_held".to_owned(), if member.is_live() { "false" } else { "true" });
    }
    labels.extend(key_labels(member, show));
    Some(TargetGroup { targets, labels })
}

async fn instance_targets(api: &ClusterApi, key: &str, show: Vec<String>) -> Result<Response, Problem> {
    let Some(name) = key.strip_prefix(SERVICE_PREFIX) else {
        return Err(bad_instances(format!("the key {key:?} has no instances; name one of the form service.NAME")));
    };
    let Some(catalogue) = &api.catalogue else {
        return Err(bad_instances("this node follows no services; ask an agent".into()));
    };

    api.catch_up().await;
    let instances = match catalogue.service(name) {
        Lookup::Found(instances) => instances,
        Lookup::Unknown => Instances::default(),
        Lookup::NoAnswer if api.is_leaving() => return Err(Problem::leaving()),
        Lookup::NoAnswer if api.cluster.is_synced() => return Err(Problem::inconclusive()),
        Lookup::NoAnswer => return Err(Problem::not_synced()),
    };

    let snapshot = api.cluster.snapshot();
    let describe = move |instances: &Instances, out: &mut Chunks| {
        let groups = instances.iter().map(|instance| {
            let held = if instance.is_held() { "true" } else { "false" };
            let own = [("name", instance.member()), ("id", instance.id()), ("held", held)];
            let mut labels = BTreeMap::from(own.map(|(label, value)| (format!("__meta_tidings_{label}"), value)));
            labels.extend(snapshot.member(instance.member()).into_iter().flat_map(|member| key_labels(member, &show)));
            TargetGroup { targets: vec![instance.address().to_string()], labels }
        });
        out.json(&Vec::from_iter(groups))
    };
    api.large.json(instances, describe).await
}

fn key_labels<'a>(member: &'a Member, show: &[String]) -> impl Iterator<Item = (String, &'a str)> {
    let label = |key: &str| format!("__meta_tidings_key_{}", key.replace(|c: char| !c.is_ascii_alphanumeric(), "_"));
    show.iter().filter_map(move |key| Some((label(key), member.get(key)?)))
}

fn bad_instances(detail: String) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("instances")
}
