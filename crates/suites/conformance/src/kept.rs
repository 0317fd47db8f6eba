//! Without datagrams, nodes run their exchanges on connections that they keep.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use futures_lite::{future, io};
use tidings_driver::{Builder, Cluster, Runtime, Transport};

use crate::certificates::{Authority, Files};
use crate::tls::{all_see_all, member};
use crate::wait::until;
use crate::{assert_no_deaths, node, own_address, sees, start, value_at};

fn reusing<R: Runtime>(builder: Builder<R>) -> Builder<R> {
    builder.transport(Transport::Tcp).reuse_connections(true)
}

/// Waits until a node has run 20 exchanges in a row without a new connection, and returns how many it has dialled.
async fn settles<R: Runtime>(node: &Cluster<R>) -> u64 {
    let mut since = node.stats().core;
    until::<R>("exchanges need no new connection", || {
        let now = node.stats().core;
        if now.connections_opened != since.connections_opened {
            since = now;
            return false;
        }
        now.connections_reused >= since.connections_reused + 20
    })
    .await;
    since.connections_opened
}

async fn news_travels<R: Runtime>(from: &Cluster<R>, to: &Cluster<R>, value: &str) {
    from.set("news", value).expect("a value that fits a packet");
    until::<R>("news travels", || value_at(to, from, "news").as_deref() == Some(value)).await;
}

/// A kept TLS connection carries long and short packets, and reloading the certificates closes it.
pub async fn connections_are_reused_until_certificates_are_reloaded<R: Runtime>() {
    let authority = Authority::new("authority");
    let ((n1, _files1), (n2, _files2)) = (member::<R>("n1", &authority), member::<R>("n2", &authority));
    let n1 = start(reusing(n1)).await;
    let n2 = start(reusing(n2).seed(n1.local_addr().to_string())).await;
    all_see_all(&[&n1, &n2]).await;
    news_travels(&n1, &n2, &"x".repeat(60_000)).await;
    // This node has no seed, so it has no other reason to dial.
    let dialled = settles(&n1).await;
    n2.reload_tls().expect("the same files");
    until::<R>("the peer dials again", || n1.stats().core.connections_opened > dialled).await;
    settles(&n1).await;
    news_travels(&n2, &n1, "later").await;
    assert_eq!(n1.stats().driver.frames_rejected + n2.stats().driver.frames_rejected, 0);
}

/// A kept connection ends when its certificate expires, so the member drops out.
pub async fn a_member_whose_certificate_expires_is_out<R: Runtime>() {
    let authority = Authority::new("authority");
    let (n1, _files1) = member::<R>("n1", &authority);
    let n1 = start(reusing(n1)).await;
    let end = SystemTime::now() + Duration::from_secs(15);
    let files = Files::new(&authority.certify_until(&["n2.example", "127.0.0.1"], end), &[&authority]);
    let n2 =
        start(reusing(node::<R>("n2")).tls_name("n2.example").tls(files.tls()).seed(n1.local_addr().to_string())).await;
    all_see_all(&[&n1, &n2]).await;
    settles(&n1).await;
    until::<R>("the member is out", || SystemTime::now() > end && !sees(&n1, &n2)).await;
}

/// Relays connections to `to`. Whenever `epoch` changes, closes the open connections, or silently stops relaying them
/// if `forgets` is set.
async fn relay<R: Runtime>(listener: R::Listener, to: SocketAddr, epoch: Arc<AtomicUsize>, forgets: bool) {
    while let Ok((near, _)) = R::accept(&listener).await {
        let (epoch, began) = (Arc::clone(&epoch), epoch.load(Ordering::SeqCst));
        R::spawn(async move {
            let Ok(far) = R::connect(to).await else { return };
            let ((mut near_in, mut near_out), (mut far_in, mut far_out)) = (io::split(near), io::split(far));
            let relayed = future::or(io::copy(&mut near_in, &mut far_out), io::copy(&mut far_in, &mut near_out));
            let is_over = async {
                while epoch.load(Ordering::SeqCst) == began {
                    R::sleep(Duration::from_millis(10)).await;
                }
                true
            };
            if future::or(is_over, async {
                let _ = relayed.await;
                false
            })
            .await
                && forgets
            {
                pending::<()>().await;
            }
        });
    }
}

/// A node replaces kept connections that a proxy closes or a NAT forgets.
pub async fn connections_that_are_cut_or_forgotten_are_replaced<R: Runtime>() {
    for forgets in [false, true] {
        let listener = R::bind(own_address()).await.expect("a free port");
        let (front, epoch) = (R::local_addr(&listener).expect("an address"), Arc::new(AtomicUsize::new(0)));
        let n1 = start(reusing(node::<R>("n1"))).await;
        let n2 = start(reusing(node::<R>("n2")).advertise(front.to_string()).seed(n1.local_addr().to_string())).await;
        let story = async {
            all_see_all(&[&n1, &n2]).await;
            for time in 0..3 {
                let dialled = settles(&n1).await;
                epoch.fetch_add(1, Ordering::SeqCst);
                until::<R>("the node dials again", || n1.stats().core.connections_opened > dialled).await;
                news_travels(&n1, &n2, &time.to_string()).await;
            }
            settles(&n1).await;
        };
        future::or(story, async {
            relay::<R>(listener, n2.local_addr(), Arc::clone(&epoch), forgets).await;
            panic!("the relay accepts no more connections");
        })
        .await;
        assert_no_deaths([&n1, &n2]);
    }
}
