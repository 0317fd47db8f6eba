//! Tests of messages, over HTTP and as commands.

use serde_json::{Value, json};
use tidings_tokio::{Cluster, MessageKind};
use tokio::runtime::Runtime;

use super::stream::{Frame, Stream};
use super::{Agent, specification};
use crate::support::{DEADLINE, Running, cluster_id, eventually, field, own_address, run};

/// Starts `tidings listen`, and waits until it is connected.
fn listen(agent: &Agent, more: &[&str]) -> Running {
    let before = agent.metric("tidings_event_streams");
    let listener = Running::start(&[&["listen", "--api", &agent.http()], more].concat());
    eventually("listener", || (agent.metric("tidings_event_streams") > before).then_some(()));
    listener
}

fn command(agent: &Agent, words: &[&str]) -> String {
    let (code, out, err) = run(&[words, &["--api", &agent.http()]].concat());
    assert_eq!(code, Some(0), "{err}");
    out
}

fn cluster() -> [Agent; 3] {
    let a = Agent::start("a", &[]);
    let [b, c] = ["b", "c"].map(|name| Agent::joining(name, &a, &[]));
    let agents = [a, b, c];
    for agent in &agents {
        for name in ["a", "b", "c"] {
            agent.waits_for(name, "live");
        }
    }
    agents
}

fn stream(agent: &Agent, query: &str) -> Stream {
    Stream::open_at(agent, &format!("/v1/messages{query}"), "")
}

fn next(stream: &mut Stream) -> Frame {
    let frame = std::iter::from_fn(|| stream.frame()).take(4).find(|frame| frame.event.is_some()).unwrap();
    if frame.event.as_deref() == Some("message") {
        specification::is_a("Message", &frame.data);
    }
    frame
}

#[test]
fn ten_quick_broadcasts_reach_every_listener_once() {
    let [a, b, c] = cluster();
    let mut listeners = [&a, &b, &b, &c].map(|agent| listen(agent, &["--json"]));
    let sent: Vec<_> = (0..10).map(|number| format!("deploy {number}")).collect();
    for text in &sent {
        assert_eq!(a.call("POST", "/v1/broadcast", text.as_bytes()).status, 202);
    }
    let body = |listener: &mut Running| {
        let message: Value = serde_json::from_str(&listener.next_line()).unwrap();
        message["body"].as_str().unwrap().to_owned()
    };
    for listener in &mut listeners {
        let mut received: Vec<_> = (0..10).map(|_| body(listener)).collect();
        received.sort();
        assert_eq!(received, sent);
    }
    command(&c, &["broadcast", "the end"]);
    assert_eq!(listeners.each_mut().map(body), ["the end"; 4]);
}

#[test]
#[ignore = "runs alone"]
fn query_lists_the_answers_and_who_gave_none() {
    let [a, b, c] = cluster();
    let echo = ["--", "sh", "-c", "echo \"$TIDINGS_MESSAGE_KIND $TIDINGS_MESSAGE_FROM $# $(cat)\""];
    let _listeners = [listen(&a, &echo), listen(&b, &echo), listen(&c, &["--", "sh", "-c", "echo no; exit 1"])];
    let out = command(&a, &["query", "$(id)", "--wait", "4s", "--timeout", "3s"]);
    assert_eq!(out, "a: query a 0 $(id)\nb: query a 0 $(id)\n2 of 3 answered; no answer from c");
    let _third = listen(&c, &echo);
    assert!(command(&a, &["query", "x", "--wait", "1h"]).ends_with("3 of 3 answered"));
}

#[test]
fn agent_and_library_exchange_any_bytes() {
    let agent = Agent::start("agent", &[]);
    let runtime = Runtime::new().unwrap();
    let builder = Cluster::builder("lib").allow_plaintext(true).cluster_id(cluster_id()).listen(own_address());
    let library = runtime.block_on(builder.seed(field(&agent.ready, "address")).start()).unwrap();
    let id = eventually("agent", || library.member("agent")).id;
    agent.waits_for("lib", "live");
    let _listener = listen(&agent, &["--kind", "query", "--", "cat"]);
    let answer = runtime.block_on(library.query(b"\xff\0", DEADLINE).unwrap().next()).unwrap();
    assert_eq!(answer.body, b"\xff\0"[..]);

    let mut messages = stream(&agent, "");
    runtime.block_on(library.send(&id, b"\xff\0")).unwrap();
    assert_eq!(next(&mut messages).data["body_base64"], "/wA=");
    library.broadcast("to all").unwrap();
    assert_eq!(next(&mut messages).data["body"], "to all");

    let receive =
        || runtime.block_on(async { tokio::time::timeout(DEADLINE, library.receive()).await }).unwrap().unwrap();
    for (words, kind) in
        [(&["send", "lib", "hi"][..], MessageKind::Direct), (&["broadcast", "hi"], MessageKind::Broadcast)]
    {
        command(&agent, words);
        let message = receive();
        assert_eq!((message.from.name(), message.kind, &*message.body), ("agent", kind, &b"hi"[..]));
    }
    std::thread::scope(|scope| {
        scope.spawn(|| library.answer(&receive(), "here").unwrap());
        let found = agent.call("POST", "/v1/query?wait_s=30", b"who").json;
        assert!(found["answers"].as_array().unwrap().contains(&json!({"from": "lib", "body": "here"})), "{found}");
    });
}

#[test]
fn direct_message_waits_for_one_listener_and_a_stream_resumes() {
    let agent = Agent::start("a", &[]);
    command(&agent, &["broadcast", "missed"]);
    command(&agent, &["send", "a", "waits"]);
    let mut broadcasts = stream(&agent, "?kind=broadcast");
    let waited = next(&mut stream(&agent, ""));
    assert_eq!(waited.data["body"], "waits");
    let mut later = stream(&agent, "");
    command(&agent, &["broadcast", "new"]);
    let mut resumed = stream(&agent, &format!("?after={}", waited.id.unwrap()));
    for stream in [&mut broadcasts, &mut later, &mut resumed] {
        assert_eq!(next(stream).data["body"], "new");
    }
}

/// Sends long direct messages to the agent `a` until it refuses one. Returns how many it has confirmed.
fn fill(sender: &Agent) -> usize {
    let send = |number| sender.call("POST", "/v1/nodes/a/send", format!("{number:<60000}").as_bytes());
    let refused = (0..400).map(send).enumerate().find(|(_, answer)| answer.status != 200);
    let (confirmed, answer) = refused.expect("a full agent refuses");
    answer.is_problem(429, "inbox-full", "");
    confirmed
}

#[test]
fn full_agent_refuses_direct_messages_and_drops_none() {
    let agent = Agent::start("a", &[]);
    let start = stream(&agent, "?kind=query").frame().unwrap().id.unwrap();
    command(&agent, &["broadcast", "pushed out"]);
    let confirmed = fill(&agent);
    // 280 of them reach 16 MiB.
    assert!(confirmed >= 280, "{confirmed}");
    agent.process.logs("refusing direct messages");

    let other = Agent::joining("b", &agent, &[]);
    let mut broadcasts = stream(&agent, "?kind=broadcast");
    other.waits_for("a", "live");
    agent.waits_for("b", "live");
    command(&other, &["broadcast", "still heard"]);
    assert_eq!(next(&mut broadcasts).data["body"], "still heard");

    let mut resumed = stream(&agent, &format!("?kind=direct&after={start}"));
    assert_eq!(next(&mut resumed).data, json!({"missed": 1}));
    for number in 0..confirmed {
        assert_eq!(next(&mut resumed).data["body"].as_str().unwrap().trim_end(), number.to_string());
    }
    command(&other, &["send", "a", "accepted again"]);
    assert_eq!(next(&mut resumed).data["body"], "accepted again");
}

#[test]
fn next_listener_gets_the_direct_messages_that_a_stopped_one_has_not_handled() {
    // The command signals its listener.
    for signal in ["TERM", "KILL"] {
        let agent = Agent::start("a", &[]);
        (1..=5).for_each(|number| _ = command(&agent, &["send", "a", &number.to_string()]));
        let script = format!("cat; echo; kill -{signal} $PPID; sleep 1");
        let mut first = Running::start(&["listen", "--api", &agent.http(), "--", "sh", "-c", &script]);
        let handled = first.wait().1;
        assert_eq!(handled[0], "1");

        command(&agent, &["send", "a", "6"]);
        let mut second = Running::start(&["listen", "--api", &agent.http(), "--", "sh", "-c", "cat; echo"]);
        for number in handled.len() + 1..=6 {
            assert_eq!(second.next_line(), number.to_string(), "after SIG{signal}");
        }
        drop(second);

        command(&agent, &["send", "a", "7"]);
        let mut third = Running::start(&["listen", "--api", &agent.http()]);
        assert!(third.next_line().ends_with("a: 7"), "no message is handled twice");
    }
}

#[test]
fn listen_outlives_a_restart_of_its_agent() {
    let agent = Agent::start("a", &[]);
    let http = agent.http();
    let mut listener = listen(&agent, &[]);
    command(&agent, &["broadcast", "one\ntwo"]);
    assert!(listener.next_line().ends_with("broadcast  a: one\\ntwo"));
    drop(agent);
    let agent = Agent::start("a", &["--http", &http]);
    command(&agent, &["broadcast", "again"]);
    assert!(listener.next_line().ends_with("a: again"));
    listener.logs("the agent has restarted");
}

#[test]
fn query_takes_one_answer_from_each_agent() {
    let agent = Agent::start("a", &[]);
    let mut queries = stream(&agent, "");
    let mut asker = Running::start(&["query", "q", "--wait", "1m", "--api", &agent.http()]);
    let path = format!("/v1/messages/{}/answer", next(&mut queries).data["id"].as_str().unwrap());
    agent.call("POST", "/v1/messages/other-1/answer", b"").is_problem(409, "not-asked", "deadline");
    assert_eq!(agent.call("POST", &path, b"first").status, 202);
    agent.call("POST", &path, b"second").is_problem(409, "already-answered", "once");
    assert_eq!(asker.wait().1, ["a: first", "1 of 1 answered"]);
}

#[test]
#[ignore = "runs alone"]
fn invalid_message_requests_are_refused() {
    let agent = Agent::start("a", &[]);
    agent.call("POST", "/v1/broadcast", &[0; 1_201]).is_problem(413, "message-too-large", "1200");
    agent.call("POST", "/v1/nodes/a/send", &[0; 65_508]).is_problem(413, "message-too-large", "shorten");
    agent.call("POST", "/v1/nodes/nobody/send", b"").is_problem(404, "unknown-node", "nobody");
    agent.call("POST", "/v1/query?wait_s=NaN", b"").is_problem(400, "bad-query", "3600");
    agent.call("GET", "/v1/messages?kind=user", b"").is_problem(400, "bad-query", "direct");
    agent.call("GET", "/v1/messages?after=x", b"").is_problem(400, "bad-event-id", "\"x\"");
    let refused = (0..250).map(|_| agent.call("POST", "/v1/broadcast", b"")).find(|answer| answer.status != 202);
    refused.unwrap().is_problem(429, "too-many-messages", "100 broadcasts");
    let old = Agent::start("old", &["--dialect", "aiocluster"]);
    old.call("POST", "/v1/broadcast", b"").is_problem(409, "other-dialect", "aiocluster");

    let guarded = Agent::start_with("b", &[], &[("TIDINGS_HTTP_TOKEN", "0123456789abcdef")]);
    for path in ["/v1/broadcast", "/v1/query", "/v1/nodes/b/send", "/v1/messages/0-1/answer"] {
        assert_eq!(guarded.call("POST", path, b"").status, 401, "{path}");
    }
    assert_eq!(["/v1/messages", "/v1/prometheus/k"].map(|path| guarded.call("GET", path, b"").status), [401; 2]);
}

#[test]
#[cfg(feature = "data-dir")]
fn unread_direct_messages_outlast_a_clean_stop_and_arrive_once() {
    let (sender, directory) = (Agent::start("sender", &[]), super::data_dir::Directory::new());
    let start = |name: &str| {
        let agent = Agent::joining(name, &sender, &["--data-dir", directory.path()]);
        sender.waits_for_member(name, |it| it["state"] == "live" && it["address"] == field(&agent.ready, "address"));
        agent
    };
    let send =
        |name: &str, body: &[u8]| assert!(sender.call("POST", &format!("/v1/nodes/{name}/send"), body).status < 300);

    let agent = start("one");
    send("one", b"read");
    assert_eq!(next(&mut stream(&agent, "")).data["body"], "read");
    eventually("the end of the stream", || (agent.metric("tidings_event_streams") == 0.0).then_some(()));
    [&b"first"[..], b"\xff", b"third"].into_iter().for_each(|body| send("one", body));
    agent.stop();
    start("one").stop();

    let agent = start("one");
    let mut messages = stream(&agent, "");
    let bodies =
        [(); 3].map(|()| next(&mut messages).data).map(|it| json!([it["from"], it["body"], it["body_base64"]]));
    assert_eq!(
        bodies,
        [json!(["sender", "first", null]), json!(["sender", null, "/w=="]), json!(["sender", "third", null])]
    );
    drop(messages);
    agent.stop();

    // Neither a message that was read nor one for a former name arrives.
    for name in ["one", "two"] {
        let agent = start(name);
        send(name, name.as_bytes());
        assert_eq!(next(&mut stream(&agent, "")).data["body"], name);
        eventually("the end of the stream", || (agent.metric("tidings_event_streams") == 0.0).then_some(()));
        send(name, b"unread");
        agent.stop();
    }
    assert!(std::path::Path::new(directory.path()).join("messages.json.undelivered-1").exists());
}

#[test]
#[cfg(feature = "data-dir")]
fn agent_that_cannot_store_its_unread_messages_fails() {
    let directory = super::data_dir::Directory::new();
    let mut agent = directory.limited_agent(super::data_dir::FULL, &[]);
    let sender = Agent::joining("sender", &agent, &[]);
    sender.waits_for("one", "live");
    command(&sender, &["send", "one", "text"]);

    agent.process.signal(rustix::process::Signal::TERM);
    assert_eq!(agent.process.wait().0.code(), Some(1));
    assert!(agent.process.log().contains("they are lost"));
}
