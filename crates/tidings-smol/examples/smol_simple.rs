//! One node publishes an address, another one finds it.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::time::Duration;

use tidings_smol::Cluster;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    smol::block_on(async {
        let db = Cluster::builder("db-1").key_value("database", "10.0.0.5:5432").start().await?;
        let web = Cluster::builder("web-1").seed(db.local_addr()).start().await?;

        // The node keeps this group current. If all its members seem gone, it keeps them for up to an hour.
        let databases = web.group(|member| member.get("database").is_some()).hold(Duration::from_secs(3600));
        web.wait_until_synced(Duration::from_secs(30)).await?;

        // This is cheap enough to do for each request.
        for member in &databases.load() {
            println!("{} serves the database at {}", member.name(), member.get("database").unwrap_or_default());
        }

        db.leave().await;
        web.shutdown().await;
        Ok(())
    })
}
