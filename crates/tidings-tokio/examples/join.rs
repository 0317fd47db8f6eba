//! Joins the agents of docs/getting-started.md, using the key file that `TIDINGS_KEY_FILE` names.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::time::Duration;

use tidings_tokio::Cluster;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let key_file = std::env::var("TIDINGS_KEY_FILE").map_err(|_| "set TIDINGS_KEY_FILE to the path of cluster.key")?;
    let node = Cluster::builder("program-1").key_file(key_file).seed("127.0.0.1:7000").start().await?;

    let (member, role) = node.wait_for_key("web-1", "role", Duration::from_secs(10)).await?;
    println!("{} has the role {role}", member.name());

    node.leave().await;
    Ok(())
}
