//! The examples as real processes on loopback, with the default settings.
#![allow(clippy::print_stdout, reason = "--nocapture shows the figures")]

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::io::Write;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use futures_util::future::{join, join_all};
use tidings_examples::balanced;
use tidings_examples::sharded::Client;
use tidings_harness::Running;
use tidings_tokio::Cluster;
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};

use crate::load::Load;

const SERVERS: [&str; 4] = ["a", "b", "c", "d"];
const PATIENCE: Duration = Duration::from_secs(60);
/// Time allowed for the servers to copy their keys to new owners.
const SETTLE: Duration = Duration::from_secs(2);
/// Time allowed for a peer to open its watch connection to a new member. Only then is a kill detected quickly.
const UNTIL_WATCHED: Duration = Duration::from_secs(8);
const RECOVERY: Duration = Duration::from_secs(3);

fn start(name: &str, seed: &Cluster) -> Running {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sharded"));
    command.args(["serve", name, "127.0.0.1:0", &seed.local_addr().to_string()]);
    block_in_place(|| Running::start(&mut command, "event=ready")).unwrap()
}

/// Sends SIGTERM, and waits until the server has drained.
fn terminate(server: &mut Running) {
    let status = block_in_place(|| server.terminate(PATIENCE));
    assert!(status.is_ok_and(|status| status.success()), "{:?}", server.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn store_survives_rolling_restarts_and_recovers_from_kills() {
    let cluster = Cluster::builder("client").cluster_id("sharded").start().await.unwrap();
    let client = Client::new(&cluster);
    let serving = async |count| timeout(PATIENCE, client.wait_for_servers(count)).await.expect("the servers");
    let mut servers = SERVERS.map(|name| start(name, &cluster));
    serving(4).await;

    // On a busy machine, it takes several rolling restarts to reach 1,000 calls.
    let mut calls = 0;
    while calls <= 1_000 {
        let load = Load::start(&client).await;
        for (server, name) in servers.iter_mut().zip(SERVERS) {
            terminate(server);
            *server = start(name, &cluster);
            serving(4).await;
            sleep(SETTLE).await;
        }
        let record = load.finish().await;
        println!("rolling restart: {} of {} calls failed", record.failures.len(), record.calls);
        assert!(record.calls > 0 && record.failures.is_empty(), "{} calls: {:?}", record.calls, record.failures);
        calls += record.calls;
    }

    for (server, left) in servers.iter_mut().zip([3, 2]) {
        let load = Load::start(&client).await;
        sleep(UNTIL_WATCHED).await;
        server.kill();
        let killed = Instant::now();
        serving(left).await;
        sleep(RECOVERY).await;
        let failures = load.finish().await.failures;
        let (last, why) = failures.last().expect("calls to a killed server fail");
        println!("kill -9: {} calls failed, the last after {:.2?}", failures.len(), *last - killed);
        assert!(*last - killed < RECOVERY, "after {:?}: {why}", *last - killed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_answers_input_that_waits_at_its_start() {
    let seed = Cluster::builder("seed").cluster_id("sharded").start().await.unwrap();
    let _servers = ["a", "b"].map(|name| start(name, &seed));
    timeout(PATIENCE, Client::new(&seed).wait_for_servers(2)).await.expect("the servers");

    let mut command = Command::new(env!("CARGO_BIN_EXE_sharded"));
    command.args(["client", &seed.local_addr().to_string()]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut client = command.spawn().unwrap();
    client.stdin.take().unwrap().write_all(b"colour green\ncolour\n").unwrap();

    let output = block_in_place(|| client.wait_with_output()).unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), "stored\ngreen\n");
}

#[test]
fn balancer_tracks_joining_leaving_and_killed_servers() {
    let output = Command::new(env!("CARGO_BIN_EXE_balanced")).output().unwrap();
    let out = String::from_utf8_lossy(&output.stdout);
    println!("{out}");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    for expected in [
        r#"three joins: calls go to {"one", "three", "two"}, and 0 failed"#,
        r#"one leaves: calls go to {"three", "two"}, and 0 failed"#,
        r#"two is killed: calls go to {"three"}"#,
        r#"three freezes: calls go to {"four"}"#,
    ] {
        assert!(out.contains(expected), "{expected}");
    }
}

/// Neither side retries or sleeps. Each server comes back under its name, as soon as its former process has ended.
#[tokio::test(flavor = "multi_thread")]
async fn rolling_restart_fails_no_tonic_call() {
    let cluster = Cluster::builder("client").cluster_id("balanced").start().await.unwrap();
    let greet = balanced::client(&cluster, balanced::dial).unwrap();
    let start = |name: &str| -> Child {
        let mut command = Command::new(env!("CARGO_BIN_EXE_balanced"));
        command.args([name, &cluster.local_addr().to_string()]).stdin(Stdio::piped()).spawn().unwrap()
    };
    // Waiting closes the server's input, which tells it to stop.
    let stop =
        async |mut server: Child| assert!(spawn_blocking(move || server.wait()).await.unwrap().unwrap().success());

    let (calls, is_over, answered) = (Cell::new(0), Cell::new(false), RefCell::new(BTreeSet::new()));
    let call_steadily = async || {
        while !is_over.get() {
            let name = timeout(PATIENCE, greet()).await.expect("a call hangs").expect("a call has failed");
            answered.borrow_mut().insert(name);
            calls.set(calls.get() + 1);
            sleep(Duration::from_millis(5)).await;
        }
    };
    let until_all_answer = async || {
        answered.borrow_mut().clear();
        let began = Instant::now();
        while answered.borrow().len() < SERVERS.len() {
            assert!(began.elapsed() < PATIENCE, "only {answered:?} answer");
            sleep(Duration::from_millis(10)).await;
        }
    };

    let restart = async {
        let mut servers = VecDeque::from(SERVERS.map(start));
        for name in SERVERS.into_iter().cycle().take(2 * SERVERS.len()) {
            until_all_answer().await;
            stop(servers.pop_front().unwrap()).await;
            servers.push_back(start(name));
        }
        until_all_answer().await;
        is_over.set(true);
        servers
    };
    let (servers, _) = join(restart, join_all((0..4).map(|_| call_steadily()))).await;
    join_all(servers.into_iter().map(stop)).await;
    println!("rolling restart: none of {} calls failed", calls.get());
}
