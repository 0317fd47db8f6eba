//! The recipes of the other pages. Each relies on those before it.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::machine::SHARE;
use super::site::{HAPROXY, NGINX, Site};
use super::steps::token_commands;
use crate::agent::WAIT;
use crate::manual::Section;

const OPERATIONS: &str = "operations.md";
/// Prints the number of live members whose role is `worker`.
const COUNT_WORKERS: &str = "tidings members role=worker --state live --json | jq '.members | length'";
const ASK_BESIDE: &str = "curl -fsS 127.0.0.1:5000";

pub(super) fn dns_and_haproxy(site: &Site) -> Result<()> {
    let [dns] = Section::read("dns.md", "DNS")?.commands()?;
    let answer = site.proxy.run(&dns)?;
    ensure!(answer.contains("ANSWER: 3,"), "dig does not find the three instances:\n{answer}");

    let [haproxy] = Section::read("dns.md", "HAProxy")?.commands()?;
    site.proxy.run(&haproxy)?;
    site.wait_until_all_serve(HAPROXY)
}

pub(super) fn web_ui_and_views(site: &Site) -> Result<()> {
    let section = Section::read(OPERATIONS, "The web UI and the API")?;
    let [forward, open_api] = section.commands()?;
    site.workstation.start("forward", &forward)?;
    site.workstation.wait_for_output("curl -fsS 127.0.0.1:8000", "<html")?;
    site.workstation.wait_for_output("tidings members --token-file read-token", "4 live")?;
    let link = site.workstation.run(section.inline("ssh root@node1 tidings ui")?)?;
    let token = site.workstation.run("cat read-token")?;
    ensure!(link.contains("http://127.0.0.1:8000/") && link.contains(token.trim()), "the link is {link}");

    site.on_all(&open_api)?;
    site.wait_on_all(section.inline("tidings views")?, "4 agents agree")
}

pub(super) fn flags(site: &Site) -> Result<()> {
    let [turn_on, try_out] = Section::read("shared-keys.md", "In the agent")?.commands()?;
    site.on_all(&turn_on)?;
    site.proxy.start("flags", &try_out)?;
    site.proxy.wait_for_output("journalctl -u flags -o cat --grep log-level", "info")?;
    flag_is_everywhere(site)
}

fn flag_is_everywhere(site: &Site) -> Result<()> {
    site.wait_on_all("tidings shared get settings/log-level", "info")
}

pub(super) fn python(site: &Site) -> Result<()> {
    let host = &site.backends[0];
    host.run(&format!("python3 -m zipfile -e {SHARE}/tidings.whl /usr/lib/python3/dist-packages"))?;

    let member = Section::read("python.md", "Join a cluster of agents")?;
    let beside = Section::read("python.md", "One agent for the host")?;
    for file in member.files::<2>()?.into_iter().chain(beside.files::<1>()?) {
        host.write(file.lines().next().and_then(|line| line.strip_prefix("# ")).context("a nameless file")?, &file)?;
    }

    let ([start_member], [start_beside]) = (member.commands()?, beside.commands()?);
    host.start("worker", &start_member)?;
    site.wait_on_all(COUNT_WORKERS, "1")?;
    host.start("beside", &start_beside)?;
    host.wait_for_output(ASK_BESIDE, "proxy")
}

pub(super) fn rolling_restart(site: &Site) -> Result<()> {
    let runs =
        || site.hosts().map(|host| host.run("systemctl show -P InvocationID tidings")).collect::<Result<Vec<_>>>();
    let [restart] = Section::read(OPERATIONS, "Rolling restart and upgrade")?.commands()?;

    let before = runs()?;
    let said = site.workstation.run(&restart)?;
    ensure!(runs()?.iter().all(|run| !before.contains(run)), "the loop has not restarted every agent:\n{said}");
    flag_is_everywhere(site)
}

pub(super) fn change_key(site: &Site) -> Result<()> {
    let section = Section::read(OPERATIONS, "A key for the cluster")?;
    let [make, steps, _in_kubernetes] = section.commands()?;
    let key_ids = || -> Result<Vec<String>> {
        let ids: Value =
            serde_json::from_str(&site.proxy.run(&format!("{} --json", section.inline("tidings key ")?))?)?;
        site.hosts().map(|host| Ok(ids[host.name].as_str().context("an agent has no key")?.to_owned())).collect()
    };
    let old = key_ids()?.remove(0);
    site.workstation.run(&make)?;
    site.distribute("new-key")?;

    for step in steps.lines() {
        // The page says to repeat a step that comes too early.
        site.wait_on_all(step, "")?;
        site.backends[0].run("systemctl restart worker")?;
        site.wait_on_all(COUNT_WORKERS, "1")?;
    }

    WAIT.until("the end of the old key", || Ok(key_ids()?.iter().all(|ids| !ids.contains(&old))))?;
    site.on_all("cmp key /etc/tidings/key")?;
    site.wait_on_all("tidings members", "5 live")
}

pub(super) fn change_tokens(site: &Site) -> Result<()> {
    const TOKENS: [&str; 2] = ["http-token", "read-token"];
    let [install, revoke] = Section::read(OPERATIONS, "Change a token")?.commands()?;
    let ask_with = |file: String| format!("tidings members --token-file {file}");

    site.on_all("mkdir old; cp -p *-token old")?;
    site.workstation.run(&token_commands()?)?;
    site.distribute("*-token")?;
    site.on_all(&install)?;
    for token in TOKENS {
        site.wait_on_all(&ask_with(token.to_owned()), "5 live")?;
        site.on_all(&ask_with(format!("old/{token}")))?;
    }

    site.on_all(&revoke)?;
    for token in TOKENS {
        site.wait_on_all(&format!("! {}", ask_with(format!("old/{token}"))), "token")?;
    }

    // The callers that were running have taken the new tokens.
    site.backends[0].run(ASK_BESIDE)?;
    site.backends[2].run("tidings shared set settings/after-the-change yes; tidings set mode maintenance")?;
    site.proxy.wait_for_output("journalctl -u flags", "settings/after-the-change")?;
    site.wait_until_served_by(NGINX, &["node1", "node2"])?;
    site.backends[2].run("tidings delete mode").map(drop)
}

pub(super) fn forget(site: &Site) -> Result<()> {
    let [forget] = Section::read(OPERATIONS, "A member that will not come back")?.commands()?;
    let others = || site.hosts().filter(|host| host.name != "node3");
    site.backends[2].set_link("down")?;
    others().try_for_each(|host| host.wait_for_output("tidings services", "node3 dead"))?;

    site.workstation.run(&forget)?;
    others().try_for_each(|host| host.wait_for_output("tidings services", "2 of 2"))
}
