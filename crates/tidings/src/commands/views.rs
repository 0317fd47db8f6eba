//! `tidings views`.

use serde::Deserialize;

use super::args::ApiArgs;
use super::client::Client;
use super::error::CommandError;
use super::output::Output;
use super::table::{Table, text};
use super::text::visible;

/// Maximum number of names in a column heading or a row label.
const MOST_NAMED: usize = 4;

/// The response of `GET /v1/views`.
#[derive(Debug, Deserialize)]
struct Views {
    announced: usize,
    asked: Vec<Asked>,
    sides: Vec<Vec<String>>,
    differences: Vec<Difference>,
    left_out: usize,
}

#[derive(Debug, Deserialize)]
struct Asked {
    name: String,
    api: String,
    problem: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Difference {
    members: Vec<String>,
    count: usize,
    states: Vec<String>,
}

pub(crate) async fn views(api: &ApiArgs) -> Result<(), CommandError> {
    let (document, views) = Client::new(api)?.get::<Views>("/v1/views").await?;
    let mut output = Output::new();
    if api.json {
        return output.document(&document);
    }
    output.line(&summary(&views))?;
    for Asked { name, api, problem } in &views.asked {
        if let Some(problem) = problem {
            output.line(&format!("! {} did not answer at {api}: {}", visible(name), visible(problem)))?;
        }
    }
    if views.differences.is_empty() { Ok(()) } else { output.table(&table(&views)) }
}

fn summary(views: &Views) -> String {
    let agents = views.sides.iter().map(Vec::len).sum::<usize>();
    match (agents, views.differences.is_empty()) {
        (_, _) if views.announced == 0 => {
            "no other agent has announced its API: start them with --http-announce".to_owned()
        }
        (1, _) => "no other agent has answered".to_owned(),
        (_, true) => format!("{agents} agents agree on who is live, apart from changes in the last ten rounds"),
        (_, false) => format!("{agents} agents disagree on who is live; each column shows what these agents see"),
    }
}

fn table(views: &Views) -> Table {
    let heads = views.sides.iter().map(|side| text(&some(side, side.len())));
    let mut table = Table::new(std::iter::once(text("MEMBER")).chain(heads).collect::<Vec<_>>());
    for Difference { members, count, states } in &views.differences {
        let members = some(members, *count);
        table.row(std::iter::once(&*members).chain(states.iter().map(String::as_str)));
    }
    if views.left_out > 0 {
        let more = format!("and {} more", views.left_out);
        table.row(std::iter::once(&*more).chain(views.sides.iter().map(|_| "-")));
    }
    table
}

/// Lists the first few of `count` names, as in `a, b, c, d, and 7 more`.
fn some(names: &[String], count: usize) -> String {
    let named = names.len().min(MOST_NAMED);
    let text = names[..named].join(", ");
    if count > named { format!("{text}, and {} more", count - named) } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn views(sides: &[&[&str]], differences: serde_json::Value) -> Views {
        let asked = [serde_json::json!({"name": "two", "api": "h:1", "problem": null})];
        let views = serde_json::json!({"announced": 1, "asked": asked, "sides": sides, "differences": differences, "left_out": 0});
        serde_json::from_value(views).unwrap()
    }

    #[test]
    fn split_cluster_prints_as_a_small_table() {
        let agreed = views(&[&["one", "two"]], serde_json::json!([]));
        assert_eq!(summary(&agreed), "2 agents agree on who is live, apart from changes in the last ten rounds");
        let names = ["a", "b", "c", "d", "e"];
        let split = serde_json::json!([
            {"members": names, "count": 900, "states": ["live", "dead"]},
            {"members": ["x"], "count": 1, "states": ["unknown", "live"]},
        ]);
        let split = views(&[&["one", "two"], &["three"]], split);
        assert!(summary(&split).starts_with("3 agents disagree"));
        assert_eq!(
            table(&split).lines(Some(80)).collect::<Vec<_>>(),
            [
                "MEMBER                    one, two  three",
                "a, b, c, d, and 896 more  live      dead",
                "x                         unknown   live",
            ]
        );
    }
}
