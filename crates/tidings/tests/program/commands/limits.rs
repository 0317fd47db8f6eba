//! Whatever a command reads has a limit, which its refusal names.

use std::fs::File;

use serde_json::json;

use super::fake::{Fake, Then, answer, events};
use crate::agent::Agent;
use crate::support::own_address;
use crate::support::tidings::{command, tidings};

#[test]
fn endless_answer_is_refused() {
    for head in ["200 OK\r\ncontent-type: application/json", "503 No\r\ncontent-type: application/problem+json"] {
        let fake = Fake::start(vec![(format!("HTTP/1.1 {head}\r\n\r\n"), Then::Flood)]);
        tidings(&["keys", "--api", &fake.url()]).failed(4, &["limit of 256 MiB", &fake.url()]);
    }
}

#[test]
fn endless_event_is_refused() {
    let fake = Fake::start(vec![(events("data: "), Then::Flood)]);
    tidings(&["watch", "--api", &fake.url()]).failed(4, &["limit of 4 MiB for one event"]);
}

#[test]
fn endless_history_is_refused() {
    for (pages, text_bytes, limit) in [(201, 0, "limit of 200 pages"), (65, 1 << 20, "limit of 64 MiB")] {
        let text = json!("x".repeat(text_bytes)).to_string();
        let page = |number| {
            let page = format!(r#"{{"incidents": [{{"text": {text}}}], "next_before_ms": {}}}"#, 1_000 - number);
            (answer("200 OK", "application/json", &page), Then::Close)
        };
        let fake = Fake::start((0..pages).map(page).collect());
        tidings(&["history", "--api", &fake.url()]).failed(4, &[limit]);
    }
}

#[test]
fn endless_input_is_refused_and_not_cut() {
    let one = Agent::start("one", &["--shared"]);
    for words in [&["set", "k"][..], &["shared", "set", "k"], &["send", "one"], &["broadcast"], &["query"]] {
        let mut command = command(&[words, &["-", "--api", &one.api()]].concat());
        let output = command.stdin(File::open("/dev/zero").unwrap()).output().unwrap();
        assert!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains("too-large"),
            "{output:?}"
        );
    }
    tidings(&["keys", "--token-file", "/dev/zero", "--api", &own_address()]).failed(2, &["limit of 16 MiB"]);
}
