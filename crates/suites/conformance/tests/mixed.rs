//! The three runtimes side by side.

use std::time::Duration;

use tidings_async_std::AsyncStd;
use tidings_conformance::key::{KeyFile, OLD};
use tidings_conformance::wait::until;
use tidings_driver::core::NodeId;
use tidings_driver::{Builder, Cluster, Runtime, Transport};
use tidings_smol::Smol;
use tidings_tokio::Tokio;

#[tokio::test]
async fn three_nodes_on_three_runtimes_are_one_cluster() {
    let key = KeyFile::new(&[OLD]);
    let on_tokio = node::<Tokio>("on-tokio", &key).key_value("runtime", "tokio").start().await.unwrap();
    let seed = on_tokio.local_addr().to_string();
    let on_smol = node::<Smol>("on-smol", &key).seed(&seed).key_value("runtime", "smol").start().await.unwrap();
    let on_async_std = node::<AsyncStd>("on-async-std", &key).seed(&seed).key_value("runtime", "async-std");
    let on_async_std = on_async_std.start().await.unwrap();

    let owners =
        [(on_tokio.id().clone(), "tokio"), (on_smol.id().clone(), "smol"), (on_async_std.id().clone(), "async-std")];
    until::<Tokio>("all nodes see each other and each other's keys", || {
        sees_all(&on_tokio, &owners) && sees_all(&on_smol, &owners) && sees_all(&on_async_std, &owners)
    })
    .await;

    on_smol.set("news", "fresh").unwrap();
    until::<Tokio>("the news is everywhere", || {
        has_news(&on_tokio, &on_smol.id()) && has_news(&on_async_std, &on_smol.id())
    })
    .await;

    until::<Tokio>("each node receives datagrams", || {
        [on_tokio.stats(), on_smol.stats(), on_async_std.stats()].iter().all(|it| it.core.datagrams_received >= 8)
    })
    .await;

    let gone = on_async_std.id().clone();
    let report = on_async_std.leave().await;
    assert!(report.notified >= 1 && !report.timed_out, "{report:?}");
    until::<Tokio>("the others see it as left", || {
        on_tokio.left_nodes().contains(&gone) && on_smol.left_nodes().contains(&gone)
    })
    .await;
    for stats in [on_tokio.stats(), on_smol.stats(), on_async_std.stats()] {
        assert_eq!((stats.core.rejected.total(), stats.driver.frames_rejected), (0, 0), "{stats:?}");
        assert_eq!(stats.driver.datagrams_refused, 0, "{stats:?}");
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn every_runtime_asks_a_plain_peer_for_segments_that_fit_1280_bytes() {
    use std::net::{SocketAddr, TcpListener, TcpStream};

    async fn segment_sizes<R: Runtime>() -> std::io::Result<Vec<u32>> {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let ours = R::bind(any).await?;
        let plain = TcpListener::bind(any)?;
        let _dialled = [R::connect(plain.local_addr()?).await?, R::connect_from(any, plain.local_addr()?).await?];

        let peers = [TcpStream::connect(R::local_addr(&ours)?)?, plain.accept()?.0, plain.accept()?.0];
        peers.iter().map(|peer| socket2::SockRef::from(peer).tcp_mss()).collect()
    }

    // The headers of IPv6 and TCP, with timestamps.
    const HEADERS: u32 = 40 + 32;
    let sizes = [segment_sizes::<Tokio>().await, segment_sizes::<Smol>().await, segment_sizes::<AsyncStd>().await];
    let sizes = sizes.map(Result::unwrap);
    assert!(sizes.iter().flatten().all(|size| size + HEADERS <= 1_280), "{sizes:?}");
}

fn node<R: Runtime>(name: &str, key: &KeyFile) -> Builder<R> {
    let builder = tidings_conformance::real_node(name).gossip_interval(Duration::from_millis(50));
    builder.key_file(key.path()).transport(Transport::Udp)
}

fn sees_all<R: Runtime>(observer: &Cluster<R>, owners: &[(NodeId, &str)]) -> bool {
    let live = observer.live_nodes();
    owners.iter().all(|(owner, runtime)| {
        let state = observer.node_state(owner);
        live.contains(owner) && state.is_some_and(|state| state.get("runtime") == Some(runtime))
    })
}

fn has_news<R: Runtime>(observer: &Cluster<R>, owner: &NodeId) -> bool {
    observer.node_state(owner).is_some_and(|state| state.get("news") == Some("fresh"))
}
