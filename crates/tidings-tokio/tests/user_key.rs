//! A node without a key admits only the programs of its user. Each user here is a temporary home.
#![cfg(unix)]

use std::io::{BufRead, BufReader, Lines, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::Duration;
use std::{env, fs, io};

use tempfile::tempdir;
use tidings_conformance::key::OLD;
use tidings_conformance::real_node;
use tidings_tokio::{Builder, Cluster, Encryption, KeyError};

const MINUTE: Duration = Duration::from_secs(60);

/// Starts two nodes with default settings, and prints an address. Then joins `SEED`, prints the result, and runs until
/// its input ends.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "the other tests run it"]
async fn program() {
    let name = |name| format!("{name}-{}", std::process::id());
    let one = Cluster::builder(name("one")).key_value("secret", name("of")).start().await.unwrap();
    let two = Cluster::builder(name("two")).start().await.unwrap();
    two.join([one.local_addr()]).await.unwrap();
    eprintln!("{}", one.local_addr());
    if let Ok(seed) = env::var("SEED") {
        match one.join([seed]).await {
            Ok(_) => eprintln!("joined"),
            Err(error) => eprintln!("{} members: {error}", one.snapshot().members.len()),
        }
    }
    let _ = io::stdin().read(&mut [0]);
}

struct Program {
    child: Child,
    output: Lines<BufReader<ChildStderr>>,
}

impl Program {
    fn start(home: &Path, seed: Option<&str>) -> Program {
        let mut command = Command::new(env::current_exe().expect("this program"));
        command.args(["--exact", "user_key::program", "--ignored", "--no-capture"]);
        command.env("HOME", home).env_remove("XDG_STATE_HOME").env_remove("__TIDINGS_USER_KEY_DIR");
        command.envs(seed.map(|seed| ("SEED", seed))).stdin(Stdio::piped()).stdout(Stdio::null());
        let mut child = command.stderr(Stdio::piped()).spawn().expect("the program starts");
        Program { output: BufReader::new(child.stderr.take().expect("a pipe")).lines(), child }
    }

    fn line(&mut self) -> String {
        self.output.next().expect("a line").expect("text")
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait());
    }
}

/// Returns what a program in the home `second` prints when it joins one in the home `first`.
fn meeting(first: &Path, second: &Path) -> String {
    let mut first = Program::start(first, None);
    let mut second = Program::start(second, Some(&first.line()));
    second.line();
    second.line()
}

fn keyless(name: &str) -> Builder {
    real_node(name).allow_plaintext(false)
}

fn key_file(home: &Path) -> PathBuf {
    home.join(".local/state/tidings/user.key")
}

#[test]
fn another_user_can_neither_join_nor_read() {
    let (owner, other) = (tempdir().unwrap(), tempdir().unwrap());
    let refusal = meeting(owner.path(), other.path());
    let file = key_file(other.path());
    for words in ["2 members", file.to_str().unwrap(), r#".key_file("cluster.key")"#, ".allow_plaintext(true)"] {
        assert!(refusal.contains(words), "{words}: {refusal}");
    }
    for (path, mode) in [(&*file, 0o600), (file.parent().unwrap(), 0o700)] {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, mode, "{path:?}");
    }
    assert_eq!(meeting(owner.path(), owner.path()), "joined");
}

#[tokio::test]
async fn node_with_allow_plaintext_or_another_key_is_refused_both_ways() {
    let node = keyless("node").start().await.unwrap();
    let others = [keyless("plain").allow_plaintext(true), keyless("keyed").keys(OLD.parse().unwrap())];
    for other in others {
        let other = other.start().await.unwrap();
        other.join([node.local_addr()]).await.unwrap_err();
        let refusal = node.join([other.local_addr()]).await.unwrap_err().to_string();
        assert!(refusal.contains(".key_file(") && refusal.contains(".allow_plaintext(true)"), "{refusal}");
        assert_eq!((node.snapshot().members.len(), other.snapshot().members.len()), (1, 1));
    }
}

#[test]
fn twenty_programs_that_start_at_once_agree_on_one_key() {
    let home = tempdir().unwrap();
    let mut programs = Vec::from_iter((0..20).map(|_| Program::start(home.path(), None)));
    let addresses = Vec::from_iter(programs.iter_mut().map(Program::line));

    let builder = Cluster::builder("judge").key_file(key_file(home.path()));
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let judge = builder.start().await.unwrap();
        for address in addresses {
            judge.join([address]).await.unwrap();
        }
    });
}

#[test]
fn without_a_home_the_key_serves_one_process() {
    let none = Path::new("/dev/null");
    let refusal = meeting(none, none);
    assert!(refusal.contains("only the nodes of this process") && refusal.contains("/dev/null/"), "{refusal}");
}

#[test]
fn file_that_others_can_read_or_that_is_damaged_is_not_used() {
    for (text, mode, is_shared) in
        [(OLD, 0o600, true), ("", 0o600, true), (OLD, 0o644, false), ("plaintext", 0o600, false)]
    {
        let home = tempdir().unwrap();
        let file = key_file(home.path());
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, text).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();

        let result = meeting(home.path(), home.path());
        assert!(if is_shared { result == "joined" } else { result.contains("delete it") }, "{text:?}: {result}");
    }
}

#[tokio::test]
async fn users_key_is_neither_published_nor_changed() {
    let one = keyless("one").key_value("cluster.key", "mine").start().await.unwrap();
    let two = keyless("two").seed(one.local_addr()).start().await.unwrap();
    two.wait_for_key("one", "cluster.key", MINUTE).await.unwrap();
    assert_eq!((one.get("cluster.key").as_deref(), two.get("cluster.key")), (Some("mine"), None));
    assert_eq!((one.encryption(), one.is_open()), (Encryption::Key, false));
    assert!(matches!(one.force_set_keys(OLD.parse().unwrap()), Err(KeyError::NotConfigured)));
}
