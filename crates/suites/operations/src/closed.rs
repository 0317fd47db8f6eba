//! The clusters of both tutorials admit only those who have their secrets, and clusters do not merge by accident.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use tidings_harness::Running;
use tidings_operations::read;

use crate::host::{CREATE_SWITCH, Host, at_switch};
use crate::manual::Section;
use crate::passed;

/// Prefixes that run a command as a user.
const ROOT: &str = "env";
const AGENT_USER: &str = "setpriv --reuid=tidings --regid=tidings --clear-groups";
const OTHER_USER: &str = "env -u TIDINGS_HTTP_TOKEN_FILE setpriv --reuid=65534 --regid=65534 --clear-groups";

const SEED: &str = "10.0.0.1:7000";
/// A key of no cluster, which the other user owns.
const WRONG_KEY: &str = "/run/wrong.key";

#[derive(Debug, Args)]
pub(crate) struct ClosedArgs {
    /// The program of docs/for-programmers.md, which is the example `orders`.
    #[arg(long, value_name = "FILE")]
    orders: PathBuf,
}

struct Site {
    members: [Host; 3],
    outsider: Host,
}

/// An agent that the check starts beside a cluster. Its API is open, so that any user can ask what it has learnt.
struct Visitor<'a> {
    host: &'a Host,
    _agent: Running,
}

pub(crate) fn check(args: &ClosedArgs, program: &Path, folder: &Path) -> Result<()> {
    let orders = args.orders.canonicalize().context("cannot find the example orders")?;
    let site = Site::boot(program, folder)?;

    let mut agents = site.start_agents()?;
    site.admits_only_with("/etc/tidings/key")?;
    passed("the agents of the tutorial refuse another host and another user, without a key and with a wrong one")?;
    api_refuses_other_user(&site.members[0], "")?;
    generated_token_is_private(&site.outsider)?;
    passed("an API refuses another user, with the tutorial's token and with a generated one")?;

    drop(agents.pop());
    site.members[0].wait_for_output("tidings members", "1 dead")?;
    let staging = Visitor::start(&site.members[2], ROOT, "staging", 7000, &with_key(WRONG_KEY))?;
    stays_apart(&site.members[0], "", &staging)?;
    drop((agents, staging));
    unencrypted_needs_own_id(&site)?;
    passed("staging stays apart at the address of a dead member; without a key, it starts only with an explicit id")?;

    let _servers = site.start_programs(&orders)?;
    site.admits_only_with("/run/orders/cluster.key")?;
    passed("the programs of the tutorial refuse another host and another user, without a key and with a wrong one")
}

impl Site {
    fn boot(program: &Path, folder: &Path) -> Result<Site> {
        at_switch(CREATE_SWITCH)?;
        let boot = |number| {
            let host = Host::boot(number, program, folder)?;
            host.write("/etc/hosts", &String::from_iter((1..=3).map(|it| format!("10.0.0.{it} node{it}.example\n"))))?;
            host.run(r"printf 'passwd: files\ngroup: files\nhosts: files\n' >/etc/nsswitch.conf")?;
            // `useradd` writes to the logs.
            host.run(&format!("mount -t tmpfs tmpfs /var/log; tidings keygen {WRONG_KEY}; chown 65534 {WRONG_KEY}"))?;
            anyhow::Ok(host)
        };
        Ok(Site { members: [boot(1)?, boot(2)?, boot(3)?], outsider: boot(4)? })
    }

    /// Follows the operator's tutorial, except that the unit's command runs without systemd.
    fn start_agents(&self) -> Result<Vec<Running>> {
        let [prepare] = Section::read("for-operators.md", "1. Build the agent and make the secrets")?.commands()?;
        let [install, _] = Section::read("for-operators.md", "2. Start an agent on every host")?.commands()?;
        self.make_secrets("/run/setup", &lines_with(&prepare, &[" >"]))?;

        let start = |host: &Host| {
            host.write("/run/setup/agent.toml", &read("agent.toml")?)?;
            host.run(&format!("cd /run/setup\n{}", lines_with(&install, &["useradd", "/etc/tidings"])))?;
            let command = host.unit_command("tidings.service", "ExecStart")?;
            host.spawn("agent", &command.replacen("exec", &format!("exec {AGENT_USER}"), 1))
        };
        let agents = self.members.iter().map(start).collect::<Result<_>>()?;
        self.members.iter().try_for_each(|host| host.wait_for_output("tidings members", "3 live"))?;
        Ok(agents)
    }

    /// Follows the programmer's tutorial.
    fn start_programs(&self, orders: &Path) -> Result<Vec<Running>> {
        let [create, _] = Section::read("for-programmers.md", "1. Create the project")?.commands()?;
        let [commands] = Section::read("for-programmers.md", "6. Move to separate hosts")?.commands()?;
        self.make_secrets("/run/orders", &lines_with(&create, &["cluster.key"]))?;

        let start = |(host, command): (&Host, &str)| {
            host.spawn("orders", &format!("cd /run/orders; ln -s '{}' orders; exec {command}", orders.display()))
        };
        self.members.iter().zip(commands.lines()).map(start).collect()
    }

    /// Runs `commands` in a new `folder` of the first member, and copies the files to the others.
    fn make_secrets(&self, folder: &str, commands: &str) -> Result<()> {
        let [first, others @ ..] = &self.members;
        first.run(&format!("mkdir -m 700 {folder}; cd {folder}\n{commands}"))?;
        let archive = first.run(&format!("tar -czC {folder} . | base64"))?;
        let unpack = format!("mkdir {folder}; echo '{archive}' | base64 -d | tar -xzpC {folder}");
        others.iter().try_for_each(|host| host.run(&unpack).map(drop))
    }

    /// Checks that the cluster of the three members admits only an agent with the key in this file of theirs.
    fn admits_only_with(&self, key_file: &str) -> Result<()> {
        // It joins first, so that the refusals cannot be those of a cluster that is not up.
        let friend = Visitor::start(&self.members[1], ROOT, "friend", 7001, &with_key(key_file))?;
        friend.host.wait_for_output(&format!("tidings join {SEED} {}", Visitor::API), "")?;
        friend.host.wait_for_output(&format!("tidings members {}", Visitor::API), "4 live")?;

        is_refused(&self.members[0], &format!("{OTHER_USER} cat {key_file}"), "Permission denied")?;
        for (host, user) in [(&self.outsider, ROOT), (&self.members[0], OTHER_USER)] {
            for flags in [unencrypted("production"), with_key(WRONG_KEY)] {
                let stranger = Visitor::start(host, user, "stranger", 7001, &flags)?;
                is_refused(host, &format!("tidings join {SEED} {}", Visitor::API), SEED)?;
                stranger.is_alone()?;
                knows_nothing_of(friend.host, Visitor::API, "stranger")?;
            }
        }
        friend.host.run(&format!("tidings leave {}", Visitor::API))?;
        friend.host.wait_for_output(&format!("! tidings members {}", Visitor::API), "")
    }
}

impl<'a> Visitor<'a> {
    const API: &'static str = "--api 127.0.0.1:8001";

    /// Starts an agent that offers a service of its own name.
    fn start(host: &'a Host, user: &str, name: &str, port: u16, flags: &str) -> Result<Visitor<'a>> {
        let own = format!("--name {name} --listen {0}:{port} --set service.{name}={0}:8080", host.ip);
        let api = "--http 127.0.0.1:8001 --http-allow-anonymous";
        // The other user may not write to the directory that the harness provides.
        let state = "export STATE_DIRECTORY=$(mktemp -d -p /run); chmod 777 $STATE_DIRECTORY";
        let agent = host.spawn(name, &format!("{state}; exec {user} tidings agent {own} {api} {flags}"))?;
        host.wait_for_output(&format!("tidings members {}", Visitor::API), name)?;
        Ok(Visitor { host, _agent: agent })
    }

    fn is_alone(&self) -> Result<()> {
        let members = self.host.run(&format!("tidings members {} --json 2>/dev/null", Visitor::API))?;
        let count = serde_json::from_str::<serde_json::Value>(&members)?["members"].as_array().map(Vec::len);
        ensure!(count == Some(1), "the visitor at {} knows others: {members}", self.host.name);
        Ok(())
    }
}

fn api_refuses_other_user(host: &Host, variables: &str) -> Result<()> {
    for command in ["members", "keys", "set service.orders 10.0.0.4:8080", "broadcast deploy", "leave"] {
        is_refused(host, &format!("{variables} {OTHER_USER} tidings {command}"), "token")?;
    }
    for file in host.run("find /etc/tidings /run -name '*token' -type f")?.lines() {
        is_refused(host, &format!("{OTHER_USER} cat {file}"), "Permission denied")?;
    }
    Ok(())
}

/// The other user even knows the home of the agent's user.
fn generated_token_is_private(host: &Host) -> Result<()> {
    let agent = format!("tidings agent --name alone --http 127.0.0.1:8000 --key-file {WRONG_KEY}");
    let _agent = host.spawn("alone", &format!("mkdir /run/home; HOME=/run/home exec {agent}"))?;
    host.wait_for_output("HOME=/run/home env -u TIDINGS_HTTP_TOKEN_FILE tidings members", "1 live")?;
    api_refuses_other_user(host, "HOME=/run/home")
}

/// Without a key, only the cluster id keeps staging away from production.
fn unencrypted_needs_own_id(site: &Site) -> Result<()> {
    let [production, _, reused] = &site.members;
    let agent = format!("timeout 60 tidings agent --name staging --listen {}:7000", reused.ip);
    is_refused(reused, &agent, "--key-file")?;
    is_refused(reused, &format!("{agent} --allow-plaintext"), "--cluster-id")?;

    let _first = Visitor::start(production, ROOT, "first", 7000, &unencrypted("default-cluster"))?;
    let second =
        Visitor::start(reused, ROOT, "second", 7000, &format!("--seed {SEED} {}", unencrypted("default-cluster")))?;
    let members = format!("tidings members {}", Visitor::API);
    production.wait_for_output(&members, "2 live")?;
    drop(second);
    production.wait_for_output(&members, "1 dead")?;

    let staging = Visitor::start(reused, ROOT, "staging", 7000, &unencrypted("staging"))?;
    stays_apart(production, Visitor::API, &staging)
}

/// Makes the agent at `api` dial `staging` at once, as it does by itself from time to time.
fn stays_apart(production: &Host, api: &str, staging: &Visitor<'_>) -> Result<()> {
    let address = format!("{}:7000", staging.host.ip);
    is_refused(production, &format!("tidings join {address} {api}"), &address)?;
    staging.is_alone()?;
    knows_nothing_of(production, api, "staging")
}

/// Checks that the agent at `api` has neither a member nor a service of this name. Its warnings may name one.
fn knows_nothing_of(host: &Host, api: &str, name: &str) -> Result<()> {
    for list in ["members", "services"] {
        let answer = host.run(&format!("tidings {list} {api} --json 2>/dev/null"))?;
        let answer: serde_json::Value = serde_json::from_str(&answer)?;
        let entries = answer[list].as_array().with_context(|| format!("no {list} in {answer}"))?;
        ensure!(entries.iter().all(|it| it["name"] != name), "{} has {name} among its {list}", host.name);
    }
    Ok(())
}

/// Checks that `command` fails with a message that contains `words`.
fn is_refused(host: &Host, command: &str, words: &str) -> Result<()> {
    let Err(error) = host.run(command) else { bail!("at {}, this succeeds: {command}", host.name) };
    // The outer context repeats the command.
    ensure!(error.root_cause().to_string().contains(words), "the refusal does not say {words}: {error:#}");
    Ok(())
}

fn with_key(file: &str) -> String {
    format!("--cluster-id production --key-file {file}")
}

fn unencrypted(cluster_id: &str) -> String {
    format!("--cluster-id {cluster_id} --allow-plaintext")
}

fn lines_with(commands: &str, parts: &[&str]) -> String {
    commands.split_inclusive('\n').filter(|line| parts.iter().any(|part| line.contains(part))).collect()
}
