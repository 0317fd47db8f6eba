//! `tidings shared recover`: lists, restores or discards the stored shared keys that the map lacks.

use axum::http::Method;
use serde_json::json;
use tidings_http::internal::{Decision, LostKeys};

use super::args::RecoverArgs;
use crate::commands::client::Client;
use crate::commands::error::CommandError;
use crate::commands::output::Output;
use crate::commands::table::{Table, number, text};
use crate::commands::text::visible;

const PATH: &str = "/v1/shared-recovery";

pub(super) async fn recover(RecoverArgs { keys, restore, discard, api }: RecoverArgs) -> Result<(), CommandError> {
    let client = Client::new(&api)?;
    let (document, lost) = if restore || discard {
        let keys = (!keys.is_empty()).then(|| keys.into_iter().collect());
        let decision = if restore { Decision::Restore { keys } } else { Decision::Discard {} };
        client.call::<LostKeys>(Method::POST, PATH, json!(decision).to_string().into()).await?
    } else {
        client.get::<LostKeys>(PATH).await?
    };

    let mut output = Output::new();
    if api.json {
        return output.document(&document);
    }
    if lost == LostKeys::default() {
        return output.line("no stored shared key is lost or set aside");
    }
    if restore || discard {
        let done = if restore { "restored" } else { "discarded" };
        let mut lines = Vec::from_iter(lost.values.iter().map(|it| format!("{done} {}", visible(&it.key))));
        lines.extend(lost.unreadable.map(|_| "gave up the unreadable file; a copy stays in data_dir".to_owned()));
        return output.lines(&lines);
    }

    if let Some(cause) = &lost.unreadable {
        output.line(&visible(cause))?;
    }
    let mut table = Table::new([text("KEY"), text("VALUE"), number("STAMP"), text("WHY")]);
    for lost in &lost.values {
        let why = lost.former_cluster_id.as_ref().map_or("may be deleted".to_owned(), |id| format!("cluster_id {id}"));
        table.row([&*lost.key, &*lost.value, &*lost.stamp.to_string(), &*why]);
    }
    if lost.values.is_empty() { Ok(()) } else { output.table(&table) }
}
