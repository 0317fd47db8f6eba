//! `tidings status`, and the short form of its list that `tidings members` prints.

use std::process::ExitCode;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value as Json;
use tidings_services::internal::problems::{Problem, Problems, Verdict, is_command, with_flags};

use super::args::ApiArgs;
use super::client::Client;
use super::error::CommandError;
use super::output::{Output, complain};
use super::text::{hanging, lasting, printable, visible};

/// The exit code if something is wrong. Lower codes have other meanings in all commands.
const PROBLEMS: u8 = 6;
/// The exit code if the agent cannot tell, or cannot be asked.
const CANNOT_TELL: u8 = 7;

/// The short form has at most this many problems.
const MAX_IN_BRIEF: usize = 8;

#[derive(Deserialize)]
struct Answer {
    cluster_id: String,
    #[serde(rename = "self")]
    self_name: String,
    /// `--json` also prints the fields that later agents add.
    problems: Json,
}

pub(super) async fn status(api: &ApiArgs) -> Result<ExitCode, CommandError> {
    let client = Client::new(api)?;
    let (answer, problems) = match ask(&client).await {
        Ok(answered) => answered,
        Err(error) => {
            complain(&format_args!("cannot tell: {error}"));
            return Ok(CANNOT_TELL.into());
        }
    };

    let mut output = Output::new();
    let printed = if api.json {
        output.document(&answer.problems.to_string())
    } else {
        print(&client, &answer, &problems, &mut output)
    };
    // A reader such as `head` must not turn problems into success.
    if let Err(error) = printed
        && !error.is_silent()
    {
        return Err(error);
    }

    Ok(match problems.verdict {
        Verdict::Ok => ExitCode::SUCCESS,
        Verdict::Problems => PROBLEMS.into(),
        Verdict::Unknown => CANNOT_TELL.into(),
    })
}

async fn ask(client: &Client) -> Result<(Answer, Problems), CommandError> {
    // The filter only keeps the answer small. The problems are always those of all members.
    let (_, answer) = client.get::<Answer>("/v1/members?problems=true&state=suspect").await?;
    let problems = Problems::deserialize(&answer.problems).map_err(|error| client.not_an_agent(error))?;
    Ok((answer, problems))
}

fn print(client: &Client, answer: &Answer, problems: &Problems, output: &mut Output) -> Result<(), CommandError> {
    let count = problems.present.iter().filter(|problem| problem.counts()).count();
    let verdict = match problems.verdict {
        Verdict::Ok => "nothing is wrong".to_owned(),
        Verdict::Problems if count == 1 => "1 problem".to_owned(),
        Verdict::Problems => format!("{count} problems"),
        Verdict::Unknown => "cannot tell, because the agent is still joining, or is leaving".to_owned(),
    };
    let columns = output.columns().unwrap_or(usize::MAX);
    let heading = format!("cluster {}, as {} sees it: {verdict}", answer.cluster_id, answer.self_name);
    output.lines(&hanging("", &visible(&heading), columns))?;

    let address = client.api_flag();
    let is_read_only = client.is_read_only();
    let token_file = client.token_file().filter(|_| !is_read_only);
    for problem in &problems.present {
        let label = format!("{:10}", problem.severity.name());
        output.lines(&hanging(&label, &sentence(problem, problems.now_ms), columns))?;
        let mut text = with_flags(&problem.advice, &answer.self_name, address.as_deref(), token_file);
        if is_read_only && text.lines().any(is_command) {
            text.push_str("\nwith the full token, in --token-file or TIDINGS_HTTP_TOKEN_FILE; yours can only read");
        }
        output.lines(&advice(&text, columns))?;
    }
    output.lines(&earlier(problems, columns))
}

/// Indents advice. A command is never wrapped.
fn advice(text: &str, columns: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for line in text.lines() {
        let label = if lines.is_empty() { "          -> " } else { "             " };
        let shown = printable(line);
        if is_command(line) {
            lines.push(format!("{label}  {shown}"));
        } else {
            lines.extend(hanging(label, &shown, columns));
        }
    }
    lines
}

/// Returns the worst problems without their advice, and a line that says where to find the rest.
pub(super) fn in_brief(problems: &Problems, columns: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for problem in problems.present.iter().take(MAX_IN_BRIEF) {
        lines.extend(hanging("! ", &sentence(problem, problems.now_ms), columns));
    }

    let pointer = match problems.present.len() {
        0 => return lines,
        1..=MAX_IN_BRIEF => "'tidings status' says what to do".to_owned(),
        count => format!("'tidings status' lists {} more, and says what to do", count - MAX_IN_BRIEF),
    };
    lines.extend(hanging("  ", &pointer, columns));
    lines
}

pub(super) fn earlier(problems: &Problems, columns: usize) -> Vec<String> {
    problems.earlier.iter().flat_map(|text| hanging("earlier:  ", &visible(text), columns)).collect()
}

/// Says what is wrong, for how long, and why.
fn sentence(problem: &Problem, now_ms: u64) -> String {
    let seconds = problem.at_ms.map(|at_ms| Duration::from_millis(now_ms.saturating_sub(at_ms)).as_secs_f64());
    let cause = problem.cause.as_ref().map(|cause| format!(": {cause}")).unwrap_or_default();
    visible(&format!("{}{}{cause}", problem.text, lasting(seconds)))
}
