//! `tidings drain` and `undrain`.

use std::time::Duration;

use axum::body::Bytes;
use axum::http::Method;
use serde::Deserialize;
use tidings_services::internal::keys::spelt;
use tidings_tokio::internal::command_line;
use tokio::time::{Instant, sleep};

use super::args::DrainArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::output::{Output, complain};
use super::services::instances;
use super::text::visible;

const POLL: Duration = Duration::from_millis(200);
/// For how long an agent waits until another member confirms a drain.
const CONFIRMATION: Duration = Duration::from_secs(5);

/// All drains of the agent's host.
#[derive(Deserialize)]
struct Drains {
    member: String,
    drains: Vec<Drain>,
    changed: bool,
    warnings: Vec<String>,
}

#[derive(Deserialize)]
struct Drain {
    service: Option<String>,
    id: Option<String>,
}

pub(crate) async fn drain(mut args: DrainArgs, reason: Option<String>, force: bool) -> Result<(), CommandError> {
    let body = Bytes::from(reason.unwrap_or_default());
    let client = Client::new(&args.api)?.waiting_longer(CONFIRMATION);
    let (document, answer) = call(&client, Method::PUT, &mut args, force, body).await?;
    answer.warnings.iter().for_each(|warning| complain(&visible(warning)));

    let target = target(&args, &answer.member);
    let note = if answer.changed { "" } else { ", as it already was" };
    let line = format!("drained {target}{note}");
    report(&args, &document, &line)
}

pub(crate) async fn undrain(mut args: DrainArgs, wait: Option<Duration>) -> Result<(), CommandError> {
    if wait.is_some() && args.id.is_none() && !split_instance(&mut args) {
        return Err(CommandError::NoInstance(visible(&args.name.unwrap_or_default())));
    }

    let client = Client::new(&args.api)?;
    let (document, Drains { member, drains, changed, .. }) =
        call(&client, Method::DELETE, &mut args, false, Bytes::new()).await?;

    let overlap = |one: &Option<String>, other: &Option<String>| {
        one.as_ref().zip(other.as_ref()).is_none_or(|(one, other)| one.eq_ignore_ascii_case(other))
    };
    let others =
        Vec::from_iter(drains.iter().filter(|it| overlap(&it.service, &args.name) && overlap(&it.id, &args.id)));
    for Drain { service, id } in &others {
        let words = Vec::from_iter(service.iter().chain(id).map(String::as_str));
        let advice =
            command_line("tidings undrain", &[], &words).map(|command| format!(". To end it, run:\n{command}"));
        complain(&client.addressed(&format!("another drain is still in force{}", advice.unwrap_or_default())));
    }

    if let (Some(time), Some(name), Some(id)) = (wait, &args.name, &args.id) {
        wait_until_serving(&client, name, &member, id, time).await?;
    }

    let target = target(&args, &member);
    let wider = others.iter().find_map(|drain| match drain {
        Drain { service: None, .. } => Some("its host"),
        Drain { id: None, .. } if args.id.is_some() => Some("its service"),
        _ => None,
    });
    let line = match (changed, wider) {
        (false, None) => format!("nothing changed: {target} had no drain of its own"),
        (false, Some(wider)) => {
            format!("nothing changed: {target} had no drain of its own, but {wider} is drained")
        }
        (true, Some(wider)) => format!("ended the drain of {target}, but {wider} is still drained"),
        (true, None) => format!("undrained {target}"),
    };
    report(&args, &document, &line)
}

async fn wait_until_serving(
    client: &Client,
    name: &str,
    member: &str,
    id: &str,
    time: Duration,
) -> Result<(), CommandError> {
    const UNLISTED: &str = "it is not registered, or its check has no result yet";

    let began = Instant::now();
    loop {
        let obstacle = match instances(client, name).await {
            Ok(all) => match all.iter().find(|instance| instance.member == member && instance.id == id) {
                Some(instance) if instance.state == "serving" => return Ok(()),
                Some(instance) => visible(&instance.describe(name)).to_string(),
                None => UNLISTED.to_owned(),
            },
            Err(CommandError::Refused(refusal)) if refusal.code == "unknown-service" => UNLISTED.to_owned(),
            Err(error) if error.is_worth_another_try() => error.to_string(),
            Err(error) => return Err(error),
        };
        if began.elapsed() >= time {
            return Err(CommandError::NotServing { waited: time, obstacle });
        }
        sleep(POLL).await;
    }
}

/// A service's name may contain a slash. So `NAME/ID` means an instance only if the host has no service of that name.
async fn call(
    client: &Client,
    method: Method,
    args: &mut DrainArgs,
    force: bool,
    body: Bytes,
) -> Result<(String, Drains), CommandError> {
    let answer = request(client, method.clone(), args, force, body.clone()).await;
    let is_unknown = matches!(&answer, Err(CommandError::Refused(refusal)) if refusal.code == "unknown-service");
    if is_unknown && args.id.is_none() && split_instance(args) {
        return request(client, method, args, force, body).await;
    }
    answer
}

/// Moves the id out of a name such as `orders/blue`. Returns whether there was one.
fn split_instance(args: &mut DrainArgs) -> bool {
    let Some((name, id)) = args.name.as_ref().and_then(|name| name.rsplit_once('/')) else { return false };
    args.id = Some(id.to_owned());
    args.name = Some(name.to_owned());
    true
}

async fn request(
    client: &Client,
    method: Method,
    args: &DrainArgs,
    force: bool,
    body: Bytes,
) -> Result<(String, Drains), CommandError> {
    let pairs = [("service", args.name.as_deref()), ("id", args.id.as_deref()), ("force", force.then_some("true"))];
    let query = pairs.into_iter().filter_map(|(name, value)| Some(format!("&{name}={}", segment(value?))));
    let path = format!("/v1/drain?explain=true{}", String::from_iter(query));
    client.call(method, &path, body).await.map_err(|error| error.without_route(CommandError::CannotDrain))
}

fn target(args: &DrainArgs, member: &str) -> String {
    match (&args.name, &args.id) {
        (Some(name), Some(id)) => spelt(name, id, member),
        (Some(name), None) => format!("the service {name} at {member}"),
        (None, _) => format!("the host {member}"),
    }
}

fn report(args: &DrainArgs, document: &str, line: &str) -> Result<(), CommandError> {
    let mut output = Output::new();
    if args.api.json { output.document(document) } else { output.line(&visible(line).to_string()) }
}
