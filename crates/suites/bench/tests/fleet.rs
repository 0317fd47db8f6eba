//! End-to-end tests of `fleet`, with real processes in network namespaces. They need root on Linux, and `serf`.
#![cfg(target_os = "linux")]

use std::process::Command;

fn fleet(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings-bench"));
    command.arg("fleet").args(arguments);
    command
}

fn complaint(command: &mut Command) -> String {
    let output = command.output().expect("the command");
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
#[ignore = "needs root and serf"]
fn every_system_goes_through_all_phases() {
    let output =
        fleet(&["--nodes", "6", "--pause", "1s", "--for", "2s", "--cut", "2s", "--cuts", "2"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let table = String::from_utf8(output.stdout).unwrap();
    assert!(table.starts_with("| system | tidings | kinship | serf |"), "{table}");
    assert!(!table.contains("never"), "{table}");
    assert!(table.contains(" % | - | - |"), "only tidings shows its key-values: {table}");
    assert!(table.contains("| left, but reported as dead | 0 |"), "{table}");
    assert!(table.contains("| ended, but still listed at the end | 0 | 0 | 0 |"), "{table}");
    let cuts = table.lines().find(|line| line.starts_with("| all lists are right")).unwrap();
    assert_eq!(cuts.matches(" s").count(), 6, "two times for each system: {table}");
    let deploy = table.lines().find_map(|line| line.strip_prefix("| deploy, bytes/s a node |")).unwrap();
    assert!(deploy.split_terminator('|').all(|bytes| bytes.trim().parse::<u32>().unwrap() > 0), "{table}");
}

#[test]
fn impossible_plans_are_refused() {
    for (arguments, says) in [
        (&["--nodes", "3"][..], "3 is not in 4..=2000"),
        (&["--nodes", "10", "--replacements", "6"], "--replacements is 6, allowed for 10 nodes: 1 to 5"),
        (&["--nodes", "4"], "--seeds is 3, allowed for 4 nodes: 1 to 2"),
        (&["--for", "0s"], "--for is 0s"),
    ] {
        let complaint = complaint(&mut fleet(arguments));
        assert!(complaint.contains(says), "{complaint}");
    }
}

#[test]
fn missing_serf_is_reported_before_anything_runs() {
    let complaint = complaint(fleet(&[]).env("PATH", "/nonexistent"));
    assert!(complaint.starts_with("tidings-bench: cannot run `serf`; install it"), "{complaint}");
}
