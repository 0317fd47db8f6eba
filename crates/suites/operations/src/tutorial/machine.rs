//! A Debian system that boots its own systemd in a container. Its changes to the image stay in memory.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use tidings_harness::Attempt;

use crate::agent::WAIT;
use crate::host::at_switch;
use crate::tool;

/// Where a machine sees the check's folder, read-only.
pub(super) const SHARE: &str = "/mnt";

/// Takes a name, and prints the path of a new cgroup below this process's own.
const CREATE_CGROUP: &str = r#"
    cgroup=$(findmnt --first-only --noheadings --types cgroup2 --output TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/$1
    mkdir "$cgroup"
    printf %s "$cgroup"
"#;

/// Takes that cgroup, and options for systemd-nspawn, which then sees no other cgroup, and no systemd outside.
const BOOT: &str = r#"
    echo $$ >"$1/cgroup.procs"
    shift
    exec unshare --cgroup --pid --mount-proc --kill-child sh -euc '
        mount -t tmpfs tmpfs /run
        mount -t tmpfs tmpfs /sys/fs
        mkdir /sys/fs/cgroup
        mount -t cgroup2 cgroup2 /sys/fs/cgroup
        exec systemd-nspawn --boot --volatile=overlay --network-bridge=switch --register=no --keep-unit \
            --link-journal=no --resolv-conf=off --console=pipe "$@"' sh "$@"
"#;

pub(super) struct Machine {
    pub(super) name: &'static str,
    pub(super) ip: Ipv4Addr,
    cgroup: PathBuf,
    log: PathBuf,
    container: Child,
}

impl Machine {
    /// Begins to boot `image` on the bridge `switch`. Call [`Machine::connect`] next.
    pub(super) fn boot(name: &'static str, ip: Ipv4Addr, image: &Path, folder: &Path) -> Result<Machine> {
        let unique = format!("tidings{}-{name}", folder.file_name().unwrap_or_default().display());
        let cgroup = tool::run(Command::new("sh").args(["-euc", CREATE_CGROUP, "sh", &unique]), "util-linux")?;

        let log = folder.join(format!("{name}.log"));
        let mut boot = Command::new("sh");
        boot.args(["-euc", BOOT, "sh", &cgroup, "--machine", name, "--directory"]).arg(image);
        boot.arg(format!("--bind-ro={}:{SHARE}", folder.display())).stdin(Stdio::null());
        let output = File::create(&log)?;
        let container = boot.stdout(output.try_clone()?).stderr(output).spawn()?;
        Ok(Machine { name, ip, cgroup: cgroup.into(), log, container })
    }

    /// Waits for the end of the boot, and gives the machine its address.
    pub(super) fn connect(&self) -> Result<()> {
        self.wait_for_output("systemctl is-active multi-user.target", "active")?;
        self.run(&format!("ip address add {}/24 dev host0; ip link set host0 up", self.ip)).map(drop)
    }

    /// Sets the machine's port of the switch `up` or `down`.
    pub(super) fn set_link(&self, state: &str) -> Result<()> {
        at_switch(&format!("ip link set vb-{} {state}", self.name))
    }

    /// Runs commands in a login shell of root. They must succeed. Returns their output.
    pub(super) fn run(&self, script: &str) -> Result<String> {
        tool::run(&mut self.shell(script)?, "util-linux").with_context(|| format!("at {}: {script}", self.name))
    }

    /// Repeats commands until they succeed, and their output contains `wanted`.
    pub(super) fn wait_for_output(&self, script: &str, wanted: &str) -> Result<()> {
        WAIT.poll(|| {
            Ok(match self.run(script) {
                Ok(output) => Attempt::done_if(output.contains(wanted), || format!("no {wanted} in: {output}")),
                Err(error) => Attempt::NotYet(format!("{error:#}")),
            })
        })
    }

    /// Starts commands that do not end by themselves, as the transient `unit`. Its journal has their output.
    pub(super) fn start(&self, unit: &str, script: &str) -> Result<()> {
        self.write(&format!("/root/{unit}.sh"), script)?;
        self.run(&format!("systemd-run --unit {unit} --uid root bash --login -e /root/{unit}.sh")).map(drop)
    }

    pub(super) fn write(&self, path: &str, text: &str) -> Result<()> {
        let mut shell = self.shell(r#"printf %s "$2" >"$1""#)?;
        tool::run(shell.args(["bash", path, text]), "util-linux").map(drop)
    }

    fn shell(&self, script: &str) -> Result<Command> {
        let init = fs::read_to_string(self.cgroup.join("payload/init.scope/cgroup.procs"));
        let init = init.with_context(|| format!("systemd does not run; see {}", self.log.display()))?;

        let mut command = Command::new("nsenter");
        command.arg(format!("--target={}", init.lines().next().unwrap_or_default())).args(["--all", "--root", "--wd"]);
        command.args(["/bin/bash", "--login", "-c", &format!("set -eo pipefail\n{script}")]).stdin(Stdio::null());
        command.env_clear().env("HOME", "/root").env("PATH", "/usr/sbin:/usr/bin");
        Ok(command)
    }
}

impl Drop for Machine {
    /// Saves the journal, cuts the power, and removes the cgroup.
    fn drop(&mut self) {
        // Best effort: the check's own result matters more.
        if let Ok(journal) = self.run("journalctl") {
            let _ = fs::write(self.log.with_extension("journal"), journal);
        }
        let _ = fs::write(self.cgroup.join("cgroup.kill"), "1");
        let _ = self.container.kill();
        let _ = self.container.wait();

        let mut remove = Command::new("find");
        remove.arg(&self.cgroup).args(["-type", "d", "-delete"]);
        let _ = WAIT.until("an empty cgroup", || Ok(tool::run(&mut remove, "findutils").is_ok()));
    }
}
