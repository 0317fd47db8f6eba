//! Tests the README's code for a program and for the simulator. A test in `xtask` checks that the README matches.

use std::time::Duration;

use tidings_sim::runtime::Cluster;
use tidings_tokio::StartError;

const README: &str = include_str!("../../../README.md");
const EXAMPLE: &str = include_str!("../examples/simple.rs");

#[test]
fn readme_snippet_matches_the_example() {
    let (_, code) = README.split_once("```rust\n").expect("a block of Rust");
    let (code, _) = code.split_once("```").expect("the block's end");
    let unindented = |text: &str| text.lines().map(str::trim_start).collect::<Vec<_>>().join("\n");
    assert!(
        unindented(EXAMPLE).contains(&unindented(code)),
        "the first block of Rust in README.md is not a part of crates/tidings-tokio/examples/simple.rs"
    );
}

async fn run_database() -> Result<(), StartError> {
    let node = Cluster::builder("db").listen("db:7000").start().await?;
    node.wait_until_stopped().await;
    Ok(())
}

#[test]
fn readme_simulation_detects_the_crash() -> Result<(), StartError> {
    let minute = Duration::from_secs(60);

    let mut sim = tidings_sim::runtime::Sim::new(1); // the same seed gives the same run
    sim.host("db", run_database); // your service, which starts a node at db:7000
    let web = sim.block_on(minute, Cluster::builder("web").listen("test:7000").seed("db:7000").start())?;
    sim.run_until(minute, || web.live_nodes().len() == 2);
    sim.crash("db");
    sim.run_until(minute, || web.dead_nodes().len() == 1); // fails the test after a virtual minute
    Ok(())
}
