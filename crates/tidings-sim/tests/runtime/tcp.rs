//! Simulated TCP: connections are established, refused, cut and reset, and bytes arrive in order despite loss.

use std::cell::RefCell;
use std::future::pending;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use futures_lite::{AsyncReadExt, AsyncWriteExt, future::zip};
use tidings_conformance::addresses::{self, ThreeAddresses};
use tidings_sim::runtime::{Runtime, Sim, Simulated, Stream};

use super::{MINUTE, SECOND};

const PORT: u16 = 80;

async fn address(host: &str) -> io::Result<SocketAddr> {
    Ok(Simulated::resolve(host, PORT).await?[0])
}

async fn connect(host: &str) -> io::Result<Stream> {
    Simulated::connect(address(host).await?).await
}

/// Runs an echo server that serves one connection at a time.
async fn echo(host: &'static str) -> io::Result<()> {
    let listener = Simulated::bind(address(host).await?).await?;
    loop {
        let (mut stream, _) = Simulated::accept(&listener).await?;
        let mut buffer = [0; 1_000];
        while let Ok(count @ 1..) = stream.read(&mut buffer).await {
            if stream.write_all(&buffer[..count]).await.is_err() {
                break;
            }
        }
    }
}

fn with_echo(seed: u64) -> Sim {
    let mut sim = Sim::new(seed);
    sim.host("echo", || echo("echo"));
    sim.run_for(SECOND);
    sim
}

#[test]
fn bytes_arrive_whole_and_in_order_through_loss_and_reordering() {
    for seed in 0..5_u8 {
        let mut sim = with_echo(seed.into());
        let mut link = tidings_sim::LinkConfig::default();
        link.loss = 0.3;
        link.reorder = 0.2;
        link.duplicate = 0.2;
        sim.set_links(link);
        // Send more than the window holds, so that the writer has to wait for the reader.
        let sent: Vec<u8> = (0..300_000_u32).map(|number| number.to_le_bytes()[usize::from(seed % 3)]).collect();
        let expected = sent.clone();
        let received = sim.block_on(10 * MINUTE, async move {
            let (mut reader, mut writer) = futures_lite::io::split(connect("echo").await.unwrap());
            let write = async {
                writer.write_all(&sent).await.unwrap();
                writer.close().await.unwrap();
            };
            let mut received = Vec::new();
            zip(write, reader.read_to_end(&mut received)).await.1.unwrap();
            received
        });
        assert!(received == expected, "seed {seed}: {} bytes", received.len());
    }
}

#[test]
fn a_connection_takes_a_round_trip_and_a_loss_delays_it() {
    let mut sim = with_echo(1);
    let latency = Duration::from_millis(10);
    sim.set_latency(latency..=latency);
    let connecting = || async {
        let start = Simulated::now();
        connect("echo").await.map(|_| Simulated::now() - start)
    };
    assert_eq!(sim.block_on(MINUTE, connecting()).unwrap(), 2 * latency);
    sim.set_loss(1.0);
    let connected = Rc::new(RefCell::new(None));
    let result = Rc::clone(&connected);
    sim.host("dialler", move || {
        let (result, connecting) = (Rc::clone(&result), connecting());
        async move {
            *result.borrow_mut() = Some(connecting.await);
        }
    });
    sim.run_for(SECOND / 2);
    sim.set_loss(0.0);
    sim.run_for(MINUTE);
    let took = connected.take().unwrap().unwrap();
    assert_eq!(took, SECOND + 2 * latency, "the SYN is sent again after a second");
}

#[test]
fn closed_port_refuses_and_absent_host_hangs() {
    let mut sim = with_echo(1);
    let kind = |result: io::Result<Stream>| result.unwrap_err().kind();
    assert_eq!(kind(sim.block_on(SECOND, connect("test"))), ErrorKind::ConnectionRefused);
    assert_eq!(kind(sim.block_on(SECOND, connect("nobody"))), ErrorKind::NotFound);
    let nowhere = SocketAddr::from(([10, 9, 9, 9], PORT));
    let given_up = sim.block_on(SECOND * 10, Simulated::timeout(SECOND * 5, Simulated::connect(nowhere)));
    assert!(given_up.is_none());
    assert_eq!(kind(sim.block_on(3 * MINUTE, Simulated::connect(nowhere))), ErrorKind::TimedOut);
    sim.crash("echo");
    assert_eq!(kind(sim.block_on(SECOND, connect("echo"))), ErrorKind::ConnectionRefused);
    sim.restart("echo");
    assert!(sim.block_on(SECOND, connect("echo")).is_ok());
}

#[test]
fn a_crash_resets_connections_and_a_cut_stalls_them() {
    let mut sim = with_echo(1);
    let mut stream = sim.block_on(SECOND, connect("echo")).unwrap();
    sim.partition(["test"], ["echo"]);
    let (mut stream, answer) = sim.block_on(MINUTE, async move {
        stream.write_all(b"hello").await.unwrap();
        let mut answer = [0; 5];
        let answer = Simulated::timeout(SECOND * 10, stream.read_exact(&mut answer)).await;
        (stream, answer)
    });
    assert!(answer.is_none(), "nothing passes a cut");
    sim.heal();
    let (mut stream, answer) = sim.block_on(MINUTE, async move {
        let mut answer = [0; 5];
        stream.read_exact(&mut answer).await.unwrap();
        (stream, answer)
    });
    assert_eq!(&answer, b"hello", "the data is sent again after the cut");
    sim.crash("echo");
    let read = sim.block_on(MINUTE, async move { stream.read(&mut [0; 5]).await });
    assert_eq!(read.unwrap_err().kind(), ErrorKind::ConnectionReset);
}

#[test]
fn writer_learns_of_a_crash_even_if_resets_are_lost() {
    for seed in 0..20 {
        let mut sim = with_echo(seed);
        let mut stream = sim.block_on(SECOND, connect("echo")).unwrap();
        sim.partition(["test"], ["echo"]);
        sim.crash("echo");
        sim.heal();
        sim.set_loss(0.3);

        let read = sim.block_on(10 * MINUTE, async move {
            stream.write_all(b"hello").await.unwrap();
            stream.read(&mut [0; 5]).await
        });
        assert_eq!(read.unwrap_err().kind(), ErrorKind::ConnectionReset, "seed {seed}");
    }
}

#[test]
fn port_is_exclusive_until_its_listener_is_dropped() {
    let mut sim = with_echo(1);
    sim.block_on(SECOND, async {
        let bind = async |address: &str| Simulated::bind(address.parse().unwrap()).await;
        let all = bind("0.0.0.0:7000").await.unwrap();
        let taken = bind("127.0.0.1:7000").await.unwrap_err();
        assert_eq!(taken.kind(), ErrorKind::AddrInUse);
        drop(all);
        bind("127.0.0.1:7000").await.unwrap();
        let foreign = Simulated::bind(address("echo").await.unwrap()).await.unwrap_err();
        assert_eq!(foreign.kind(), ErrorKind::AddrNotAvailable);

        let chosen = bind("127.0.0.1:0").await.unwrap();
        let address = Simulated::local_addr(&chosen).unwrap();
        assert_ne!(address.port(), 0);
        let ((mut accepted, _), mut dialled) = zip(async { Simulated::accept(&chosen).await.unwrap() }, async {
            Simulated::connect(address).await.unwrap()
        })
        .await;
        dialled.write_all(b"x").await.unwrap();
        assert_eq!(accepted.read(&mut [0; 5]).await.unwrap(), 1);
    });
}

#[test]
fn spawned_tasks_end_with_their_process() {
    let mut sim = Sim::new(1);
    let alive = Rc::new(RefCell::new(0));
    let count = Rc::clone(&alive);
    sim.host("short", move || {
        *count.borrow_mut() += 1;
        async {
            Simulated::spawn(pending());
            Simulated::sleep(SECOND).await;
        }
    });
    sim.run_for(SECOND / 2);
    assert!(sim.is_running("short"));
    sim.run_for(SECOND);
    assert!(!sim.is_running("short"));
    sim.restart("short");
    assert!(sim.is_running("short"));
    assert_eq!(*alive.borrow(), 2);
}

#[test]
fn slow_connection_attempt_outlives_its_share_of_the_timeout() {
    let joins = addresses::joins_by_any_of_three::<ThreeAddresses<Simulated, 1_100>>();
    Sim::new(1).block_on(MINUTE, joins);
}
