//! Tests the manual's commands for creating certificates, exactly as written.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tidings_operations::read;

use crate::agent::{WAIT, agent};
use crate::manual::Section;

/// Runs the manual's certificate commands in `folder`, and checks that two agents form a TLS cluster with the result.
/// Also checks that the unit's reload command refuses a certificate that peers would reject.
pub(crate) fn check(program: &Path, folder: &Path) -> Result<()> {
    let [_settings, _unit, authority, node] = Section::read("operations.md", "Certificates")?.commands()?;
    ensure!(node.contains("name=node1.example\n"), "the commands no longer name node1.example; update this check");
    let second = node.replace("node1.example", "node2.example");
    let script = [authority, node, second].join("\n");
    crate::tool::run(Command::new("sh").args(["-euc", &script]).current_dir(folder), "openssl")?;

    let file = |name: &str| folder.join(name).display().to_string();
    let start = |name: &str, more: &[&str]| {
        let [certificate, key] = ["crt", "key"].map(|kind| file(&format!("{name}.{kind}")));
        let authorities = file("authorities.crt");
        let tls = ["--tls-certificates", &certificate, "--tls-key", &key, "--tls-authorities", &authorities];
        agent(program, name, &[&tls[..], &["--tls-name", name], more].concat())
    };
    let one = start("node1.example", &[])?;
    // Expect the name that a node expects behind the manual's SRV seed.
    let settings = read("../settings.md")?;
    let domain = settings.split("dnssrv+_gossip._tcp.").nth(1).and_then(|rest| rest.split('"').next());
    let seed = ["--seed", one.address()?, "--tls-default-server-name", domain.context("settings.md has no SRV seed")?];
    let two = start("node2.example", &seed)?;
    WAIT.until("the two agents to form a cluster", || {
        let metrics = two.api.call("GET", "/metrics", "")?;
        Ok(metrics.contains("tidings_members{state=\"live\"} 2\n"))
    })?;

    let unit = read("tidings.service")?;
    let command = unit.lines().find_map(|line| line.strip_prefix("ExecReload=/usr/local/bin/tidings "));
    let command = command.context("the unit has no command to reload")?;
    fs::write(folder.join("http-token"), "any")?;
    let reload = || {
        let words = command.replace("/etc/tidings/", &format!("{}/", folder.display()));
        let output = Command::new(program).args(words.split(' ')).env("TIDINGS_API", two.http()?).output()?;
        Ok::<_, anyhow::Error>((output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned()))
    };
    let (is_done, said) = reload()?;
    ensure!(is_done, "the same certificate is refused: {said}");
    let self_signed = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=node2.example \
                       -addext subjectAltName=DNS:node2.example -keyout node2.example.key -out node2.example.crt";
    crate::tool::run(Command::new("sh").args(["-euc", self_signed]).current_dir(folder), "openssl")?;
    let (is_done, said) = reload()?;
    ensure!(
        !is_done && said.contains("CA:TRUE"),
        "an authority's certificate was accepted, or refused without a reason: {said}"
    );
    Ok(())
}
