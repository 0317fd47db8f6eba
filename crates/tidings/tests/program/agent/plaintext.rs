//! An agent needs a key, certificates or `allow_plaintext`. These tests do not use the harness's way out.
#![cfg(all(feature = "key", feature = "tls"))]

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use tidings_conformance::certificates::{Authority, Files};

use super::Agent;
use crate::support::tidings::{Ended, with_input};
use crate::support::{ALLOW_PLAINTEXT, Running, command, field};

/// Leaves loopback, but tells no other host of it.
const EVERYWHERE: [&str; 4] = ["--listen", "0.0.0.0:0", "--advertise", "127.0.0.1:0"];

fn closed(args: &[&str], env: &[(&str, &str)]) -> Command {
    let mut command = command(args, &[]);
    command.env_remove(ALLOW_PLAINTEXT).envs(env.iter().copied());
    command
}

fn run(flags: &[&str], env: &[(&str, &str)]) -> Ended {
    with_input(closed(&[&["agent", "--name", "one"], flags].concat(), env), b"")
}

/// Starts an agent in `directory`, with the cluster id left to `flags` and `env`.
fn start(name: &str, directory: &Path, flags: &[&str], env: &[(&str, &str)]) -> Agent {
    Agent::start_by(name, flags, |args| {
        let mut args = args.to_vec();
        if !flags.contains(&"--cluster-id") {
            let flag = args.iter().position(|arg| *arg == "--cluster-id").unwrap();
            args.drain(flag..flag + 2);
        }
        let mut command = closed(&args, env);
        command.current_dir(directory);
        Running::spawn(command)
    })
}

fn lines_to_copy(refusal: &Ended) -> Vec<&str> {
    assert_eq!(refusal.code, Some(2), "{refusal:?}");
    refusal.err.lines().filter(|line| line.starts_with(' ')).map(str::trim).collect()
}

#[test]
fn each_way_out_works_as_printed() {
    for place in [&EVERYWHERE[..], &["--listen", "127.0.0.1:0"]] {
        let authority = Authority::new("ca");
        let files = Files::new(&authority.certify(&["node1.example", "127.0.0.1"]), &[&authority]);
        for (from, to) in [("certificates.pem", "node.crt"), ("key.pem", "node.key"), ("authorities.pem", "ca.crt")] {
            fs::copy(files.path(from), files.path(to)).unwrap();
        }
        let directory = files.path("");

        let refusal = run(place, &[]);
        let keygen = refusal.err.split('`').nth(1).and_then(|line| line.strip_prefix("tidings ")).unwrap();
        let mut keygen = closed(&Vec::from_iter(keygen.split(' ')), &[]);
        keygen.current_dir(&directory);
        with_input(keygen, b"").done();

        let lines = lines_to_copy(&refusal);
        assert_eq!(lines.len(), 3, "{refusal:?}");
        for line in lines {
            let mut flags = Vec::from_iter(place.iter().copied().chain(line.split(' ')));
            let one = start("one", &directory, &flags, &[]);
            flags.extend(["--seed", field(&one.ready, "address")]);
            start("two", &directory, &flags, &[]).waits_for("one", "live");
        }
    }
}

#[test]
fn refusal_comes_before_any_port_is_bound() {
    // An agent that tried to bind would fail at these ports, with another exit code.
    let taken = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [gossip, http] = taken.each_ref().map(|taken| taken.local_addr().unwrap().to_string());
    let ports = ["--listen", &gossip, "--http", &http];
    run(&ports, &[]).failed(2, &["even on loopback", "--key-file", "--tls-certificates", "--allow-plaintext"]);
    run(&[&ports[..], &["--cluster-id", "shop"]].concat(), &[]).failed(2, &["even on loopback"]);
    run(&[&ports[..], &["--advertise", "192.0.2.1:7000", "--allow-plaintext"]].concat(), &[])
        .failed(2, &["advertise: 192.0.2.1:7000", "--cluster-id default-cluster"]);
}

#[test]
fn variables_and_file_entries_are_ways_out_too() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("agent.toml"), "allow_plaintext = true\ncluster_id = 'default-cluster'").unwrap();
    let env = [(ALLOW_PLAINTEXT, "true"), ("TIDINGS_CLUSTER_ID", "default-cluster")];

    let one = start("one", directory.path(), &EVERYWHERE, &env);
    let flags = [&EVERYWHERE[..], &["--config", "agent.toml", "--seed", field(&one.ready, "address")]].concat();
    start("two", directory.path(), &flags, &[]).waits_for("one", "live");
    one.process.logs("can join this cluster");
}

#[test]
fn printed_settings_do_not_choose_a_cluster_id() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("agent.toml");
    fs::write(&file, run(&["--allow-plaintext", "--print-config"], &[]).done()).unwrap();
    let refusal = run(&[&EVERYWHERE[..], &["--config", file.to_str().unwrap()]].concat(), &[]);
    assert_eq!(lines_to_copy(&refusal), ["--cluster-id default-cluster"]);
}

#[test]
fn print_config_applies_the_rule_unless_the_key_may_be_elsewhere() {
    assert_eq!(lines_to_copy(&run(&["--print-config"], &[])).len(), 3);
    assert_eq!(run(&[&EVERYWHERE[..], &["--print-config", "--key-file", "/absent/key"]].concat(), &[]).code, Some(0));
    assert_eq!(with_input(closed(&["agent", "--print-config"], &[]), b"").code, Some(0));
}

#[test]
fn empty_variable_for_a_key_or_certificate_is_an_error() {
    let flags = ["--listen", "127.0.0.1:0", "--allow-plaintext", "--print-config"];
    for name in ["TIDINGS_KEY_FILE", "TIDINGS_TLS_CERTIFICATES", "TIDINGS_TLS_KEY", "TIDINGS_TLS_AUTHORITIES"] {
        for blank in ["", " ", "\"\""] {
            run(&flags, &[(name, blank)]).failed(2, &[&format!("{name} is empty")]);
        }
    }
    run(&flags, &[("TIDINGS_SEEDS", ""), ("TIDINGS_DATA_DIR", ""), ("TIDINGS_TLS_NAME", "")]).done();
    run(&flags[..2], &[(ALLOW_PLAINTEXT, "")]).failed(2, &["even on loopback"]);
}

/// The wildcard is off loopback by the rule, but an agent that dialled it would only reach itself.
#[test]
fn reload_and_join_do_not_take_an_agent_off_loopback() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("agent.toml");
    fs::write(&file, "allow_plaintext = true").unwrap();
    let agent = start("one", directory.path(), &["--config", "agent.toml"], &[]);
    let wildcard = field(&agent.ready, "address").replace("127.0.0.1", "0.0.0.0");

    agent.run(&["join", &wildcard]).failed(1, &["stays on loopback"]);
    // The second file would start an agent, but the running one keeps its settings until then.
    for more in ["", "cluster_id = 'default-cluster'"] {
        fs::write(&file, format!("allow_plaintext = true\nseeds = ['{wildcard}']\n{more}")).unwrap();
        agent.run(&["reload", "--settings"]).failed(1, &["keeps its current settings", "is not on loopback"]);
    }
    fs::write(&file, "").unwrap();
    agent.run(&["reload", "--settings"]).failed(1, &["even on loopback"]);
}
