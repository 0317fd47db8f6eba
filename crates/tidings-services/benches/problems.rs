//! Times the list of problems at one of 1,000 simulated members, with a full history. README.md has the result.

use std::hint::black_box;
use std::io::{self, Write};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde_json::json;
use tidings_services::internal::Catalogue;
use tidings_services::internal::history::{History, Record};
use tidings_services::internal::problems::Problems;
use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated};

const MEMBERS: usize = 1_000;
const SERVICES: usize = 100;
const INSTANCES_PER_MEMBER: usize = 3;
/// Of members, and again of instances. The history keeps no more.
const ROWS: usize = 10_000;
const SAMPLES: usize = 101;
const LIMIT: Duration = Duration::from_millis(50);

fn main() -> io::Result<()> {
    let mut sim = Sim::new(1);
    let first = Arc::new(OnceLock::new());
    for number in 0..MEMBERS {
        let first = Arc::clone(&first);
        sim.host(&name(number), move || member(number, Arc::clone(&first)));
        sim.run_for(Duration::from_millis(2));
    }
    sim.run_for(Duration::from_secs(15));
    for number in (1..MEMBERS).step_by(50) {
        sim.crash(&name(number));
    }
    sim.run_for(Duration::from_secs(15));

    let Observer { node, catalogue, history } = first.get().expect("the first member runs");
    assert_eq!(node.snapshot().members.len(), MEMBERS);
    writeln!(io::stdout(), "the simulation has ended; timing {SAMPLES} calls")?;
    let mut times = Vec::new();
    for _ in 0..SAMPLES {
        let began = Instant::now();
        black_box(serde_json::to_string(&Problems::of_node(catalogue, history))?);
        times.push(began.elapsed());
    }
    times.sort_unstable();

    let problems = Problems::of_node(catalogue, history).present.len();
    let entries = history.record().keys().len();
    let [fastest, median, slowest] = [times[0], times[SAMPLES / 2], times[SAMPLES - 1]];
    writeln!(
        io::stdout(),
        "{problems} problems, {entries} entries in the history: {median:.1?} ({fastest:.1?} to {slowest:.1?})"
    )?;
    assert!(problems > 0 && median < LIMIT);
    Ok(())
}

struct Observer {
    node: Cluster,
    catalogue: Catalogue,
    history: History,
}

fn name(number: usize) -> String {
    format!("host-{number}")
}

/// Runs a member. All instances of every eleventh member fail.
async fn member(number: usize, first: Arc<OnceLock<Observer>>) {
    let name = name(number);
    let mut builder = Cluster::builder(&name).listen("0.0.0.0:7000").advertise(format!("{name}:7000"));
    for instance in 0..INSTANCES_PER_MEMBER {
        let key = format!("service.app-{}", (number + instance) % SERVICES);
        builder = if number % 11 == 10 {
            builder.key_value(format!("agent.failing.{key}"), "connection refused")
        } else {
            builder.key_value(key, format!("{name}:808{instance}"))
        };
    }
    let node = builder.seed("host-0:7000").start().await.expect("the port is free");

    if number == 0 {
        // The joins would otherwise push the stored rows out of the history.
        Simulated::sleep(Duration::from_secs(12)).await;
        let catalogue = Catalogue::start::<Simulated>(&node.to_any(), Duration::from_secs(3_600));
        let history = History::start::<Simulated>(&node.to_any(), Some(catalogue.clone()), async { full_record() });
        first.get_or_init(|| Observer { node: node.clone(), catalogue, history });
    }
    std::future::pending::<()>().await;
}

/// Returns a record with a crash and a failed check in each of the last minutes.
fn full_record() -> Record {
    let now = Simulated::wall_clock().duration_since(UNIX_EPOCH).expect("a time").as_secs() * 1_000;
    let mut record = Record::default();
    for row in 0..ROWS {
        let from = now - (ROWS - row) as u64 * 60_000;
        let member = name(row % MEMBERS);
        let services = [format!("app-{}", row % SERVICES)];
        let mut entry = json!({"member": member, "services": services, "from": from, "until": from + 9_000});

        entry["cause"] = "restarted".into();
        record.restore(&format!("member/{row}"), &entry.to_string()).expect("a valid row");
        entry["cause"] = "failing".into();
        entry["instance"] = "default".into();
        record.restore(&format!("instance/{row}"), &entry.to_string()).expect("a valid row");
    }
    record
}
