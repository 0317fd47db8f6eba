//! Tests that numerous or slow clients use bounded resources and do not affect other clients.

use std::io::Read;
use std::net::{TcpListener, TcpStream};
#[cfg(target_os = "linux")]
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

#[cfg(target_os = "linux")]
use rustix::process::Signal;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::stream::Stream;
use super::{Agent, head};
#[cfg(target_os = "linux")]
use crate::support::Running;
use crate::support::eventually;

/// Returns the agent's resident memory in kB.
#[cfg(target_os = "linux")]
fn memory_kb(agent: &Agent) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", agent.process.child().id())).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

/// Lets this process, and the agents that it starts from now on, open thousands of files.
fn allow_many_files() {
    let limit = getrlimit(Resource::Nofile);
    let current = limit.current.map(|current| current.max(4_096));
    setrlimit(Resource::Nofile, Rlimit { current, ..limit }).expect("this test needs `ulimit -Hn` to be 4096 or more");
}

fn open_streams(agent: &Agent) -> f64 {
    agent.metric("tidings_event_streams")
}

#[test]
#[ignore = "runs alone"]
fn thousand_idle_streams_are_cheap_and_all_get_events() {
    allow_many_files();
    let agent = Agent::start("one", &[]);
    #[cfg(target_os = "linux")]
    let before = memory_kb(&agent);
    let mut streams: Vec<Stream> = (0..1_000).map(|_| Stream::open(&agent, "", "")).collect();
    for stream in &mut streams {
        stream.frame().unwrap();
    }
    assert_eq!(open_streams(&agent), 1_000.0);
    agent.set("k", "heard by all");
    for stream in &mut streams {
        assert_eq!(stream.event().unwrap().data["value"], "heard by all");
    }
    #[cfg(target_os = "linux")]
    {
        let grown = memory_kb(&agent).saturating_sub(before);
        assert!(grown < 100_000, "{grown} kB for 1,000 idle streams");
    }
    drop(streams);
    eventually("the end of the streams", || (open_streams(&agent) == 0.0).then_some(()));
}

#[test]
fn stream_past_the_limit_is_refused_until_another_ends() {
    let agent = Agent::start("one", &["--http-max-streams", "2"]);
    let first = Stream::open(&agent, "", "");
    let _second = Stream::open(&agent, "", "");
    let answer = agent.call("GET", "/v1/events", b"");
    answer.is_problem(503, "too-many-streams", "2 event streams");
    assert_eq!(answer.retry_after.as_deref(), Some("5"));
    drop(first);
    eventually("a free place", || {
        let mut stream = agent.send("GET /v1/events HTTP/1.0\r\nhost: localhost\r\n\r\n");
        (head(&mut stream).0 == 200).then_some(())
    });
}

#[test]
#[ignore = "runs alone"]
fn stalled_stream_reader_is_disconnected_without_blocking_others() {
    let agent = Agent::start("one", &["--http-write-timeout", "2s"]);
    let mut reads = Stream::open(&agent, "", "");
    reads.frame().unwrap();
    let request = "GET /v1/events HTTP/1.0\r\nhost: localhost\r\n\r\n";
    let mut stuck: Vec<TcpStream> = (0..20).map(|_| agent.send(request).into_inner()).collect();
    eventually("the streams", || (open_streams(&agent) == 21.0).then_some(()));
    #[cfg(target_os = "linux")]
    let before = memory_kb(&agent);

    // Generate 24 MB of events, which the stuck readers never read.
    let begin = Instant::now();
    let value = "x".repeat(60_000);
    for number in 0..200 {
        agent.set("k", &format!("{number} {value}"));
        assert!(reads.event().unwrap().data["value"].as_str().unwrap().starts_with(&format!("{number} ")));
    }
    #[cfg(target_os = "linux")]
    {
        let grown = memory_kb(&agent).saturating_sub(before);
        // The shared event log holds 16 MiB, and each stream has a buffer.
        assert!(grown < 45_000, "{grown} kB for 20 readers that read nothing");
    }
    eventually("the end of the stuck streams", || (open_streams(&agent) == 1.0).then_some(()));
    assert!(begin.elapsed() >= Duration::from_secs(2));
    for stream in &mut stuck {
        // Drain the buffered data up to the end of the connection.
        let _ = stream.read_to_end(&mut Vec::new());
    }
    agent.set("k", "after");
    assert_eq!(reads.event().unwrap().data["value"], "after");
}

#[test]
#[ignore = "runs alone"]
fn slow_stream_reader_is_told_what_it_missed() {
    let agent = Agent::start("one", &["--http-write-timeout", "10m"]);
    let mut slow = Stream::open(&agent, "", "");
    let before = slow.frame().unwrap().sequence();
    let value = "x".repeat(60_000);
    for number in 0..300 {
        agent.set("k", &format!("{number} {value}"));
    }
    let last = agent.get("/v1/state")["sequence"].as_u64().unwrap();
    let (mut expected, mut missed) = (before + 1, 0);
    while expected <= last {
        let event = slow.event().unwrap();
        if event.event.as_deref() == Some("lagged") {
            missed += event.data["missed"].as_u64().unwrap();
            assert_eq!(event.sequence() + 1, expected + event.data["missed"].as_u64().unwrap());
        } else {
            assert_eq!(event.sequence(), expected, "an event was skipped without `lagged`");
        }
        expected = event.sequence() + 1;
    }
    assert!(missed > 0, "36 MB of events should overflow the log");
}

#[test]
#[ignore = "runs alone"]
fn incomplete_http_request_times_out() {
    let agent = Agent::start("one", &["--http-read-timeout", "1s"]);
    let begin = Instant::now();
    let mut no_head = agent.send("GET /v1/members HTTP/1.1\r\nhost: local");
    let mut no_request = agent.send("");
    let mut no_body = agent.send("PUT /v1/keys/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 5\r\n\r\nab");
    let (status, _) = head(&mut no_body);
    assert_eq!(status, 408);
    for stream in [&mut no_head, &mut no_request] {
        let _ = stream.read_to_end(&mut Vec::new());
    }
    assert!(begin.elapsed() < Duration::from_secs(30), "{:?}", begin.elapsed());
    // An idle keep-alive connection is closed too, but an event stream is not.
    let mut events = Stream::open(&agent, "", "");
    let mut kept = agent.send("GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n");
    assert_eq!(head(&mut kept).0, 200);
    let mut rest = Vec::new();
    kept.read_to_end(&mut rest).unwrap();
    assert_eq!(rest, b"ok");
    events.frame().unwrap();
    agent.set("k", "v");
    assert_eq!(events.event().unwrap().data["value"], "v");
}

#[test]
fn response_may_outlast_the_request_timeout() {
    let agent = Agent::start("one", &["--http-read-timeout", "1s"]);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    agent.call("POST", "/v1/join", address.as_bytes()).is_problem(502, "no-answer", &address);
}

#[test]
#[ignore = "runs alone"]
fn overloaded_api_refuses_callers_but_answers_health_checks() {
    // One client may use half of the connections, and all requests here come from one address.
    let agent = Agent::start("one", &["--http-max-connections", "4"]);
    let request = |path: &str| format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n");
    let mut held: Vec<_> = (0..2).map(|_| agent.send(&request("/healthz"))).collect();
    for stream in &mut held {
        assert_eq!(head(stream).0, 200);
    }
    // Overfill the waiting room, so that its oldest connections are closed.
    let _silent: Vec<_> = (0..100).map(|_| agent.send("")).collect();
    for (path, status) in [("/healthz", 200), ("/readyz", 200), ("/v1/members", 503)] {
        let mut stream = agent.send(&request(path));
        let (got, head) = head(&mut stream);
        assert_eq!((got, head.contains("connection: close")), (status, true), "{path}: {head}");
        let mut body = String::new();
        stream.read_to_string(&mut body).unwrap();
        assert!(status == 200 || body.contains("too-many-connections") && head.contains("retry-after: 5"), "{body}");
    }
    drop(held);
    eventually("a free place", || {
        let mut stream = agent.send(&request("/v1/members"));
        (head(&mut stream).0 == 200).then_some(())
    });
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "runs alone"]
fn concurrent_reads_of_large_state_use_little_memory() {
    let agent = Agent::start("one", &[]);
    let value = "x".repeat(60_000);
    for number in 0..100 {
        agent.set(&format!("k{number}"), &value);
    }
    let before = memory_kb(&agent);
    let request = "GET /v1/state HTTP/1.0\r\nhost: localhost\r\n\r\n";
    let mut callers: Vec<_> = (0..16).map(|_| agent.send(request)).collect();
    let answers: Vec<u16> = callers.iter_mut().map(|caller| head(caller).0).collect();
    let grown = memory_kb(&agent).saturating_sub(before);
    assert!(grown < 20_000, "{grown} kB for 16 callers of 6 MB each");
    assert_eq!(answers.iter().filter(|status| **status == 200).count(), 4, "{answers:?}");
    assert!(answers.iter().all(|status| [200, 503].contains(status)), "{answers:?}");
    let served = callers.into_iter().zip(answers).filter(|(_, status)| *status == 200);
    // Read all responses concurrently and parse them afterwards, because a slow reader is disconnected.
    let readers: Vec<_> = served
        .map(|(mut caller, _)| {
            std::thread::spawn(move || {
                let mut text = String::new();
                caller.read_to_string(&mut text).unwrap();
                text
            })
        })
        .collect();
    let texts: Vec<String> = readers.into_iter().map(|reader| reader.join().unwrap()).collect();
    for text in texts {
        let state: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(state["members"][0]["keys"].as_object().unwrap().len(), 100);
    }
    let mut after = agent.send(request);
    assert_eq!(head(&mut after).0, 200, "the slots should be free again");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "runs alone"]
fn stalled_readers_of_any_route_take_bounded_memory() {
    let agent = Agent::start("one", &[]);
    let keys = Vec::from_iter((0..100).map(|number| format!("k{number}")));
    for key in &keys {
        agent.set(key, &"x".repeat(60_000));
    }
    agent.set("target", "127.0.0.1:80");
    let show = format!("show={}", keys.join("&show="));
    let paths =
        ["/v1/keys", "/v1/nodes/one/keys", &format!("/v1/members?{show}"), &format!("/v1/prometheus/target?{show}")];

    let before = memory_kb(&agent);
    let request = |path: &&str| agent.send(&format!("GET {path} HTTP/1.0\r\nhost: localhost\r\n\r\n"));
    let mut callers = Vec::from_iter(paths.iter().cycle().take(60).map(request));
    let statuses = Vec::from_iter(callers.iter_mut().map(|caller| head(caller).0));
    assert!(statuses.iter().all(|status| [200, 503].contains(status)), "{statuses:?}");
    let grown = memory_kb(&agent).saturating_sub(before);
    assert!(grown < 32_000, "{grown} kB for 60 readers that read nothing");

    // They keep nobody from a small answer, and free their slots when they hang up.
    assert_eq!(agent.call("GET", "/v1/members", b"").status, 200);
    drop(callers);
    for path in paths {
        assert!(agent.get(path).to_string().len() > 6_000_000, "{path}");
    }
}

/// Returns a launcher that limits the agent to `count` open files. It uses one worker thread, so that connections
/// waiting to be closed stay open as long as possible.
#[cfg(target_os = "linux")]
fn with_files(count: u32) -> impl FnOnce(&[&str]) -> Running {
    move |args| {
        let script = format!("ulimit -n {count} && exec \"$0\" \"$@\"");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_tidings")]).args(args).env("TOKIO_WORKER_THREADS", "1");
        shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Running::spawn(shell)
    }
}

/// With a low limit on open files, idle HTTP connections must not use up the descriptors for gossip.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "runs alone"]
fn idle_http_clients_leave_file_descriptors_for_gossip() {
    let mut agent = Agent::start_by("one", &[], with_files(136));
    // Fill the listen backlog while the agent is stopped, so that it accepts all connections in one burst.
    agent.process.signal(Signal::STOP);
    let idle: Vec<_> = (0..128).filter_map(|_| TcpStream::connect(agent.http()).ok()).collect();
    agent.process.signal(Signal::CONT);
    let peer = Agent::joining("two", &agent, &[]);
    peer.waits_for("one", "live");
    let rounds = || peer.waits_for_member("one", |_| true)["heartbeat"].as_u64().unwrap();
    let before = rounds();
    eventually("ten more rounds", || (rounds() >= before + 10).then_some(()));
    assert_eq!(agent.call("GET", "/healthz", b"").status, 200);
    drop(idle);
    eventually("free connection slot", || (agent.call("GET", "/v1/stats", b"").status == 200).then_some(()));
    assert_eq!(agent.metric("tidings_accept_errors_total"), 0.0);
    let log = agent.process.log();
    assert!(log.contains("limit of 136 open files") && !log.contains("cannot accept"), "{log}");
}

/// Four hosts hold as many gossip connections as they can, and an honest node still joins.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "runs alone"]
fn few_hosts_cannot_exhaust_the_gossip_slots() {
    use std::net::SocketAddr;
    use tokio::net::TcpSocket;

    let limits = ["--limits-max-accepted-exchanges", "40", "--limits-max-accepted-exchanges-per-ip", "10"];
    let for_ever = ["--packet-timeout", "10m", "--exchange-timeout", "10m"];
    let agent = Agent::start("one", &[&limits[..], &for_ever].concat());
    let gossip: SocketAddr = crate::support::field(&agent.ready, "address").parse().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let held: Vec<_> = runtime.block_on(async {
        let mut held = Vec::new();
        for number in 0..48_u8 {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(SocketAddr::from(([127, 0, 0, 2 + number % 4], 0))).unwrap();
            held.push(socket.connect(gossip).await.unwrap());
        }
        held
    });
    eventually("the refusal of some", || (agent.metric("tidings_connections_refused_total") >= 18.0).then_some(()));
    assert_eq!(agent.metric("tidings_exchanges_open"), 30.0);
    let two = Agent::joining("two", &agent, &[]);
    two.waits_for("one", "live");
    agent.waits_for("two", "live");
    drop(held);
}

/// Observes the agent for `rounds` rounds, and until `is_enough`. Returns its dialled exchanges per round, and the
/// fraction that completed.
#[cfg(target_os = "linux")]
fn exchanges_over(agent: &Agent, rounds: u64, is_enough: impl Fn() -> bool) -> (f64, f64) {
    let count = || {
        let stats = agent.get("/v1/stats");
        let outcomes = stats["driver"]["dialled_outcomes"].as_object().unwrap();
        let all: u64 = outcomes.values().map(|count| count.as_u64().unwrap()).sum();
        [stats["core"]["rounds"].as_u64().unwrap(), all, outcomes["completed"].as_u64().unwrap()]
    };
    let before = count();
    let after =
        eventually("some rounds", || Some(count()).filter(|after| after[0] >= before[0] + rounds && is_enough()));
    #[expect(clippy::cast_precision_loss, reason = "small numbers")]
    let [rounds, all, completed] = [0, 1, 2].map(|at| (after[at] - before[at]) as f64);
    (all / rounds, completed / all)
}

/// One node gossips at 1,000 rounds per second while four addresses hold as many idle connections as they can. An
/// honest member must still complete exchanges at half its previous rate or better.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "runs alone"]
fn honest_exchanges_keep_pace_during_a_connection_flood() {
    use std::net::SocketAddr;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpSocket;

    const ROUNDS: u64 = 30;
    allow_many_files();
    let one = Agent::start("one", &[]);
    let honest = Agent::joining("honest", &one, &[]);
    honest.waits_for("one", "live");
    let (pace, completed) = exchanges_over(&honest, ROUNDS, || true);
    assert!(pace > 0.5 && completed > 0.5, "{pace} a round, {completed} of them completed");

    let gossip: SocketAddr = crate::support::field(&one.ready, "address").parse().unwrap();
    let (end, ended) = tokio::sync::oneshot::channel::<()>();
    let siege = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        for number in 0..520_u16 {
            let from = SocketAddr::from(([127, 0, 0, 2 + u8::try_from(number % 4).unwrap()], 0));
            runtime.spawn(async move {
                loop {
                    let socket = TcpSocket::new_v4().unwrap();
                    socket.bind(from).unwrap();
                    if let Ok(mut held) = socket.connect(gossip).await {
                        // Stay silent until the agent closes the connection.
                        let _ = held.read(&mut [0; 64]).await;
                    }
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
            });
        }
        let _ = runtime.block_on(ended);
    });
    let accepted = || one.get("/v1/stats")["driver"]["accepted"].as_u64().unwrap();
    let before = accepted();
    eventually("a siege", || (accepted() > before + 1_000).then_some(()));
    let flood = Agent::joining("flood", &one, &["--gossip-interval", "1ms"]);
    honest.waits_for("flood", "live");
    let before = accepted();
    // The idle connections time out in waves, and the flooding agent paces itself when its timers run late. So some
    // rounds see few new connections.
    let (besieged_pace, besieged) = exchanges_over(&honest, ROUNDS, || accepted() - before > 10 * ROUNDS);
    drop((end, flood));
    siege.join().unwrap();
    assert!(
        besieged_pace * besieged >= pace * completed / 2.0,
        "{pace} a round, {completed} of them completed; then {besieged_pace}, {besieged}"
    );
}
