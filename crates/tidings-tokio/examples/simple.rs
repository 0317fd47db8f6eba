//! One node publishes an address, another one finds it. The README shows this file from its first blank line to the test.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::time::Duration;

use tidings_tokio::Cluster;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let db = Cluster::builder("db-1").key_value("database", "10.0.0.5:5432").start().await?;
    let web = Cluster::builder("web-1").seed(db.local_addr()).start().await?;

    // Waits until gossip has brought the key to web-1, from any member.
    let (member, address) = web.wait_for_key(None, "database", Duration::from_secs(30)).await?;
    println!("{} serves the database at {address}", member.name());

    db.leave().await;
    web.shutdown().await;
    Ok(())
}

#[test]
fn simple_example_runs_to_completion() {
    main().expect("web-1 finds the key of db-1");
}
