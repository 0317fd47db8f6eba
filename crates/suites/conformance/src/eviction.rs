//! Whatever was opened with a key or a certificate ends with it, even a transfer that its peer never finishes.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use chacha20::ChaCha8Rng;
use futures_lite::future::zip;
use futures_lite::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use futures_rustls::TlsConnector;
use tidings_driver::core::internal::{Keeping, KeyValueUpdate, Link, LinkPhase, Next, NodeDelta, Reply};
use tidings_driver::core::rand_core::SeedableRng;
use tidings_driver::core::wire::tidings::{Entry, Kind, Message, Named, Packet, Status, encode, hash_of};
use tidings_driver::core::{Bytes, Keys, NodeId, Run, ValueStatus};
use tidings_driver::{Builder, Cluster, ClusterKeys, Runtime};

use crate::certificates::{Authority, Identity};
use crate::key::{NEW, OLD};
use crate::peer::ANY_PORT;
use crate::tls::{client_config, member};
use crate::wait::{soon, until};
use crate::{cluster_id, node, start};

/// The nodes' `exchange_timeouts.total`, which is also the time that an exchange outlives its credential.
const TOTAL: Duration = Duration::from_secs(4);
/// The promised time from an eviction to the peer's last read or write.
const PROMISED: Duration = Duration::from_secs(30);

/// `VersionsPb` with `pull_bytes` of 16 KiB, as the last field of a packet.
const ASKS_FOR_A_PIECE: [u8; 7] = [0x92, 0x07, 4, 0x50, 0x80, 0x80, 0x01];

trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for S {}

/// How the peer is admitted.
enum Credential<'a> {
    Plaintext,
    Key(&'a str),
    Certificate(&'a Identity, &'a Authority),
}

/// A modified member. It asks for a node's key-values again and again in one transfer, and sends its own with each
/// request.
struct Leech<R: Runtime> {
    id: NodeId,
    stream: Box<dyn Stream>,
    link: Link,
    requests: u64,
    /// Holds the advertised port, where nothing answers.
    _listener: R::Listener,
}

impl<R: Runtime> Leech<R> {
    async fn dial(node: &Cluster<R>, credential: Credential<'_>) -> Leech<R> {
        let listener = R::bind(ANY_PORT).await.expect("a free port");
        let address = R::local_addr(&listener).expect("an address").into();
        let id = NodeId::with_tls_name("leech", 1, address, Some("leech.example".into()));

        let mut stream: Box<dyn Stream> = Box::new(R::connect(node.local_addr()).await.expect("the node listens"));
        let mut link = Link::dialled(1 << 20);
        match credential {
            Credential::Plaintext => {}
            Credential::Key(key) => {
                let keys: Keys = key.parse().expect("a key");
                let Ok(()) = link.use_keys(&keys, &cluster_id(), &mut ChaCha8Rng::seed_from_u64(1));
            }
            Credential::Certificate(identity, authority) => {
                let connector = TlsConnector::from(Arc::new(client_config(identity, authority)));
                let secured = connector.connect("127.0.0.1".try_into().expect("a name"), stream).await;
                stream = Box::new(secured.expect("the certificate is accepted"));
            }
        }

        let mut leech = Leech { id, stream, link, requests: 0, _listener: listener };
        while leech.link.phase() == LinkPhase::Handshake {
            leech.write_and_read().await.expect("the key is accepted");
            leech.link.handshake().expect("the key is accepted");
        }
        leech
    }

    /// Has the node write a new value, and asks for it. Returns whether that value has arrived.
    async fn reads_news(&mut self, node: &Cluster<R>) -> bool {
        self.requests += 1;
        let news = format!("news {};", self.requests);
        node.set("secret", format!("{news}{}", "x".repeat(6_000))).expect("a value that fits a packet");

        let request = self.request(node);
        let sent = match self.requests {
            1 => self.link.open(&request),
            _ => {
                self.link.reply(&Reply { packet: Some(request), next: Next::Read, rejected: None }, Keeping::default())
            }
        };
        sent.expect("the peer's turn");
        while self.write_and_read().await.is_some() {
            if let Some(piece) = self.link.poll_packet().expect("the node sends packets") {
                assert!(piece.windows(news.len()).any(|part| part == news.as_bytes()), "the piece lacks {news}");
                return true;
            }
        }
        false
    }

    fn request(&self, node: &Cluster<R>) -> Bytes {
        let (run, version) = (Run::new(1).expect("a run"), self.requests);
        let kind = if version == 1 { Kind::Open } else { Kind::More };
        let mut message = Message::new(kind, hash_of(&cluster_id(), &self.id), run, version);
        message.void_after_ms = 3_000;
        message.wants = vec![hash_of(&cluster_id(), &node.id())];
        message.own = Some(Entry {
            node: Named::Id(self.id.clone()),
            run,
            incarnation: 0,
            status: Status::Live { seen_ms: 0 },
            max_version: version,
            last_gc_version: 0,
        });

        let value = version.to_string().into();
        message.delta.node_deltas.push(NodeDelta {
            node_id: self.id.clone(),
            from_version_excluded: 0,
            last_gc_version: 0,
            key_values: vec![KeyValueUpdate { key: "requests".into(), value, version, status: ValueStatus::Set }],
            max_version: Some(version),
            sender_complete_version: Some(version),
            run: Some(run),
        });
        [&encode(&Packet { cluster_id: cluster_id().into(), message })[..], &ASKS_FOR_A_PIECE].concat().into()
    }

    /// Returns `None` if the node has closed the connection.
    async fn write_and_read(&mut self) -> Option<()> {
        if let Some(bytes) = self.link.poll_write() {
            self.stream.write_all(&bytes).await.ok()?;
            self.stream.flush().await.ok()?;
        }
        let read = soon::<R, _>("the node's bytes or the end", self.stream.read(self.link.space())).await;
        self.link.advance(read.ok().filter(|count| *count > 0)?);
        Some(())
    }

    /// The number of the last request whose key-value the node has stored.
    fn stored_at(&self, node: &Cluster<R>) -> Option<u64> {
        node.node_state(&self.id)?.get("requests")?.parse().ok()
    }

    /// Checks that the peer reads and writes for longer than an exchange outlives its credential.
    async fn keeps_access(&mut self, node: &Cluster<R>) {
        let until = R::now() + TOTAL * 5 / 4;
        while R::now() < until {
            assert!(self.reads_news(node).await, "the transfer is cut after {} requests", self.requests);
            R::sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(self.stored_at(node), Some(self.requests));
    }

    /// Checks that the node closes the connection in time, if its credential ends `after` so long.
    async fn loses_access(&mut self, node: &Cluster<R>, after: Duration) {
        let deadline = R::now() + after + PROMISED;
        while self.reads_news(node).await {
            assert!(R::now() < deadline, "the evicted peer still reads new values");
            R::sleep(Duration::from_millis(100)).await;
        }
        until::<R>("the peer is not listed as live", || !node.live_nodes().contains(&self.id)).await;
    }
}

fn keys(lines: &[&str]) -> ClusterKeys {
    lines.join("\n").parse().expect("keys")
}

async fn started<R: Runtime>(builder: Builder<R>) -> Cluster<R> {
    start(builder.exchange_timeout(TOTAL).gossip_interval(Duration::from_millis(500))).await
}

async fn evict_by_key<R: Runtime>(old: &str, credential: Credential<'_>) {
    let node = started(node::<R>("node").keys(keys(&[old, NEW]))).await;
    let mut leech = Leech::dial(&node, credential).await;
    assert!(leech.reads_news(&node).await);

    node.force_set_keys(keys(&[NEW, old])).expect("a forced step");
    leech.keeps_access(&node).await;
    node.force_set_keys(keys(&[NEW])).expect("a forced step");
    // A later reload must not extend the time.
    node.force_set_keys(keys(&[NEW])).expect("the same keys");
    leech.loses_access(&node, Duration::ZERO).await;
}

async fn evict_by_authority<R: Runtime>() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let (builder, files) = member::<R>("node", &old);
    let node = started(builder).await;
    let mut leech = Leech::dial(&node, Credential::Certificate(&old.certify(&["leech.example"]), &old)).await;
    assert!(leech.reads_news(&node).await);

    files.trust(&[&old, &new]);
    files.certify(&new.certify(&["node.example"]));
    node.force_reload_tls().expect("a forced step");
    leech.keeps_access(&node).await;
    files.trust(&[&new]);
    node.force_reload_tls().expect("a forced step");
    leech.loses_access(&node, Duration::ZERO).await;
}

/// An open transfer survives the first steps of an eviction, and ends once its key, `plaintext` or its CA is removed.
pub async fn an_open_transfer_ends_with_its_key_or_authority<R: Runtime>() {
    let by_keys =
        zip(evict_by_key::<R>(OLD, Credential::Key(OLD)), evict_by_key::<R>("plaintext", Credential::Plaintext));
    zip(by_keys, evict_by_authority::<R>()).await;
}

/// An open transfer ends when the peer's certificate expires.
pub async fn an_open_transfer_ends_with_its_certificate<R: Runtime>() {
    let authority = Authority::new("authority");
    let (builder, _files) = member::<R>("node", &authority);
    let node = started(builder).await;
    let end = SystemTime::now() + Duration::from_secs(6);
    let identity = authority.certify_until(&["leech.example"], end);
    let mut leech = Leech::dial(&node, Credential::Certificate(&identity, &authority)).await;

    leech.loses_access(&node, end.duration_since(SystemTime::now()).unwrap_or_default()).await;
    assert!(SystemTime::now() > end, "the transfer is cut while its certificate is valid");
}
