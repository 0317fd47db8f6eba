//! Subscribes to the settings that another node publishes: reads their current values, then each change.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::time::Duration;

use tidings_tokio::{Builder, Cluster, EventKind, Lifetime, VersionedValue};

fn node(name: &str) -> Builder {
    Cluster::builder(name).cluster_id("settings").gossip_interval(Duration::from_millis(200))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let writer =
        node("writer").key_value("settings/shape", "round").key_value("other", "not of interest").start().await?;
    let reader = node("reader").seed(writer.local_addr()).start().await?;
    reader.wait_for_members(2, Duration::from_secs(30)).await?;

    // A subscription holds the current state and every later change, with no gap in between.
    let mut changes = reader.subscribe_prefix("settings/");
    for member in &changes.snapshot().members {
        for (key, value) in member.state.iter_prefix("settings/") {
            println!("{} has {key} = {}", member.id.name(), value.value);
        }
    }

    writer.set("settings/colour", "red")?;
    while let Some(event) = changes.next().await {
        let event = match event {
            Ok(event) => event,
            Err(lagged) => {
                // This reader was too slow and lost events, so start over from a new snapshot.
                println!("{lagged}");
                changes.resubscribe();
                continue;
            }
        };
        let EventKind::KeyChanged { node, key, old, new } = event.kind else { continue };
        let readable = |value: &VersionedValue| value.is_readable().then(|| value.value.to_string());
        let (old, new) = (old.as_ref().and_then(readable), readable(&new));
        println!("{}: {key} was {old:?} and is {new:?}", node.name());

        // Make the next change on the writer, to keep the example going.
        match new.as_deref() {
            Some("red") => writer.set("settings/colour", "blue")?,
            Some("blue") => writer.set_with("settings/colour", "grey", Lifetime::For(Duration::from_secs(1)))?,
            Some(_) => continue,
            // The key's lifetime has expired.
            None => break,
        };
    }
    drop(changes);

    reader.leave().await;
    writer.shutdown().await;
    Ok(())
}
