//! A pipe gets values exactly, and a terminal gets no control character.

use std::fs::File;
use std::io::Read;

use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
use serde_json::{Value, json};

use super::fake::{Fake, Then, answer, events};
use crate::agent::Agent;
use crate::support::tidings::with_input;
use crate::support::{command, eventually};

/// Returns what a command writes to a terminal without a size, with `COLUMNS` set to `columns`.
fn on_terminal(api: &str, words: &[&str], columns: &str) -> String {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let screen = openpt(flags).unwrap();
    unlockpt(&screen).unwrap();
    let terminal = ioctl_tiocgptpeer(&screen, flags).unwrap();

    let mut command = command(&[words, &["--api", api]].concat(), &[("COLUMNS", columns)]);
    // Without `PATH`, there is no `tput` that would guess a size.
    command.env("PATH", "").stdout(terminal.try_clone().unwrap()).stderr(terminal);
    let mut child = command.spawn().unwrap();
    drop(command);

    let mut shown = Vec::new();
    // A terminal ends with an error.
    let _ = File::from(screen).read_to_end(&mut shown);
    child.wait().unwrap();
    String::from_utf8(shown).unwrap().replace("\r\n", "\n")
}

fn in_pipe(agent: &Agent, words: &[&str], columns: &str, input: &str) -> String {
    with_input(command(&[words, &["--api", &agent.api()]].concat(), &[("COLUMNS", columns)]), input.as_bytes()).done()
}

#[track_caller]
fn assert_harmless(shown: &str) {
    assert!(!shown.contains(|c: char| c.is_control() && c != '\n'), "{shown:?}");
}

fn random_value(random: &mut fastrand::Rng) -> String {
    const PARTS: [&str; 12] = ["\\", "\"", "'", "\n", "\r\n", " ", "\u{1b}[2J", "\u{feff}", "\u{202e}", "名", "-", "a"];
    let mut value = String::new();
    for _ in 0..random.usize(1..12) {
        match random.u8(..4) {
            0 => value.push(random.char('\0'..='\u{a0}')),
            1 => value.push(random.char(..)),
            _ => value.push_str(PARTS[random.usize(..PARTS.len())]),
        }
    }
    value
}

#[test]
fn any_value_is_exact_in_a_pipe_and_harmless_on_a_terminal() {
    let one = Agent::start("one", &["--shared"]);
    eventually("the shared keys", || (one.run(&["shared", "list"]).code == Some(0)).then_some(()));
    let mut random = fastrand::Rng::with_seed(1);
    let known = ["", "\\", "\n", "\"\"", "\u{7f}\u{9b}2J\0"].map(String::from);
    let values = Vec::from_iter(known.into_iter().chain((0..40).map(|_| random_value(&mut random))));

    for value in &values {
        for scope in [&[][..], &["shared"]] {
            let columns = ["", "1", "80"][random.usize(..3)];
            let [set, get, get_json] =
                [&["set", "k", "-"][..], &["get", "k"], &["get", "k", "--json"]].map(|words| [scope, words].concat());
            in_pipe(&one, &set, columns, value);
            assert_eq!(in_pipe(&one, &get, columns, ""), format!("{value}\n"), "{scope:?}, COLUMNS={columns}");

            let [text, json] = [get, get_json].map(|words| on_terminal(&one.api(), &words, columns));
            assert_harmless(&text);
            assert_harmless(&json);
            assert_eq!(text.lines().count(), 1, "{text:?}");
            assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["value"], **value);
        }
    }
}

#[test]
fn no_text_of_a_server_controls_the_terminal() {
    let text = "\u{1b}[2J\u{9b}\u{7}\r";
    let document = |body: Value| answer("200 OK", "application/json", &body.to_string());
    let refusal = json!({"status": 400, "code": text, "detail": text}).to_string();
    let asked = [json!({"name": text, "api": text, "problem": text})];
    let views = json!({"announced": 1, "asked": asked, "sides": [], "differences": [], "left_out": 0});
    let event = json!({"name": text, "key": text, "value": text, "stamp": 1, "at_ms": 0});
    // The second event is invalid, and ends the command.
    let stream = events(&format!("event: shared-set\ndata: {event}\n\ndata: 1\n\n"));

    for (words, answer) in [
        (&["leave"][..], answer("400 Bad Request", "application/problem+json", &refusal)),
        (&["views"], document(views)),
        (&["reload"], document(json!({"applied": [text], "needs_restart": [text], "warnings": [text]}))),
        (&["watch", "--json"], stream.clone()),
        (&["shared", "watch", "--json"], stream),
    ] {
        let shown = on_terminal(&Fake::start(vec![(answer, Then::Close)]).url(), words, "");
        assert_harmless(&shown);
        assert!(shown.contains("[2J"), "{words:?}: {shown}");
    }
}

#[test]
fn tables_are_cut_only_on_a_terminal() {
    let (name, long) = ("a-member-with-a-name-as-long-as-that-of-a-pod", "v".repeat(200));
    let one = Agent::start("one", &["--set", &format!("long={long}")]);
    let killed = Agent::joining(name, &one, &[]);
    one.waits_for(name, "live");
    drop(killed);
    one.waits_for(name, "dead");

    for (command, columns) in [("members", 80), ("members", 100), ("keys", 60)] {
        let shown = on_terminal(&one.api(), &[command], &columns.to_string());
        assert!(shown.contains("MEMBER") && shown.lines().all(|line| line.chars().count() <= columns), "{shown}");
    }
    assert!(in_pipe(&one, &["keys"], "60", "").contains(&long));

    let status = on_terminal(&one.api(), &["status"], "40");
    assert!(status.contains(&format!(" --everywhere {name}\n")), "a command is never wrapped: {status}");
}
