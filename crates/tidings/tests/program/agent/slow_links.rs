//! Agents with a key whose packets pass relays on loopback, for a round trip of 800 ms.
#![cfg(feature = "key")]

use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::runtime::{Builder, Runtime};
use tokio::time::sleep;

use super::Agent;
use crate::support::{Running, command, eventually, field, run};

const ONE_WAY: Duration = Duration::from_millis(400);

#[test]
#[ignore = "runs alone"]
fn slow_links_are_reported_until_the_preset_is_wan() {
    let folder = std::env::temp_dir().join(format!("tidings-slow-links-{}", std::process::id()));
    fs::create_dir_all(&folder).unwrap();
    let key = folder.join("key");
    let key = key.to_str().unwrap();
    assert_eq!(run(&["keygen", key]).0, Some(0));
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let [lan, wan] = ["lan", "wan"].map(|preset| {
        let flags = ["--key-file", key, "--preset", preset, "--gossip-interval", "1s"];
        let log = File::create(folder.join(preset)).unwrap();
        let one = far_away(&runtime, &log, "one", &flags);
        let two = far_away(&runtime, &log, "two", &[&flags[..], &["--seed", field(&one.ready, "address")]].concat());
        [one, two]
    });

    for agent in &lan {
        let notice = eventually("the notice", || agent.notice("slow-links"));
        assert!(notice.contains("1 of 1 members") && notice.contains("probe_timeout is 500 ms"), "{notice}");
    }
    let log = || fs::read_to_string(folder.join("lan")).unwrap();
    eventually("the advice in the log", || log().contains("set preset to wan").then_some(()));
    fs::remove_dir_all(&folder).unwrap();
    for (agent, other) in wan.iter().zip(["two", "one"]) {
        agent.waits_for_member(other, |member| member["round_trip"].as_f64() >= Some(0.8));
        assert_eq!(agent.notice("slow-links"), None);
        assert_eq!(agent.metric("tidings_events_total{kind=\"member-suspected\"}"), 0.0);
    }
}

/// Starts an agent that advertises the address of a relay.
fn far_away(runtime: &Runtime, log: &File, name: &str, flags: &[&str]) -> Agent {
    let (listener, socket) = eventually("a port for TCP and UDP", || {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).ok()?;
        let socket = runtime.block_on(UdpSocket::bind(listener.local_addr().ok()?)).ok()?;
        Some((listener, socket))
    });
    let relay = socket.local_addr().unwrap().to_string();
    let agent = Agent::start_by(name, &[flags, &["--advertise", &relay]].concat(), |args| {
        let mut command = command(args, &[]);
        command.stderr(log.try_clone().unwrap());
        Running::spawn(command)
    });
    let to = field(&agent.ready, "listen").parse().unwrap();
    runtime.spawn(relay_connections(listener, to));
    runtime.spawn(relay_datagrams(Arc::new(socket), to));
    agent
}

async fn relay_connections(listener: TcpListener, to: SocketAddr) -> io::Result<()> {
    loop {
        let (from_peer, to_peer) = listener.accept().await?.0.into_split();
        let (from_agent, to_agent) = TcpStream::connect(to).await?.into_split();
        tokio::spawn(copy_late(from_peer, to_agent));
        tokio::spawn(copy_late(from_agent, to_peer));
    }
}

async fn copy_late(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) -> io::Result<()> {
    let mut buffer = vec![0; 65_536];
    while let length @ 1.. = from.read(&mut buffer).await? {
        sleep(ONE_WAY).await;
        to.write_all(&buffer[..length]).await?;
    }
    Ok(())
}

/// Relays the datagrams of a single peer, and the answers to them.
async fn relay_datagrams(socket: Arc<UdpSocket>, to: SocketAddr) -> io::Result<()> {
    let mut buffer = [0; 2_048];
    let mut peer = None;
    loop {
        let (length, from) = socket.recv_from(&mut buffer).await?;
        if from != to {
            peer = Some(from);
        }
        let Some(destination) = (if from == to { peer } else { Some(to) }) else { continue };
        let datagram = buffer[..length].to_vec();
        let socket = Arc::clone(&socket);
        tokio::spawn(async move {
            sleep(ONE_WAY).await;
            socket.send_to(&datagram, destination).await
        });
    }
}
