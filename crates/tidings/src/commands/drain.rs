//! `tidings drain` and `undrain`.

use std::time::Duration;

use axum::body::Bytes;
use axum::http::Method;
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use super::args::DrainArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::output::{Output, complain};
use super::services::instances;
use super::text::visible;

const POLL: Duration = Duration::from_millis(200);

/// All drains of the agent's host.
#[derive(Deserialize)]
struct Drains {
    member: String,
    drains: Vec<Drain>,
}

#[derive(Deserialize)]
struct Drain {
    service: Option<String>,
    id: Option<String>,
}

pub(crate) async fn drain(args: &DrainArgs, reason: Option<String>, force: bool) -> Result<(), CommandError> {
    let body = Bytes::from(reason.unwrap_or_default());
    let (document, Drains { member, .. }) = call(&Client::new(&args.api)?, Method::PUT, args, force, body).await?;
    report(args, &document, "drained", &member)
}

pub(crate) async fn undrain(args: &DrainArgs, wait: Option<Duration>) -> Result<(), CommandError> {
    let client = Client::new(&args.api)?;
    let (document, Drains { member, drains }) = call(&client, Method::DELETE, args, false, Bytes::new()).await?;

    let overlap = |one: &Option<String>, other: &Option<String>| {
        one.as_ref().zip(other.as_ref()).is_none_or(|(one, other)| one.eq_ignore_ascii_case(other))
    };
    for Drain { service, id } in
        drains.iter().filter(|it| overlap(&it.service, &args.name) && overlap(&it.id, &args.id))
    {
        let words: String = service.iter().chain(id).map(|word| format!(" {}", visible(word))).collect();
        complain(&format_args!("another drain is still in force; 'tidings undrain{words}' ends it"));
    }

    if let (Some(time), Some(name), Some(id)) = (wait, &args.name, &args.id) {
        wait_until_serving(&client, name, &member, id, time).await?;
    }
    report(args, &document, "undrained", &member)
}

async fn wait_until_serving(
    client: &Client,
    name: &str,
    member: &str,
    id: &str,
    time: Duration,
) -> Result<(), CommandError> {
    let began = Instant::now();
    loop {
        let obstacle = match instances(client, name).await {
            Ok(all) => match all.iter().find(|instance| instance.member == member && instance.id() == id) {
                Some(instance) if instance.state == "serving" => return Ok(()),
                Some(instance) => visible(&instance.describe()).to_string(),
                None => "it is not registered, or its check has no result yet".to_owned(),
            },
            Err(error) if error.is_worth_another_try() => error.to_string(),
            Err(error) => return Err(error),
        };
        if began.elapsed() >= time {
            return Err(CommandError::NotServing { waited: time, obstacle });
        }
        sleep(POLL).await;
    }
}

async fn call(
    client: &Client,
    method: Method,
    args: &DrainArgs,
    force: bool,
    body: Bytes,
) -> Result<(String, Drains), CommandError> {
    let pairs = [("service", args.name.as_deref()), ("id", args.id.as_deref()), ("force", force.then_some("true"))];
    let query: Vec<_> =
        pairs.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", segment(value?)))).collect();
    client.call(method, &format!("/v1/drain?{}", query.join("&")), body).await.map_err(|error| match error {
        CommandError::Refused(refusal) if refusal.code == "unknown-path" => CommandError::CannotDrain,
        error => error,
    })
}

fn report(args: &DrainArgs, document: &str, done: &str, member: &str) -> Result<(), CommandError> {
    let target = match (&args.name, &args.id) {
        (Some(name), Some(id)) => format!("the instance {id} of {name} on {member}"),
        (Some(name), None) => format!("the service {name} on {member}"),
        (None, _) => format!("the host {member}"),
    };
    let mut output = Output::new();
    if args.api.json { output.document(document) } else { output.line(&format!("{done} {}", visible(&target))) }
}
