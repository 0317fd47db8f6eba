//! Stopping a node: leaving, shutting down, dropping the handle.

use std::time::Duration;

use tidings_driver::core::{EventKind, FailureDetectorConfig};
use tidings_driver::{Runtime, WriteError};

use crate::certificates::Authority;
use crate::peer::Peer;
use crate::wait::{soon, until};
use crate::{assert_no_deaths, node, pair, sees, start, started, tls};

/// Every peer sees a node that leaves as left, not as dead.
pub async fn a_node_that_leaves_is_seen_as_left<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    let third = start(node::<R>("third").seed(first.local_addr().to_string())).await;
    let nodes = [&first, &second, &third];
    until::<R>("all nodes see each other", || nodes.iter().all(|a| nodes.iter().all(|b| sees(a, b)))).await;
    let mut events = [first.subscribe(), second.subscribe()];

    let report = soon::<R, _>("the third leaves", third.leave()).await;
    assert!(report.notified >= 1 && !report.timed_out, "{report:?}");
    assert!(!third.is_running());

    let gone = third.id().clone();
    for events in &mut events {
        loop {
            let event = soon::<R, _>("the third has left", events.next()).await.expect("running").expect("no lag");
            if event.kind == (EventKind::NodeLeft { node: gone.clone() }) {
                break;
            }
        }
    }
    for node in [&first, &second] {
        // A plaintext farewell could be forged, so the node counts as live while its messages still arrive.
        until::<R>("the node has left for good", || node.left_nodes().contains(&gone)).await;
        assert!(!node.live_nodes().contains(&gone));
        assert_no_deaths([node]);
    }
}

/// The farewell goes out at once, not with the next round.
pub async fn leaving_does_not_wait_for_a_round<R: Runtime>() {
    let quiet = start(node::<R>("quiet").gossip_interval(Duration::from_secs(3_600))).await;
    let other = start(node::<R>("other").seed(quiet.local_addr().to_string())).await;
    until::<R>("they see each other", || sees(&quiet, &other) && sees(&other, &quiet)).await;
    let report = soon::<R, _>("the node leaves", quiet.leave()).await;
    assert_eq!((report.notified, report.timed_out), (1, false));
    until::<R>("the node is seen as left", || other.left_nodes().contains(&quiet.id())).await;
    assert_no_deaths([&other]);
}

/// Over TLS a farewell is authenticated and takes effect on arrival. A plaintext farewell could be forged, so it takes
/// effect only when the node falls silent, which here would take an hour.
pub async fn farewell_over_tls_takes_effect_immediately<R: Runtime>() {
    let authority = Authority::new("authority");
    // A farewell lasts four rounds, so long rounds leave enough time on a busy machine.
    let (leaver, _leaver_files) = tls::member::<R>("leaver", &authority);
    let leaver = start(leaver.gossip_interval(Duration::from_secs(10)).leave_timeout(Duration::from_secs(60))).await;
    let hour = Some(Duration::from_secs(3_600));
    let mut patient = FailureDetectorConfig::default();
    (patient.max_interval, patient.initial_interval, patient.prior_weight) = (hour, hour, 1_000.0);
    let (observer, _observer_files) = tls::member::<R>("observer", &authority);
    let observer = start(observer.failure_detector(patient).seed(leaver.local_addr().to_string())).await;
    tls::all_see_all(&[&leaver, &observer]).await;
    assert_eq!(soon::<R, _>("the node leaves", leaver.leave()).await.notified, 1);
    until::<R>("the node is seen as left", || observer.left_nodes().contains(&leaver.id())).await;
    assert_eq!(observer.stats().events.left, 1);
    assert_no_deaths([&observer]);
}

/// A node with no peers still leaves, and reports that it notified none.
pub async fn leaving_alone_tells_nobody<R: Runtime>() {
    let lonely = start(node::<R>("lonely").leave_timeout(Duration::from_millis(300))).await;
    let report = soon::<R, _>("the node leaves", lonely.leave()).await;
    assert_eq!(report.notified, 0);
    assert!(!lonely.is_running());
    assert_eq!(soon::<R, _>("the node has left", lonely.leave()).await.notified, 0, "a second call changes nothing");
}

/// A shutdown frees the port before it returns, can be called again, and leaves a handle that still answers.
pub async fn a_shutdown_frees_the_port<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    second.set("key", "value").expect("a short key");
    let address = second.local_addr();
    let report = soon::<R, _>("the shutdown", second.shutdown()).await;
    assert_eq!(report, soon::<R, _>("the second shutdown", second.clone().shutdown()).await);
    drop(R::bind(address).await.expect("the port is free"));

    assert!(!second.is_running());
    let rounds = second.stats().core.rounds;
    assert_eq!(second.get("key").as_deref(), Some("value"));
    assert_eq!(second.set("key", "later"), Err(WriteError::Stopped));
    assert_eq!(second.get("key").as_deref(), Some("value"));
    assert!(sees(&second, &first), "the stopped node still lists its peer");
    assert_eq!(second.stats().driver.exchanges_open, 0);

    // The first node goes on alone; the second does nothing more.
    let first_rounds = first.stats().core.rounds;
    until::<R>("the first goes on", || first.stats().core.rounds > first_rounds + 5).await;
    assert_eq!(second.stats().core.rounds, rounds);
}

/// An exchange that is open when the shutdown begins can still complete.
pub async fn a_shutdown_finishes_open_exchanges<R: Runtime>() {
    let hour = Duration::from_secs(3_600);
    let node = start(node::<R>("a").packet_timeout(hour).exchange_timeout(hour).shutdown_timeout(hour)).await;
    let mut peer = Peer::<R>::dial(node.local_addr()).await;
    peer.send(&crate::peer::framed(&crate::peer::syn(&crate::cluster_id()))).await.expect("the connection is open");
    assert!(peer.packet().await.is_some(), "the Syn is answered");

    let finishing = async {
        until::<R>("the shutdown has begun", || !node.is_running()).await;
        let ack = crate::peer::packet(&crate::cluster_id(), crate::peer::ack());
        peer.send(&crate::peer::framed(&ack)).await.expect("the connection is still open");
        peer.closed().await;
    };
    let (report, ()) = soon::<R, _>("both end", futures_lite::future::zip(node.shutdown(), finishing)).await;
    assert_eq!(report.exchanges_cancelled, 0);
    assert_eq!(node.stats().core.exchanges_completed, 1);
}

/// A shutdown waits for a silent peer only until the packet timeout, however long the shutdown timeout is.
pub async fn a_shutdown_ends_with_the_deadlines_of_exchanges<R: Runtime>() {
    let timeout = Duration::from_millis(400);
    let node = start(node::<R>("a").packet_timeout(timeout).shutdown_timeout(Duration::from_secs(3_600))).await;
    let _silent = Peer::<R>::dial(node.local_addr()).await;
    until::<R>("the connection is accepted", || node.stats().driver.accepted == 1).await;
    let report = soon::<R, _>("the node shuts down", node.shutdown()).await;
    assert_eq!((report.exchanges_cancelled, node.stats().driver.timed_out), (0, 1));
}

/// Dropping the last handle stops the node at once and closes hanging connections.
pub async fn dropping_the_last_handle_stops_the_node<R: Runtime>() {
    let hour = Duration::from_secs(3_600);
    let builder = node::<R>("a").packet_timeout(hour).exchange_timeout(hour).shutdown_timeout(hour);
    let node = start(builder).await;
    let (address, mut events, mut watch) = (node.local_addr(), node.subscribe(), node.watch_live_nodes());
    let mut hanging = Peer::<R>::dial(address).await;
    until::<R>("the connection is accepted", || node.stats().driver.exchanges_open == 1).await;

    let clone = node.clone();
    clone.set("key", "never read before the drop").expect("a short key");
    drop(node);
    assert!(clone.is_running(), "a handle is left");
    drop(clone);

    // The port can be bound again immediately.
    drop(R::bind(address).await.expect("the port is free at once"));
    hanging.closed().await;
    while soon::<R, _>("the watch ends", watch.changed()).await.is_some() {}
    assert!(events.next().await.is_some_and(|item| item.is_ok()), "events are kept for the subscriber");
    assert_eq!(soon::<R, _>("the events end", events.next()).await, None);
}

/// A new node can bind the address of a dropped one immediately.
pub async fn dropped_nodes_port_can_be_rebound_immediately<R: Runtime>() {
    let mut former = started::<R>("a").await;
    let address = former.local_addr();
    for _ in 0..20 {
        let clone = former.clone();
        drop(former);
        drop(clone);
        former = start(node::<R>("a").listen(address)).await;
    }
    assert_eq!(former.local_addr(), address);
}

/// `leave` returns after its timeout, even if the only peer has vanished and the next round is far off.
pub async fn leaving_has_a_deadline<R: Runtime>() {
    let patience = Duration::from_millis(300);
    let quiet = node::<R>("quiet").gossip_interval(Duration::from_secs(3_600)).leave_timeout(patience);
    let quiet = start(quiet).await;
    let other = start(node::<R>("other").seed(quiet.local_addr().to_string())).await;
    until::<R>("the node sees its peer", || sees(&quiet, &other)).await;
    drop(other);

    let begin = R::now();
    let report = soon::<R, _>("the node leaves", quiet.leave()).await;
    assert_eq!((report.notified, report.timed_out), (0, true));
    assert!(R::now() - begin >= patience, "{:?}", R::now() - begin);
    assert!(!quiet.is_running());
}
