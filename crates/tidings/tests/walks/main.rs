//! One walk through each of the agent's main jobs, with real processes. The target `program` has the details.
//!
//! A walk asserts only that something happens, however long a busy machine takes.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod openapi;
#[path = "../support/mod.rs"]
#[expect(dead_code, reason = "the target `program` uses the rest")]
mod support;

use std::net::TcpListener;

use support::agent::Agent;
use support::{Running, eventually, field, own_address};

/// Starts an agent with the default timing.
fn start(name: &str, flags: &[&str]) -> Agent {
    Agent::start(name, &[&["--gossip-interval", "1s"], flags].concat())
}

fn join(name: &str, seed: &Agent, flags: &[&str]) -> Agent {
    start(name, &[&["--seed", field(&seed.ready, "address")], flags].concat())
}

/// Repeats a command until it prints `words`.
#[track_caller]
fn prints(agent: &Agent, command: &[&str], words: &str) {
    eventually(&format!("{words:?} from {command:?}"), || agent.run(command).out.find(words));
}

#[test]
fn member_joins_dies_returns_and_leaves() {
    let one = start("one", &[]);
    let two = join("two", &one, &[]);
    prints(&one, &["members"], "2 live");

    drop(two);
    one.waits_for("two", "dead");
    assert_eq!(one.metric(r#"tidings_members{state="dead"}"#), 1.0);

    let mut two = join("two", &one, &[]);
    one.waits_for("two", "live");
    two.waits_for("one", "live");

    two.run(&["leave"]).done();
    one.waits_for("two", "left");
    two.process.wait();
}

#[test]
fn key_is_set_watched_and_deleted() {
    let one = start("one", &[]);
    let two = join("two", &one, &[]);
    let mut watch = Running::start(&["watch", "--since", "1h", "--api", &one.api()]);

    two.run(&["set", "colour", "green"]).done();
    watch.line("change", |line| line.contains("colour = green"));
    assert_eq!(one.run(&["get", "two", "colour"]).out, "green\n");

    two.run(&["delete", "colour"]).done();
    watch.line("deletion", |line| line.contains("key-deleted"));
    assert_eq!(one.call("GET", "/v1/nodes/two/keys/colour", b"").status, 404);
}

#[test]
fn checked_service_is_followed_until_it_fails() {
    let address = own_address();
    let turn = tidings_harness::exclude_spawns();
    let service = TcpListener::bind(&address).unwrap();
    drop(turn);
    let proxy = start("proxy", &[]);
    let check = format!("{{ service.orders = {{ value = '{address}', tcp = '{address}' }} }}");
    let _backend = join("backend", &proxy, &["--checks", &check]);

    let script = "echo \"[$(cut -f 3)]\"";
    let mut follow = Running::start(&["follow", "service.orders", "--api", &proxy.api(), "--", "sh", "-c", script]);
    follow.line("list with the service", |line| line == format!("[{address}]"));
    prints(&proxy, &["services", "orders"], "1 of 1 serving");

    drop(service);
    follow.line("empty list", |line| line == "[]");
    prints(&proxy, &["services", "orders"], "connection refused");
}

#[cfg(feature = "dns")]
#[test]
fn dns_lists_a_service_until_it_is_drained() {
    use hickory_proto::op::{Message, Query, ResponseCode};
    use hickory_proto::rr::RecordType;

    let dns = own_address();
    let proxy = start("proxy", &["--dns", &dns]);
    let backend = join("backend", &proxy, &["--set", "service.orders=192.0.2.1:80"]);

    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(support::DEADLINE)).unwrap();
    let ask = || {
        let query = Query::query("orders.service.tidings".parse().unwrap(), RecordType::A);
        socket.send_to(&Message::query().add_query(query).to_vec().unwrap(), &dns).unwrap();
        let mut response = [0; 512];
        let length = socket.recv(&mut response).unwrap();
        Message::from_vec(&response[..length]).unwrap()
    };
    assert_eq!(eventually("address", || ask().answers.pop()).data.to_string(), "192.0.2.1");

    backend.set("mode", "maintenance");
    eventually("NXDOMAIN", || (ask().response_code == ResponseCode::NXDomain).then_some(()));
}

#[test]
fn message_reaches_a_listener() {
    let one = start("one", &[]);
    let two = join("two", &one, &[]);
    let mut listen = Running::start(&["listen", "--api", &two.api()]);

    eventually("acknowledgement", || one.run(&["send", "two", "hello"]).code.filter(|code| *code == 0));
    assert!(listen.next_line().ends_with("one: hello"));
}

#[test]
fn shared_key_outlives_its_writer() {
    let one = start("one", &["--shared"]);
    let writer = join("writer", &one, &["--shared"]);
    prints(&writer, &["shared", "set", "flags/cart", "on", "--copies", "1"], "set flags/cart");

    drop(writer);
    prints(&one, &["shared", "get", "flags/cart"], "on");
}

#[cfg(feature = "data-dir")]
#[test]
fn stored_key_survives_a_kill() {
    let directory = tempfile::tempdir().unwrap();
    let start = || Agent::start_with("one", &[], &[("STATE_DIRECTORY", directory.path().to_str().unwrap())]);
    start().set("mode", "maintenance");

    assert_eq!(start().get("/v1/keys/mode")["value"], "maintenance");
}

#[cfg(feature = "key")]
#[test]
fn key_guards_the_gossip_and_a_token_the_api() {
    const TOKEN: &str = "correct-horse-battery";
    let directory = tempfile::tempdir().unwrap();
    let [key, token] = ["key", "token"].map(|name| directory.path().join(name).display().to_string());
    assert_eq!(support::run(&["keygen", &key]).0, Some(0));
    support::write_secret(&token, TOKEN);

    let mut one = start("one", &["--key-file", &key, "--http-token-file", &token]);
    one.run(&["members"]).failed(1, &["missing-token"]);
    one.token = Some(TOKEN.to_owned());

    let _others = [join("two", &one, &["--key-file", &key]), join("stranger", &one, &[])];
    one.waits_for("two", "live");
    eventually("refusal", || one.get("/v1/stats")["driver"]["key_refused"].as_u64().filter(|count| *count > 0));
}

#[test]
fn reload_applies_an_edited_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let agent = start("one", &["--config", file.path().to_str().unwrap()]);

    std::fs::write(&file, "key_values.role = 'web'").unwrap();
    agent.run(&["reload", "--settings"]).done();
    assert_eq!(agent.get("/v1/keys/role")["value"], "web");
}

#[test]
fn demo_lists_a_server_and_drops_it_after_a_kill() {
    let mut demo = Running::start(&["demo", "--plain"]);
    for event in ["event=listed", "event=kill", "event=unlisted", "event=listed"] {
        demo.line(event, |line| line.contains(event));
    }
}
