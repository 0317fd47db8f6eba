//! The last step of docs/for-operators.md. During deploys, the proxies neither retry nor check, so each wrong address
//! fails a request.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};

use super::machine::Machine;
use super::site::{HAPROXY, NGINX, Site};
use super::{none_fails, recipes, silence, steps};
use crate::manual::{Section, adapted};
use crate::{passed, traffic};

const HAPROXY_FILE: &str = "/etc/haproxy/haproxy.cfg";
const NGINX_FILE: &str = "/etc/nginx/conf.d/orders.conf";
/// The delays that the manual states for a silent host, each with half a second for a busy machine.
const ONE_TIMEOUT: Duration = Duration::from_millis(1_500);
const TWO_TIMEOUTS: Duration = Duration::from_millis(2_500);

#[derive(Debug, Args)]
pub(crate) struct DeploysArgs {
    /// A Debian system with the packages that .ci/tools.sh lists. It is not changed.
    #[arg(long, value_name = "DIRECTORY")]
    image: PathBuf,
    /// How often to switch to blue and then to green.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..))]
    rounds: u16,
    /// Play only this scenario.
    #[arg(long)]
    scenario: Option<Scenario>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Scenario {
    /// Deploys, without retries.
    Deploys,
    /// A lost host and outages of the proxy's link, with retries.
    Outages,
}

pub(crate) fn check(args: &DeploysArgs, program: &Path, folder: &Path) -> Result<()> {
    let site = &Site::boot(&args.image, program, folder)?;
    steps::follow(site)?;
    recipes::dns_and_haproxy(site)?;

    if matches!(args.scenario, Some(Scenario::Deploys)) {
        return deploy(site, args.rounds);
    }
    silence::brief_outages(site)?;
    if args.scenario.is_none() { deploy(site, args.rounds) } else { start_workers(site) }?;

    silence::with_one_client(site, NGINX, ONE_TIMEOUT)?;
    silence::under_load(site, NGINX, TWO_TIMEOUTS)?;
    silence::with_one_client(site, HAPROXY, silence::HAPROXY_DELAY)?;
    silence::under_load(site, HAPROXY, silence::HAPROXY_DELAY)?;

    // Last, because nginx then avoids some servers for 10 s, so that its retries no longer alternate between hosts.
    silence::brief_outages(site)?;
    silence::outages_beyond_the_limit(site)
}

fn commands() -> Result<[String; 4]> {
    Section::read(steps::PAGE, "6. Deploy without a failed request")?.commands()
}

/// As in the tutorial's third step, the instances keep their connections open, which matters once one is unplugged.
fn install_script(site: &Site, install: &str) -> Result<()> {
    let keep_alive = [("http.server", "http.server --protocol HTTP/1.1")];
    let script = adapted(&tidings_operations::read("orders-instance")?, &keep_alive)?;
    site.backends.iter().try_for_each(|host| host.write("/root/setup/orders-instance", &script))?;
    on_each(&site.backends, install)
}

/// Reaches the state in which [`deploy`] ends.
fn start_workers(site: &Site) -> Result<()> {
    let [install, switch, add_workers, _] = commands()?;
    install_script(site, &install)?;
    on_each(&site.backends, &[switch, add_workers].concat())?;
    site.wait_on_all("tidings services", "12 of 12")
}

/// Ends with four workers on each host.
fn deploy(site: &Site, rounds: u16) -> Result<()> {
    turn_retries_off(site)?;
    back_to_back(site)?;

    let [install, switch, add_workers, restart] = commands()?;
    let [first, others @ ..] = &site.backends;
    install_script(site, &install)?;

    let what = format!("{} blue/green switches on the only host that serves", 2 * u32::from(rounds));
    none_fails(site, &what, |site| {
        on_each(others, "tidings drain orders")?;
        [NGINX, HAPROXY].into_iter().try_for_each(|proxy| site.wait_until_served_by(proxy, &[first.name]))?;
        on_each([first], &switch)?;
        let again = adapted(&switch, &[("default", "green")])?;
        (1..rounds).try_for_each(|_| on_each([first], &again))?;
        on_each(others, "tidings undrain orders")
    })?;

    let (to_blue, to_green) = switch.split_once('\n').context("the recipe no longer has two switches")?;
    none_fails(site, "a green that never starts", |_| {
        on_each(others, to_blue)?;
        fail_to_start(&others[0], to_green)
    })?;

    none_fails(site, "the start of twelve workers", |site| {
        on_each(others, to_green)?;
        on_each(&site.backends, &add_workers)
    })?;
    none_fails(site, "a worker that does not come back", |_| fail_to_restart(first, &restart))?;
    none_fails(site, "their rolling restart", |site| {
        site.backends.iter().try_for_each(|host| restart_workers(host, &restart))
    })?;
    site.wait_on_all("tidings services", "12 of 12")?;

    none_fails(site, "commands that are repeated after a failed reload", |_| repeat_after_failed_reload(first))?;
    restart_crashed_worker(site, first)?;
    turn_retries_on(site)
}

/// Python's server obeys `Connection: close` without confirming it, so nginx must not reuse the connection meanwhile.
fn back_to_back(site: &Site) -> Result<()> {
    const CLIENTS: usize = 8;
    const REQUESTS: usize = 150;

    let url = site.url(NGINX);
    let failures = || (0..REQUESTS).filter(|_| traffic::get(&url).is_err()).count();
    let failed = thread::scope(|scope| {
        let clients = [(); CLIENTS].map(|()| scope.spawn(failures));
        clients.into_iter().map(|client| client.join().ok().context("a client panicked")).sum::<Result<usize>>()
    })?;

    let result =
        format!("{CLIENTS} clients of nginx without a pause: {failed} of {} requests failed", CLIENTS * REQUESTS);
    ensure!(failed == 0, result);
    passed(&result)
}

/// Runs each line by itself, since a shell goes on after a failure before `&&`. The hosts work side by side.
fn on_each<'a>(hosts: impl IntoIterator<Item = &'a Machine>, script: &str) -> Result<()> {
    thread::scope(|scope| {
        let run = |host: &'a Machine| scope.spawn(move || script.lines().try_for_each(|line| host.run(line).map(drop)));
        let runs: Vec<_> = hosts.into_iter().map(run).collect();
        runs.into_iter().try_for_each(|run| run.join().ok().context("a command's thread panicked")?)
    })
}

fn turn_retries_off(site: &Site) -> Result<()> {
    let edit = |path: &str, changes: &[(&str, &str)]| {
        site.proxy.write(path, &adapted(&site.proxy.run(&format!("cp {path} {path}.shipped; cat {path}"))?, changes)?)
    };
    edit(HAPROXY_FILE, &[("retries 5", "retries 0"), ("default-server check", "default-server no-check")])?;
    edit(NGINX_FILE, &[("proxy_pass", "proxy_next_upstream off; proxy_pass")])?;
    restart_proxies(site)
}

fn turn_retries_on(site: &Site) -> Result<()> {
    site.proxy.run(&format!("mv {HAPROXY_FILE}.shipped {HAPROXY_FILE}; mv {NGINX_FILE}.shipped {NGINX_FILE}"))?;
    restart_proxies(site)
}

fn restart_proxies(site: &Site) -> Result<()> {
    site.proxy.run("systemctl restart haproxy nginx")?;
    [NGINX, HAPROXY].into_iter().try_for_each(|proxy| site.wait_until_all_serve(proxy))
}

/// Deploys a version that exits at once. The command must fail for that reason.
fn deploy_broken_version(host: &Machine, command: &str) -> Result<()> {
    host.run("ln -s /bin/false /usr/local/bin/python3")?;
    let error = format!("{:#}", host.run(command).err().context("the deploy has succeeded")?);
    host.run("rm /usr/local/bin/python3")?;
    ensure!(error.contains("does not serve"), "the deploy has failed for another reason: {error}");
    Ok(())
}

/// Leaves the first worker down.
fn fail_to_restart(host: &Machine, restart: &str) -> Result<()> {
    deploy_broken_version(host, restart)?;
    host.wait_for_output("tidings services", "11 of 12")
}

fn fail_to_start(host: &Machine, to_green: &str) -> Result<()> {
    deploy_broken_version(host, to_green)?;

    let table = host.run(&format!("tidings services orders | grep ' at {} '", host.name))?;
    ensure!(
        table.lines().count() == 1 && table.contains("/blue") && table.contains("serving"),
        "blue is not alone:\n{table}"
    );
    Ok(())
}

/// Another service's settings are broken during the first attempt of each command.
fn repeat_after_failed_reload(host: &Machine) -> Result<()> {
    const BROKEN: &str = "/etc/tidings/agent.d/broken.toml";
    for (command, is_listed) in [("orders-instance add extra 8090", true), ("orders-instance remove extra", false)] {
        host.write(BROKEN, "[checks")?;
        ensure!(host.run(command).is_err(), "'{command}' has succeeded without a reload");
        ensure!(host.run("systemctl is-active orders-extra").is_err(), "'{command}' has left its unit running");

        host.run(&format!("rm {BROKEN}; {command}"))?;
        let table = host.run("tidings services orders")?;
        ensure!(table.contains("/extra") == is_listed, "after '{command}':\n{table}");
    }
    host.run("orders-instance remove extra").map(drop)
}

fn restart_crashed_worker(site: &Site, host: &Machine) -> Result<()> {
    host.run("systemctl kill --signal KILL orders-w1")?;
    host.wait_for_output("tidings services", "11 of 12")?;
    host.run("orders-instance restart w1")?;
    site.wait_on_all("tidings services", "12 of 12")?;
    passed("the restart of a crashed worker")
}

/// Also checks that each worker is a new process, and that both proxies use it.
fn restart_workers(host: &Machine, restart: &str) -> Result<()> {
    let runs = || host.run("systemctl show -P InvocationID orders-w1 orders-w2 orders-w3 orders-w4");
    let before = runs()?;
    host.run(restart)?;

    let after = runs()?;
    let new: Vec<_> = after.split_whitespace().filter(|run| !before.contains(run)).collect();
    ensure!(new.len() == 4, "{} workers of {} have restarted", new.len(), host.name);
    for (run, (proxy, _)) in new.into_iter().flat_map(|run| [(run, NGINX), (run, HAPROXY)]) {
        host.wait_for_output(&format!("journalctl -o cat _SYSTEMD_INVOCATION_ID={run}"), &format!("GET /?{proxy} "))?;
    }
    Ok(())
}
