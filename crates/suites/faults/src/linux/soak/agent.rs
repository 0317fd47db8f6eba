//! One agent of the soak test, and the key-values that it should be publishing.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use anyhow::{Context as _, Result, bail};
use rustix::process::Signal;
use tidings_harness::{Attempt, KeyFile, Program};

use super::WAIT;
use super::history::Reading;
use crate::linux::view::View;

/// How many key-values an agent keeps.
const KEYS: usize = 10;

/// A running agent, and what was written to it.
#[derive(Debug)]
pub(super) struct Agent {
    number: u16,
    inner: tidings_harness::Agent,
    published: BTreeMap<String, String>,
    writes: usize,
}

impl Agent {
    /// Starts an agent whose name and address derive from `number`. Agents 1 and 2 are the seeds.
    pub(super) fn start(program: &Program, number: u16, keys: &KeyFile) -> Result<Agent> {
        let gossip = |number| address(number, 7000).to_string();
        let mut command = Command::new(program.path());
        command.args(["agent", "--name", &name(number), "--listen", &gossip(number)]);
        command.args(["--http", &http(number).to_string(), "--seed", &gossip(1), "--seed", &gossip(2)]);
        command.arg("--key-file").arg(keys.path());
        // The default grace periods are hours long, so a run would never see anything removed.
        command.args(["--marked-for-deletion-grace-period", "10s", "--failure-detector-dead-node-grace-period", "30s"]);
        command.env("RUST_LOG", "warn").env_remove("TIDINGS_HTTP_TOKEN").process_group(0);
        let inner = tidings_harness::Agent::start(&mut command, WAIT.timeout).with_context(|| name(number))?;
        Ok(Agent { number, inner, published: BTreeMap::new(), writes: 0 })
    }

    pub(super) const fn number(&self) -> u16 {
        self.number
    }

    pub(super) fn name(&self) -> String {
        name(self.number)
    }

    pub(super) fn http(&self) -> SocketAddr {
        http(self.number)
    }

    /// Returns the key-values that the agent has published, except those that expire.
    pub(super) const fn published(&self) -> &BTreeMap<String, String> {
        &self.published
    }

    /// Makes one write: adds a key, changes one, sets one that expires, or deletes the oldest. Added keys always get
    /// new names.
    pub(super) fn write(&mut self) -> Result<()> {
        self.writes += 1;
        if self.published.len() > KEYS
            && let Some((oldest, _)) = self.published.pop_first()
        {
            // A retried request may find the key already deleted.
            return self.request("DELETE", &format!("/v1/keys/{oldest}"), "", &[200, 404]).map(drop);
        }
        // Some values do not fit a datagram, and travel over TCP.
        let length = if self.writes.is_multiple_of(23) { 2_000 } else { 50 };
        let value = format!("{:0length$}", self.writes);
        let key = match self.writes % 4 {
            0 => return self.put(&format!("lease-{}?ttl_s=2", self.writes), &value),
            1 => "load".to_owned(),
            _ => format!("key-{:09}", self.writes),
        };
        self.put(&key, &value)?;
        self.published.insert(key, value);
        Ok(())
    }

    /// Asks the agent to reload its key file. The agent refuses until it knows that all members are ready for the
    /// change.
    pub(super) fn reload(&self) -> Result<Attempt> {
        let (status, answer) = self.request("POST", "/v1/reload", "", &[200, 409])?;
        Ok(Attempt::done_if(status == 200, || format!("{} refuses its keys: {answer}", self.name())))
    }

    pub(super) fn view(&self) -> Result<View> {
        serde_json::from_str(&self.get("/v1/state")?).with_context(|| format!("the state of {}", self.name()))
    }

    pub(super) fn read(&self) -> Result<Reading> {
        // List the descriptors before the request, which itself uses a socket.
        let descriptors = self.inner.process.descriptors()?;
        let sockets = descriptors.iter().filter(|target| target.starts_with("socket:")).count();
        let metrics = self.get("/metrics")?;
        Ok(Reading {
            megabytes: self.inner.process.memory()? / 1e6,
            threads: self.inner.process.threads()?.into(),
            sockets: sockets as f64,
            other_descriptors: (descriptors.len() - sockets) as f64,
            members: total(&metrics, "tidings_members")?,
            key_values: total(&metrics, "tidings_key_values")?,
            tombstones: total(&metrics, "tidings_tombstones")?,
            watchers: total(&metrics, "tidings_event_streams")?,
        })
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<()> {
        self.inner.process.signal(signal).with_context(|| self.name())
    }

    /// Makes the agent leave the cluster and waits for it to exit.
    pub(super) fn leave(self) -> Result<()> {
        self.inner.leave(WAIT.timeout).with_context(|| name(self.number))
    }

    /// Fails if the agent's log shows a panic, which the process may have survived.
    pub(super) fn check_log(&self) -> Result<()> {
        match self.inner.process.log().iter().find(|line| line.contains("panicked")) {
            Some(line) => bail!("{}: {line}", self.name()),
            None => Ok(()),
        }
    }

    fn get(&self, path: &str) -> Result<String> {
        Ok(self.request("GET", path, "", &[200])?.1)
    }

    fn put(&self, key: &str, value: &str) -> Result<()> {
        self.request("PUT", &format!("/v1/keys/{key}"), value, &[200]).map(drop)
    }

    /// Sends an HTTP request, and retries it if it hits one of the agent's time limits, as it may on a busy machine.
    fn request(&self, method: &str, path: &str, body: &str, expected: &[u16]) -> Result<(u16, String)> {
        let call = format!("{method} {path} at {}", self.name());
        WAIT.poll(|| match self.inner.api.request(method, path, body) {
            Ok((status, answer)) if expected.contains(&status) => Ok(Attempt::Done((status, answer))),
            Ok((408 | 503, answer)) => Ok(Attempt::NotYet(format!("{call}: {answer}"))),
            Ok((status, answer)) => bail!("{call} was answered with {status}: {answer}"),
            Err(error) if is_refused(&error) => {
                bail!("{} has ended; its log:\n{}", self.name(), self.inner.process.log().join("\n"))
            }
            Err(error) => Ok(Attempt::NotYet(format!("{}: {error:#}", self.name()))),
        })
    }
}

fn is_refused(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(ureq::Error::Io(error)) if error.kind() == ErrorKind::ConnectionRefused)
}

fn name(number: u16) -> String {
    format!("agent-{number}")
}

fn http(number: u16) -> SocketAddr {
    address(number, 8000)
}

fn address(number: u16, port: u16) -> SocketAddr {
    let [high, low] = number.to_be_bytes();
    (Ipv4Addr::new(127, 1, high, low), port).into()
}

/// The sum of a metric over all of its labels.
fn total(metrics: &str, name: &str) -> Result<f64> {
    let samples = metrics.lines().filter_map(|line| line.strip_prefix(name)).filter(|it| it.starts_with([' ', '{']));
    let values = samples.filter_map(|sample| sample.rsplit(' ').next()?.parse::<f64>().ok());
    values.reduce(|sum, value| sum + value).with_context(|| format!("there is no metric {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_sums_its_labels_and_absence_is_not_zero() {
        let metrics = "# HELP members 7\nmembers{state=\"live\"} 3\nmembers{state=\"dead\"} 1\nmembers_unreached 2\n";
        assert_eq!(total(metrics, "members").unwrap(), 4.0);
        assert!(total(metrics, "member").is_err());
    }
}
