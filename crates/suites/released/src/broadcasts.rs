//! Checks that broadcasts pass between versions, and that an agent which restarts does not get one again.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tidings_harness::{Agent, Program, Release, Wait, free_port};

use crate::agent::{self, PATIENCE};

const WAIT: Wait = Wait { timeout: PATIENCE, interval: Duration::from_millis(5) };
const RESTARTS: usize = 3;
/// The transports, each with the time between a kill and the next start. A datagram to the killed process is repeated over
/// TCP, where the next process may get it. Guarantee 16 allows that for 1 s.
const DOWNTIMES: [(&str, Duration); 2] = [("tcp", Duration::ZERO), ("udp", Duration::from_secs(1))];

/// Restarts an agent of each release, and one of this version, beside an agent of this version.
pub(crate) fn run(chosen: &[Release], new: &Program) -> Vec<(String, Result<String>)> {
    let mut outcomes = vec![("a restarting agent of this version".to_owned(), check(new, new))];
    for release in chosen {
        let outcome = release.program().and_then(|old| check(new, &old));
        outcomes.push((format!("a restarting agent of {release}"), outcome));
    }
    outcomes
}

fn check(new: &Program, restarting: &Program) -> Result<String> {
    for (transport, downtime) in DOWNTIMES {
        check_over(transport, downtime, new, restarting).with_context(|| format!("over {transport}"))?;
    }
    Ok(format!("over TCP and UDP, it got each of {RESTARTS} broadcasts once, and its own arrived"))
}

fn check_over(transport: &str, downtime: Duration, new: &Program, restarting: &Program) -> Result<()> {
    let flags = ["--name", "author", "--listen", "127.0.0.1:0", "--transport", transport];
    let author = agent::start(new, &flags.map(str::to_owned))?;
    let address = format!("127.0.0.1:{}", free_port()?);
    let flags = ["--name", "reader", "--listen", &address, "--seed", author.address()?, "--transport", transport];
    let start_reader = || {
        let reader = agent::start(restarting, &flags.map(str::to_owned))?;
        for (agent, other) in [(&reader, "author"), (&author, "reader")] {
            WAIT.until("the agents list each other", || Ok(agent::live_members(agent)?.contains_key(other)))?;
        }
        // In these rounds, each agent calls the other.
        thread::sleep(Duration::from_secs(4));
        anyhow::Ok(reader)
    };

    let mut reader = start_reader()?;
    for _ in 0..RESTARTS {
        broadcast(&author)?;
        WAIT.until("the broadcast arrives", || Ok(messages(&reader)? == 1))?;

        reader.process.kill();
        thread::sleep(downtime);
        reader = start_reader()?;
        ensure!(messages(&reader)? == 0, "the restarted agent got the broadcast again");
    }

    let before = messages(&author)?;
    broadcast(&reader)?;
    WAIT.until("the restarted agent's broadcast arrives", || Ok(messages(&author)? == before + 1))?;
    Ok(())
}

fn broadcast(agent: &Agent) -> Result<()> {
    let (status, body) = agent.api.request("POST", "/v1/broadcast", "deploy")?;
    ensure!(status == 202, "the broadcast was answered with {status}: {body}");
    Ok(())
}

/// Returns how many messages an agent has had, also while nobody listened. A new stream's first id ends in that number.
fn messages(agent: &Agent) -> Result<u64> {
    let address = agent.http()?;
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    write!(stream, "GET /v1/messages HTTP/1.0\r\nHost: {address}\r\n\r\n")?;

    for line in BufReader::new(stream).lines() {
        if let Some(id) = line?.strip_prefix("id: ") {
            return Ok(id.rsplit_once('-').context("an id without a number")?.1.parse()?);
        }
    }
    bail!("the stream of messages ended without an id")
}
