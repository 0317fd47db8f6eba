//! The Rust code of `docs/services.md`. A test in `xtask` checks that both copies match.
#![allow(clippy::print_stdout, dead_code, reason = "the code only has to compile")]

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_tokio::{Change, Cluster, Member, WriteError};

fn connect(member: &Member) -> String {
    member.name().to_owned()
}

async fn stop_serving() {}

async fn hand_over(_: &Cluster) -> Result<(), WriteError> {
    Ok(())
}

async fn serve(node: &Cluster, pool: &mut BTreeMap<String, String>) -> Result<(), WriteError> {
    node.set("grpc", "10.0.0.7:50051")?;

    let mut servers = node.changes(|member| member.get("grpc").is_some()).keys(["grpc"]);
    while let Some(change) = servers.next().await {
        match change {
            Change::Added(new) | Change::Updated { new, .. } => pool.insert(new.name().to_owned(), connect(&new)),
            Change::Removed(old) => pool.remove(old.name()),
        };
    }

    let serves = |member: &Member| member.get("grpc").is_some() && member.get("draining").is_none();
    for owner in node.snapshot().owners_where("user:42", 2, serves) {
        println!("{} has a copy", owner.name());
    }

    node.set("draining", true)?;
    tokio::time::sleep(Duration::from_secs(2)).await; // go on serving until all know
    stop_serving().await;
    hand_over(node).await?;
    node.leave().await;
    Ok(())
}
