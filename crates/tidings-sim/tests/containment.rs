//! What a cut costs the members of a large cluster. The swarm's fourth edition checks the guarantees themselves.

use tidings_sim::{Report, Setup};

/// Runs a formed cluster with a key on a LAN. `rest` has the other fields of the scenario.
fn run(rest: &str) -> Report {
    let common = "formed = true\nprotocol.dialect = 'tidings'\nlink.latency = '200us..2ms'\nworkload.keys = 0";
    let setup: Setup = toml::from_str(&format!("{common}\nhosts.key = true\n{rest}")).expect("a scenario");
    let report = setup.run().expect("a valid scenario");
    assert_eq!(report.violations, [""; 0]);
    report
}

#[test]
fn returning_rack_causes_few_suspicions_and_catches_up_soon() {
    let report = run("nodes = 200\nfor = '33s'\nheal = true\n\
                      fault = [{ kind = 'partition', at = '25s', who = '20', for = '8s' }]");
    assert!(report.suspected_among_healthy < 1_000, "{}", report.suspected_among_healthy);
    assert!(report.rounds_to_heal.is_some_and(|rounds| rounds <= 5.0), "{:?}", report.rounds_to_heal);
}

#[test]
fn pair_that_is_cut_off_reports_isolation() {
    let report = run("nodes = 200\nfor = '45s'\nfault = [{ kind = 'partition', at = '25s', who = '2', for = '20s' }]");
    assert_eq!(report.isolated, 2);
}
