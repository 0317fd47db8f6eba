//! The changelog's two ways to upgrade a cluster that has neither encryption nor a cluster id.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_harness::{Attempt, Program, Wait};

use super::cluster::{Cluster, Variant};
use super::story::{stay_together, under_a_writer};
use crate::agent::{self, PATIENCE, PLAINTEXT};

const HOSTS: [&str; 3] = ["one", "two", "three"];

// The changelog's commands.
const CREATE_KEY: &str = "(umask 077; { echo plaintext; tidings keygen; } > cluster.key)";
const PUT_KEY_FIRST: &str = "sed -i -e '$a plaintext' -e '/^plaintext$/d' cluster.key && tidings reload";
const REMOVE_PLAINTEXT: &str = "sed -i '/^plaintext$/d' cluster.key && tidings reload";

/// Upgrades the cluster, which stays unencrypted. Returns the number of writes.
pub(super) fn stay(name: &str, variant: Variant, old: &Program, new: &Program) -> Result<u64> {
    let cluster = start(name, variant, old)?;
    let variables = [PLAINTEXT, ("TIDINGS_CLUSTER_ID", "default-cluster")];
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("agent.toml").display().to_string();
    fs::write(&file, "allow_plaintext = true\ncluster_id = \"default-cluster\"\n")?;

    let unprepared = agent::start_with(new, &["--name=unprepared".into(), "--listen=127.0.0.1:0".into()], &[]);
    ensure!(unprepared.is_err_and(|error| format!("{error:#}").contains(PLAINTEXT.0)), "no step is needed");

    under_a_writer(&cluster, || {
        let restart = |host, program, flags: &[&str], variables: &[(&str, &str)]| {
            cluster.run_with(host, program, flags, variables).and_then(|()| cluster.agrees())
        };
        // A host may reboot after it has got the variables, and before its upgrade.
        restart(HOSTS[2], old, &[], &variables)?;
        restart(HOSTS[0], new, &[], &variables)?;
        stay_together(&cluster)?;
        HOSTS[1..].iter().try_for_each(|host| restart(host, new, &[], &variables))?;
        cluster.tell("all are of this version")?;

        HOSTS.iter().try_for_each(|host| restart(host, new, &["--config", &file], &[]))?;
        cluster.tell("all have the entries in the file instead of the variables")
    })
}

/// Upgrades the cluster, and gives it a key. Returns the number of writes.
pub(super) fn encrypt(name: &str, variant: Variant, old: &Program, new: &Program) -> Result<u64> {
    let cluster = start(name, variant, old)?;
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    shell(old, folder, "", CREATE_KEY)?;
    shell(old, folder, "", &format!("for host in {}; do mkdir $host; cp -p cluster.key $host; done", HOSTS.join(" ")))?;

    under_a_writer(&cluster, || {
        for host in HOSTS {
            let key_file = folder.join(host).join("cluster.key").display().to_string();
            cluster.run_with(host, new, &[], &[("TIDINGS_KEY_FILE", &key_file)])?;
            if host == HOSTS[0] { stay_together(&cluster) } else { cluster.agrees() }?;
        }
        cluster.tell("all are of this version, and have the key file")?;

        for step in [PUT_KEY_FIRST, REMOVE_PLAINTEXT] {
            for host in HOSTS {
                change_key_file(new, &folder.join(host), &cluster.http(host)?, step)?;
                cluster.agrees()?;
            }
        }
        stay_together(&cluster)?;

        let stranger = agent::start(old, &["--name=stranger".into(), "--listen=127.0.0.1:0".into()])?;
        for host in HOSTS {
            let joined = shell(old, folder, stranger.http()?, &format!("tidings join {}", cluster.address(host)?));
            ensure!(joined.is_err(), "{host} still admits an agent without the key");
        }
        cluster.tell("all refuse an agent without the key")
    })
}

fn start(name: &str, variant: Variant, old: &Program) -> Result<Cluster> {
    let cluster = Cluster::new(name, variant, &HOSTS)?;
    HOSTS.iter().try_for_each(|host| cluster.run_with(host, old, &[], &[]))?;
    cluster.agrees()?;
    Ok(cluster)
}

/// An agent refuses a step until it has heard that all others have made the previous one.
fn change_key_file(program: &Program, folder: &Path, api: &str, step: &str) -> Result<()> {
    Wait { timeout: PATIENCE, interval: Duration::from_secs(1) }.poll(|| {
        Ok(match shell(program, folder, api, step) {
            Ok(()) => Attempt::Done(()),
            Err(error) => Attempt::NotYet(format!("{error:#}")),
        })
    })
}

/// Runs `script` in `folder`, where `tidings` is `program` and calls the agent at `api`.
fn shell(program: &Program, folder: &Path, api: &str, script: &str) -> Result<()> {
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("tidings() {{ \"$0\" \"$@\"; }}\n{script}")]).arg(program.path());
    let output = shell.current_dir(folder).env("TIDINGS_API", api).env_remove("TIDINGS_HTTP_TOKEN").output()?;
    ensure!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_those_of_the_changelog() {
        let changelog = include_str!("../../../../../CHANGELOG.md");
        for command in [CREATE_KEY, PUT_KEY_FIRST, REMOVE_PLAINTEXT] {
            assert!(changelog.lines().any(|line| line.trim() == command), "{command}");
        }
    }
}
