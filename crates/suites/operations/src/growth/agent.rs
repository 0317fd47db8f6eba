//! The routes of the agent, in the processor time of its whole process.

use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use tidings_harness::{Agent, http_client};

use super::Costs;
use crate::agent::{DEADLINE, WAIT};

const REQUESTS: u32 = 50;
/// An agent still works through its stored keys after it has begun to answer. That counts as part of the start.
const START: Duration = Duration::from_secs(15);
/// The routes whose answers need not grow with one host's keys.
const BRIEF: [&str; 6] = ["/v1/members", "/v1/owners/k", "/v1/stats", "/v1/liveness", "/metrics", "/readyz"];

/// An agent, and a client that keeps its connection.
struct Subject {
    agent: Agent,
    client: ureq::Agent,
}

impl Subject {
    fn start(program: &Path, folder: &Path, name: &str, more: &[&str]) -> Result<Subject> {
        let mut command = Command::new(program);
        command.args(["agent", "--name", name, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
        command.arg("--data-dir").arg(folder.join(name)).args(more);
        Ok(Subject { agent: Agent::start(&mut command, DEADLINE)?, client: http_client(DEADLINE) })
    }

    fn put(&self, key: &str, value: &str) -> Result<()> {
        let mut response = self.client.put(self.agent.api.url(&format!("/v1/keys/{key}"))).send(value)?;
        let answer = response.body_mut().read_to_string()?;
        anyhow::ensure!(response.status() == 200, "{key} was not set: {answer}");
        Ok(())
    }

    /// Returns the mean cost of `count` requests, each of which gets its number.
    fn time(&self, count: u32, request: impl FnMut(u32) -> Result<()>) -> Result<Duration> {
        let before = self.agent.process.cpu_time()?;
        (0..count).try_for_each(request)?;
        Ok(self.agent.process.cpu_time()?.saturating_sub(before) / count)
    }

    fn time_start(&self) -> Result<Duration> {
        sleep(START);
        self.agent.process.cpu_time()
    }

    fn time_get(&self, path: &str) -> Result<Duration> {
        self.time(REQUESTS, |_| self.agent.api.call("GET", path, "").map(drop))
    }

    /// Returns the cost of a second without requests.
    fn time_rest(&self) -> Result<Duration> {
        self.time(5, |_| {
            sleep(Duration::from_secs(1));
            Ok(())
        })
    }
}

/// An agent has stored `size` keys.
pub(super) fn keys(program: &Path, folder: &Path, size: u32) -> Result<Costs> {
    let name = format!("keys-{size}");
    let mut costs = Costs::default();
    let first = Subject::start(program, folder, &name, &[])?;
    costs.add("PUT a new key", first.time(size, |number| first.put(&format!("key-{number}"), "value"))?);
    first.agent.leave(DEADLINE)?;

    let subject = Subject::start(program, folder, &name, &[])?;
    costs.add_for_each("a start", size, subject.time_start()?);
    costs.add("PUT a new value", subject.time(REQUESTS, |number| subject.put("key-1", &number.to_string()))?);
    costs.add("DELETE", subject.time(REQUESTS, |number| subject.agent.api.delete(&format!("key-{}", number + 2)))?);
    for path in BRIEF.into_iter().chain(["/v1/keys/key-1", "/v1/services", "/v1/history", "/v1/members?problems=true"])
    {
        costs.add(path, subject.time_get(path)?);
    }
    costs.add("/v1/nodes/NAME/keys/KEY", subject.time_get(&format!("/v1/nodes/{name}/keys/key-1"))?);
    costs.add_for_each("/v1/keys", size, subject.time_get("/v1/keys")?);
    costs.add_for_each("/v1/state", size, subject.time_get("/v1/state")?);
    costs.add("a second at rest", subject.time_rest()?);
    Ok(costs)
}

/// Programs have registered `size` services with an agent, each with a lease.
pub(super) fn leases(program: &Path, folder: &Path, size: u32) -> Result<Costs> {
    let name = format!("leases-{size}");
    let register = |subject: &Subject, number| subject.put(&format!("service.job-{number}?ttl_s=3600"), "127.0.0.1:80");
    let mut costs = Costs::default();
    let first = Subject::start(program, folder, &name, &[])?;
    costs.add("a registration", first.time(size, |number| register(&first, number))?);
    first.agent.leave(DEADLINE)?;

    let subject = Subject::start(program, folder, &name, &[])?;
    costs.add_for_each("a start", size, subject.time_start()?);
    costs.add("a second at rest", subject.time_rest()?);
    costs.add("a renewal", subject.time(4 * REQUESTS, |number| register(&subject, number % size))?);
    for path in BRIEF.into_iter().chain(["/v1/keys/service.job-1", "/v1/services/job-1"]) {
        costs.add(path, subject.time_get(path)?);
    }
    costs.add_for_each("/v1/services", size, subject.time_get("/v1/services")?);
    costs.add_for_each("/v1/members?problems=true", size, subject.time_get("/v1/members?problems=true")?);
    Ok(costs)
}

/// An agent holds the `size` services of a host that has died.
pub(super) fn held_services(program: &Path, folder: &Path, size: u32) -> Result<Costs> {
    let subject = Subject::start(program, folder, &format!("holder-{size}"), &[])?;
    let name = format!("dead-{size}");
    let other = Subject::start(program, folder, &name, &["--seed", subject.agent.address()?])?;
    for number in 0..size {
        other.put(&format!("service.job-{number}"), "127.0.0.1:80")?;
    }
    let count = |state: &str| {
        let all = subject.agent.api.get("/v1/services")?;
        let services = all["services"].as_array().into_iter().flatten();
        Ok(services.filter(|service| service[state] == 1).count() == size as usize)
    };

    let mut costs = Costs::default();
    WAIT.until("all services", || count("serving"))?;
    costs.add("a second while the host lives", subject.time_rest()?);
    drop(other);
    WAIT.until("all services to be held", || count("held"))?;
    costs.add("a second after its death", subject.time_rest()?);
    Ok(costs)
}
