//! `tidings members` and `forget`.

use std::time::Duration;

use axum::body::Bytes;
use axum::http::Method;
use serde::de::IgnoredAny;
use serde_json::Value as Json;
use tidings_http::internal::Condition;
use tidings_tokio::internal::command_line;

use super::answers::{Member, Members};
use super::args::{ApiArgs, MembersArgs, Order, State};
use super::client::{Client, segment};
use super::error::CommandError;
use super::history::History;
use super::output::{NOT_SYNCED, Output, complain};
use super::status;
use super::table::{Table, address, number, prose, text};
use super::text::{lasting, time, visible};

/// The placeholder for an empty cell.
const NOTHING: &str = "-";

pub(crate) async fn members(args: &MembersArgs) -> Result<(), CommandError> {
    let client = Client::new(&args.api)?;
    let path = members_path(&args.show, &args.having);
    let (document, mut members) = client.get::<Members<u64>>(&format!("{path}&problems=true")).await?;
    let mut output = Output::new();
    if args.api.json {
        let chosen = chosen(&members.members, args);
        return output.document(&with_members(&document, &chosen).map_err(|error| client.not_an_agent(error))?);
    }
    let problems = members.problems.take().ok_or_else(|| client.not_an_agent("its answer lists no problems"))?;

    // The history counts from the start of a silence, and outlasts a restart of the agent.
    let present = History::present(&client).await;
    let ages = present.ages();
    for member in members.members.iter_mut().filter(|it| it.is(State::Dead) || it.is(State::Left)) {
        member.since = ages.get(&*member.name).map_or(member.since, Duration::as_secs_f64);
    }

    output.line(&summary(&members))?;
    let columns = output.columns().unwrap_or(usize::MAX);
    output.lines(&status::in_brief(&problems, columns))?;
    if !members.synced {
        complain(&NOT_SYNCED);
    }
    let chosen: Vec<_> = chosen(&members.members, args).into_iter().map(|at| &members.members[at]).collect();
    output.table(&member_table(&chosen, args))?;
    output.lines(&status::earlier(&problems, columns))?;

    if chosen.is_empty() {
        for hint in args.having.iter().filter_map(|filter| hint(filter, &members.members)) {
            complain(&client.addressed(&hint));
        }
    }
    Ok(())
}

/// Explains a filter that no member matches, if it looks like a name or a pattern.
fn hint<K>(filter: &Condition, members: &[Member<K>]) -> Option<String> {
    if filter.is_negated || members.iter().any(|member| member.matches(std::slice::from_ref(filter), &[])) {
        return None;
    }

    let key = visible(&filter.key);
    if filter.value.is_none() && members.iter().any(|member| member.name == filter.key) {
        let command = command_line("tidings keys", &[], &[&filter.key])?;
        return Some(format!(
            "no member has the key {key}. Filters match keys, not names. For its keys, run:\n{command}"
        ));
    }

    let pattern =
        filter.value.iter().chain([&filter.key]).find(|text| text.contains(['|', '*', '?', '^', '$', ',']))?;
    Some(format!(
        "{} is compared literally, not as a pattern or a list; use --show KEY or --json, and filter the output",
        visible(pattern)
    ))
}

/// Returns the path that lists all members, with the values that are needed to filter and show them.
pub(crate) fn members_path(show: &[String], having: &[Condition]) -> String {
    let keys = show.iter().chain(having.iter().map(|condition| &condition.key));
    let query: Vec<String> = keys.map(|key| format!("show={}", segment(key))).collect();
    format!("/v1/members?{}", query.join("&"))
}

pub(crate) async fn forget(node: &str, everywhere: bool, api: &ApiArgs) -> Result<(), CommandError> {
    let (query, place) = if everywhere { ("?everywhere=true", " everywhere") } else { ("", "") };
    let path = format!("/v1/nodes/{}/forget{query}", segment(node));
    let (document, IgnoredAny) = Client::new(api)?.call(Method::POST, &path, Bytes::new()).await?;

    let mut output = Output::new();
    if api.json { output.document(&document) } else { output.line(&format!("forgot {}{place}", visible(node))) }
}

/// Returns the heading line: the cluster id, the agent's name and the number of members in each state.
pub(crate) fn summary<K>(members: &Members<K>) -> String {
    let count = |state: &str| members.members.iter().filter(|member| member.state == state).count();
    let counts = ["live", "suspect", "dead", "left"].map(|state| (count(state), state));
    let counts = counts.iter().filter(|(count, state)| *count > 0 || *state == "live");
    let counts: Vec<_> = counts.map(|(count, state)| format!("{count} {state}")).collect();
    format!(
        "cluster {}, as {} sees it: {}",
        visible(&members.cluster_id),
        visible(&members.self_name),
        counts.join(", ")
    )
}

/// Returns the indices of the members that match the filters, in display order.
fn chosen<K>(members: &[Member<K>], args: &MembersArgs) -> Vec<usize> {
    let mut chosen: Vec<usize> =
        (0..members.len()).filter(|&at| members[at].matches(&args.having, &args.state)).collect();
    chosen.sort_by(|&a, &b| {
        let (a, b) = (&members[a], &members[b]);
        let order = match args.sort {
            Order::Trouble => a.trouble().cmp(&b.trouble()).then_with(|| match a.trouble() {
                Trouble::Dead | Trouble::Suspect | Trouble::Left => a.since.total_cmp(&b.since),
                Trouble::Impaired | Trouble::None => std::cmp::Ordering::Equal,
            }),
            Order::Name => std::cmp::Ordering::Equal,
            Order::Latest => a.since.total_cmp(&b.since),
            Order::Phi => b.phi.unwrap_or(-1.0).total_cmp(&a.phi.unwrap_or(-1.0)),
        };
        order.then_with(|| a.name.cmp(&b.name))
    });
    chosen
}

/// A member's sort rank, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Trouble {
    Dead,
    Suspect,
    /// Live, with a warning.
    Impaired,
    None,
    Left,
}

impl<K> Member<K> {
    /// Returns whether all conditions hold, and the member is in one of the states, if any are given.
    pub(crate) fn matches(&self, having: &[Condition], states: &[State]) -> bool {
        let has_state = states.is_empty() || states.iter().any(|state| self.is(*state));
        has_state && having.iter().all(|condition| condition.holds(self.values.get(&condition.key).map(String::as_str)))
    }

    /// Returns the text of the column WHY.
    fn explanation(&self) -> Option<String> {
        const BUSY: &str = "CPU-starved";
        let busy_for = lasting(self.busy_for);
        let why = self.why.as_ref().map(|why| match why.split_once(BUSY) {
            Some((before, checks)) => format!("{before}{BUSY}{busy_for}{checks}"),
            None => format!("{why}{busy_for}"),
        });
        let has_reason = self.why.as_ref().is_some_and(|why| why.contains("drained: "));
        let drained = (self.drained && !has_reason).then(|| "drained".to_owned());
        why.into_iter().chain(drained).reduce(|why, drained| format!("{why}; {drained}"))
    }

    fn trouble(&self) -> Trouble {
        match &*self.state {
            "dead" => Trouble::Dead,
            "suspect" => Trouble::Suspect,
            "left" => Trouble::Left,
            _ if self.why.is_some() => Trouble::Impaired,
            _ => Trouble::None,
        }
    }

    fn is(&self, state: State) -> bool {
        let name = match state {
            State::Live => "live",
            State::Suspect => "suspect",
            State::Dead => "dead",
            State::Left => "left",
        };
        self.state == name
    }
}

/// Rewrites the agent's JSON response to hold only the members at the `chosen` indices, in that order.
fn with_members(document: &str, chosen: &[usize]) -> Result<String, serde_json::Error> {
    let mut document: Json = serde_json::from_str(document)?;
    if let Some(members) = document.get_mut("members").and_then(Json::as_array_mut) {
        *members = chosen.iter().filter_map(|&at| members.get(at).cloned()).collect();
    }
    serde_json::to_string(&document)
}

fn member_table(members: &[&Member<u64>], args: &MembersArgs) -> Table {
    let has_why = members.iter().any(|member| member.explanation().is_some());
    let mut columns = vec![text("MEMBER"), text("STATE"), number("FOR")];
    columns.extend(has_why.then(|| prose("WHY")));
    columns.extend(args.show.iter().map(|key| text(key)));
    columns.extend([address("ADDRESS"), text("RUN")]);
    if args.wide {
        columns.extend(["PHI", "KEYS", "VERSION", "HEARTBEAT", "GENERATION"].map(number));
    }
    let mut table = Table::new(columns);
    for member in members {
        let since = time(member.since);
        let why = member.explanation();
        let mut cells = vec![&*member.name, &*member.state, &*since];
        cells.extend(has_why.then(|| why.as_deref().unwrap_or(NOTHING)));
        cells.extend(args.show.iter().map(|key| member.values.get(key).map_or(NOTHING, String::as_str)));
        cells.extend([&*member.address, member.run.as_deref().unwrap_or(NOTHING)]);
        let phi = member.phi.map_or_else(|| NOTHING.to_string(), |phi| format!("{phi:.2}"));
        let numbers = [member.keys, member.max_version, member.heartbeat, member.generation_id];
        let numbers = numbers.map(|number| number.to_string());
        if args.wide {
            cells.push(&phi);
            cells.extend(numbers.iter().map(String::as_str));
        }
        table.row(cells);
    }
    table
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::{Cli, Command};
    use crate::commands::AgentCommand;

    fn args(words: &[&str]) -> MembersArgs {
        match Cli::try_parse_from([&["tidings", "members"], words].concat()).unwrap().command {
            Command::Talk(AgentCommand::Members(args)) => args,
            other => panic!("{other:?}"),
        }
    }

    /// Renders the table for the arguments `words` on an 80-column terminal.
    fn shown(members: &Members<u64>, words: &[&str]) -> Vec<String> {
        let args = args(words);
        let chosen: Vec<_> = chosen(&members.members, &args).into_iter().map(|at| &members.members[at]).collect();
        member_table(&chosen, &args).lines(Some(80)).collect()
    }

    fn members() -> Members<u64> {
        let member = |name: &str, state: &str, since: f64, why: Option<&str>, role: &str| {
            serde_json::json!({
                "name": name, "generation_id": 1795298149057459107_u64, "address": "node-with-a-long-name.example:7101",
                "state": state, "since": since, "why": why, "run": "3f2a9c1", "phi": 0.5, "heartbeat": 12, "max_version": 1,
                "last_gc_version": 0, "keys": 1, "values": {"role": role}, "later": "is ignored",
            })
        };
        serde_json::from_value(serde_json::json!({
            "cluster_id": "c\u{1b}[2J", "self": "a-web-server", "sequence": 5, "seeds": [], "synced": true,
            "members": [
                member("a-web-server", "live", 93784.5, None, "web"),
                member("database-1", "dead", 610.9, Some("no connection"), "db"),
                member("database-2", "dead", 61.9, Some("timed out"), "db"),
                member("gone", "left", 5.0, Some("said goodbye"), "web"),
            ],
        }))
        .unwrap()
    }

    #[test]
    fn member_table_lists_unhealthy_first_and_fits_the_terminal() {
        let members = members();
        assert_eq!(summary(&members), "cluster c\\u{1b}[2J, as a-web-server sees it: 1 live, 2 dead, 1 left");
        assert_eq!(
            shown(&members, &[]),
            [
                "MEMBER        STATE      FOR  WHY            ADDRESS                     RUN",
                "database-2    dead     1m 1s  timed out      node-with-a-long-nam…:7101  3f2a9c1",
                "database-1    dead   10m 10s  no connection  node-with-a-long-nam…:7101  3f2a9c1",
                "a-web-server  live     1d 2h  -              node-with-a-long-nam…:7101  3f2a9c1",
                "gone          left        5s  said goodbye   node-with-a-long-nam…:7101  3f2a9c1",
            ]
        );
    }

    #[test]
    fn members_are_filtered_by_state_and_value_and_sorted() {
        let members = members();
        let names = |words: &[&str]| -> Vec<String> {
            let lines = shown(&members, words);
            lines[1..].iter().map(|line| line.split(' ').next().unwrap().to_string()).collect()
        };
        assert_eq!(names(&["--state", "dead,left", "--sort", "name"]), ["database-1", "database-2", "gone"]);
        assert_eq!(names(&["role=web", "--sort", "latest"]), ["gone", "a-web-server"]);
        assert_eq!(names(&["role=web", "--state", "live"]), ["a-web-server"]);
        let with_role = shown(&members, &["--show", "run, role"]);
        assert!(
            with_role.iter().any(|line| line.contains("  web  ")),
            "blanks around a key are trimmed: {with_role:?}"
        );
        assert!(shown(&members, &["--wide"])[1].ends_with("0.50     1        1         12  1795298149057459107"));
    }

    #[test]
    fn machine_readable_member_list_matches_the_table_order() {
        let document = r#"{"self":"a","members":[{"name":"a","generation_id":18446744073709551615},{"name":"b"}]}"#;
        let expected = r#"{"members":[{"name":"b"},{"generation_id":18446744073709551615,"name":"a"}],"self":"a"}"#;
        assert_eq!(with_members(document, &[1, 0]).unwrap(), expected);
    }
}
