//! `tidings recover`: lists, restores or discards the stored keys that the agent has set aside.

use axum::http::Method;
use clap::Args;
use serde_json::json;
use tidings_http::internal::{Decision, SetAside, SetAsideValue};

use super::args::ApiArgs;
use super::client::Client;
use super::error::CommandError;
use super::output::Output;
use super::table::{Table, text};
use super::text::visible;

const PATH: &str = "/v1/recovery";

#[derive(Args, Clone, Debug)]
pub(crate) struct RecoverArgs {
    /// Restore only these keys, even if that replaces later writes.
    #[arg(value_name = "KEY", requires = "restore", conflicts_with = "discard")]
    keys: Vec<String>,

    /// Put the listed values back. Without KEY, those that would replace a later write stay set aside.
    #[arg(long)]
    restore: bool,

    /// Drop the listed values. If the agent cannot read its shared keys, go on without their file instead.
    #[arg(long, conflicts_with = "restore")]
    discard: bool,

    #[command(flatten)]
    api: ApiArgs,
}

pub(super) async fn recover(RecoverArgs { keys, restore, discard, api }: RecoverArgs) -> Result<(), CommandError> {
    let client = Client::new(&api)?;
    let restores_all = restore && keys.is_empty();
    let (document, found) = if restore || discard {
        let keys = (!keys.is_empty()).then(|| keys.into_iter().collect());
        let decision = if restore { Decision::Restore { keys } } else { Decision::Discard {} };
        client.call::<SetAside>(Method::POST, PATH, json!(decision).to_string().into()).await?
    } else {
        client.get::<SetAside>(PATH).await?
    };

    let mut output = Output::new();
    if api.json {
        return output.document(&document);
    }
    let left = if restores_all { client.get::<SetAside>(PATH).await?.1.values } else { Vec::new() };
    if found == SetAside::default() && left.is_empty() {
        return output.line("no stored key is lost or set aside");
    }
    if restore || discard {
        let done = if restore { "restored" } else { "discarded" };
        let mut lines = Vec::from_iter(found.values.iter().map(|it| format!("{done} {}", named(it))));
        lines.extend(left.iter().map(|it| format!("{} has a later write; to replace that, name the key", named(it))));
        lines.extend(found.unreadable.map(|_| "gave up the unreadable file; a copy stays in data_dir".to_owned()));
        return output.lines(&lines);
    }

    if let Some(cause) = &found.unreadable {
        output.line(&visible(cause))?;
    }
    let mut table = Table::new([text("KEY"), text("KIND"), text("VALUE"), text("WHY")]);
    for it in &found.values {
        table.row([&*it.key, kind(it), it.value.as_deref().unwrap_or("(deleted)"), &*it.why]);
    }
    if found.values.is_empty() { Ok(()) } else { output.table(&table) }
}

fn kind(value: &SetAsideValue) -> &'static str {
    if value.shared { "shared" } else { "own" }
}

fn named(value: &SetAsideValue) -> String {
    format!("the {} key {}", kind(value), visible(&value.key))
}
