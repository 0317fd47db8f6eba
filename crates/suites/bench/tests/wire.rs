//! End-to-end tests of `wire`, with real processes in network namespaces. They need root on Linux.
#![cfg(target_os = "linux")]

use std::process::{Command, Output, Stdio};
use std::time::Duration;
use std::{fs, thread};

use tidings_harness::Wait;

const WAIT: Wait = Wait { timeout: Duration::from_secs(60), interval: Duration::from_millis(20) };

fn wire(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_tidings-bench")).arg("wire").args(arguments).output().expect("the command")
}

fn complaint(output: &Output) -> String {
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn each_system_is_measured_and_sees_a_death() {
    let measure = |system| {
        let output = wire(&["--systems", system, "--nodes", "3", "--warm-up", "1s", "--for", "3s", "--kills", "1"]);
        if !rustix::process::geteuid().is_root() {
            assert!(complaint(&output).contains("takes root"), "{output:?}");
            return;
        }
        assert!(output.status.success(), "{output:?}");
        let table = String::from_utf8(output.stdout).unwrap();
        let row: Vec<&str> = table.lines().last().unwrap().split(" | ").collect();
        let [nodes, name, _, bytes, packets, cpu, memory, _, known] = row[..] else { panic!("{table}") };
        assert_eq!((nodes, name), ("| 3", system), "{table}");
        for figure in [bytes, packets, memory] {
            assert!(figure.parse::<f64>().unwrap() > 0.0, "{table}");
        }
        assert!(cpu.parse::<f64>().is_ok(), "{table}");
        // On a busy machine, one survivor may have declared the victim dead before the kill.
        assert!(!known.starts_with('-'), "{table}");
    };
    // Run the systems in parallel, since each mostly waits.
    thread::scope(|scope| {
        for system in
            ["tidings", "tidings-key", "tidings-tcp", "tidings-tls", "chitchat", "chitchat-v1", "foca", "kinship"]
        {
            scope.spawn(move || measure(system));
        }
    });
}

#[test]
fn impossible_wire_measurement_is_refused() {
    for (arguments, says) in [
        (&["--nodes", "1"][..], "1 is not in 2..=1000"),
        (&["--nodes", "3", "--kills", "3"], "--kills is 3, allowed for 3 nodes: up to 2"),
        (&["--for", "0s"], "--for is 0s"),
        (&["--systems", "consul"], "possible values: tidings"),
    ] {
        let complaint = complaint(&wire(arguments));
        assert!(complaint.contains(says), "{complaint}");
    }
}

#[test]
fn member_processes_die_with_the_benchmark() {
    if !rustix::process::geteuid().is_root() {
        return assert!(complaint(&wire(&["--nodes", "4"])).contains("takes root"));
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings-bench"));
    command
        .args(["wire", "--systems", "foca", "--nodes", "3", "--kills", "1", "--warm-up", "1h"])
        .stdout(Stdio::null());
    let mut command = command.spawn().unwrap();
    let (mut clusters, mut nodes) = (Vec::new(), Vec::new());
    WAIT.until("three nodes", || {
        clusters = started_by(command.id());
        nodes = clusters.iter().copied().flat_map(started_by).collect();
        Ok(nodes.len() == 3)
    })
    .unwrap();
    // SIGKILL gives the command no chance to clean up.
    command.kill().unwrap();
    command.wait().unwrap();
    WAIT.until("the end of all processes", || {
        Ok(clusters.iter().chain(&nodes).all(|process| call(*process).is_empty()))
    })
    .unwrap();
}

/// Returns the cluster and node processes started by `process`, which their arguments name as parent.
fn started_by(process: u32) -> Vec<u32> {
    let processes = fs::read_dir("/proc")
        .expect("a list of processes")
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    processes.filter(|child| call(*child).contains(&format!("\"parent\":{process}}}"))).collect()
}

/// Returns a process's command line, or an empty string if the process has ended.
fn call(process: u32) -> String {
    fs::read_to_string(format!("/proc/{process}/cmdline")).unwrap_or_default()
}
