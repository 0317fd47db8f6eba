//! A host made of namespaces, with its own address, /etc and disk. So the shipped files work on it as they are.

use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use tidings_harness::Running;

use crate::tool;

/// A small file system, which stands for the `%S` of units.
pub(super) const DISK: &str = "/run/disk";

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

pub(super) struct Host {
    pub(super) name: String,
    pub(super) ip: Ipv4Addr,
    logs: PathBuf,
    /// Keeps the namespaces alive.
    holder: Running,
}

impl Host {
    /// Boots `nodeN.example` at 10.0.0.N, on the bridge `switch`.
    pub(super) fn boot(number: u8, program: &Path, logs: &Path) -> Result<Host> {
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
    pub(super) fn run(&self, script: &str) -> Result<String> {
        let mut shell = self.shell(script);
        shell.env("TIDINGS_HTTP_TOKEN_FILE", "/etc/tidings/http-token");
        tool::run(&mut shell, "util-linux").with_context(|| format!("at {}: {script}", self.name))
    }

    /// Starts shell commands, with their output in a log of this name.
    pub(super) fn spawn(&self, log: &str, script: &str) -> Result<Running> {
        let log = File::options().create(true).append(true).open(self.logs.join(format!("{}-{log}.log", self.name)))?;
        Running::spawn(self.shell(script).stdout(log.try_clone()?).stderr(log))
    }

    pub(super) fn write(&self, path: &str, text: &str) -> Result<()> {
        tool::run(self.shell(r#"umask 077; printf %s "$2" >"$1""#).args(["sh", path, text]), "util-linux").map(drop)
    }

    /// Returns the command that a shipped unit has in this field.
    pub(super) fn unit_command(&self, unit: &str, field: &str) -> Result<String> {
        let text = tidings_operations::read(unit)?.replace("\\\n", " ");
        let command = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix('='));
        let command = command.with_context(|| format!("{unit} has no {field}"))?;
        Ok(format!("exec {}", command.replace("%H", &self.name).replace("%S", DISK)))
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--target={}", self.holder.child().id()));
        command.args(["--net", "--mount", "--uts", "sh", "-euc", script]).stdin(Stdio::null());
        command.env_clear().env("PATH", format!("/usr/local/bin:{}", std::env::var("PATH").unwrap_or_default()));
        command
    }
}

/// Runs shell commands in this process's own network, which connects the hosts.
pub(super) fn at_switch(script: &str) -> Result<()> {
    tool::run(Command::new("sh").args(["-euc", script]), "dash").map(drop)
}
