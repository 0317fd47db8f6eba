//! Tests of a node's log. Each test runs on one thread, so that it captures only its own lines.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures_lite::{future, io};
use tidings_conformance::certificates::{Authority, Files};
use tidings_conformance::{real_node, wait};
use tidings_sim::runtime::{self, Runtime, Sim, Simulated};
use tidings_tokio::{Builder, ExchangeOutcome, Tokio};
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::FmtSpan;

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    fn lines(&self) -> Vec<String> {
        let bytes = self.0.lock().expect("no writer panics").clone();
        String::from_utf8(bytes).expect("a log is text").lines().map(str::to_owned).collect()
    }
}

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().expect("no writer panics").write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for Log {
    type Writer = Log;

    fn make_writer(&self) -> Log {
        self.clone()
    }
}

/// Captures everything that this thread logs until the guard is dropped.
fn collect() -> (Log, DefaultGuard) {
    collect_from(tracing::Level::DEBUG)
}

fn collect_from(level: tracing::Level) -> (Log, DefaultGuard) {
    let log = Log::default();
    let subscriber = tracing_subscriber::fmt()
        .with_writer(log.clone())
        .with_ansi(false)
        .with_max_level(level)
        .with_span_events(FmtSpan::NONE)
        .finish();
    (log, tracing::subscriber::set_default(subscriber))
}

/// Returns the warning that mentions `peer`, and asserts that there is exactly one.
#[track_caller]
fn warning_about(lines: &[String], peer: impl ToString) -> String {
    let peer = peer.to_string();
    let found: Vec<_> = lines.iter().filter(|line| line.contains("WARN") && line.contains(&peer)).collect();
    assert_eq!(found.len(), 1, "{lines:#?}");
    found[0].clone()
}

#[tokio::test(flavor = "current_thread")]
async fn each_rejection_is_logged_once_with_peer_and_reason() {
    let (log, _guard) = collect();
    let node = real_node::<Tokio>("noted").start().await.unwrap();
    let mut peers = Vec::new();
    for (bytes, reason) in
        [(&[0xff; 8][..], "over the limit"), (&[0, 0, 0, 0], "0 bytes"), (&[0, 0, 0, 1, 0xff], "not a packet")]
    {
        let address = node.local_addr();
        let bytes = bytes.to_vec();
        let peer = tokio::task::spawn_blocking(move || {
            let mut stream = TcpStream::connect(address).unwrap();
            // macOS may no longer tell the address after a reset.
            let peer = stream.local_addr().unwrap();
            stream.write_all(&bytes).unwrap();
            let _ = stream.read(&mut [0]);
            peer
        });
        peers.push((peer.await.unwrap(), reason));
    }
    node.shutdown().await;

    let lines = log.lines();
    for (peer, reason) in peers {
        let line = warning_about(&lines, peer);
        for word in ["packet rejected", reason, "exchange{direction=\"inbound\"", "node{id=noted-"] {
            assert!(line.contains(word), "{word:?} is not in: {line}");
        }
    }
}

#[test]
fn warnings_name_their_node_at_the_level_warn() {
    let (log, _guard) = collect_from(tracing::Level::WARN);
    let network = tidings_tokio::network::MemoryNetwork::new();
    let builder = runtime::Cluster::builder("noted").network(network.host("a")).seed("10.0.0.9:7000");

    let mut sim = Sim::new(1);
    let _node = sim.block_on(Duration::from_secs(1), builder.start()).unwrap();
    sim.run_for(Duration::from_secs(60));

    let lines = log.lines();
    assert!(!lines.is_empty() && lines.iter().all(|line| line.contains("node{id=noted-")), "{lines:#?}");
}

/// Lets `stranger` keep dialling a node that requires certificates. Asserts that the node counts each refusal once, and
/// logs one warning with `reason` for all of them.
async fn refused(authority: &Authority, stranger: Builder, reason: &str) {
    let (log, _guard) = collect();
    let files = Files::new(&authority.certify(&["noted.example", "127.0.0.1"]), &[authority]);
    let builder = real_node::<Tokio>("noted").tls_name("noted.example").tls(files.tls());
    let node = builder.gossip_interval(Duration::from_secs(3_600)).start().await.expect("a node starts");
    let stranger = stranger.seed(node.local_addr().to_string()).start().await.expect("a node starts");

    let refusals = || node.stats().driver.tls_refused + node.stats().driver.packets_rejected;
    until("three refusals", &log, || refusals() >= 3).await;
    stranger.shutdown().await;
    node.shutdown().await;

    // Repeats are logged at the debug level.
    let lines: Vec<_> = log.lines().into_iter().filter(|line| line.contains("node{id=noted-")).collect();
    assert_eq!(lines.iter().filter(|line| line.contains(reason)).count() as u64, refusals(), "{lines:#?}");

    let line = warning_about(&lines, "peer=127.0.0.1:");
    for word in ["exchange{direction=\"inbound\" peer=127.0.0.1:", "TLS refused peer=", reason] {
        assert!(line.contains(word), "{word:?} is not in: {line}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn plaintext_peer_at_tls_node_is_logged_once() {
    refused(&Authority::new("authority"), real_node::<Tokio>("stranger"), "the peer speaks no TLS").await;
}

#[tokio::test(flavor = "current_thread")]
async fn missing_client_certificate_is_logged_once() {
    let authority = Authority::new("authority");
    let files = Files::new(&authority.certify(&["stranger.example"]), &[&authority]);
    let stranger = real_node::<Tokio>("stranger").tls_name("stranger.example").tls(files.tls().server_auth_only());
    refused(&authority, stranger, "the peer presented no certificate").await;
}

#[tokio::test(flavor = "current_thread")]
async fn unknown_certificate_authority_is_logged_once() {
    let (authority, other) = (Authority::new("authority"), Authority::new("other"));
    let files = Files::new(&other.certify(&["stranger.example"]), &[&authority]);
    let stranger = real_node::<Tokio>("stranger").tls_name("stranger.example").tls(files.tls());
    refused(&authority, stranger, "the peer's certificate is refused: unknown CA").await;
}

#[tokio::test(flavor = "current_thread")]
async fn peer_rejecting_our_certificate_is_logged_once() {
    let (authority, other) = (Authority::new("authority"), Authority::new("other"));
    let files = Files::new(&authority.certify(&["stranger.example"]), &[&other]);
    let stranger = real_node::<Tokio>("stranger").tls_name("stranger.example").tls(files.tls());
    refused(&authority, stranger, "this node's certificate is refused: unknown CA").await;
}

async fn until(what: &str, log: &Log, holds: impl Fn() -> bool) {
    let begin = Instant::now();
    while !holds() {
        assert!(begin.elapsed() < Duration::from_secs(60), "not within a minute: {what}: {:#?}", log.lines());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// One peer with a valid certificate claims another member's name. Another uses a name that its certificate lacks.
#[tokio::test(flavor = "current_thread")]
async fn refused_node_name_is_logged_with_a_remedy() {
    let (log, _guard) = collect();
    let authority = Authority::new("authority");
    let files: Vec<Files> = ["noted", "n1", "evil", "strict"]
        .map(|name| Files::new(&authority.certify(&[&format!("{name}.example"), "127.0.0.1"]), &[&authority]))
        .into();
    let member = |name: &str, files: &Files, tls_name: &str| {
        real_node::<Tokio>(name).tls_name(tls_name).tls(files.tls()).gossip_interval(Duration::from_millis(50))
    };
    let noted = member("noted", &files[0], "noted.example").start().await.expect("a node starts");
    let seed = noted.local_addr().to_string();
    let n1 = member("n1", &files[1], "n1.example").seed(&seed).start().await.expect("a node starts");
    until("n1 is live", &log, || noted.live_nodes().contains(&n1.id())).await;
    let evil = member("n1", &files[2], "evil.example").seed(&seed).start().await.expect("a node starts");
    until("the name is refused", &log, || noted.stats().events.names_refused > 0).await;
    evil.shutdown().await;
    let strict = member("strict.example", &files[3], "strict.example").strict_node_names(true);
    let strict = strict.start().await.expect("a node starts");
    let seed = strict.local_addr().to_string();
    let misnamed = member("misnamed", &files[1], "n1.example").seed(&seed).start().await.expect("a node starts");
    until("the misnamed node is rejected", &log, || strict.stats().core.rejected.wrong_name > 0).await;
    for node in [&noted, &n1, &strict, &misnamed] {
        node.shutdown().await;
    }

    let lines = log.lines();
    let has = |words: &[&str]| {
        let found = lines.iter().any(|line| words.iter().all(|word| line.contains(word)));
        assert!(found, "{words:?} are not in one line of {lines:#?}");
    };
    let way_out = "rename the node, or forget the previous owner of the name";
    has(&["WARN", "node{id=noted-", "packet rejected", "\"evil.example\"", "\"n1.example\"", way_out]);
    has(&["WARN", "node{id=noted-", "refused: n1 at 127.0.0.1:", "has another certificate", "forget the owner"]);
    has(&["WARN", "node{id=strict.example-", "strict_node_names requires", "rename the node"]);
}

/// Relays each new connection to the current value of `to`.
async fn relay(listener: <Simulated as Runtime>::Listener, to: Arc<Mutex<SocketAddr>>) {
    while let Ok((near, _)) = Simulated::accept(&listener).await {
        let to = *to.lock().expect("the lock is not poisoned");
        Simulated::spawn(async move {
            let Ok(far) = Simulated::connect(to).await else { return };
            let ((near_in, near_out), (far_in, far_out)) = (io::split(near), io::split(far));
            // Either side may end the connection, in any way.
            let _ = future::or(io::copy(near_in, far_out), io::copy(far_in, near_out)).await;
        });
    }
}

#[test]
fn wrong_peer_is_logged_again_after_a_correct_answer() {
    let (log, _guard) = collect();
    let address = SocketAddr::from(([127, 0, 0, 1], 7000));

    Sim::new(1).block_on(Duration::from_secs(600), async move {
        // A kept connection would still lead to the relay's former target.
        let member = |name: &str| runtime::Cluster::builder(name).reuse_connections(false);
        let noted = member("noted").start().await.expect("a node starts");
        let other = member("other").seed(noted.local_addr()).start().await.expect("a node starts");
        let to = Arc::new(Mutex::new(other.local_addr()));
        Simulated::spawn(relay(Simulated::bind(address).await.expect("a free port"), Arc::clone(&to)));
        let n1 =
            member("n1").advertise(address.to_string()).seed(noted.local_addr()).start().await.expect("a node starts");

        for (answers, outcome) in [
            (&other, ExchangeOutcome::Rejected),
            (&n1, ExchangeOutcome::Completed),
            (&other, ExchangeOutcome::Rejected),
        ] {
            *to.lock().expect("the lock is not poisoned") = answers.local_addr();
            let before = noted.recent_exchanges().last().map_or(0, |exchange| exchange.sequence);
            wait::until::<Simulated>("an exchange through the relay", || {
                // News makes the node dial all members.
                noted.set("round", noted.stats().core.rounds).expect("a short key");
                noted.recent_exchanges().iter().any(|exchange| {
                    let is_there = exchange.address.to_string() == address.to_string();
                    exchange.sequence > before && is_there && exchange.outcome == outcome
                })
            })
            .await;
        }
    });

    let lines = log.lines();
    let is_warning = |line: &&String| {
        line.contains("WARN")
            && line.contains("node{id=noted-")
            && line.contains(&format!("packet rejected peer={address}"))
    };
    assert_eq!(lines.iter().filter(is_warning).count(), 2, "{lines:#?}");
}

/// New nodes take a long and very lossy link for a full one, until their 180th round.
#[test]
fn throttling_is_logged_once_it_has_lasted_a_minute() {
    let (log, _guard) = collect_from(tracing::Level::INFO);
    let mut sim = Sim::new(1);
    sim.set_latency(Duration::from_millis(200)..=Duration::from_millis(210));
    // The longest time for which each node has been throttled.
    let longest = Arc::new(Mutex::new([Duration::ZERO; 4]));
    for (index, name) in ["a", "b", "c", "d"].into_iter().enumerate() {
        let longest = Arc::clone(&longest);
        sim.host(name, move || {
            let longest = Arc::clone(&longest);
            async move {
                let node = runtime::Cluster::builder(name).listen(format!("{name}:7000")).seed("a:7000");
                let node = node.start().await.unwrap();
                loop {
                    let throttled_for = node.throttled_for().unwrap_or_default();
                    longest.lock().map(|mut all| all[index] = all[index].max(throttled_for)).unwrap();
                    Simulated::sleep(Duration::from_millis(100)).await;
                }
            }
        });
    }
    let count = |text| log.lines().iter().filter(|line| line.contains("INFO") && line.contains(text)).count();
    let throttled_for = |seconds| longest.lock().unwrap().iter().filter(|time| time.as_secs() >= seconds).count();

    sim.run_for(Duration::from_secs(5));
    sim.set_loss(0.3);
    sim.run_for(Duration::from_secs(55));
    assert!(throttled_for(10) > 0 && count("throttled") == 0);

    sim.run_for(Duration::from_secs(120));
    sim.set_loss(0.0);
    sim.run_for(Duration::from_secs(150));
    assert!(throttled_for(61) > 0, "{longest:?}");
    assert_eq!([count("has been throttled for a minute"), count("is no longer throttled")], [throttled_for(60); 2]);
}

/// Runs in virtual time, because on a loaded machine a real node stays busy.
#[test]
fn cpu_starvation_and_recovery_are_each_logged_once() {
    let (log, _guard) = collect();
    let mut sim = Sim::new(1);
    // Whether each of the two nodes considers the slow node busy.
    let is_busy = Arc::new(Mutex::new([false; 2]));
    for (index, name) in ["slow", "peer"].into_iter().enumerate() {
        let is_busy = Arc::clone(&is_busy);
        sim.host(name, move || {
            let is_busy = Arc::clone(&is_busy);
            async move {
                let builder = runtime::Cluster::builder(name).listen(format!("{name}:7000")).seed("peer:7000");
                let node = builder.gossip_interval(Duration::from_millis(200)).start().await.unwrap();
                for _ in 0..1_000 {
                    is_busy.lock().unwrap()[index] = node.member("slow").is_some_and(|slow| slow.busy_for.is_some());
                    Simulated::sleep(Duration::from_millis(50)).await;
                }
            }
        });
    }
    sim.run_for(Duration::from_secs(10));
    assert_eq!(*is_busy.lock().unwrap(), [false; 2]);
    for _ in 0..3 {
        sim.pause("slow");
        sim.run_for(Duration::from_millis(500));
        sim.resume("slow");
        sim.run_for(Duration::from_secs(1));
        assert_eq!(*is_busy.lock().unwrap(), [true; 2]);
    }
    sim.run_for(Duration::from_secs(6));
    assert_eq!(*is_busy.lock().unwrap(), [false; 2]);

    let lines = log.lines();
    let line = warning_about(&lines, "is CPU-starved");
    assert!(line.contains("node{id=slow-") && line.contains("CPU limit"), "{line}");
    let ends = lines.iter().filter(|line| line.contains("INFO") && line.contains("is no longer CPU-starved"));
    assert_eq!(ends.count(), 1, "{lines:#?}");
}

#[test]
fn pause_is_logged_with_its_length_and_only_accusers_count_probes() {
    let (log, _guard) = collect();
    let mut sim = Sim::new(1);
    for name in ["a", "b", "c", "d", "e", "f", "g", "h", "paused"] {
        sim.host(name, move || async move {
            let builder = runtime::Cluster::builder(name).listen(format!("{name}:7000")).seed("a:7000");
            builder.start().await.unwrap().wait_until_stopped().await;
        });
    }
    sim.run_for(Duration::from_secs(20));
    sim.pause("paused");
    sim.run_for(Duration::from_secs(22));
    sim.resume("paused");
    sim.run_for(Duration::from_secs(20));

    let lines = log.lines();
    assert!(warning_about(&lines, "this node was paused for 2").contains("node{id=paused-"));
    assert!(!lines.iter().any(|line| line.contains("CPU-starved")), "{lines:#?}");

    let deaths = |words| lines.iter().filter(|line| line.contains("paused died: ") && line.contains(words)).count();
    let (accusers, others) = (deaths(" members failed"), deaths(", heard from "));
    assert!(accusers > 0 && others > 0 && accusers + others == 8, "{lines:#?}");
}

#[test]
fn unresolvable_advertised_name_causes_a_warning() {
    let (log, _guard) = collect();
    let mut sim = Sim::new(1);
    sim.block_on(Duration::from_secs(60), async {
        for (name, advertise) in [("a", "test:7001"), ("b", "tset:7002"), ("c", "eth0:7003")] {
            let _node = runtime::Cluster::builder(name)
                .listen("0.0.0.0:0")
                .advertise(advertise)
                .start()
                .await
                .expect("the node starts");
            Simulated::sleep(Duration::from_secs(1)).await;
        }
    });
    let lines = log.lines();
    assert!(warning_about(&lines, "tset").contains("cannot resolve"));
    assert!(warning_about(&lines, "eth0").contains("write interface:eth0"));
    assert_eq!(lines.iter().filter(|line| line.contains("WARN")).count(), 2, "{lines:?}");
}

#[test]
fn reading_a_group_warns_once_if_its_node_was_dropped() {
    for (is_shut_down, warnings) in [(true, 0), (false, 1)] {
        let (log, _guard) = collect_from(tracing::Level::WARN);
        let mut sim = Sim::new(1);
        let group = sim.block_on(Duration::from_secs(60), async move {
            let node = runtime::Cluster::builder("one").start().await.unwrap();
            let group = node.group(|_| true);
            if is_shut_down {
                node.shutdown().await;
            }
            group
        });
        sim.run_for(Duration::from_secs(1));

        assert_eq!(log.lines(), [""; 0]);
        assert!(group.load().is_same(&group.load()));
        assert_eq!(log.lines().iter().filter(|line| line.contains("keep a Cluster")).count(), warnings);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn ignoring_all_keys_warns_once_unless_it_is_explicit() {
    let (log, _guard) = collect();
    let warnings = || log.lines().iter().filter(|line| line.contains("ignore_other_keys")).count();
    let node = real_node::<Tokio>("one").start().await.unwrap();

    let group = node.group(|_| true).ignore_other_keys();
    drop([group.clone().keys(["mode"]).load(), group.clone().keys([""; 0]).load()]);
    assert_eq!(warnings(), 0);
    drop([group.load(), group.load()]);
    assert_eq!(warnings(), 1);
    node.changes(|_| true).ignore_other_keys().next().await;
    assert_eq!(warnings(), 2);
}

#[tokio::test(flavor = "current_thread")]
async fn hook_that_blocks_is_logged_once_with_its_kind() {
    let (log, _guard) = collect_from(tracing::Level::WARN);
    let (release, released) = std::sync::mpsc::channel::<()>();
    let builder = real_node::<Tokio>("noted").on_key_change("", move |_, _, _, _| _ = released.recv());
    let node = builder.start().await.unwrap();
    node.set("key", "value").unwrap();

    wait::until::<Tokio>("a warning", || !log.lines().is_empty()).await;
    // Each write wakes the task that has warned.
    for number in 0..5 {
        node.set("key", number).unwrap();
        tokio::time::sleep(Duration::from_millis(60)).await;
    }
    drop(release);
    node.shutdown().await;
    assert!(warning_about(&log.lines(), "on_key_change").contains("has not returned"));
}

#[tokio::test(flavor = "current_thread")]
async fn node_without_udp_says_so_once_unless_it_was_told_to_use_tcp() {
    for (transport, expected) in [(tidings_tokio::Transport::Auto, 1), (tidings_tokio::Transport::Tcp, 0)] {
        let (log, _guard) = collect_from(tracing::Level::INFO);
        let sockets =
            tidings_tokio::network::BoundSockets::new(std::net::TcpListener::bind("127.0.0.1:0").unwrap(), None);
        let builder = tidings_tokio::Cluster::builder("noted").network(sockets.unwrap()).transport(transport);
        builder.start().await.unwrap().shutdown().await;

        let lines = log.lines();
        assert_eq!(lines.iter().filter(|line| line.contains("has no UDP")).count(), expected, "{lines:#?}");
    }
}

#[test]
fn writes_that_no_peer_has_are_logged_when_the_node_stops() {
    for (steps, expected) in [("drop", 1), ("cut shutdown", 1), ("wait drop", 0), ("shutdown", 0), ("leave", 0)] {
        let (log, _guard) = collect_from(tracing::Level::WARN);
        Sim::new(1).block_on(Duration::from_secs(60), async move {
            let member = |name| runtime::Cluster::builder(name).shared_map(true);
            let mut peer = Some(member("peer").start().await.unwrap());
            let node = member("noted").seed(peer.as_ref().unwrap().local_addr()).start().await.unwrap();
            node.set("confirmed", 1).unwrap();
            Simulated::sleep(Duration::from_secs(5)).await;

            node.set("pending\n", "secret").unwrap();
            node.shared_map().unwrap().set("flag", "secret").unwrap();
            for step in steps.split(' ') {
                match step {
                    "cut" => peer = None,
                    "wait" => Simulated::sleep(Duration::from_secs(1)).await,
                    "shutdown" => _ = node.shutdown().await,
                    "leave" => _ = node.leave().await,
                    _ => {}
                }
            }
            drop((node, peer));
        });

        let lines = Vec::from_iter(log.lines().into_iter().filter(|line| line.contains("may be lost")));
        assert_eq!(lines.len(), expected, "{steps}: {lines:#?}");
        let keys = r#"writes of shared key "flag", "pending\n", so"#;
        assert!(lines.iter().all(|line| line.contains(keys) && !line.contains("secret")), "{lines:#?}");
    }
}

#[test]
fn node_that_is_meant_to_be_alone_is_dropped_without_a_warning() {
    let (log, _guard) = collect_from(tracing::Level::WARN);
    Sim::new(1).block_on(Duration::from_secs(1), async {
        runtime::Cluster::builder("noted").start().await.unwrap().set("key", "value").unwrap();
    });
    assert_eq!(log.lines(), [""; 0]);
}
