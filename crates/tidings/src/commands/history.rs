//! `tidings history`, and the lines about losses that other commands print.

use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use serde::Deserialize;
use serde_json::Value as Json;
use tidings_services::internal::keys::DEFAULT_ID;

use super::args::ApiArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::members::time;
use super::output::{Output, complain};
use super::text::{cut, visible, width, wrapped};
use super::watch::date;
use crate::words::duration;

/// The most names in a list.
const MAX_NAMES: usize = 5;
/// One long name does not widen its column beyond this.
const MAX_COLUMN: usize = 32;
/// With less room than this, a cause goes below its line.
const MIN_CAUSE_COLUMN: usize = 30;

#[derive(Clone, Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Show only this member and its instances.
    #[arg(value_name = "MEMBER", value_parser = NonEmptyStringValueParser::new())]
    member: Option<String>,
    /// Show only the instances of this service, and the members that offered it.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    service: Option<String>,
    /// Show only what began or ended within this time, such as 12h. The agent keeps 30 days.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    since: Option<Duration>,
    /// Show only the members that died and never returned.
    #[arg(long)]
    lost: bool,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Default, Deserialize)]
pub(super) struct History {
    synced: bool,
    incidents: Vec<Incident>,
    lost_services: Vec<LostService>,
    lost_members: usize,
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
    total: usize,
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
    cause: String,
    text: String,
}

pub(super) async fn history(args: &HistoryArgs) -> Result<(), CommandError> {
    let client = Client::new(&args.api)?;
    let document = all_pages(&client, args).await.map_err(|error| match error {
        CommandError::Refused(refusal) if refusal.code == "unknown-path" => CommandError::NoHistory,
        error => error,
    })?;
    let history = History::deserialize(&document).map_err(|error| client.not_an_agent(error))?;
    let mut output = Output::new();
    if args.api.json {
        return output.document(&document.to_string());
    }

    let mut rows = vec![["BEGAN", "AWAY FOR", "WHO", "CAUSE"].map(String::from)];
    rows.extend(history.incidents.iter().rev().flat_map(Incident::rows));
    lines(&rows, output.columns().unwrap_or(usize::MAX)).iter().try_for_each(|line| output.line(line))?;
    history.lost_services(args.service.as_deref()).try_for_each(|line| output.line(&line))?;

    if !history.synced {
        complain(&"the agent has not compared its history with the cluster yet, so the latest changes may be missing");
    } else if history.incidents.is_empty() {
        complain(&"nothing in this agent's history matches");
    }
    Ok(())
}

/// Returns one answer with the incidents of all pages.
async fn all_pages(client: &Client, args: &HistoryArgs) -> Result<Json, CommandError> {
    let since = args.since.map(|since| since.as_secs_f64().ceil().to_string());
    let parameters = [("member", &args.member), ("service", &args.service), ("since_s", &since)];
    let pairs = parameters.iter().filter_map(|(name, value)| Some(format!("&{name}={}", segment(value.as_deref()?))));
    let path = format!("/v1/history?limit=500&lost={}{}", args.lost, String::from_iter(pairs));

    let mut incidents = Vec::new();
    let mut before = u64::MAX;
    loop {
        let (_, mut page) = client.get::<Json>(&format!("{path}&before_ms={before}")).await?;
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
}

impl History {
    /// Asks only for the losses. An agent without a history has none.
    pub(super) async fn losses(client: &Client) -> History {
        client.get("/v1/history?limit=0").await.map(|(_, history)| history).unwrap_or_default()
    }

    /// Returns a line for each lost service, or `only` for one.
    pub(super) fn lost_services(&self, only: Option<&str>) -> impl Iterator<Item = String> {
        let lost =
            self.lost_services.iter().filter(move |it| only.is_none_or(|only| it.name.eq_ignore_ascii_case(only)));
        lost.map(|LostService { name, at_ms, members }| {
            format!(
                "! the service {} is lost: it ended with {} at {}. If it is retired, run 'tidings forget NODE' for each",
                visible(name),
                visible(&members.join(", ")),
                second(*at_ms)
            )
        })
    }

    pub(super) fn lost_members(&self) -> Option<String> {
        let members = if self.lost_members == 1 { "member" } else { "members" };
        (self.lost_members > 0).then(|| {
            format!("{} more {members} died and never returned; see 'tidings history --lost'", self.lost_members)
        })
    }
}

impl Incident {
    /// Returns the row of a single absence, or a heading with the absences below it.
    fn rows(&self) -> Vec<[String; 4]> {
        let heading = |text: String| [second(self.at_ms), String::new(), String::new(), visible(&text)];
        if self.total == 1 {
            return self.absences.iter().map(|absence| absence.row(second(absence.at_ms))).collect();
        }
        if self.absences.iter().all(|absence| absence.cause == "joined") {
            let names = names(self.absences.iter().map(|absence| &*absence.member), self.total);
            return vec![heading(format!("{} ({names})", self.text))];
        }

        let mut rows = vec![heading(self.text.clone())];
        let offset = |absence: &Absence| format!("  +{}s", absence.at_ms.saturating_sub(self.at_ms) / 1_000);
        rows.extend(self.absences.iter().map(|absence| absence.row(offset(absence))));
        if self.total > self.absences.len() {
            rows.push([
                String::new(),
                String::new(),
                format!("and {} more", self.total - self.absences.len()),
                String::new(),
            ]);
        }
        rows
    }
}

impl Absence {
    fn row(&self, began: String) -> [String; 4] {
        let length = match self.length_ms.map(|length| time((length as f64 / 1_000.0).round())) {
            Some(length) if self.ongoing => format!("{length} so far"),
            length => length.unwrap_or_else(|| "-".to_owned()),
        };

        let Absence { member, text, .. } = self;
        let services = names(self.services.iter().map(String::as_str), self.services.len());
        let (who, text) = match self.instance.as_deref() {
            Some(DEFAULT_ID) => (format!("{services} at {member}"), text.clone()),
            Some(id) => (format!("{services}/{id} at {member}"), text.clone()),
            None if services.is_empty() => (member.clone(), text.clone()),
            None => (member.clone(), format!("{text}; it offered {services}")),
        };
        [began, length, cut(&visible(&who), 4 * MAX_COLUMN), visible(&text)]
    }
}

/// Lays out a table whose last column is wrapped, since a truncated cause could mislead. A heading spans the columns.
fn lines(rows: &[[String; 4]], columns: usize) -> Vec<String> {
    let widths = [0, 1, 2].map(|at| rows.iter().map(|row| width(&row[at])).max().unwrap_or(0).min(MAX_COLUMN));

    let mut lines = Vec::new();
    for row @ [_, _, who, cause] in rows {
        let cells = row.iter().zip(widths).take(if who.is_empty() { 1 } else { widths.len() });
        let mut start: String =
            cells.map(|(cell, room)| cell.clone() + &" ".repeat(2 + room.saturating_sub(width(cell)))).collect();
        if columns.saturating_sub(width(&start)) < MIN_CAUSE_COLUMN.min(width(cause)) {
            lines.push(std::mem::replace(&mut start, " ".repeat(4)));
        }

        let indent = width(&start);
        for part in wrapped(cause, columns.saturating_sub(indent)) {
            lines.push(std::mem::replace(&mut start, " ".repeat(indent)) + &part);
        }
    }
    lines.iter().map(|line| line.trim_end().to_owned()).collect()
}

/// Lists the first of `total` names.
fn names<'a>(names: impl Iterator<Item = &'a str>, total: usize) -> String {
    let named = Vec::from_iter(names.take(MAX_NAMES));
    match total.saturating_sub(named.len()) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// Formats Unix milliseconds as RFC 3339, in whole seconds.
fn second(at_ms: u64) -> String {
    date(at_ms - at_ms % 1_000).replace(".000Z", "Z")
}
