//! A TLS cluster refuses outsiders, counts the refusals, and keeps working.

use std::io;
use std::time::Duration;

use tidings_driver::{Builder, Cluster, ClusterStats, Runtime};

use crate::certificates::{Authority, Files};
use crate::peer::{Peer, exchange, framed, silent_listener, syn};
use crate::tls::{all_see_all, configs, member, started};
use crate::wait::until;
use crate::{cluster_id, node, sees, start};

/// Long enough for an honest peer on this machine, short enough to wait for.
const TIMEOUT: Duration = Duration::from_millis(400);
/// Longer than any scenario.
const NEVER: Duration = Duration::from_secs(3_600);

/// Starts a node that never dials, so that its counters reflect only inbound connections.
async fn listener<R: Runtime>(authority: &Authority) -> Cluster<R> {
    let (builder, _files) = member::<R>("victim", authority);
    start(builder.gossip_interval(NEVER)).await
}

/// Checks that a member refuses the stranger in both directions, when dialled and when dialling. Each time `counted`
/// must rise, and the member must keep working.
async fn stays_out<R: Runtime>(
    authority: &Authority,
    stranger: impl Fn() -> Builder<R>,
    counted: impl Fn(&ClusterStats) -> u64,
) {
    let dialled = listener::<R>(authority).await;
    let dialler = start(stranger().seed(dialled.local_addr().to_string())).await;
    until::<R>("the dialler is refused", || counted(&dialled.stats()) >= 2).await;
    goes_on(authority, &dialled, &dialler).await;

    let silent = start(stranger().gossip_interval(NEVER)).await;
    let (victim, _files) = member::<R>("victim", authority);
    let victim = start(victim.seed(silent.local_addr().to_string())).await;
    until::<R>("the dialled stranger is refused", || counted(&victim.stats()) >= 2).await;
    goes_on(authority, &victim, &silent).await;
}

/// Checks that `victim` still admits members and has not admitted `stranger`, then shuts both down.
async fn goes_on<R: Runtime>(authority: &Authority, victim: &Cluster<R>, stranger: &Cluster<R>) {
    admits(authority, victim).await;
    assert!(victim.node_state(&stranger.id()).is_none(), "the victim admitted the stranger");
    // A peer refused only for its name has a valid certificate, so the victim may have sent it a Syn.
    let is_member = victim.stats().core.rejected.wrong_name > 0;
    assert!(is_member || stranger.node_state(&victim.id()).is_none(), "the stranger learnt of the victim");
    stranger.shutdown().await;
    victim.shutdown().await;
    assert_eq!(victim.stats().driver.exchanges_open, 0);
}

async fn admits<R: Runtime>(authority: &Authority, victim: &Cluster<R>) {
    assert!(victim.is_running());
    let (friend, _files) = member::<R>("friend", authority);
    let friend = start(friend.seed(victim.local_addr().to_string())).await;
    all_see_all(&[victim, &friend]).await;
    friend.shutdown().await;
}

/// Returns a builder for the node `stranger` with the certificate and the trusted authorities in `files`.
fn stranger<R: Runtime>(files: &Files) -> Builder<R> {
    node("stranger").tls_name("stranger.example").tls(files.tls())
}

/// A peer that trusts the authority but dials without a certificate is refused.
pub async fn a_peer_without_a_certificate_is_refused<R: Runtime>() {
    let authority = Authority::new("authority");
    let victim = listener::<R>(&authority).await;
    let files = Files::new(&authority.certify(&["stranger.example", "127.0.0.1"]), &[&authority]);
    let stranger = node::<R>("stranger").tls_name("stranger.example").tls(files.tls().server_auth_only());
    let stranger = start(stranger.seed(victim.local_addr().to_string())).await;
    until::<R>("both nodes count the refusal", || {
        [&victim, &stranger].iter().all(|node| node.stats().driver.tls_refused >= 2)
    })
    .await;
    let stats = victim.stats();
    assert_eq!((stats.core.packets_received.total(), stats.driver.packets_rejected), (0, 0), "{stats:?}");
    goes_on(&authority, &victim, &stranger).await;

    // The node refuses the peer even if the user's own rustls configuration would accept it.
    let identity = authority.certify(&["victim.example", "127.0.0.1"]);
    let victim = node::<R>("victim").tls_name("victim.example").tls(configs(&identity, &authority));
    let victim = start(victim.gossip_interval(NEVER)).await;
    let stranger = node::<R>("stranger").tls(files.tls().server_auth_only()).seed(victim.local_addr().to_string());
    let stranger = start(stranger).await;
    until::<R>("the refusal is counted", || victim.stats().driver.tls_refused >= 2).await;
    assert_eq!(victim.stats().core.packets_received.total(), 0);
    goes_on(&authority, &victim, &stranger).await;
}

/// A peer with a certificate from an unknown authority is refused.
pub async fn a_peer_of_another_authority_is_refused<R: Runtime>() {
    let (authority, other) = (Authority::new("authority"), Authority::new("other"));
    let files = Files::new(&other.certify(&["stranger.example", "127.0.0.1"]), &[&authority, &other]);
    stays_out::<R>(&authority, || stranger(&files), |stats| stats.driver.tls_refused).await;
}

/// A peer with an expired certificate is refused.
pub async fn a_peer_whose_certificate_has_expired_is_refused<R: Runtime>() {
    let authority = Authority::new("authority");
    let identity = authority.certify_until_2020(&["stranger.example", "127.0.0.1"]);
    // Use rustls configurations: a node that loaded this certificate from files would not start.
    let stranger = || node::<R>("stranger").tls_name("stranger.example").tls(configs(&identity, &authority));
    stays_out::<R>(&authority, stranger, |stats| stats.driver.tls_refused).await;
}

/// A peer with a valid certificate that claims another member's name is refused. The impostor uses rustls
/// configurations, since it would not start from PEM files.
pub async fn a_member_that_speaks_as_another_is_refused<R: Runtime>() {
    let authority = Authority::new("authority");
    let identity = authority.certify(&["stranger.example", "127.0.0.1"]);
    let impostor = || node::<R>("friend").tls_name("friend.example").tls(configs(&identity, &authority));
    // The driver counts a moment after the core.
    let counted = |stats: &ClusterStats| stats.core.rejected.wrong_name.min(stats.driver.packets_rejected);
    stays_out::<R>(&authority, impostor, counted).await;
}

/// An impostor at another member's address fails the TLS handshake before it can send a packet.
pub async fn a_member_in_the_place_of_another_is_refused<R: Runtime>() {
    let authority = Authority::new("authority");
    let (friend, _files) = started::<R>("friend", &authority).await;
    let (victim, _files) = member::<R>("victim", &authority);
    let victim = start(victim.seed(friend.local_addr().to_string())).await;
    until::<R>("they see each other", || sees(&victim, &friend) && sees(&friend, &victim)).await;
    let place = friend.local_addr().to_string();
    friend.shutdown().await;

    let identity = authority.certify(&["impostor.example", "127.0.0.1"]);
    let impostor = node::<R>("friend").tls_name("friend.example").tls(configs(&identity, &authority)).listen(place);
    let impostor = start(impostor.gossip_interval(NEVER)).await;
    let received = victim.stats().core.packets_received.syn_ack;
    until::<R>("the impostor is refused", || victim.stats().driver.tls_refused >= 2).await;
    assert_eq!(victim.stats().core.packets_received.syn_ack, received);
    assert!(victim.node_state(&impostor.id()).is_none());
    admits(&authority, &victim).await;
}

/// With server-only authentication, a dialled peer that claims another member's name is still refused.
pub async fn a_server_that_speaks_as_another_is_refused<R: Runtime>() {
    let authority = Authority::new("authority");
    let identity = authority.certify(&["stranger.example", "127.0.0.1"]);
    let impostor =
        node::<R>("friend").tls_name("friend.example").tls(configs(&identity, &authority).server_auth_only());
    // Keep the impostor from dialling: here a dialler shows no certificate and could claim any name.
    let nowhere = "203.0.113.0/24".parse().expect("a network for documentation");
    let impostor = start(impostor.gossip_interval(NEVER).dial_allowed([nowhere])).await;
    let files = Files::new(&authority.certify(&["127.0.0.1"]), &[&authority]);
    let victim = node::<R>("victim").tls(files.tls().server_auth_only()).seed(impostor.local_addr().to_string());
    let victim = start(victim).await;
    until::<R>("the impostor is refused", || victim.stats().core.rejected.wrong_name >= 2).await;
    assert!(victim.node_state(&impostor.id()).is_none());
}

/// A TLS node refuses a valid plaintext Syn, and refuses a plaintext node in both directions.
pub async fn a_plain_text_peer_is_refused<R: Runtime>() {
    let authority = Authority::new("authority");
    let victim = listener::<R>(&authority).await;
    let mut peer = Peer::<R>::dial(victim.local_addr()).await;
    peer.send(&framed(&syn(&cluster_id()))).await.expect("the connection is open");
    peer.closed().await;
    until::<R>("the refusal is counted", || victim.stats().driver.tls_refused == 1).await;
    admits(&authority, &victim).await;
    victim.shutdown().await;

    stays_out::<R>(&authority, || node("stranger"), |stats| stats.driver.tls_refused).await;
}

/// A plaintext node rejects a TLS handshake as a bad frame and keeps working.
pub async fn a_tls_peer_at_a_plain_node_is_refused<R: Runtime>() {
    let authority = Authority::new("authority");
    let victim = start(node::<R>("victim")).await;
    let (stranger, _files) = member::<R>("stranger", &authority);
    let stranger = start(stranger.seed(victim.local_addr().to_string())).await;
    until::<R>("both nodes count the refusal", || {
        victim.stats().driver.frames_rejected >= 2 && stranger.stats().driver.tls_refused >= 2
    })
    .await;
    assert_eq!(
        victim.stats().driver.accepted_outcomes.timed_out,
        0,
        "the handshake is rejected at once, not after a timeout"
    );
    assert!(victim.node_state(&stranger.id()).is_none() && stranger.node_state(&victim.id()).is_none());
    assert!(
        exchange::<R>(&cluster_id(), victim.local_addr()).await,
        "the node no longer answers: {:?}",
        victim.stats()
    );
}

/// A peer that never starts the TLS handshake times out, inbound or outbound, with the same deadlines as in plaintext.
pub async fn silence_instead_of_tls_is_timed_out<R: Runtime>() {
    let authority = Authority::new("authority");
    let (victim, _files) = member::<R>("victim", &authority);
    let victim = start(victim.gossip_interval(NEVER).packet_timeout(TIMEOUT).exchange_timeout(NEVER)).await;
    let begin = R::now();
    let mut peer = Peer::<R>::dial(victim.local_addr()).await;
    peer.closed().await;
    assert!(R::now() - begin >= TIMEOUT, "{:?}", R::now() - begin);
    until::<R>("the timeout is counted", || victim.stats().driver.timed_out == 1).await;
    // A peer that closes without sending anything counts as failed, not as refused.
    drop(Peer::<R>::dial(victim.local_addr()).await);
    // A node that is short of processor time skips the handshake.
    let gone = || victim.stats().driver.failed + victim.stats().driver.accepted_outcomes.cancelled;
    until::<R>("the closed connection is counted", || gone() == 1).await;
    assert_eq!(victim.stats().driver.tls_refused, 0);
    admits(&authority, &victim).await;

    let (_silent, address) = silent_listener();
    let (dialler, _files) = member::<R>("dialler", &authority);
    let dialler = start(dialler.connect_timeout(TIMEOUT).seed(address.to_string())).await;
    until::<R>("the timeout is counted", || dialler.stats().driver.timed_out >= 2).await;
    assert_eq!(dialler.stats().driver.tls_refused, 0);
}

/// A refused peer receives a TLS alert, even if it sent surplus bytes, and so does a refused server.
pub async fn refused_peer_receives_a_tls_alert<R: Runtime>() {
    let authority = Authority::new("authority");
    let victim = listener::<R>(&authority).await;
    let mut peer = Peer::<R>::dial(victim.local_addr()).await;
    // Junk instead of TLS, and more than the victim reads at once.
    peer.send(&[0xff; 60_000]).await.expect("the connection is open");
    let alert = peer.bytes(7).await.expect("an alert, not a reset");
    // A fatal alert of TLS 1.x, 2 bytes long.
    assert_eq!((alert[0], alert[1], &alert[3..6]), (0x15, 0x03, &[0, 2, 2][..]), "{alert:x?}");
    let end = peer.bytes(1).await.expect_err("nothing follows");
    assert_eq!(end.kind(), io::ErrorKind::UnexpectedEof, "a reset could discard the alert: {end}");
    drop(peer);
    until::<R>("the refusal is counted", || victim.stats().driver.tls_refused == 1).await;

    // A refused peer cannot hold an exchange slot by leaving its connection open.
    let mut peer = Peer::<R>::dial(victim.local_addr()).await;
    peer.send(&[0xff; 64]).await.expect("the connection is open");
    until::<R>("the refusal is counted", || victim.stats().driver.tls_refused == 2).await;
    until::<R>("the exchange slot is free", || victim.stats().driver.exchanges_open == 0).await;

    let identity = authority.certify(&["stranger.example", "127.0.0.1"]);
    let files = Files::new(&identity, &[&Authority::new("another")]);
    let distrusting = start(stranger::<R>(&files).seed(victim.local_addr().to_string())).await;
    until::<R>("the dialled node receives the alert", || victim.stats().driver.tls_refused >= 4).await;
    // Both sides saw an alert, never just a closed connection.
    assert_eq!((victim.stats().driver.failed, distrusting.stats().driver.failed), (0, 0));
}
