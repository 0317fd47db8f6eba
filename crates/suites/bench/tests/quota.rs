//! End-to-end tests of `quota`, with real processes in control groups. They need root on Linux.
#![cfg(target_os = "linux")]

use std::process::{Command, Output, Stdio};
use std::time::Duration;
use std::{env, fs};

use tidings_harness::{CpuGroup, Wait};

const WAIT: Wait = Wait { timeout: Duration::from_secs(60), interval: Duration::from_millis(20) };
const BENCH: &str = env!("CARGO_BIN_EXE_tidings-bench");

fn quota(arguments: &str) -> Command {
    let mut command = Command::new(BENCH);
    command.arg("quota").args(arguments.split_whitespace()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn complaint(output: &Output) -> String {
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Returns whether the test runs as root. If not, first checks that the command asks for root.
fn is_root() -> bool {
    let is_root = rustix::process::geteuid().is_root();
    assert!(is_root || complaint(&quota("").output().expect("the command")).contains("takes root"));
    is_root
}

/// Returns the top-level control group of the run with this process id, and a closure that checks whether the group or
/// the run's files still exist.
fn group_of(process: u32) -> (CpuGroup, impl Fn() -> bool) {
    let name = format!("tidings-bench-{process}");
    let group = CpuGroup::root().expect("control groups").child(&name);
    let paths = [group.path().to_owned(), env::temp_dir().join(name)];
    (group, move || paths.iter().any(|path| path.exists()))
}

#[test]
fn quota_throttles_nodes_and_criteria_decide_the_exit_code() {
    if !is_root() {
        return;
    }
    let run = quota("--cases crawl --systems tidings-key --nodes 10 --runs 1 --warm-up 15s --for 5s").spawn().unwrap();
    let (_, is_left) = group_of(run.id());
    let output = run.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let throttled = |case| {
        let row = text.lines().find(|line| line.starts_with(case)).unwrap_or_else(|| panic!("{output:?}"));
        row.split(" | ").nth(3).unwrap().parse::<u32>().unwrap()
    };
    assert!(throttled("| free |") == 0 && throttled("| crawl |") > 0, "{text}");
    assert!(text.contains("crawl, tidings-key: no healthy node is declared dead"), "{text}");
    assert_eq!(output.status.success(), !text.contains("MISSED"), "{output:?}");
    assert!(!is_left());
}

#[test]
fn killed_quota_benchmark_leaves_nothing_behind() {
    if !is_root() {
        return;
    }
    let mut run = quota("--cases shared --systems foca --nodes 10 --warm-up 1h --scale 1").spawn().unwrap();
    let (group, is_left) = group_of(run.id());
    let list = group.child("shared-foca/starved").path().join("cgroup.procs");
    let mut nodes = String::new();
    WAIT.until("ten nodes", || {
        nodes = fs::read_to_string(&list).unwrap_or_default();
        Ok(nodes.lines().count() == 10)
    })
    .unwrap();
    run.kill().unwrap();
    run.wait().unwrap();
    let has_ended = |node| fs::read(format!("/proc/{node}/cmdline")).unwrap_or_default().is_empty();
    WAIT.until("the end of the group and its processes", || Ok(!is_left() && nodes.lines().all(has_ended))).unwrap();
}

#[test]
fn quota_benchmark_fails_without_control_groups() {
    if !is_root() {
        return;
    }
    // A private mount namespace hides the control groups from this command only.
    let script = r#"mount -t tmpfs none /sys/fs/cgroup && exec "$0" quota"#;
    let output = Command::new("unshare").args(["--mount", "sh", "-c", script, BENCH]).output().unwrap();
    assert!(complaint(&output).contains("this machine cannot limit a CPU"), "{output:?}");
}

#[test]
fn impossible_quota_measurement_is_refused() {
    for (arguments, says) in [
        ("--for 1s", "allowed: 5s to 1h"),
        ("--scale 0", "--scale is 0; allowed: 0.1 to 100"),
        ("--cases tls --systems kinship", "add tidings to --systems"),
    ] {
        let complaint = complaint(&quota(arguments).output().unwrap());
        assert!(complaint.contains(says), "{complaint}");
    }
}
