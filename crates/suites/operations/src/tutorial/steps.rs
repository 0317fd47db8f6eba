//! The first five steps of docs/for-operators.md.

use anyhow::{Context, Result};

use super::site::{NGINX, Site};
use crate::manual::{Section, adapted};

pub(super) const PAGE: &str = "for-operators.md";

pub(super) fn follow(site: &Site) -> Result<()> {
    make_secrets(site)?;
    start_agents(site)?;
    let start_service = publish_service(site)?;
    let_nginx_follow(site)?;
    take_backend_out(site, &start_service)
}

/// Returns the commands of the first step that make the tokens.
pub(super) fn token_commands() -> Result<String> {
    let [prepare] = first_step()?.commands()?;
    Ok(prepare.split_inclusive('\n').filter(|line| line.ends_with("-token\n")).collect())
}

fn first_step() -> Result<Section> {
    Section::read(PAGE, "1. Build the agent and make the secrets")
}

fn make_secrets(site: &Site) -> Result<()> {
    let section = first_step()?;
    let [prepare] = section.commands()?;
    // The workstation already has the program and the checkout.
    site.workstation.run(&adapted(&prepare, &[("cargo install", "#"), ("git clone", "#")])?)?;
    site.workstation.run(&format!("sed -i 's/^seeds = .*/seeds = {}/' agent.toml", section.inline("[")?))?;
    site.distribute("*")
}

fn start_agents(site: &Site) -> Result<()> {
    let [install, ask] = Section::read(PAGE, "2. Start an agent on every host")?.commands()?;
    site.on_all(&install)?;
    site.wait_on_all(&ask, "4 live")?;

    let export = ask.lines().find(|line| line.starts_with("export ")).context("the tutorial exports no token")?;
    site.on_all(&format!("echo '{export}' >>~/.profile"))
}

/// Returns the command that starts the service.
fn publish_service(site: &Site) -> Result<String> {
    let [serve, publish] = Section::read(PAGE, "3. Publish the service")?.commands()?;
    // Most services keep their connections open, which matters once one is unplugged.
    let serve = adapted(&serve, &[("http.server", "http.server --protocol HTTP/1.1")])?;
    for backend in &site.backends {
        backend.run(&serve)?;
        backend.run(&publish)?;
    }
    site.wait_on_all("tidings services", "3 of 3")?;
    Ok(serve.lines().find(|line| line.starts_with("systemd-run ")).context("no systemd-run")?.to_owned())
}

fn let_nginx_follow(site: &Site) -> Result<()> {
    let section = Section::read(PAGE, "4. Let nginx follow")?;
    let ([install, try_out], [server]) = (section.commands()?, section.files()?);

    site.proxy.run(&install)?;
    site.proxy
        .wait_for_output(&format!("grep -o backup {} | wc -l", section.inline("/etc/nginx/conf.d/orders-")?), "3")?;
    site.proxy.write(section.inline("/etc/nginx/conf.d/orders.")?, &server)?;
    site.proxy.run(&try_out)?;
    site.wait_until_all_serve(NGINX)
}

fn take_backend_out(site: &Site, start_service: &str) -> Result<()> {
    let section = Section::read(PAGE, "5. Take a backend out")?;
    for (command, state, undo) in [
        (section.inline("tidings drain")?, "node2 drained", section.inline("tidings undrain")?),
        (section.inline("systemctl stop")?, "node2 failing", start_service),
    ] {
        site.backends[1].run(command)?;
        site.proxy.wait_for_output("tidings services", state)?;
        site.wait_until_served_by(NGINX, &["node1", "node3"])?;
        site.backends[1].run(undo)?;
        site.wait_until_all_serve(NGINX)?;
    }
    Ok(())
}
