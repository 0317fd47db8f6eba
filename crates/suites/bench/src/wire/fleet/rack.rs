//! A rack: a second network namespace behind a link of its own, which can drop everything.

use std::net::IpAddr;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tidings_harness::Running;

use crate::wire::report::READY;

/// The hardware address of both ends of the link. They are each other's only neighbour.
const END: &str = "02:00:00:00:00:01";
/// A frame for this address is sent, and silently dropped at the other end.
const NOBODY: &str = "02:00:00:00:00:02";
const GATEWAY: &str = "192.0.2.1";

pub(super) struct Rack {
    /// Keeps the namespace alive, and ends with this process.
    keeper: Running,
}

impl Rack {
    pub(super) fn new() -> Result<Rack> {
        let mut keeper = Command::new("setpriv");
        keeper.args(["--pdeathsig=KILL", "unshare", "--net", "sh", "-c", &format!("echo {READY}; exec sleep inf")]);
        let rack = Rack { keeper: Running::start(&mut keeper, READY).context("cannot create the rack's namespace")? };

        let pid = rack.keeper.child().id();
        ip(Command::new("ip"), &format!("link add rack address {END} type veth peer rack address {END} netns {pid}"))?;
        rack.on_both_sides("link set rack up")?;
        rack.connect()?;
        ip(rack.inside("ip"), "link set lo up")?;
        ip(rack.inside("ip"), &format!("route add default via {GATEWAY} dev rack onlink"))?;
        Ok(rack)
    }

    /// Moves an address into the rack, and returns a command that runs its arguments there.
    pub(super) fn admit(&self, address: IpAddr) -> Result<Command> {
        ip(self.inside("ip"), &format!("address add {address}/32 dev lo"))?;
        // All node addresses are local outside, so only a route in that table takes precedence.
        ip(Command::new("ip"), &format!("route add table local {address}/32 via {GATEWAY} dev rack onlink"))?;
        Ok(self.inside("env"))
    }

    /// Drops all packets in both directions. No sender gets an error.
    pub(super) fn cut_off(&self) -> Result<()> {
        self.on_both_sides(&format!("neighbour replace {GATEWAY} dev rack lladdr {NOBODY}"))
    }

    pub(super) fn connect(&self) -> Result<()> {
        self.on_both_sides(&format!("neighbour replace {GATEWAY} dev rack lladdr {END}"))
    }

    fn on_both_sides(&self, arguments: &str) -> Result<()> {
        ip(Command::new("ip"), arguments)?;
        ip(self.inside("ip"), arguments)
    }

    fn inside(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", self.keeper.child().id())).arg(program);
        command
    }
}

fn ip(mut program: Command, arguments: &str) -> Result<()> {
    let output = program.args(arguments.split(' ')).output().context("cannot run `ip` or `nsenter`")?;
    ensure!(output.status.success(), "`ip {arguments}` failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}
