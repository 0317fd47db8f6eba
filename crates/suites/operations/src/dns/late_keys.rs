//! A member with many keys restarts, while the links to the others are thin.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;

use super::site::{DOWNTIME, install, start_agent, start_service};
use crate::agent::DEADLINE;
use crate::host::at_switch;
use crate::passed;

const CLIENT: usize = 1;
const QUERY: &str = "dig @127.0.0.1 -p 8600 +short orders.service.tidings SRV | wc -l";
const LONGEST: Duration = Duration::from_secs(300);

const SECOND_INSTANCE: &str = r#"
    cd /etc/tidings/agent.d
    sed 's|service.orders|agent.instance.orders/second|; s|{ip}:8080"|{ip}:8081"|' orders.toml >second.toml
"#;
/// Flags for 300 values of 1 kB, which do not fit into the settings files. They are published before the checks' keys.
const LARGE_KEYS: &str = r#"$(for n in $(seq 300); do printf ' --set large-%s=%01000d' "$n" 0; done)"#;

pub(crate) fn check(program: &Path, folder: &Path) -> Result<()> {
    let (hosts, _) = install(program, folder, 3, CLIENT)?;
    let client = &hosts[CLIENT];
    hosts[0].run(SECOND_INSTANCE)?;
    let _service = start_service(&hosts[0])?;
    let command = format!("{} {LARGE_KEYS}", hosts[0].unit_command("tidings.service", "ExecStart")?);
    let mut large = hosts[0].spawn("agent", &command)?;
    let _others = hosts[1..].iter().map(start_agent).collect::<Result<Vec<_>>>()?;
    client.wait_for_output(QUERY, "2")?;
    thread::sleep(Duration::from_secs(15));

    at_switch("for n in 2 3; do tc qdisc add dev port$n root tbf rate 100kbit burst 4kb latency 400ms; done")?;
    large.signal(Signal::TERM)?;
    large.wait(DEADLINE)?;
    thread::sleep(DOWNTIME);
    let _restarted = hosts[0].spawn("agent", &command)?;
    let began = Instant::now();
    while !client.run("tidings services orders --json")?.contains(r#""serving":2"#) {
        ensure!(client.run(QUERY)?.trim() == "2", "DNS has lost the instances after {:.0?}", began.elapsed());
        ensure!(began.elapsed() < LONGEST, "the keys have not arrived within {LONGEST:?}");
        thread::sleep(Duration::from_millis(500));
    }

    let took = began.elapsed();
    client.wait_for_output("tidings history", "had late keys")?;
    for host in &hosts[CLIENT..] {
        let history = host.run("tidings history --exact")?;
        ensure!(!history.contains("withdrawn") && !history.contains("removed"), "at {}:\n{history}", host.name);
    }
    passed(&format!("the keys took {took:.0?} at 100 kbit/s; DNS kept answering, and no history names a withdrawal"))
}
