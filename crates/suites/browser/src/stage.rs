//! The environment that the scenarios run in.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use tidings_harness::webdriver::Driver;
use tidings_harness::{Agent, Chromium, Program, Running};
use tokio::runtime::Runtime;

use crate::agent::Launch;
use crate::fake::{Fake, Names};
use crate::tab::{Look, Tab, WAIT};

/// The `tidings` binary, the browser driver, and the folder for screenshots.
pub(crate) struct Stage {
    program: Program,
    driver: Driver,
    runtime: Runtime,
    screenshots: PathBuf,
}

impl Stage {
    pub(crate) fn set(program: Program, chromium: &Chromium, screenshots: PathBuf) -> Result<Stage> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        let runtime = runtime.context("no async runtime")?;
        Ok(Stage { program, driver: Driver::start(chromium)?, runtime, screenshots })
    }

    pub(crate) fn screenshots(&self) -> &Path {
        &self.screenshots
    }

    pub(crate) fn start(&self, launch: &Launch) -> Result<Agent> {
        let agent = launch.start(&self.program)?;
        if launch.has_shared_keys {
            WAIT.until("the shared keys are open", || Ok(agent.api.request("GET", "/readyz", "")?.0 == 200))?;
        }
        Ok(agent)
    }

    /// Starts a cluster of agents, with the first as the seed of the others.
    pub(crate) fn cluster(&self, names: &[&str]) -> Result<Vec<Agent>> {
        let mut agents: Vec<Agent> = Vec::new();
        for name in names {
            let launch = match agents.first() {
                Some(first) => Launch::joining(name, first)?,
                None => Launch::named(name),
            };
            agents.push(self.start(&launch)?);
        }
        Ok(agents)
    }

    /// Returns a command that talks to `agent`, and does not wrap its lines.
    pub(crate) fn command(&self, agent: &Agent, name: &str) -> Command {
        let mut command = Command::new(self.program.path());
        command.args([name, "--api", &agent.page()]).env_remove("COLUMNS");
        command
    }

    /// Starts `tidings demo` with its web page. The start line has the page's URL in the field `page`.
    pub(crate) fn demo(&self) -> Result<Running> {
        let mut command = Command::new(self.program.path());
        Running::start(command.args(["demo", "--plain", "--http", "127.0.0.1:0"]), "event=start")
    }

    /// Starts a fake agent that serves the web page of a real one.
    pub(crate) fn fake(&self, names: Names) -> Result<Fake> {
        let agent = self.start(&Launch::named("page"))?;
        Fake::serve(&self.runtime, names, &agent.page())
    }

    /// Opens `url` in a new tab.
    pub(crate) fn open(&self, url: &str, look: Look) -> Result<Tab> {
        let tab = Tab::new(&self.driver, look)?;
        tab.go(url)?;
        Ok(tab)
    }

    /// Saves a screenshot of `tab` as `name.png`.
    pub(crate) fn picture(&self, tab: &Tab, name: &str) -> Result<()> {
        tab.screenshot(&self.screenshots.join(format!("{name}.png")))
    }
}

/// Returns a fake cluster of `count` members with realistic names and key-values.
pub(crate) fn many_names(count: usize) -> Names {
    const ROLES: [&str; 5] = ["web", "db", "cache", "queue", "edge"];
    const KEY_VALUES: [(&str, &str); 5] = [
        ("config/upstreams", r#"["10.0.0.21:8080","10.0.0.22:8080","10.0.0.23:8080"]"#),
        ("load", "0.42"),
        ("role", "web"),
        ("version", "1.42.0"),
        ("zone", "eu-central-1b"),
    ];
    Names {
        members: (0..count).map(|i| format!("{}-{:03}", ROLES[i % ROLES.len()], i / ROLES.len() + 1)).collect(),
        key_values: KEY_VALUES.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
    }
}
