//! One cluster of agents, a released agent, and programs in Rust and Python, whose lists of a service must all agree.

pub(crate) mod member;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use clap::Args;
use tidings_harness::{Attempt, Running};

use crate::agent::{DEADLINE, WAIT};
use crate::host::{CREATE_SWITCH, END_DROPPING, Host, at_switch, dropping};
use crate::passed;

/// These hosts have an agent and four workers each.
const AGENTS: Range<usize> = 0..3;
const RELEASED: usize = 2;
const RUST: usize = 3;
const PYTHON: usize = 4;
/// This host has an agent, a client in Rust and one in Python.
const READERS: usize = 5;

const WORKERS: Range<u16> = 8081..8085;
/// The instances of each library server. Both take commands.
const OFFERED: Range<u16> = 8081..8083;
const SEEDS: &str = "10.0.0.1:7000,10.0.0.2:7000";

#[derive(Debug, Args)]
pub(crate) struct LibraryArgs {
    /// The tidings binary of a release that has instances and drains.
    #[arg(long, value_name = "FILE")]
    released: PathBuf,
    /// A Python interpreter that has the package tidings.
    #[arg(long, value_name = "FILE")]
    python: PathBuf,
}

struct Site {
    hosts: Vec<Host>,
    /// The command that starts a member in each language, without its arguments.
    rust: String,
    python: String,
    /// By host and port, which is 7000 for an agent.
    processes: BTreeMap<(usize, u16), Running>,
    /// The instances that should get requests.
    expected: BTreeSet<SocketAddr>,
}

pub(crate) fn check(args: &LibraryArgs, program: &Path, folder: &Path) -> Result<()> {
    let site = &mut Site::boot(args, program, folder)?;
    site.start_readers()?;
    for host in AGENTS {
        site.start_agent(host)?;
    }
    site.agree("no instance runs")?;

    for host in AGENTS {
        WORKERS.into_iter().try_for_each(|port| site.start_worker(host, port))?;
    }
    [RUST, PYTHON].into_iter().try_for_each(|host| site.start_server(host))?;
    site.agree("twelve workers and two library servers start")?;

    drains(site)?;
    kills(site)?;
    cut(site)?;

    for host in [RUST, PYTHON] {
        site.tell(host, 8081, "stop")?;
        let mut server = site.processes.remove(&(host, 8081)).context("no server")?;
        ensure!(server.wait(DEADLINE)?.success(), "a library server has failed");
        site.unlist(host, OFFERED);
    }
    site.agree("the library servers stop")
}

fn drains(site: &mut Site) -> Result<()> {
    let before = site.expected.clone();
    site.hosts[0].run("tidings drain")?;
    site.unlist(0, WORKERS);
    site.hosts[RELEASED].run("tidings drain orders w8081")?;
    site.unlist(RELEASED, [8081]);
    for (host, port, command) in [(RUST, 8081, "drain"), (PYTHON, 8082, "drain")] {
        site.tell(host, port, command)?;
        site.unlist(host, [port]);
    }
    site.agree("a host, a released agent's worker and two offers are drained")?;

    for (host, port) in [(RUST, 8082), (PYTHON, 8081)] {
        site.tell(host, port, "fail")?;
        site.unlist(host, [port]);
    }
    site.agree("the other offers fail")?;
    for host in [RELEASED, READERS] {
        let table = site.hosts[host].run("tidings services orders")?;
        let counts = ["no database", "deploy"].map(|reason| table.matches(reason).count());
        ensure!(counts == [2, 2], "an agent lacks the offers' reasons:\n{table}");
    }

    site.hosts[0].run("tidings undrain")?;
    site.hosts[RELEASED].run("tidings undrain orders w8081")?;
    for host in [RUST, PYTHON] {
        OFFERED.into_iter().try_for_each(|port| site.tell(host, port, "serve"))?;
    }
    site.expected = before;
    site.agree("all of them return")
}

fn kills(site: &mut Site) -> Result<()> {
    for process in [(0, 8083), (RELEASED, 8081), (1, 7000), (RUST, 8081), (PYTHON, 8081)] {
        site.processes.remove(&process).context("no such process")?.kill();
    }
    for (host, ports) in [(0, 8083..8084), (RELEASED, 8081..8082), (1, WORKERS), (RUST, OFFERED), (PYTHON, OFFERED)] {
        site.unlist(host, ports);
    }
    site.agree("two workers, an agent and both library servers are killed")?;

    site.start_worker(0, 8083)?;
    site.start_worker(RELEASED, 8081)?;
    site.start_agent(1)?;
    site.list(1, WORKERS);
    [RUST, PYTHON].into_iter().try_for_each(|host| site.start_server(host))?;
    site.agree("they restart")
}

fn cut(site: &mut Site) -> Result<()> {
    let readers = &site.hosts[READERS];
    let wait_for_held = |count: usize| {
        readers.wait_for_output("tidings services orders --json", &format!(r#""held":{count}"#))?;
        ["rust", "python"].into_iter().try_for_each(|client| {
            readers.wait_for_output(&format!("echo \"=$(grep -c held /run/{client}.list)=\""), &format!("={count}="))
        })
    };

    readers.run(&dropping("iifname eth0"))?;
    wait_for_held(site.expected.len())?;
    site.agree("the readers are cut off, and hold all instances")?;

    readers.run(END_DROPPING)?;
    wait_for_held(0)?;
    site.agree("the cut ends")
}

impl Site {
    fn boot(args: &LibraryArgs, program: &Path, folder: &Path) -> Result<Site> {
        at_switch(&format!("{CREATE_SWITCH}; ip address add 10.0.0.254/24 dev switch"))?;
        let released = args.released.canonicalize().context("cannot find the released program")?;
        let boot = |number: u8| {
            let host =
                Host::boot(number, if usize::from(number) == RELEASED + 1 { &released } else { program }, folder)?;
            host.write("/etc/tidings/http-token", "the-token-that-can-write")?;
            Ok(host)
        };

        let script = folder.join("member.py");
        fs::write(&script, include_str!("library/member.py"))?;
        Ok(Site {
            hosts: (1..=6).map(boot).collect::<Result<_>>()?,
            rust: format!("exec '{}' member", env::current_exe()?.display()),
            python: format!("exec '{}' '{}'", std::path::absolute(&args.python)?.display(), script.display()),
            processes: BTreeMap::new(),
            expected: BTreeSet::new(),
        })
    }

    fn start(&mut self, host: usize, port: u16, script: &str) -> Result<()> {
        self.processes.insert((host, port), self.hosts[host].spawn(&port.to_string(), script)?);
        Ok(())
    }

    fn start_agent(&mut self, host: usize) -> Result<()> {
        let check = |port| {
            let fields = format!("value_template = '{{ip}}:{port}', tcp = '{{ip}}:{port}'");
            format!("checks.'agent.instance.orders/w{port}' = {{ {fields} }}\n")
        };
        let checks: String = WORKERS.filter(|_| AGENTS.contains(&host)).map(check).collect();
        self.hosts[host].write("/run/agent.toml", &checks)?;

        let Host { name, ip, .. } = &self.hosts[host];
        let seeds = SEEDS.replace(',', " --seed ");
        let addresses = format!("--listen {ip}:7000 --seed {seeds} --http 127.0.0.1:8000 --dns 127.0.0.1:8600");
        let open = "TIDINGS_ALLOW_PLAINTEXT=true TIDINGS_CLUSTER_ID=library TIDINGS_HTTP_ALLOW_ANONYMOUS=true";
        let agent = format!("tidings agent --name {name} --config /run/agent.toml {addresses}");
        self.start(host, 7000, &format!("exec env {open} {agent}"))
    }

    fn start_worker(&mut self, host: usize, port: u16) -> Result<()> {
        self.list(host, [port]);
        self.start(host, port, &format!("{} worker {port}", self.python))
    }

    fn start_server(&mut self, host: usize) -> Result<()> {
        let (name, member) = if host == RUST { ("rust", &self.rust) } else { ("python", &self.python) };
        let script = format!("{member} server {name}-server {}:7000 {SEEDS}", self.hosts[host].ip);
        self.list(host, OFFERED);
        self.start(host, 8081, &script)
    }

    /// They start before their seeds, so they must not take their empty lists for an answer.
    fn start_readers(&mut self) -> Result<()> {
        let ip = self.hosts[READERS].ip;
        self.start_agent(READERS)?;
        self.start(READERS, 7001, &format!("{} client rust {ip}:7001 {SEEDS}", self.rust))?;
        self.start(READERS, 7002, &format!("{} client python {ip}:7002 {SEEDS}", self.python))?;

        let readers = &self.hosts[READERS];
        readers.wait_for_output("cat /run/rust.list /run/python.list", "inconclusive\ninconclusive")?;
        readers.wait_for_output("dig @127.0.0.1 -p 8600 orders.service.tidings SRV", "SERVFAIL")?;
        passed("no reader has an answer before it is synced")
    }

    fn list(&mut self, host: usize, ports: impl IntoIterator<Item = u16>) {
        self.expected.extend(ports.into_iter().map(|port| SocketAddr::from((self.hosts[host].ip, port))));
    }

    fn unlist(&mut self, host: usize, ports: impl IntoIterator<Item = u16>) {
        ports.into_iter().for_each(|port| _ = self.expected.remove(&(self.hosts[host].ip, port).into()));
    }

    /// Gives a command to an instance of a library server, and waits until that is done.
    fn tell(&self, host: usize, port: u16, command: &str) -> Result<()> {
        let mut stream = TcpStream::connect((self.hosts[host].ip, port))?;
        stream.set_read_timeout(Some(DEADLINE))?;
        writeln!(stream, "{command}")?;

        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        ensure!(answer == "done", "{} answers '{command}' with {answer:?}", self.hosts[host].name);
        Ok(())
    }

    /// Waits until all readers list the expected instances.
    fn agree(&self, when: &str) -> Result<()> {
        let readers = &self.hosts[READERS];
        let agreed = WAIT.poll(|| {
            let lists = [
                ("the client in Rust", of_client(readers, "rust")),
                ("the client in Python", of_client(readers, "python")),
                ("DNS", of_dns(readers)),
                ("the released agent's DNS", of_dns(&self.hosts[RELEASED])),
            ];
            let wrong = lists.into_iter().find(|(_, list)| !list.as_ref().is_ok_and(|list| *list == self.expected));
            Ok(wrong.map_or(Attempt::Done(()), |(reader, list)| {
                Attempt::NotYet(format!("{reader} lists {list:?} instead of {:?}", self.expected))
            }))
        });
        agreed.context(when.to_owned())?;
        passed(&format!("{when}: Rust, Python and two agents' DNS list the same {} instances", self.expected.len()))
    }
}

fn of_client(host: &Host, client: &str) -> Result<BTreeSet<SocketAddr>> {
    let list = host.run(&format!("cat /run/{client}.list"))?;
    list.lines().map(|line| line.trim_end_matches(" held").parse().context(line.to_owned())).collect()
}

fn of_dns(host: &Host) -> Result<BTreeSet<SocketAddr>> {
    let answer = host.run("dig @127.0.0.1 -p 8600 +tcp +noall +comments +answer orders.service.tidings SRV")?;
    ensure!(answer.contains("NOERROR") || answer.contains("NXDOMAIN"), "{answer}");

    let address = |record: &str| {
        let [target, port, ..] = record.split_whitespace().rev().collect::<Vec<_>>()[..] else { return None };
        let ip = Ipv4Addr::from_bits(u32::from_str_radix(target.strip_suffix(".addr.tidings.")?, 16).ok()?);
        Some(SocketAddr::from((ip, port.parse().ok()?)))
    };
    let records = answer.lines().filter(|line| line.starts_with("orders."));
    records.map(|record| address(record).context(record.to_owned())).collect()
}
