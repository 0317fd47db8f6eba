//! The processes of the recipe, on loopback. Their settings and commands come from the manual.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::Signal;
use serde_json::Value;
use tidings_harness::{Running, free_port};
use tidings_operations::read;

use crate::agent::{DEADLINE, WAIT};
use crate::manual::{adapted, block};

/// The hosts of the service. The first is the only seed.
pub(super) const BACKENDS: [usize; 3] = [0, 1, 2];
pub(super) const PROXY: usize = 3;
const SCRIPT: &str = "/usr/local/bin/nginx-upstream";
/// As `RestartSec` in the systemd unit.
const DOWNTIME: Duration = Duration::from_secs(2);

pub(super) struct Site {
    program: PathBuf,
    folder: PathBuf,
    ports: Vec<Ports>,
    follower: Option<Running>,
    agents: Vec<Running>,
    /// An nginx for each host.
    services: Vec<Running>,
}

struct Ports {
    gossip: u16,
    api: u16,
    service: u16,
}

impl Site {
    pub(super) fn start(program: &Path, folder: &Path) -> Result<Site> {
        let mut site = Site {
            program: program.to_owned(),
            folder: folder.to_owned(),
            ports: Vec::new(),
            follower: None,
            agents: Vec::new(),
            services: Vec::new(),
        };
        for host in 0..=PROXY {
            site.ports.push(Ports { gossip: free_port()?, api: free_port()?, service: free_port()? });
            site.configure(host, &format!("return 200 {host};"))?;
            site.services.push(site.nginx(host)?);
            WAIT.until("nginx", || Ok(get(site.port(host)).is_ok()))?;
            site.agents.push(site.agent(host)?);
        }
        let no_retries = "proxy_next_upstream off; proxy_read_timeout 3s;";
        site.configure(PROXY, &format!("{no_retries} {}", block("nginx")?))?;
        site.follower = Some(site.follow()?);
        Ok(site)
    }

    pub(super) fn port(&self, host: usize) -> u16 {
        self.ports[host].service
    }

    pub(super) fn read(&self, file: &str) -> Result<String> {
        Ok(fs::read_to_string(self.folder.join(file))?)
    }

    pub(super) fn set(&self, host: usize, key: &str, value: &str) -> Result<()> {
        ureq::put(format!("http://{}/v1/keys/{key}", self.api(host))).send(value)?;
        Ok(())
    }

    pub(super) fn signal_service(&self, host: usize, signal: Signal) -> Result<()> {
        self.services[host].signal(signal)
    }

    pub(super) fn restart_agents(&mut self, hosts: &[usize], signal: Signal) -> Result<()> {
        for host in hosts {
            self.agents[*host].signal(signal)?;
        }
        for host in hosts {
            self.agents[*host].wait(DEADLINE)?;
        }
        thread::sleep(DOWNTIME);
        for host in hosts {
            self.agents[*host] = self.agent(*host)?;
        }
        Ok(())
    }

    /// Waits until every agent is synced, and knows the service's address on every backend.
    pub(super) fn wait_until_formed(&self) -> Result<()> {
        for host in 0..=PROXY {
            let url = format!("http://{}/v1/members?having=service.orders&state=live", self.api(host));
            WAIT.until(&format!("a complete list at agent {host}"), || {
                let Ok(mut response) = ureq::get(&url).call() else { return Ok(false) };
                let list: Value = serde_json::from_str(&response.body_mut().read_to_string()?)?;
                Ok(list["synced"] == true && list["members"].as_array().map(Vec::len) == Some(BACKENDS.len()))
            })?;
        }
        Ok(())
    }

    fn api(&self, host: usize) -> String {
        format!("127.0.0.1:{}", self.ports[host].api)
    }

    fn configure(&self, host: usize, server: &str) -> Result<()> {
        // A backend is a single process, so that one signal stops it.
        let master = if host == PROXY { "on" } else { "off" };
        let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path temp;"));
        let text = format!(
            "daemon off; master_process {master}; pid nginx{host}.pid; events {{}}
             http {{ access_log off; {} include upstream*.conf; server {{ listen 127.0.0.1:{}; {server} }} }}",
            paths.join(" "),
            self.port(host),
        );
        Ok(fs::write(self.folder.join(format!("nginx{host}.conf")), text)?)
    }

    fn nginx(&self, host: usize) -> Result<Running> {
        let mut command = Command::new("nginx");
        command.args(["-e", "stderr", "-c", &format!("nginx{host}.conf"), "-p"]).arg(&self.folder);
        self.spawn(&mut command, &format!("nginx{host}"))
            .context("on Debian, install nginx with 'apt-get install nginx'")
    }

    fn agent(&self, host: usize) -> Result<Running> {
        let name = format!("agent{host}");
        let mut command = Command::new(&self.program);
        command.args(["agent", "--name", &name, "--data-dir", &name, "--set", "mode=serving"]);
        command.arg(format!("--listen=127.0.0.1:{}", self.ports[host].gossip));
        command.arg(format!("--seed=127.0.0.1:{}", self.ports[0].gossip));
        command.args(["--http", &self.api(host)]);
        if host != PROXY {
            let file = self.folder.join(format!("{name}.toml"));
            let service = format!("127.0.0.1:{}", self.port(host));
            fs::write(&file, adapted(&block("toml")?, &[("10.0.0.5:8080", &service)])?)?;
            command.arg("--config").arg(file);
        }
        self.spawn(&mut command, &name)
    }

    fn follow(&self) -> Result<Running> {
        let reload = format!("nginx -e stderr -p \"$PWD\" -c nginx{PROXY}.conf -s reload; echo >>runs");
        let changes = [
            ("/etc/nginx/conf.d/orders-upstream.conf", "upstream.conf"),
            ("allowed=\"10", "allowed=\"127"),
            // Otherwise nginx would avoid a failing backend by itself.
            ("server $address;", "server $address max_fails=0;"),
            ("nginx -s reload", &reload),
        ];
        let script = self.folder.join("nginx-upstream");
        fs::write(&script, adapted(&read("nginx-upstream")?, &changes)?)?;
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755))?;

        let manual = read("../agent.md")?;
        let line = manual.lines().find(|line| line.ends_with(SCRIPT)).context("the manual does not run the script")?;
        let line = adapted(line, &[("tidings ", "exec \"$0\" "), (SCRIPT, "./nginx-upstream")])?;
        self.spawn(
            Command::new("sh").args(["-c", &line]).arg(&self.program).env("TIDINGS_API", self.api(PROXY)),
            "follow",
        )
    }

    fn spawn(&self, command: &mut Command, name: &str) -> Result<Running> {
        let log = File::options().create(true).append(true).open(self.folder.join(format!("{name}.log")))?;
        command.current_dir(&self.folder).stdout(log.try_clone()?).stderr(log);
        Running::spawn(command).with_context(|| format!("cannot start {name}"))
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.follower = None;
        // SIGKILL would leave the proxy's workers running.
        if let Some(proxy) = self.services.get_mut(PROXY) {
            let _ = proxy.terminate(DEADLINE);
        }
    }
}

/// Sends a request on a new connection, and returns the host that answered.
pub(super) fn get(port: u16) -> Result<usize> {
    let config = ureq::Agent::config_builder().timeout_global(Some(DEADLINE));
    let client = ureq::Agent::from(config.input_buffer_size(4_096).output_buffer_size(4_096).build());
    Ok(client.get(format!("http://127.0.0.1:{port}/")).call()?.body_mut().read_to_string()?.parse()?)
}
