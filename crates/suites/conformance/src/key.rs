//! A cluster with a shared key: it forms, keeps strangers out, and rotates its key while running.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, fs, process};

use tidings_driver::{Builder, Cluster, ClusterKeys, Encryption, KeyError, Runtime, StartError};

use crate::mode::run_alone;
use crate::peer::{ANY_PORT, Peer, framed, syn};
use crate::wait::{soon, until};
use crate::{assert_no_deaths, node, sees, start, value_at};

/// The cluster key that scenarios start with.
pub const OLD: &str = "1f0e1d0c1b0a190817061504130211000f0e0d0c0b0a09080706050403020100";
/// A second valid key.
pub const NEW: &str = "a3d5f7092b4d6f8193b5d7f91b3d5f7193b5d7f91b3d5f7193b5d7f91b3d5f71";

/// The contents of the key file at each step from plaintext to a first key, and on to a second key.
pub const STEPS: [&[&str]; 6] = [&["plaintext", OLD], &[OLD, "plaintext"], &[OLD], &[OLD, NEW], &[NEW, OLD], &[NEW]];

thread_local! {
    /// The key file shared by all nodes of the scenario on this thread, if any.
    pub(crate) static COMMON: RefCell<Option<KeyFile>> = const { RefCell::new(None) };
}

/// Runs a scenario so that all its nodes have a key and a UDP port.
pub fn with_key(scenario: impl FnOnce()) {
    COMMON.set(Some(KeyFile::new(&[OLD])));
    scenario();
    COMMON.set(None);
}

/// A temporary key file, deleted on drop.
#[derive(Debug)]
pub struct KeyFile(PathBuf);

impl KeyFile {
    /// Creates a key file with these lines.
    #[must_use]
    pub fn new(lines: &[&str]) -> KeyFile {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let file = KeyFile(env::temp_dir().join(format!("tidings-key-{}-{count}", process::id())));
        file.write(lines);
        file
    }

    /// Replaces the file's lines.
    pub fn write(&self, lines: &[&str]) {
        fs::write(&self.0, lines.join("\n")).expect("a file for keys");
        self.allow(0o600);
    }

    #[cfg(unix)]
    fn allow(&self, mode: u32) {
        use std::os::unix::fs::PermissionsExt;
        fs::set_permissions(&self.0, fs::Permissions::from_mode(mode)).expect("a mode");
    }

    #[cfg(not(unix))]
    fn allow(&self, _: u32) {}

    /// Returns the file's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for KeyFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Starts a cluster of three nodes, each with its own key file that holds `lines`.
async fn cluster<R: Runtime>(lines: &[&str]) -> [(Cluster<R>, KeyFile); 3] {
    let mut seed = None;
    let mut members = Vec::new();
    for name in ["n1", "n2", "n3"] {
        let file = KeyFile::new(lines);
        let builder = node::<R>(name).key_file(file.path()).seeds(seed.clone());
        let member = start(builder).await;
        seed.get_or_insert_with(|| member.local_addr().to_string());
        members.push((member, file));
    }
    let members: [_; 3] = members.try_into().expect("three members");
    all_see_all(&members).await;
    members
}

async fn all_see_all<R: Runtime>(members: &[(Cluster<R>, KeyFile); 3]) {
    until::<R>("all nodes see each other", || members.iter().all(|(a, _)| members.iter().all(|(b, _)| sees(a, b))))
        .await;
}

fn refused<R: Runtime>(node: &Cluster<R>) -> u64 {
    let stats = node.stats().driver;
    stats.key_refused + stats.failed + stats.frames_rejected + stats.packets_rejected
}

/// Values of every length arrive, also those that need several encrypted messages.
pub async fn a_cluster_with_a_key_forms<R: Runtime>() {
    let members = cluster::<R>(&[OLD]).await;
    let [(n1, _), (n2, _), (n3, _)] = &members;
    assert_eq!(n1.encryption(), Encryption::Key);
    let large = "x".repeat(60_000);
    for (key, value) in [("empty", ""), ("short", "1"), ("large", &large), ("another", &large)] {
        n3.set(key, value).expect("a value that fits a packet");
    }
    for key in ["empty", "short", "large", "another"] {
        until::<R>(key, || [n1, n2].iter().all(|node| value_at(node, n3, key) == value_at(n3, n3, key))).await;
    }
    for (node, _) in &members {
        assert_eq!(node.stats().driver.key_refused, 0, "{:?}", node.stats());
        assert!(value_at(n1, node, "cluster.key").is_some_and(|ids| ids.len() == 8 && !OLD.contains(&ids)));
    }
}

/// A node with no key, another key or another cluster id neither joins nor learns of a member, and both sides count the
/// failures.
pub async fn strangers_stay_out<R: Runtime>() {
    let file = KeyFile::new(&[OLD]);
    let other = KeyFile::new(&[NEW]);
    let member = || node::<R>("member").key_file(file.path());
    let strangers: [&dyn Fn() -> Builder<R>; 3] =
        [&|| node("stranger"), &|| node("stranger").key_file(other.path()), &|| {
            node("stranger").key_file(file.path()).cluster_id("another")
        }];
    for stranger in strangers {
        let dialled = start(member()).await;
        let dialler = start(stranger().seed(dialled.local_addr().to_string())).await;
        until::<R>("the dialler is refused", || refused(&dialled) >= 2).await;
        let failed = || dialler.stats().driver.failed + dialler.stats().driver.key_refused;
        until::<R>("the dialler counts the failures", || failed() >= 2).await;
        let seeking = start(member().seed(dialler.local_addr().to_string())).await;
        until::<R>("the member's dials to the stranger fail", || refused(&seeking) >= 2).await;
        for (one, two) in [(&dialled, &dialler), (&dialler, &dialled), (&seeking, &dialler), (&dialler, &seeking)] {
            assert!(one.node_state(&two.id()).is_none(), "{} knows {}", one.id(), two.id());
        }
        let friend = start(node::<R>("friend").key_file(file.path()).seed(dialled.local_addr().to_string())).await;
        until::<R>("a node with the key joins", || sees(&dialled, &friend) && sees(&friend, &dialled)).await;
    }
}

/// A node with a key refuses plaintext, HTTP, and forged or truncated handshakes.
pub async fn bytes_without_the_key_are_refused<R: Runtime>() {
    let file = KeyFile::new(&[OLD]);
    let victim = start(node::<R>("victim").key_file(file.path())).await;
    let syn = framed(&syn(&crate::cluster_id()));
    let greeting = [b"tdk1".as_slice(), &[7; 48]].concat();
    let other_greeting = [b"tdk9".as_slice(), &[7; 48]].concat();
    for (count, bytes) in
        [&syn[..], b"GET / HTTP/1.1\r\n\r\n", &greeting, &other_greeting, &greeting[..20]].iter().enumerate()
    {
        let mut peer = Peer::<R>::dial(victim.local_addr()).await;
        // The node may have closed the connection already.
        let _ = peer.send(bytes).await;
        drop(peer);
        // A node that is short of processor time skips the handshake with a peer that has gone.
        let counted = || {
            let stats = victim.stats().driver;
            stats.key_refused + stats.frames_rejected + stats.failed + stats.accepted_outcomes.cancelled
        };
        until::<R>("the refusal is counted", || counted() > count as u64).await;
    }
    assert_eq!(victim.stats().core.packets_received.total(), 0);
    until::<R>("no exchange stays open", || victim.stats().driver.exchanges_open == 0).await;
}

/// A listener that captures a node's handshake does not find the node's name in it.
pub async fn traffic_is_encrypted<R: Runtime>() {
    let file = KeyFile::new(&[OLD]);
    let listener = R::bind(ANY_PORT).await.expect("a free port");
    let address = R::local_addr(&listener).expect("its address");
    let _node = start(node::<R>("secretive").key_file(file.path()).seed(address.to_string())).await;
    let (stream, _) = soon::<R, _>("the node dials", R::accept(&listener)).await.expect("a connection");
    let hello = Peer::<R>::new(stream).bytes(52).await.expect("a handshake");
    assert_eq!(&hello[..4], b"tdk1");
    assert!(!hello.windows(9).any(|part| part == b"secretive"));
}

/// A cluster moves from plaintext to a key and then to a second key, one node at a time, while values are written. No
/// node is declared dead, and skipping a step is refused.
pub async fn the_key_changes_in_mid_traffic<R: Runtime>() {
    let members = cluster::<R>(STEPS[0]).await;
    let [(n1, first), (n2, _), (n3, _)] = &members;
    assert_eq!(n1.encryption(), Encryption::None);
    let knows = |a, b| value_at(a, b, "cluster.key").is_some();
    until::<R>("all know the others' keys", || members.iter().all(|(a, _)| members.iter().all(|(b, _)| knows(a, b))))
        .await;

    // Two steps at once would cut the others off.
    first.write(STEPS[2]);
    match n1.reload_key() {
        Err(KeyError::CutsOff { mut members }) => {
            members.sort();
            assert_eq!(members, ["n2", "n3"]);
        }
        other => panic!("{other:?}"),
    }
    for (number, step) in STEPS.iter().enumerate().skip(1) {
        for (member, file) in &members {
            file.write(step);
            member.reload_key().unwrap_or_else(|error| panic!("step {number}: {error}"));
            assert_eq!(member.encryption() == Encryption::Key, step[0] != "plaintext");
            n2.set("step", number.to_string()).expect("a short value");
            let arrived = || [n1, n3].iter().all(|node| value_at(node, n2, "step") == Some(number.to_string()));
            until::<R>("news arrives", arrived).await;
            let ids = || value_at(member, member, "cluster.key");
            until::<R>("all nodes know the member's key ids", || {
                members.iter().all(|(node, _)| value_at(node, member, "cluster.key") == ids())
            })
            .await;
        }
    }
    assert_no_deaths([n1]);
}

/// In-memory keys work with those from a file and rotate in the same steps. A forced rotation shuts a member out.
pub async fn keys_in_memory_change_and_shut_a_member_out<R: Runtime>() {
    run_alone();
    let keys = |lines: &[&str]| lines.join("\n").parse::<ClusterKeys>().expect("keys");
    let file = KeyFile::new(&[OLD]);
    let out = start(node::<R>("out").key_file(file.path())).await;
    let from_memory = |name| node::<R>(name).keys(keys(&[OLD])).seed(out.local_addr());
    let stay = [start(from_memory("n1")).await, start(from_memory("n2")).await];
    let [n1, n2] = &stay;
    let knows = |one, other| {
        sees(one, other) && value_at(one, other, "cluster.key") == other.get("cluster.key").map(|ids| ids.to_string())
    };
    let all_know = || knows(n1, n2) && knows(n2, n1) && knows(n1, &out) && knows(n2, &out);
    until::<R>("all nodes know each other's key ids", all_know).await;
    assert!(matches!(n1.reload_key(), Err(KeyError::NotConfigured)), "the node has no key file");

    stay.iter().for_each(|node| node.set_keys(keys(&[OLD, NEW])).expect("a step that cuts nobody off"));
    until::<R>("all know of the new key", all_know).await;
    assert!(matches!(n1.set_keys(keys(&[NEW, OLD])), Err(KeyError::CutsOff { members }) if members == ["out"]));
    assert_eq!(n1.force_set_keys(keys(&[NEW, OLD])).expect("a forced step"), ["out"]);
    n2.force_set_keys(keys(&[NEW, OLD])).expect("a forced step");
    stay.iter().for_each(|node| drop(node.force_set_keys(keys(&[NEW])).expect("a forced step")));
    until::<R>("the member with the old key is shut out", || {
        stay.iter().all(|node| !sees(node, &out) && !sees(&out, node))
    })
    .await;
    n1.set("later", "1").expect("a short value");
    until::<R>("the others go on", || sees(n2, n1) && value_at(n2, n1, "later").is_some()).await;
    assert_eq!(value_at(&out, n1, "later"), None);
    assert!(!format!("{:?}", keys(&[NEW])).contains(&NEW[..12]));
}

/// A bad key file is refused with a reason, and no error reveals a key.
pub async fn a_bad_key_file_is_refused_with_a_reason<R: Runtime>() {
    let refusal = async |file: &KeyFile| match node::<R>("refused").key_file(file.path()).start().await {
        Err(StartError::Key(error)) => error.to_string(),
        other => panic!("{other:?}"),
    };
    let broken = KeyFile::new(&[OLD, &NEW[1..]]);
    let text = refusal(&broken).await;
    assert!(text.contains("line 2") && text.contains("64 hexadecimal") && !text.contains(&NEW[2..12]), "{text}");
    assert!(refusal(&KeyFile::new(&["# none"])).await.contains("holds no key"));
    let missing = KeyFile::new(&[OLD]);
    fs::remove_file(missing.path()).expect("the file");
    assert!(refusal(&missing).await.contains("check that this process can read it"));
    let error = node::<R>("refused").key_file(env::temp_dir()).check().expect_err("a directory").to_string();
    assert!(error.contains("is a directory") && !error.contains("chmod"), "{error}");
    let error = node::<R>("refused").key_file(OLD).check().expect_err("a key for a path");
    assert!(error.to_string().contains("looks like a key") && !format!("{error} {error:?}").contains(OLD), "{error}");
    fs::write(broken.path(), [0xf7; 32]).expect("the file");
    assert!(refusal(&broken).await.contains("is not text"));
    #[cfg(unix)]
    {
        let public = KeyFile::new(&[OLD]);
        public.allow(0o644);
        assert!(refusal(&public).await.contains("chmod 640"));
        let allowing = || node::<R>("allowing").key_file(public.path()).allow_world_readable_key(true).check();
        for (mode, is_taken) in [(0o444, true), (0o644, true), (0o666, false), (0o602, false)] {
            public.allow(mode);
            assert_eq!(allowing().is_ok(), is_taken, "{mode:o}");
        }
        public.allow(0o440);
        start(node::<R>("started").key_file(public.path())).await.shutdown().await;
    }

    // A failed reload keeps the current keys.
    let file = KeyFile::new(&[OLD]);
    let running = start(node::<R>("running").key_file(file.path())).await;
    file.write(&["oops"]);
    assert!(matches!(running.reload_key(), Err(KeyError::Line { line: 1, .. })));
    assert_eq!(running.encryption(), Encryption::Key);
    let plain = start(node::<R>("plain")).await;
    assert!(matches!(plain.reload_key(), Err(KeyError::NotConfigured)));
}
