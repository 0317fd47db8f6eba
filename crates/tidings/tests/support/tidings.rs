//! Runs a `tidings` command to completion and captures its output.

use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::thread;

use rustix::process::{Pid, Signal, kill_process};

use crate::support::DEADLINE;

/// The exit code and output of a finished command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

/// Builds a `tidings` command that ignores the caller's `TIDINGS_API` and token.
pub(crate) fn command(args: &[&str]) -> Command {
    super::command(args, &[])
}

pub(crate) fn tidings(args: &[&str]) -> Ended {
    with_input(command(args), b"")
}

/// Runs `command` to completion with `input` on its standard input.
pub(crate) fn with_input(mut command: Command, input: &[u8]) -> Ended {
    let turn = tidings_harness::exclude_spawns();
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let (mut child, _state) = tidings_harness::with_own_state(&mut command, Command::spawn).unwrap();
    drop(turn);
    // The write can fail if the command exits without reading its input.
    let _ = child.stdin.take().unwrap().write_all(input);
    let pid = Pid::from_child(&child);
    let (sender, ended) = channel();
    thread::spawn(move || sender.send(child.wait_with_output()));
    let Ok(output) = ended.recv_timeout(DEADLINE) else {
        let _ = kill_process(pid, Signal::KILL);
        panic!("the command did not end within {DEADLINE:?}: {command:?}");
    };
    let output = output.unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    Ended { code: output.status.code(), out, err }
}

impl Ended {
    /// Asserts that the command succeeded with an empty stderr, and returns its stdout.
    pub(crate) fn done(self) -> String {
        assert_eq!((self.code, self.err.as_str()), (Some(0), ""), "{self:?}");
        self.out
    }

    /// Like `done`, for `members` on an agent that may not be synced, which it says on stderr.
    pub(crate) fn listed(self) -> String {
        let note = "tidings: the agent is not synced yet, so members and keys may be missing\n";
        Ended { err: self.err.replacen(note, "", 1), ..self }.done()
    }

    /// Asserts that the command exited with `code`, an empty stdout, and all `words` on stderr.
    pub(crate) fn failed(self, code: i32, words: &[&str]) {
        assert_eq!((self.code, self.out.as_str()), (Some(code), ""), "{self:?}");
        for word in words {
            assert!(self.err.contains(word), "{word:?} is not in {:?}", self.err);
        }
    }
}
