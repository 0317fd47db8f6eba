//! A host made of namespaces, with its own address, /etc and disk. So the shipped files work on it as they are.

use std::env;
use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use rustix::process::geteuid;
use tidings_harness::{Attempt, Running};

use crate::agent::WAIT;
use crate::tool;

/// A small file system, which stands for the `%S` of units.
pub(crate) const DISK: &str = "/run/disk";

pub(crate) const CREATE_SWITCH: &str = "ip link set lo up; ip link add switch up address 02:00:00:00:00:01 type bridge";

/// Takes the host's name, the program, and [`DISK`].
const BOOT: &str = r#"
    echo "$1" >/proc/sys/kernel/hostname
    mount -t tmpfs tmpfs /run
    mkdir /run/etc /run/work /run/bin "$3"
    mount -t tmpfs -o size=1m,nr_inodes=64 tmpfs "$3"
    mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work overlay /etc
    rm -rf /etc/resolv.conf /etc/nsswitch.conf /etc/nginx /etc/tidings
    mkdir -p /etc/nginx/conf.d /etc/tidings/agent.d
    touch /run/bin/tidings
    mount --bind "$2" /run/bin/tidings
    mount --rbind /run/bin /usr/local/bin
    echo booted
    exec sleep infinity
"#;

pub(crate) struct Host {
    pub(crate) name: String,
    pub(crate) ip: Ipv4Addr,
    logs: PathBuf,
    /// Keeps the namespaces alive.
    holder: Running,
}

impl Host {
    /// Boots `nodeN.example` at 10.0.0.N, on the bridge `switch`.
    pub(crate) fn boot(number: u8, program: &Path, logs: &Path) -> Result<Host> {
        let (name, ip) = (format!("node{number}.example"), Ipv4Addr::new(10, 0, 0, number));
        let mut boot = Command::new("unshare");
        boot.args(["--net", "--mount", "--uts", "sh", "-euc", BOOT, "sh", &name]).arg(program).arg(DISK);
        let host = Host { name, ip, logs: logs.to_owned(), holder: Running::start(&mut boot, "booted")? };

        let pid = host.holder.child().id();
        at_switch(&format!("ip link add port{number} up master switch type veth peer name eth0 netns {pid}"))?;
        host.run(&format!("ip link set lo up; ip address add {ip}/24 dev eth0; ip link set eth0 up"))?;
        Ok(host)
    }

    /// Runs shell commands, which must succeed, and returns their output. They have the agent's token.
    pub(crate) fn run(&self, script: &str) -> Result<String> {
        let mut shell = self.shell(script);
        shell.env("TIDINGS_HTTP_TOKEN_FILE", "/etc/tidings/http-token");
        tool::run(&mut shell, "util-linux").with_context(|| format!("at {}: {script}", self.name))
    }

    /// Repeats shell commands until they succeed, and their output contains `wanted`.
    pub(crate) fn wait_for_output(&self, script: &str, wanted: &str) -> Result<()> {
        WAIT.poll(|| {
            Ok(match self.run(script) {
                Ok(output) => Attempt::done_if(output.contains(wanted), || format!("no {wanted} in: {output}")),
                Err(error) => Attempt::NotYet(format!("{error:#}")),
            })
        })
    }

    /// Starts shell commands, with their output in a log of this name.
    pub(crate) fn spawn(&self, log: &str, script: &str) -> Result<Running> {
        let log = File::options().create(true).append(true).open(self.logs.join(format!("{}-{log}.log", self.name)))?;
        Running::spawn(self.shell(script).stdout(log.try_clone()?).stderr(log))
    }

    pub(crate) fn write(&self, path: &str, text: &str) -> Result<()> {
        tool::run(self.shell(r#"umask 077; printf %s "$2" >"$1""#).args(["sh", path, text]), "util-linux").map(drop)
    }

    /// Installs the shipped settings of the agent, with the cluster's `key` and two tokens.
    pub(crate) fn install_agent(&self, key: &str) -> Result<()> {
        self.write("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n")?;
        self.write("/etc/tidings/agent.toml", &tidings_operations::read("agent.toml")?)?;
        self.write("/etc/tidings/key", key)?;
        self.write("/etc/tidings/http-token", "the-token-that-can-write")?;
        self.write("/etc/tidings/read-token", "the-token-that-can-read")
    }

    /// Returns the command that a shipped unit has in this field.
    pub(crate) fn unit_command(&self, unit: &str, field: &str) -> Result<String> {
        let text = tidings_operations::read(unit)?.replace("\\\n", " ");
        let command = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix('='));
        let command = command.with_context(|| format!("{unit} has no {field}"))?;
        Ok(format!("exec {}", command.replace("%H", &self.name).replace("%S", DISK)))
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--target={}", self.holder.child().id()));
        command.args(["--net", "--mount", "--uts", "sh", "-euc", script]).stdin(Stdio::null());
        command.env_clear().env("PATH", format!("/usr/local/bin:{}", env::var("PATH").unwrap_or_default()));
        command
    }
}

/// Runs shell commands in this process's own network, which connects the hosts.
pub(crate) fn at_switch(script: &str) -> Result<()> {
    tool::run(Command::new("sh").args(["-euc", script]), "dash").map(drop)
}

/// Runs this program again, in a network without a way out. All processes and mounts end with it.
pub(crate) fn isolate() -> Result<()> {
    ensure!(geteuid().is_root(), "the hosts of this check are namespaces, so run it as root");
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig=KILL", "unshare", "--net", "--pid", "--mount-proc", "--kill-child"]);
    command.arg(env::current_exe()?).args(env::args_os().skip(1)).arg("--isolated");
    let status = command.status().context("cannot run setpriv; install util-linux")?;
    ensure!(status.success(), "the check failed ({status})");
    Ok(())
}

/// Returns the command that drops matching packets when they arrive, until [`END_DROPPING`].
pub(crate) fn dropping(packets: &str) -> String {
    let chain = "add table ip fault; add chain ip fault in { type filter hook input priority 0; }";
    format!("nft '{chain}; add rule ip fault in meta l4proto {{ tcp, udp }} {packets} drop'")
}

pub(crate) const END_DROPPING: &str = "nft delete table ip fault";
