//! Joining a cluster without working seeds: through addresses given at run time, and through remembered members.

use std::path::PathBuf;
use std::{env, fs, process};

use tidings_driver::{Cluster, JoinError, Runtime};

use crate::peer::{nobody, silent_listener};
use crate::wait::{PATIENCE, soon, until};
use crate::{node, sees, start, started, unbound_node};

/// `join` dials all the given addresses, even more than the concurrency limit, and returns the first node to answer.
pub async fn a_running_node_joins_others<R: Runtime>() {
    let first = start(node::<R>("first").config(|config| config.max_concurrent_gossip = 2)).await;
    let second = started::<R>("second").await;
    let (_silent, silent) = silent_listener();
    let joined = soon::<R, _>("the node joins", first.join([silent, nobody(), second.local_addr()])).await;
    assert_eq!(joined.as_ref(), Ok(&second.id()));
    for node in [&first, &second] {
        node.wait_for_members(2, PATIENCE).await.expect("they see each other");
    }
}

/// If no address leads to the cluster, the error of `join` gives the reason for each.
pub async fn failed_join_reports_the_reason<R: Runtime>() {
    let cluster = start(unbound_node::<R>("a")).await;
    let stranger = start(node::<R>("a").cluster_id("another")).await;
    let tried = [nobody(), cluster.local_addr(), stranger.local_addr()];
    let error = soon::<R, _>("all have failed", cluster.join(tried)).await.expect_err("none is of this cluster");
    let text = error.to_string();
    for address in tried {
        assert!(text.contains(&address.to_string()), "{text}");
    }
    // Windows retries a refused connection, for longer than a dial may take.
    let is_closed = text.contains("connection refused") || (cfg!(windows) && text.contains("timed out"));
    assert!(is_closed && text.contains("another cluster"), "{text}");

    let error = cluster.join(["127.0.0.1:1", "nowhere"]).await.expect_err("the second address is invalid").to_string();
    assert!(error.contains("\"nowhere\"") && error.contains("host:port"), "{error}");
    let error = cluster.join([""; 0]).await.expect_err("nobody to join").to_string();
    assert!(error.contains("no address"), "{error}");
    cluster.shutdown().await;
    assert_eq!(cluster.join([stranger.local_addr()]).await, Err(JoinError::Stopped));
}

/// A node whose seeds are all gone finds its cluster through its members file.
pub async fn node_rejoins_through_remembered_members<R: Runtime>() {
    let file = MembersFile::new::<R>("found");
    let first = started::<R>("first").await;
    let port = first.local_addr().port();
    let second = start(node::<R>("second").seed(first.local_addr()).remember_members(&file.0)).await;
    until::<R>("both nodes see each other", || sees(&first, &second) && sees(&second, &first)).await;
    second.shutdown().await;
    let is_remembered = |text: &str| text.contains(&format!("\n127.0.0.1:{port}\n"));
    let text = fs::read_to_string(&file.0).expect("the members file is written at shutdown at the latest");
    assert!(is_remembered(&text), "{text}");

    let second = start(node::<R>("second").seed(nobody()).remember_members(&file.0)).await;
    until::<R>("the node has rejoined", || sees(&first, &second) && sees(&second, &first)).await;
    drop((first, second));

    // A node that is alone keeps the members in its file.
    let alone = start(node::<R>("second").seed(nobody()).remember_members(&file.0)).await;
    until::<R>("the node has tried to dial others", || alone.stats().driver.dial_failed > 20).await;
    alone.shutdown().await;
    assert!(is_remembered(&fs::read_to_string(&file.0).expect("the members file exists")));
}

/// A node starts even if its members file is damaged or cannot be written. A damaged file is kept under another name.
pub async fn damaged_members_file_does_not_prevent_startup<R: Runtime>() {
    let file = MembersFile::new::<R>("damaged");
    fs::write(&file.0, "not ours").expect("the temporary folder is writable");
    let first = start(node::<R>("first").remember_members(&file.0)).await;
    let nowhere = file.0.join("no-such-folder").join("members");
    let second = start(node::<R>("second").seed(first.local_addr()).remember_members(nowhere)).await;
    until::<R>("both nodes see each other", || sees(&first, &second) && sees(&second, &first)).await;
    let kept = || fs::read_to_string(file.0.with_extension("damaged")).ok();
    until::<R>("the damaged file is moved aside", || kept().as_deref() == Some("not ours")).await;
    let stop = |node: Cluster<R>| async move { soon::<R, _>("the node stops", node.shutdown()).await };
    assert_eq!((stop(second).await.tasks_unfinished, stop(first).await.tasks_unfinished), (0, 0));
}

/// The path of a members file in a temporary folder, which is deleted on drop.
struct MembersFile(PathBuf);

impl MembersFile {
    fn new<R>(name: &str) -> MembersFile {
        let runtime: String = std::any::type_name::<R>().chars().filter(char::is_ascii_alphanumeric).collect();
        let folder = env::temp_dir().join(format!("tidings-joining-{name}-{runtime}-{}", process::id()));
        fs::create_dir_all(&folder).expect("a folder for a file");
        MembersFile(folder.join("members"))
    }
}

impl Drop for MembersFile {
    fn drop(&mut self) {
        if let Some(folder) = self.0.parent() {
            let _ = fs::remove_dir_all(folder);
        }
    }
}
