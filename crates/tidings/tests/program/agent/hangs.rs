//! A signal stops the agent while a lookup or the disk hangs. No hang ends during its test.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::process::Command;

use rustix::fs::OFlags;
use rustix::process::Signal;
use tempfile::TempDir;

use super::Agent;
use crate::support::tidings::with_input;
use crate::support::{Running, cluster_id, eventually};

/// A named pipe, whose reader waits for ever.
struct Pipe {
    folder: TempDir,
    path: String,
}

impl Pipe {
    fn new(name: &str) -> Pipe {
        let folder = tempfile::tempdir().unwrap();
        let path = format!("{}/{name}", folder.path().display());
        let mut mkfifo = Command::new("mkfifo");
        mkfifo.arg(&path);
        with_input(mkfifo, b"").done();
        Pipe { folder, path }
    }

    /// glibc reads this file before its first lookup.
    fn as_name_server(&self) -> [(&str, &str); 1] {
        [("RESOLV_HOST_CONF", &self.path)]
    }

    /// Sends SIGTERM once the process reads the pipe. Returns its exit code and the rest of its output.
    fn stop_reader(&self, process: &mut Running) -> (Option<i32>, Vec<String>) {
        let open = || File::options().write(true).custom_flags(OFlags::NONBLOCK.bits().cast_signed()).open(&self.path);
        let _writer = eventually("reader of the pipe", || open().ok());
        process.signal(Signal::TERM);
        let (status, lines) = process.wait();
        (status.code(), lines)
    }
}

fn start(more: &[&str], env: &[(&str, &str)]) -> Running {
    Running::start_with(&[&["agent", "--name", "one", "--cluster-id", &cluster_id()], more].concat(), env)
}

#[test]
fn agent_that_is_stopped_during_a_lookup_of_its_start_never_gets_ready() {
    let auto = ["--listen", "127.0.0.1:0", "--advertise", "auto", "--seed", "hangs.invalid:7000"];
    for flags in [&auto[..], &["--listen", "hangs.invalid:0"]] {
        let pipe = Pipe::new("host.conf");
        assert_eq!(pipe.stop_reader(&mut start(flags, &pipe.as_name_server())), (Some(0), vec![]), "{flags:?}");
    }
}

#[test]
#[cfg(feature = "data-dir")]
fn agent_that_is_stopped_while_it_reads_its_directory_never_gets_ready() {
    for file in ["members", "services.json"] {
        let pipe = Pipe::new(file);
        let messages = pipe.folder.path().join("messages.json");
        std::fs::write(&messages, r#"[{"from":"two","body_base64":"aGk=","at_ms":1}]"#).unwrap();
        let flags = ["--listen", "127.0.0.1:0", "--data-dir", pipe.folder.path().to_str().unwrap()];
        assert_eq!(pipe.stop_reader(&mut start(&flags, &[])), (Some(0), vec![]), "{file}");
        assert!(std::fs::read_to_string(messages).unwrap().contains("aGk="), "{file}");
    }
}

#[test]
fn running_agent_stops_during_the_lookup_of_a_seed_or_a_check() {
    for flags in
        [["--seed", "hangs.invalid:7000"], ["--checks", "{ up = { value = 'yes', tcp = 'hangs.invalid:80' } }"]]
    {
        let pipe = Pipe::new("host.conf");
        let mut agent = Agent::start_with("one", &flags, &pipe.as_name_server());
        assert_eq!(pipe.stop_reader(&mut agent.process).0, Some(0), "{flags:?}");
    }
}
