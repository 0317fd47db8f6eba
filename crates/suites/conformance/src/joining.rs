//! Finding a cluster without seeds: by addresses that turn up later, and by members that are remembered.

use std::path::PathBuf;
use std::{env, fs, process};

use tidings_driver::{Cluster, JoinError, Runtime};

use crate::peer::{nobody, silent_listener};
use crate::wait::{PATIENCE, soon, until};
use crate::{node, sees, start, started};

/// A running node dials the addresses that it is given, also if there are more than it may dial at once, and says who
/// answered first.
pub async fn a_running_node_joins_others<R: Runtime>() {
    let first = start(node::<R>("first").config(|config| config.max_concurrent_gossip = 2)).await;
    let second = started::<R>("second").await;
    let (_silent, silent) = silent_listener();
    let joined = soon::<R, _>("it joins", first.join([silent, nobody(), second.local_addr()])).await;
    assert_eq!(joined.as_ref(), Ok(&second.id()));
    for node in [&first, &second] {
        node.wait_for_members(2, PATIENCE).await.expect("they see each other");
    }
}

/// Where nobody is joined the node says what went wrong at each address.
pub async fn joining_in_vain_says_why<R: Runtime>() {
    let cluster = started::<R>("a").await;
    let stranger = start(node::<R>("a").cluster_id("another")).await;
    let tried = [nobody(), cluster.local_addr(), stranger.local_addr()];
    let error = soon::<R, _>("all have failed", cluster.join(tried)).await.expect_err("none is of this cluster");
    let text = error.to_string();
    for address in tried {
        assert!(text.contains(&address.to_string()), "{text}");
    }
    assert!(text.contains("connection refused") && text.contains("another cluster"), "{text}");

    let error = cluster.join(["127.0.0.1:1", "nowhere"]).await.expect_err("the second is none").to_string();
    assert!(error.contains("\"nowhere\"") && error.contains("host:port"), "{error}");
    let error = cluster.join([""; 0]).await.expect_err("nobody to join").to_string();
    assert!(error.contains("no address"), "{error}");
    cluster.shutdown().await;
    assert_eq!(cluster.join([stranger.local_addr()]).await, Err(JoinError::Stopped));
}

/// A node whose seeds are all gone finds its cluster by those that it remembers.
pub async fn a_node_finds_its_cluster_by_whom_it_remembers<R: Runtime>() {
    let file = MembersFile::new::<R>("found");
    let first = started::<R>("first").await;
    let port = first.local_addr().port();
    let second = start(node::<R>("second").seed(first.local_addr()).remember_members(&file.0)).await;
    until::<R>("both nodes are alive at both", || sees(&first, &second) && sees(&second, &first)).await;
    second.shutdown().await;
    let is_remembered = |text: &str| text.contains(&format!("\n127.0.0.1:{port}\n"));
    let text = fs::read_to_string(&file.0).expect("it is written at the end, if not before");
    assert!(is_remembered(&text), "{text}");

    let second = start(node::<R>("second").seed(nobody()).remember_members(&file.0)).await;
    until::<R>("it is back", || sees(&first, &second) && sees(&second, &first)).await;
    drop((first, second));

    // While it is alone it forgets nobody.
    let alone = start(node::<R>("second").seed(nobody()).remember_members(&file.0)).await;
    until::<R>("it has looked for others", || alone.stats().driver.dial_failed > 20).await;
    alone.shutdown().await;
    assert!(is_remembered(&fs::read_to_string(&file.0).expect("it is there")));
}

/// A file that is damaged, and one that cannot be written, keep no node from starting, nor are they lost.
pub async fn a_damaged_file_of_members_stops_nobody<R: Runtime>() {
    let file = MembersFile::new::<R>("damaged");
    fs::write(&file.0, "not ours").expect("a file in a folder for such");
    let first = start(node::<R>("first").remember_members(&file.0)).await;
    let nowhere = file.0.join("no-such-folder").join("members");
    let second = start(node::<R>("second").seed(first.local_addr()).remember_members(nowhere)).await;
    until::<R>("both nodes are alive at both", || sees(&first, &second) && sees(&second, &first)).await;
    let kept = || fs::read_to_string(file.0.with_extension("damaged")).ok();
    until::<R>("it is kept aside", || kept().as_deref() == Some("not ours")).await;
    let stop = |node: Cluster<R>| async move { soon::<R, _>("it stops", node.shutdown()).await };
    assert_eq!((stop(second).await.tasks_unfinished, stop(first).await.tasks_unfinished), (0, 0));
}

/// A path in a folder of its own.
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
