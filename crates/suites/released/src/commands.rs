//! Checks that the CLI of one version works with an agent of another. Operators install a binary before they restart
//! its agent, so that is the normal state of a host during an upgrade or a downgrade.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tidings_harness::{Program, Release, Wait};

use crate::agent::{self, PATIENCE};

const WAIT: Wait = Wait { timeout: PATIENCE, interval: Duration::from_millis(100) };

/// Commands in the order in which they run, each with its exit code and a part of its output. The agent `one` runs, and
/// `two` was killed.
const COMMANDS: [(&str, i32, &str); 28] = [
    ("set zone north", 0, "set zone"),
    ("get zone", 0, "north"),
    ("keys", 0, "north"),
    ("key zone", 0, "north"),
    ("delete zone", 0, "deleted zone"),
    ("shared set limit 100", 0, "set limit"),
    ("shared get limit", 0, "100"),
    ("shared list", 0, "limit"),
    ("shared delete limit", 0, "deleted limit"),
    ("set agent.instance.orders/blue 127.0.0.1:81", 0, "orders/blue"),
    ("set agent.instance.orders/green 127.0.0.1:82", 0, "orders/green"),
    ("members", 0, "two is dead"),
    ("members --json", 0, "\"dead\""),
    ("status", 6, "two is dead"),
    ("status --json", 6, "\"problems\""),
    ("history", 0, "port refused"),
    ("history --json", 0, "port-refused"),
    ("owners cart-7", 0, "one"),
    ("broadcast deploy", 0, ""),
    ("reload --settings", 0, ""),
    ("forget two --everywhere", 0, "two"),
    ("members", 0, "1 live"),
    // While `two` is listed, a drain waits for its confirmation.
    ("drain orders blue --reason deploy", 0, "drained orders/blue"),
    ("services", 0, "orders/blue at one drained (deploy)"),
    ("services orders", 0, "green"),
    ("services orders --json", 0, "127.0.0.1:82"),
    ("undrain orders blue", 0, "orders/blue"),
    ("leave", 0, "leaving"),
];

pub(crate) fn run(releases: &[Release], new: &Program) -> Vec<(String, Result<String>)> {
    let mut outcomes = Vec::new();
    for release in releases {
        let old = || release.program();
        outcomes.push((format!("this CLI with an agent of {release}"), old().and_then(|old| check(new, &old))));
        outcomes.push((format!("the CLI of {release} with this agent"), old().and_then(|old| check(&old, new))));
    }
    outcomes
}

fn check(cli: &Program, program: &Program) -> Result<String> {
    let start = |flags: &[&str]| {
        let flags = ["--listen", "127.0.0.1:0", "--shared"].iter().chain(flags);
        agent::start(program, &flags.map(|flag| (*flag).to_owned()).collect::<Vec<_>>())
    };
    let one = start(&["--name", "one"])?;
    let two = start(&["--name", "two", "--seed", one.address()?, "--set", "service.mail=127.0.0.1:25"])?;
    WAIT.until("one lists the service of two", || {
        Ok(one.api.request("GET", "/v1/nodes/two/keys/service.mail", "")?.0 == 200)
    })?;
    drop(two);
    WAIT.until("one reports that two is dead", || {
        Ok(one.api.get("/v1/members?problems=true")?["problems"].to_string().contains("two is dead"))
    })?;

    for (command, code, part) in COMMANDS {
        let mut process = Command::new(cli.path());
        process.args(command.split(' ')).args(["--api", one.http()?]).env_remove("TIDINGS_HTTP_TOKEN");
        let output = process.output().context("cannot run the CLI")?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(
            output.status.code() == Some(code) && text.contains(part),
            "'tidings {command}' should exit with {code} and print {part:?}, but ended with {}:\n{text}",
            output.status
        );
    }
    Ok(format!("{} commands gave their usual answers", COMMANDS.len()))
}
