//! One node publishes an address, another one finds it.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::time::Duration;

use tidings_smol::Cluster;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    smol::block_on(async {
        let db = Cluster::builder("db-1").key_value("database", "10.0.0.5:5432").start().await?;
        let web = Cluster::builder("web-1").seed(db.local_addr()).start().await?;

        // Waits until gossip has brought the key to web-1, from any member.
        let (member, address) = web.wait_for_key(None, "database", Duration::from_secs(30)).await?;
        println!("{} serves the database at {address}", member.name());

        db.leave().await;
        web.shutdown().await;
        Ok(())
    })
}
