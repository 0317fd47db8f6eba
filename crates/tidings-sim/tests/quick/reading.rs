//! What a failed simulation tells its author: the log, the seeds, and the place in the test.

use std::cell::RefCell;
use std::future::pending;
use std::panic::{self, AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::sync::Once;
use std::time::UNIX_EPOCH;
use std::{env, thread};

use tidings_sim::runtime::{Carrier, Cluster, Runtime, Sim, Simulated, current_host, each_seed, is_running};

use super::{MINUTE, SECOND};

/// Runs the test `name` of this file in another process, which then has `IS_CHILD` set. Returns whether it has passed,
/// and its output.
fn child(name: &str, variables: &[(&str, &str)]) -> (bool, String) {
    let output = Command::new(env::current_exe().expect("the test has a path"))
        .args(["--exact", &format!("reading::{name}"), "--show-output", "--test-threads=1"])
        .env_remove("RUST_LOG")
        .env_remove("SIM_SEED")
        .env("IS_CHILD", "1")
        .envs(variables.iter().copied())
        .output()
        .expect("the test starts");
    (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
}

fn is_child() -> bool {
    env::var_os("IS_CHILD").is_some()
}

fn work() {
    tracing::info!("working");
}

/// Runs two nodes through a fault of each kind.
fn faults(sim: &mut Sim) {
    for name in ["a", "b"] {
        sim.host(name, move || async move {
            assert_eq!(current_host(), name);
            let node = Cluster::builder(name).listen(format!("{name}:7000")).seed("a:7000").start().await;
            let _node = node.expect("the node starts");
            Simulated::sleep(SECOND).await;
            work();
            pending::<()>().await;
        });
    }
    sim.host("job", || Simulated::sleep(2 * SECOND));
    sim.run_for(5 * SECOND / 2);
    sim.set_loss(0.25);
    sim.set_latency(SECOND / 100..=SECOND / 50);
    sim.set_task_delay(0.0, SECOND);
    sim.partition(["a"], ["b"]);
    sim.cut(["a"], ["b"]);
    sim.block(Carrier::Udp, ["a"], ["b"]);
    sim.set_name("all", ["a", "b"]);
    sim.set_wall_clock("b", UNIX_EPOCH + 1_767_225_600 * SECOND);
    sim.run_for(15 * SECOND);
    sim.heal();
    sim.pause("a");
    sim.resume("a");
    sim.change_address("job");
    sim.request_stop("b");
    sim.restart("b");
    sim.run_for(5 * SECOND);
}

#[test]
fn each_line_has_the_virtual_time_and_its_host() {
    if is_child() {
        let mut sim = Sim::new(1);
        sim.print_log();
        // As another test would, which prints no log.
        thread::spawn(work).join().unwrap();
        // A node that is not named after its host. It starts last, so that the other lines keep their times.
        sim.schedule(20 * SECOND, |sim| drop(sim.block_on(SECOND, Cluster::builder("test-1").start()).unwrap()));
        return faults(&mut sim);
    }

    let (has_passed, log) = child("each_line_has_the_virtual_time_and_its_host", &[]);
    assert!(has_passed, "{log}");
    let lines: Vec<String> = log.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).collect();
    for expected in [
        "0.000s a INFO simulation: the process starts",
        "1.000s a INFO quick::reading: working",
        "1.000s b INFO quick::reading: working",
        "2.000s job INFO simulation: the process has ended",
        "2.500s test WARN simulation: packets are lost with probability 0.25",
        "2.500s test WARN simulation: packets take 10ms to 20ms",
        "2.500s test WARN simulation: tasks are up to 1s late with probability 0",
        r#"2.500s test WARN simulation: a partition separates ["a"] from ["b"]"#,
        r#"2.500s test WARN simulation: packets from ["a"] to ["b"] are dropped"#,
        r#"2.500s test WARN simulation: Udp is blocked between ["a"] and ["b"]"#,
        r#"2.500s test WARN simulation: all resolves to ["a", "b"]"#,
        "2.500s b WARN simulation: the wall clock is set back by 2.5s",
        "17.500s test WARN simulation: all partitions, cuts and blocks end",
        "17.500s a WARN simulation: the process pauses",
        "17.500s a WARN simulation: the process resumes",
        "17.500s job WARN simulation: the address changes to 10.1.0.4",
        "17.500s b WARN simulation: the process is asked to stop",
        "17.500s b WARN simulation: the process crashes",
        "17.500s b INFO simulation: the process starts",
    ] {
        assert_eq!(lines.iter().filter(|line| *line == expected).count(), 1, "{expected} in\n{log}");
    }
    assert!(lines.iter().any(|line| line.contains("s b INFO tidings_driver")), "no line of the library in\n{log}");
    assert!(!log.contains("node{id=b"), "{log}");
    assert!(lines.iter().any(|line| line.contains("s test INFO node{id=test-1-")), "{log}");

    let (_, log) = child("each_line_has_the_virtual_time_and_its_host", &[("RUST_LOG", "quick=info")]);
    assert!(log.contains("working") && log.contains("the process crashes") && !log.contains("tidings_driver"), "{log}");
}

#[test]
fn logging_and_drawing_change_no_run() {
    if !is_child() {
        let (has_passed, log) = child("logging_and_drawing_change_no_run", &[("RUST_LOG", "trace")]);
        assert!(has_passed && log.contains("DEBUG"), "{log}");
        return;
    }

    let fingerprint = |seed, is_watched| {
        let mut sim = Sim::new(seed);
        if is_watched {
            sim.print_log();
            sim.random().below(10);
        }
        faults(&mut sim);
        sim.fingerprint()
    };
    for seed in 0..3 {
        assert_eq!(fingerprint(seed, true), fingerprint(seed, false));
    }
}

#[test]
fn random_numbers_follow_the_seed() {
    let draw = |seed| {
        let mut sim = Sim::new(seed);
        [sim.random().below(u64::MAX), sim.random().below(u64::MAX)]
    };
    assert_eq!(draw(1), draw(1));
    assert_ne!(draw(1)[0], draw(1)[1]);
    assert_ne!(draw(1)[0], draw(2)[0]);
}

#[test]
fn failed_seeds_are_listed_and_repeated() {
    const NAME: &str = "failed_seeds_are_listed_and_repeated";
    if is_child() {
        return each_seed(0..6, |sim| {
            sim.host("a", || async { work() });
            sim.run_for(SECOND);
            assert!(!sim.to_string().ends_with("seed 2"), "a panic");
            if sim.to_string().ends_with("seed 4") { Err("an error") } else { Ok(()) }
        });
    }

    let (has_passed, output) = child(NAME, &[("CARGO_PKG_NAME", "shop")]);
    let command = format!("SIM_SEED=2 cargo test -p shop -- --include-ignored --exact reading::{NAME}\n");
    assert!(!has_passed && output.contains("2 of 6 seeds failed: [2, 4]") && output.contains(&command), "{output}");
    assert!(output.contains("an error") && output.contains("with seed 4") && !output.contains("working"), "{output}");

    let (has_passed, output) = child(NAME, &[("SIM_SEED", "2")]);
    assert!(!has_passed && output.matches("working").count() == 1 && output.contains("seed 2 failed"), "{output}");
    assert!(child(NAME, &[("SIM_SEED", "77")]).0);
    assert!(child(NAME, &[("SIM_SEED", "two")]).1.contains("SIM_SEED: \"two\" is not a seed"));
}

#[test]
fn failures_point_at_the_test() {
    thread_local!(static FILE: RefCell<String> = const { RefCell::new(String::new()) });
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let former = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            FILE.set(panic.location().map(|location| location.file().to_owned()).unwrap_or_default());
            former(panic);
        }));
    });

    let failures: [fn(&mut Sim); 7] = [
        |sim| _ = sim.run_until(SECOND / 2, || false),
        |sim| _ = sim.run_until(MINUTE, || false),
        |sim| sim.block_on(SECOND / 2, pending()),
        |sim| sim.run_for(MINUTE),
        |sim| sim.restart("b"),
        |sim| sim.partition(["a"], ["b"]),
        |_| _ = is_running("b"),
    ];
    for (number, failure) in failures.into_iter().enumerate() {
        let mut sim = Sim::new(1);
        sim.host("a", || async {
            Simulated::sleep(SECOND).await;
            Err::<(), _>("the disk is full")
        });
        assert!(catch_unwind(AssertUnwindSafe(|| failure(&mut sim))).is_err());
        assert_eq!(FILE.take(), file!(), "failure {number}");
    }
}
