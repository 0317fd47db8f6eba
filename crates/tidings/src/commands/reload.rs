//! `tidings reload`.

use axum::body::Bytes;
use axum::http::Method;
use serde::Deserialize;
use serde_json::Value;

use super::args::ApiArgs;
use super::client::Client;
use super::error::CommandError;
use super::output::{Output, complain};
use super::text::visible;
use crate::words::{KEY_IDS, keys_in_use};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Reloaded {
    /// Absent unless the agent has applied its settings.
    applied: Option<Vec<String>>,
    needs_restart: Vec<String>,
    warnings: Vec<String>,
}

pub(super) async fn reload(settings: bool, force: bool, api: &ApiArgs) -> Result<(), CommandError> {
    let path = format!("/v1/reload?settings={settings}&force={force}");
    let client = Client::new(api)?;
    let (text, answer): (_, Reloaded) = client.call(Method::POST, &path, Bytes::new()).await?;

    let mut output = Output::new();
    if api.json {
        return output.document(&text);
    }

    answer.warnings.iter().for_each(|warning| complain(warning));
    match answer.applied.as_deref() {
        None => output.line("the agent has read its files again; new connections use them")?,
        Some([]) => {
            output.line("the agent has reloaded any keys and certificates; its settings have nothing to apply")?
        }
        Some(applied) => output.line(&format!("applied: {}", applied.join(", ")))?,
    }
    // An agent without an encryption key publishes no ids.
    if let Ok((_, published)) = client.get::<Value>(&format!("/v1/keys/{KEY_IDS}")).await
        && let Some(ids) = published["value"].as_str()
    {
        output.line(&visible(&keys_in_use(ids)))?;
    }
    if !answer.needs_restart.is_empty() {
        output.line(&format!("needs a restart: {}", answer.needs_restart.join(", ")))?;
    }
    Ok(())
}
