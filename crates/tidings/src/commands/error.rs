//! Errors of the commands, with their exit codes.

use std::ffi::OsString;
use std::fmt;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use serde::Deserialize;
use tidings_services::internal::problems::is_command;

use super::address::ApiAddress;

/// The failure of a command. The cluster is unchanged unless the variant notes otherwise.
#[derive(Debug)]
pub(crate) enum CommandError {
    /// The agent rejected the request, for example for an unknown node or key.
    Refused(Refusal),
    /// The token file is unreadable or holds an invalid token.
    TokenFile { origin: &'static str, path: PathBuf, problem: String },
    /// `TIDINGS_HTTP_TOKEN` holds an invalid token.
    TokenVariable,
    /// This variable for the token or its file is empty.
    EmptyVariable(&'static str),
    /// `set` was given a single argument that is not `KEY=VALUE`.
    NoValue(String),
    /// The value could not be read from the standard input.
    Input(io::Error),
    /// The command of `follow` or `listen` could not be started.
    NotRun { program: OsString, source: io::Error },
    /// `follow` or `listen` got SIGHUP.
    HungUp,
    /// The agent has found nothing, but has not caught up with its cluster.
    NotSynced,
    /// The API has no routes for services.
    NoServices,
    /// The API is not an agent's, and so has no route for drains.
    CannotDrain,
    /// An instance is no longer drained, but has not begun to serve.
    NotServing { waited: Duration, obstacle: String },
    /// The agent has no routes for shared keys.
    NoSharedKeys,
    /// The API has no route for the history.
    NoHistory,
    /// `undrain --wait` was given this service, and no instance.
    NoInstance(String),
    /// Connecting to the agent failed.
    NotReached { api: ApiAddress, problem: String },
    /// The connection broke or timed out before the response was complete. A write may have been applied.
    Interrupted { api: ApiAddress, problem: String },
    /// The response does not come from a tidings agent.
    NotAnAgent { api: ApiAddress, problem: String },
    /// An answer exceeds a limit. A write may have been applied.
    TooLarge { api: ApiAddress, limit: String },
    /// The command succeeded, but printing its result failed.
    Output(io::Error),
}

/// The problem document with which an agent rejects a request.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Refusal {
    pub(crate) status: u16,
    pub(crate) code: String,
    pub(crate) detail: String,
}

impl CommandError {
    /// Returns the exit code documented in the crate's README. Usage errors share code 2 with clap.
    pub(crate) fn exit_code(&self) -> ExitCode {
        match self {
            CommandError::Refused(_)
            | CommandError::NotSynced
            | CommandError::NoServices
            | CommandError::CannotDrain
            | CommandError::NotServing { .. }
            | CommandError::NoSharedKeys
            | CommandError::NoHistory => 1.into(),
            CommandError::TokenFile { .. }
            | CommandError::TokenVariable
            | CommandError::EmptyVariable(_)
            | CommandError::NoValue(_)
            | CommandError::NoInstance(_)
            | CommandError::NotRun { .. }
            | CommandError::Input(_) => 2.into(),
            CommandError::NotReached { .. } | CommandError::Interrupted { .. } => 3.into(),
            CommandError::NotAnAgent { .. } | CommandError::TooLarge { .. } => 4.into(),
            // The reader closed the pipe early, as `head` does.
            CommandError::Output(error) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
            CommandError::Output(_) => 5.into(),
            // As shells report this signal.
            CommandError::HungUp => 129.into(),
        }
    }

    /// Returns `cause` instead, if the API lacks the route.
    pub(crate) fn without_route(self, cause: CommandError) -> CommandError {
        if matches!(&self, CommandError::Refused(refusal) if refusal.code == "unknown-path") { cause } else { self }
    }

    /// Returns whether a retry of the same request may succeed.
    pub(crate) fn is_worth_another_try(&self) -> bool {
        match self {
            CommandError::Refused(refusal) => refusal.status == 503,
            CommandError::NotReached { .. } | CommandError::Interrupted { .. } => true,
            _ => false,
        }
    }

    /// The same, at an address where the agent has answered before. Another server may take a stopped agent's port.
    pub(crate) fn may_end_with_a_restart(&self) -> bool {
        self.is_worth_another_try() || matches!(self, CommandError::NotAnAgent { .. })
    }

    /// Returns whether to exit without a message, because the reader closed the output pipe.
    pub(crate) fn is_silent(&self) -> bool {
        matches!(self, CommandError::Output(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // The agent has carried out the request, with too little success, so do not call this a refusal.
            CommandError::Refused(Refusal { code, detail, .. })
                if matches!(&**code, "no-answer" | "copies-unconfirmed" | "not-durable" | "still-serving") =>
            {
                f.write_str(detail)
            }
            CommandError::Refused(Refusal { status, code, detail }) => {
                let advice = match (status, &**code) {
                    (401, _) => "; pass the token with --token-file FILE, TIDINGS_HTTP_TOKEN or TIDINGS_HTTP_TOKEN_FILE",
                    (421, _) => "; use the same name or address in --api as in the agent's --http",
                    (_, "unknown-node") => "; 'tidings members' lists all members",
                    (_, "unknown-key") => "; 'tidings keys MEMBER' lists a member's keys",
                    (_, "unknown-service") => "; 'tidings services' lists all services",
                    (_, "unknown-shared-key") => "; 'tidings shared list' lists the shared keys",
                    _ => "",
                };
                let ending = format!("{advice} ({status} {code})");
                if detail.lines().last().is_some_and(is_command) {
                    write!(f, "{detail}\n{}", ending.trim_start_matches([';', ' ']))
                } else {
                    write!(f, "{detail}{ending}")
                }
            }
            CommandError::TokenFile { origin, path, problem } => {
                write!(f, "{origin}: {}: {problem}", tidings_tokio::internal::shown_path(path))
            }
            CommandError::TokenVariable => f.write_str(
                "TIDINGS_HTTP_TOKEN is not a valid token: it must be one word of visible ASCII characters; correct it or \
                 unset it",
            ),
            CommandError::EmptyVariable(name) => write!(f, "{name} is empty: fill it in, or unset it"),
            CommandError::NotRun { program, source } => write!(
                f,
                "cannot run {program:?}: {source}; name an executable file, or use a shell, as in -- sh -c 'COMMAND'"
            ),
            CommandError::HungUp => f.write_str("stopped by SIGHUP"),
            CommandError::NotSynced => {
                f.write_str("the agent is not synced yet, so it cannot tell whether a member has this key; try again")
            }
            CommandError::NoServices => {
                f.write_str("this API lists no services; ask an agent, or build it with ApiBuilder::services")
            }
            CommandError::CannotDrain => f.write_str("only an agent can drain, and this API is not an agent's; name one with --api"),
            CommandError::NotServing { waited, obstacle } => write!(
                f,
                "the instance does not serve after {waited:?}: {obstacle}. It may still begin to; drain it to prevent that"
            ),
            CommandError::NoSharedKeys => f.write_str("the agent has no shared keys; start it with --shared"),
            CommandError::NoHistory => {
                f.write_str("this API has no history; ask an agent, or build it with ApiBuilder::history")
            }
            CommandError::NoInstance(name) => write!(f, "--wait needs an instance; write {name}/ID, or {name}/default"),
            CommandError::NoValue(advice) => write!(f, "set: {advice}, or KEY VALUE"),
            CommandError::Input(error) => {
                write!(f, "cannot read the value from standard input: {error}; it must be UTF-8")
            }
            CommandError::NotReached { api, problem } => write!(
                f,
                "cannot reach an agent at {api}: {problem}. Is it running with --http {}? Set another address with --api or \
                 TIDINGS_API",
                api.authority(),
            ),
            CommandError::Interrupted { api, problem } => write!(
                f,
                "the agent at {api} did not complete its answer: {problem}. It may be stopped or overloaded, or {} is its gossip \
                 port: --api takes the address of its --http. If this was a write, check with 'tidings keys' whether it \
                 happened",
                api.port()
            ),
            CommandError::NotAnAgent { api, problem } => write!(
                f,
                "the server at {api} is not a tidings agent: {problem}. Check the address in --api or \
                 TIDINGS_API"
            ),
            CommandError::TooLarge { api, limit } => write!(
                f,
                "the answer of {api} exceeds the limit of {limit}. Ask for less, such as one member or prefix, or check \
                 the address in --api or TIDINGS_API"
            ),
            CommandError::Output(error) => {
                write!(f, "cannot write the output: {error}; the agent has carried out the command")
            }
        }
    }
}

impl std::error::Error for CommandError {}
