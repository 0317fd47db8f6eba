//! `tidings ui`: the link to the web UI.

use serde_json::json;

use super::args::ApiArgs;
use super::client::Client;
use super::error::CommandError;
use super::output::Output;

pub(super) async fn ui(api: &ApiArgs) -> Result<(), CommandError> {
    let url = Client::new(api)?.page_url().await?;
    let mut output = Output::new();
    if api.json { output.document(&json!({"url": url}).to_string()) } else { output.line(&url) }
}
