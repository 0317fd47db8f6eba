//! Tests the log's format, and that a blocked or broken log never stalls the node.

use std::fs::File;
use std::io::{Write as _, pipe};
use std::net::TcpStream;
use std::process::Stdio;

use rustix::io::ioctl_fionbio;
use rustix::process::Signal;

use super::Agent;
use crate::support::{Running, cluster_id, command, eventually, field, own_address};

fn logging_to(stderr: impl Into<Stdio>) -> impl FnOnce(&[&str]) -> Running {
    move |args| {
        let mut command = command(args, &[]);
        command.stderr(stderr);
        Running::spawn(command)
    }
}

/// Asserts that the agent gossips, answers and exits cleanly. With `loses`, it must also count lost log lines.
fn goes_on(mut agent: Agent, loses: bool) {
    let peer = Agent::joining("peer", &agent, &[]);
    peer.waits_for("one", "live");
    agent.waits_for("peer", "live");
    peer.process.signal(Signal::KILL);
    agent.waits_for("peer", "dead");
    if loses {
        eventually("lost lines", || (agent.metric("tidings_log_lines_lost_total") >= 1.0).then_some(()));
    }
    agent.process.signal(Signal::TERM);
    assert_eq!(agent.process.wait().0.code(), Some(0));
}

#[test]
#[cfg(target_os = "linux")]
fn agent_survives_logging_to_a_full_disk() {
    let full = || File::options().write(true).open("/dev/full").unwrap();
    goes_on(Agent::start_by("one", &[], logging_to(full())), true);
    let (code, _) = {
        let mut agent = logging_to(full())(&["agent", "--name", "", "--listen", "127.0.0.1:0"]);
        let (status, out) = agent.wait();
        (status.code(), out)
    };
    assert_eq!(code, Some(2), "the exit code should be set although stderr is full");
}

#[test]
fn agent_survives_a_closed_log_pipe() {
    let (reader, writer) = pipe().unwrap();
    drop(reader);
    goes_on(Agent::start_by("one", &[], logging_to(writer)), true);
}

#[test]
fn unread_log_does_not_block_the_agent() {
    let (_reader, mut writer) = pipe().unwrap();
    // Fill the pipe, so that the agent's first log line blocks forever.
    ioctl_fionbio(&writer, true).unwrap();
    while writer.write(&[b'\n'; 4_096]).is_ok() {}
    ioctl_fionbio(&writer, false).unwrap();
    goes_on(Agent::start_by("one", &["--log-filter", "trace"], logging_to(writer)), false);
}

#[test]
#[ignore = "runs alone"]
fn agent_survives_failing_to_print_the_ready_line() {
    // Without the ready line the agent's ports are unknown, so observe it through its seed.
    let (reader, writer) = pipe().unwrap();
    drop(reader);
    let peer = Agent::start("peer", &[]);
    let args = [
        "agent",
        "--name",
        "one",
        "--listen",
        &own_address(),
        "--cluster-id",
        &cluster_id(),
        "--seed",
        field(&peer.ready, "address"),
    ];
    let mut command = command(&args, &[]);
    command.stdout(writer);
    let mut agent = Running::spawn(command);
    peer.waits_for("one", "live");
    agent.signal(Signal::TERM);
    assert_eq!(agent.wait().0.code(), Some(0));
}

#[test]
#[ignore = "runs alone"]
fn repeated_log_lines_about_a_stranger_are_summarized() {
    let mut agent = Agent::start("one", &["--limits-max-accepted-exchanges", "1", "--packet-timeout", "10m"]);
    let address = field(&agent.ready, "address").to_string();
    let _strangers: Vec<_> = (0..200).map(|_| TcpStream::connect(&address).unwrap()).collect();
    eventually("199 refusals", || (agent.metric("tidings_connections_refused_total") >= 199.0).then_some(()));
    agent.process.signal(Signal::TERM);
    agent.process.wait();
    let log = agent.process.log();
    let told = log.lines().filter(|line| line.contains(" connection refused: ")).count();
    // Expect a burst of 20 lines, then one per second, and summaries of the rest.
    let more =
        log.lines().filter_map(|line| line.split_once(" and ")?.1.split_once(" more like: ")?.0.parse::<usize>().ok());
    let more: usize = more.sum();
    assert!(more > 100 && told < 100, "{log}");
}

#[test]
#[ignore = "runs alone"]
fn log_lines_are_short_name_members_and_warn_of_deaths() {
    let mut one = Agent::start("one", &[]);
    let two = Agent::joining("two", &one, &[]);
    one.waits_for("two", "live");
    drop(two);
    one.waits_for("two", "dead");
    one.process.signal(Signal::TERM);
    one.process.wait();
    let log = one.process.log();
    assert!(log.lines().any(|line| line.contains("Z  INFO two joined at 127.0.0.1:")), "{log}");
    assert!(log.lines().any(|line| line.contains("Z  WARN two died: silent for ")), "{log}");
    assert!(log.lines().all(|line| line.chars().count() <= 120), "{log}");
}
