//! Measures the processor time of a DNS query at an agent of tidings and at one of Consul, in turns.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::UdpSocket;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use hickory_proto::op::{Edns, Message, Query};
use hickory_proto::rr::{Name, RecordType};
use serde_json::{Value, json};
use tidings_harness::{Agent, Running};

use super::crowd::Crowd;
use crate::agent::{DEADLINE, WAIT};
use crate::host::at_switch;
use crate::tool;

const INSTANCES: usize = 6;
const ROUNDS: usize = 5;
const QUERIES_PER_ROUND: u32 = 2_000;
/// The most that a query may cost, as a share of Consul's time.
const MAX_RATIO: f64 = 0.5;

const TIDINGS_DNS: &str = "127.0.0.1:8653";
const CONSUL_DNS: &str = "127.0.0.3:8600";
const CONSUL_SERVER: &str = "127.0.0.2";

#[derive(Debug, Args)]
pub(crate) struct CostArgs {
    /// The numbers of members with another service. For tidings they are library nodes in this process, and for Consul
    /// entries of its catalog.
    #[arg(long, value_delimiter = ',', default_value = "0,500")]
    others: Vec<u16>,
}

pub(crate) fn compare(args: &CostArgs, program: &Path, folder: &Path) -> Result<()> {
    at_switch("ip link set lo up; ip address add 10.0.0.1/32 dev lo")?;
    let mut out = io::stdout();
    let version = tool::run(Command::new("consul").arg("version"), "consul")?;
    writeln!(out, "beside {}", version.lines().next().unwrap_or_default())?;

    let _server = consul(folder, "server", json!({"server": true, "bootstrap": true}), CONSUL_SERVER)?;
    let cached = json!({"retry_join": [CONSUL_SERVER], "dns_config": {"use_cache": true}});
    let consul = consul(folder, "client", cached, "127.0.0.3")?;
    let (agent, mut crowd) = tidings(program, folder)?;

    crowd.grow(INSTANCES, "orders")?;
    register(&crowd, 0, "orders")?;

    let mut sizes = args.others.clone();
    sizes.sort_unstable();
    let mut worst: f64 = 0.0;
    for others in sizes {
        let known = crowd.ips().count();
        crowd.grow(INSTANCES + usize::from(others), "other")?;
        register(&crowd, known, "other")?;

        for wanted in [RecordType::A, RecordType::SRV] {
            let [ours, theirs] = medians([(&agent.process, TIDINGS_DNS), (&consul, CONSUL_DNS)], wanted)?;
            let ratio = ours.div_duration_f64(theirs);
            writeln!(
                out,
                "{wanted}, {others} other members: tidings {ours:.0?}, Consul {theirs:.0?}, ratio {ratio:.2}"
            )?;
            worst = worst.max(ratio);
        }
    }

    ensure!(
        worst <= MAX_RATIO,
        "a query takes {worst:.2} of Consul's time; allowed for an optimised agent: {MAX_RATIO}"
    );
    Ok(())
}

fn tidings(program: &Path, folder: &Path) -> Result<(Agent, Crowd)> {
    let key_file = folder.join("key");
    tool::run(Command::new(program).arg("keygen").arg(&key_file), "tidings")?;

    let mut command = Command::new(program);
    command.args(["agent", "--name", "client", "--cluster-id", "production", "--listen", "10.0.0.1:7000"]);
    command
        .args(["--http", "127.0.0.1:0", "--dns", TIDINGS_DNS, "--dns-domain", "consul", "--key-file"])
        .arg(&key_file);
    let agent = Agent::start(&mut command, DEADLINE)?;

    let crowd = Crowd::new(agent.address()?.to_owned(), key_file)?;
    Ok((agent, crowd))
}

fn consul(folder: &Path, name: &str, settings: Value, ip: &str) -> Result<Running> {
    let file = folder.join(format!("consul-{name}.json"));
    fs::write(&file, settings.to_string())?;
    let log = File::create(file.with_extension("log"))?;

    let mut command = Command::new("consul");
    command.args(["agent", "-node", name, "-bind", ip, "-client", ip, "-hcl", "disable_update_check = true"]);
    command.arg("-data-dir").arg(folder.join(name)).arg("-config-file").arg(file);
    Running::spawn(command.stdout(log.try_clone()?).stderr(log))
}

/// Enters the members of the crowd into Consul's catalog, except for the first `known`.
fn register(crowd: &Crowd, known: usize, service: &str) -> Result<()> {
    let client = ureq::Agent::from(ureq::Agent::config_builder().proxy(None).timeout_global(Some(DEADLINE)).build());
    let url = format!("http://{CONSUL_SERVER}:8500/v1/catalog/register");

    for ip in crowd.ips().skip(known) {
        let node = format!("crowd-{:x}", ip.to_bits());
        let entry = json!({"Node": node, "Address": ip, "Service": {"Service": service, "Port": 8080}});
        WAIT.until("Consul's server", || Ok(client.put(&url).send(entry.to_string()).is_ok()))?;
    }
    Ok(())
}

/// Returns each server's median time for a query. It includes whatever else the process does meanwhile.
fn medians(servers: [(&Running, &str); 2], wanted: RecordType) -> Result<[Duration; 2]> {
    let mut query = Message::query();
    query.add_query(Query::query(Name::from_ascii("orders.service.consul.")?, wanted));
    query.edns.insert(Edns::new()).set_max_payload(4_096);
    let query = query.to_vec()?;

    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for ((process, address), times) in servers.into_iter().zip(&mut times) {
            times.push(round(process, address, &query).with_context(|| format!("at {address}"))?);
        }
    }

    Ok(times.map(|mut times| {
        times.sort_unstable();
        times[ROUNDS / 2]
    }))
}

/// Sends one query at a time, so that each wakes the server.
fn round(process: &Running, address: &str, query: &[u8]) -> Result<Duration> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.set_read_timeout(Some(DEADLINE))?;
    socket.connect(address)?;

    let mut buffer = [0; 4_096];
    let mut answers = || -> Result<usize> {
        socket.send(query)?;
        let length = socket.recv(&mut buffer)?;
        Ok(Message::from_vec(&buffer[..length])?.answers.len())
    };
    WAIT.until("all instances", || Ok(answers().is_ok_and(|count| count == INSTANCES)))?;

    let before = process.cpu_time()?;
    for _ in 0..QUERIES_PER_ROUND {
        ensure!(answers()? == INSTANCES, "an answer lacks instances");
    }
    Ok(process.cpu_time()?.saturating_sub(before) / QUERIES_PER_ROUND)
}
