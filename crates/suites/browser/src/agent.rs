//! Starts real agents.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use tidings_harness::{Agent, Program, STATE_DIRECTORY};

/// The timeout of an HTTP request to an agent.
const HTTP_TIMEOUT: Duration = Duration::from_secs(5);

/// The settings that an agent starts with. Port `0` lets the system choose.
#[derive(Clone, Debug)]
pub(crate) struct Launch {
    pub(crate) name: String,
    pub(crate) cluster_id: &'static str,
    pub(crate) gossip_interval: &'static str,
    pub(crate) listen: String,
    pub(crate) http: String,
    /// The gossip address of another agent.
    pub(crate) seed: Option<String>,
    /// The token that the agent requires on HTTP requests.
    pub(crate) token: Option<String>,
    /// The home in which the agent generates a token. Without it and a token, anybody may call the agent.
    pub(crate) home: Option<PathBuf>,
    /// The host's state directory. Without it, each start is that of a new host.
    pub(crate) state: Option<PathBuf>,
    /// The initial value of the agent's key `role`.
    pub(crate) role: Option<String>,
    /// The agent's checks, as inline TOML.
    pub(crate) checks: Option<String>,
    pub(crate) has_shared_keys: bool,
    /// Further arguments.
    pub(crate) flags: Vec<String>,
}

impl Launch {
    /// Returns settings for an agent with no seed, on ports that the system chooses.
    pub(crate) fn named(name: &str) -> Launch {
        let any = "127.0.0.1:0".to_owned();
        Launch {
            name: name.to_owned(),
            cluster_id: "browser-suite",
            gossip_interval: "100ms",
            listen: any.clone(),
            http: any,
            seed: None,
            token: None,
            home: None,
            state: None,
            role: None,
            checks: None,
            has_shared_keys: false,
            flags: Vec::new(),
        }
    }

    /// Returns settings for an agent with `other` as its seed.
    pub(crate) fn joining(name: &str, other: &Agent) -> Result<Launch> {
        Ok(Launch { seed: Some(other.address()?.to_owned()), ..Launch::named(name) })
    }

    /// Returns these settings with the addresses that `agent` got, for its restart.
    pub(crate) fn in_place_of(self, agent: &Agent) -> Result<Launch> {
        Ok(Launch { listen: agent.address()?.to_owned(), http: agent.http()?.to_owned(), ..self })
    }

    pub(crate) fn start(&self, program: &Program) -> Result<Agent> {
        let mut command = Command::new(program.path());
        command.args(["agent", "--name", &self.name, "--listen", &self.listen, "--http", &self.http]);
        command.args(["--cluster-id", self.cluster_id, "--gossip-interval", self.gossip_interval]);
        command.args(self.seed.iter().flat_map(|seed| ["--seed", seed]));
        command.args(self.role.iter().flat_map(|role| ["--set".to_owned(), format!("role={role}")]));
        command.args(self.checks.iter().flat_map(|checks| ["--checks", checks]));
        command.args(self.has_shared_keys.then_some("--shared")).args(&self.flags);
        command.env_remove("RUST_LOG").env_remove("TIDINGS_HTTP_TOKEN");
        command.env_remove("XDG_STATE_HOME").envs(self.home.iter().map(|home| ("HOME", home)));
        command.envs(self.state.iter().map(|state| (STATE_DIRECTORY, state)));
        if let Some(token) = &self.token {
            command.env("TIDINGS_HTTP_TOKEN", token);
        }
        Agent::start(&mut command, HTTP_TIMEOUT).with_context(|| format!("the agent {}", self.name))
    }
}
