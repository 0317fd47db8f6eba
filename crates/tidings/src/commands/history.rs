//! `tidings history`, and the lines about losses that other commands print.

mod since;
mod table;

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value as Json;
use tidings_tokio::internal::command_line;

use self::since::Since;
use self::table::second;
use super::args::ApiArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::output::{Output, complain};
use super::services::instances;
use super::text::visible;

/// The limits of one answer. A full history has about 40 pages, and a third of this size.
const MAX_PAGES: usize = 200;
const MAX_BYTES: usize = 64 << 20;

#[derive(Clone, Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Show only this member and its instances.
    #[arg(value_name = "MEMBER", value_parser = NonEmptyStringValueParser::new())]
    member: Option<String>,
    /// Show only the instances of this service, and the members that offered it.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    service: Option<String>,
    /// Show only what lasted into this period: a time such as 12h, a date, or a timestamp such as '2026-03-01 08:00'.
    ///
    /// A date or a timestamp is in UTC, as the table is, unless the timestamp ends in an offset such as +01:00.
    ///
    /// The agent keeps 30 days.
    #[arg(long, value_name = "TIME", value_parser = Since::parse)]
    since: Option<Since>,
    /// List each absence, also those of a deploy, a group or a series.
    #[arg(long)]
    exact: bool,
    /// Show only the members that died and never returned.
    #[arg(long)]
    lost: bool,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Default, Deserialize)]
pub(super) struct History {
    synced: bool,
    now_ms: u64,
    incidents: Vec<Incident>,
    lost_services: Vec<LostService>,
}

#[derive(Deserialize)]
struct LostService {
    name: String,
    at_ms: u64,
    members: Vec<String>,
}

#[derive(Deserialize)]
struct Incident {
    at_ms: u64,
    text: String,
    routine: bool,
    total: usize,
    length_ms: Option<u64>,
    until_ms: Option<u64>,
    ongoing: bool,
    absences: Vec<Absence>,
}

#[derive(Deserialize)]
struct Absence {
    member: String,
    instance: Option<String>,
    services: Vec<String>,
    at_ms: u64,
    length_ms: Option<u64>,
    ongoing: bool,
    times: u64,
    text: String,
}

pub(super) async fn history(args: &HistoryArgs) -> Result<(), CommandError> {
    let client = Client::new(&args.api)?;
    let document = all_pages(&client, args).await.map_err(|error| error.without_route(CommandError::NoHistory))?;
    let history = History::deserialize(&document).map_err(|error| client.not_an_agent(error))?;
    let mut output = Output::new();
    if args.api.json {
        return output.document(&document.to_string());
    }

    let lines = table::lines(&history.incidents, args.exact, output.columns().unwrap_or(usize::MAX));
    lines.iter().try_for_each(|line| output.line(line))?;
    history.lost_services(args.service.as_deref()).try_for_each(|line| output.line(&line))?;

    if !history.synced {
        complain(&"the agent has not compared its history with the cluster yet, so the latest changes may be missing");
    } else if history.incidents.is_empty() {
        let hint = hint(&client, args.member.as_deref()).await.unwrap_or_default();
        complain(&format_args!("nothing in this agent's history matches{hint}"));
    }
    Ok(())
}

/// Returns the end of a sentence, if the name that was taken for a member's is that of a service or an instance.
async fn hint(client: &Client, member: Option<&str>) -> Option<String> {
    let name = member?.split('/').next()?;
    instances(client, name).await.ok()?.first()?;
    let command = command_line("tidings history", &[("service", name)], &[])?;
    Some(client.addressed(&format!("; {} is a service. For its history, run:\n{command}", visible(name))))
}

/// Returns one answer with the incidents of all pages.
async fn all_pages(client: &Client, args: &HistoryArgs) -> Result<Json, CommandError> {
    let since = match args.since {
        Some(Since::Ago(time)) => Some(time),
        Some(Since::At(at)) => {
            let (_, History { now_ms, .. }) = client.get("/v1/history?limit=0").await?;
            Some(Duration::from_millis(now_ms).saturating_sub(at))
        }
        None => None,
    };
    let since = since.map(|since| since.as_secs_f64().ceil().to_string());
    let parameters = [("member", &args.member), ("service", &args.service), ("since_s", &since)];
    let pairs = parameters.iter().filter_map(|(name, value)| Some(format!("&{name}={}", segment(value.as_deref()?))));
    let path = format!("/v1/history?limit=500&exact=true&lost={}{}", args.lost, String::from_iter(pairs));

    let mut incidents = Vec::new();
    let mut before = u64::MAX;
    let mut bytes = 0;
    for _ in 0..MAX_PAGES {
        let (text, IgnoredAny) = client.get(&format!("{path}&before_ms={before}")).await?;
        bytes += text.len();
        if bytes > MAX_BYTES {
            return Err(client.too_large(format!("{} MiB for the history", MAX_BYTES >> 20)));
        }

        let mut page: Json = serde_json::from_str(&text).map_err(|error| client.not_an_agent(error))?;
        let Some(listed) = page.get_mut("incidents").and_then(Json::as_array_mut) else { return Ok(page) };
        incidents.append(listed);

        match page["next_before_ms"].as_u64() {
            Some(next) if next < before => before = next,
            _ => {
                page["incidents"] = incidents.into();
                return Ok(page);
            }
        }
    }
    Err(client.too_large(format!("{MAX_PAGES} pages of history")))
}

impl History {
    /// Asks for the losses, and for the absences that still last. An API without a history has none.
    pub(super) async fn present(client: &Client) -> History {
        client.get("/v1/history?exact=true&since_s=0").await.map(|(_, history)| history).unwrap_or_default()
    }

    /// Returns for how long each absent member has been away.
    pub(super) fn ages(&self) -> BTreeMap<&str, Duration> {
        let absences =
            self.incidents.iter().flat_map(|it| &it.absences).filter(|it| it.ongoing && it.instance.is_none());
        absences.filter_map(|it| Some((&*it.member, Duration::from_millis(it.length_ms?)))).collect()
    }

    /// Returns a line for each lost service, or `only` for one.
    pub(super) fn lost_services(&self, only: Option<&str>) -> impl Iterator<Item = String> {
        let lost =
            self.lost_services.iter().filter(move |it| only.is_none_or(|only| it.name.eq_ignore_ascii_case(only)));
        lost.map(|LostService { name, at_ms, members }| {
            format!(
                "! the service {} is lost: it ended with {} at {}. If it is retired, 'tidings status' has the commands that clear this",
                visible(name),
                visible(&members.join(", ")),
                second(*at_ms)
            )
        })
    }
}
