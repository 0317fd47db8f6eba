//! The commands that talk to an agent.

mod address;
mod answers;
mod args;
mod client;
mod drain;
mod error;
mod feed;
mod follow;
mod history;
mod input;
mod join;
mod keys;
mod listen;
mod members;
mod messages;
mod output;
mod owners;
mod recover;
mod reload;
mod runner;
mod services;
mod shared;
mod sse;
mod status;
mod table;
mod text;
mod token;
mod ui;
mod views;
mod watch;

use std::process::ExitCode;

use axum::body::Bytes;
use axum::http::Method;
use serde::de::IgnoredAny;

pub(crate) use args::AgentCommand;
use args::ApiArgs;
use client::Client;
use error::CommandError;
use output::Output;
pub(crate) use output::columns;
pub(crate) use text::{visible, wrapped};

/// Runs the command, prints any error to stderr, and returns the exit code.
pub(crate) async fn run(command: AgentCommand) -> ExitCode {
    match carry_out(command).await {
        Ok(code) => code,
        Err(error) => {
            if !error.is_silent() {
                output::complain(&error);
            }
            error.exit_code()
        }
    }
}

async fn carry_out(command: AgentCommand) -> Result<ExitCode, CommandError> {
    let done = match command {
        AgentCommand::Status(api) => return status::status(&api).await,
        AgentCommand::Members(args) => members::members(&args).await,
        AgentCommand::Services { name, api } => services::services(name.as_deref(), &api).await,
        AgentCommand::Drain { target, reason, force } => drain::drain(target, reason, force).await,
        AgentCommand::Undrain { target, wait } => drain::undrain(target, wait).await,
        AgentCommand::Keys { node, api } => keys::keys(node.as_deref(), &api).await,
        AgentCommand::Key { key, api } => keys::key(&key, &api).await,
        AgentCommand::Get { words, api } => keys::get(&words, &api).await,
        AgentCommand::Set { key, value, ttl, api } => keys::set(key, value, ttl, &api).await,
        AgentCommand::Delete { key, api } => keys::delete(&key, &api).await,
        AgentCommand::Shared(command) => shared::run(command).await,
        AgentCommand::History(args) => history::history(&args).await,
        AgentCommand::Owners(args) => owners::owners(&args).await,
        AgentCommand::Watch(args) => watch::watch(&args).await,
        AgentCommand::Follow(args) => follow::follow(&args).await,
        AgentCommand::Broadcast { text, api } => messages::broadcast(&text, &api).await,
        AgentCommand::Send { node, text, api } => messages::send(&node, &text, &api).await,
        AgentCommand::Query(args) => messages::query(&args).await,
        AgentCommand::Listen(args) => listen::listen(&args).await,
        AgentCommand::Views(args) => views::views(&args).await,
        AgentCommand::Join { address, api } => join::join(&address, &api).await,
        AgentCommand::Forget { node, everywhere, api } => members::forget(&node, everywhere, &api).await,
        AgentCommand::Reload { settings, force, api } => reload::reload(settings, force, &api).await,
        AgentCommand::Recover(args) => recover::recover(args).await,
        AgentCommand::Ui(api) => ui::ui(&api).await,
        AgentCommand::Leave(api) => order(&api, "/v1/leave", "the agent is leaving the cluster and will stop").await,
    };
    done.map(|()| ExitCode::SUCCESS)
}

/// Sends a POST request without a body to `path`, and prints `done` on success.
async fn order(api: &ApiArgs, path: &str, done: &str) -> Result<(), CommandError> {
    let (text, IgnoredAny) = Client::new(api)?.call(Method::POST, path, Bytes::new()).await?;
    let mut output = Output::new();
    if api.json { output.document(&text) } else { output.line(done) }
}
