//! Measures a stream between members beside a rustls connection with ChaCha20, and what 1,000 streams cost their nodes.
//!
//! All ends run on one thread, over loopback and with gossip's segment size. The comparison is in processor time, for both ends
//! together, so other programs disturb it little. Run it with `--release`, on Linux, and after `ulimit -n 4096`.
#![allow(clippy::print_stdout, reason = "it prints tables")]

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use cpu_time::ProcessTime;
use futures_lite::future::try_zip;
use futures_lite::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use futures_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use tidings_driver::Runtime;
use tidings_tokio::rustls::client::Resumption;
use tidings_tokio::rustls::crypto::{CryptoProvider, ring};
use tidings_tokio::rustls::pki_types::PrivatePkcs8KeyDer;
use tidings_tokio::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tidings_tokio::{Cluster, MemberStream, StreamListener, Tokio};
use tokio::net::TcpListener;
use tokio::time::sleep;

const KEY: &str = "1f0e1d0c1b0a190817061504130211000f0e0d0c0b0a09080706050403020100";
const ROUNDS: usize = 9;
const WRITE_BYTES: usize = 64 << 10;
const WRITES: u32 = 2_048;
const ROUND_TRIPS: u32 = 10_000;
const OPENINGS: u32 = 200;

fn main() -> Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        // First, so that no memory is left over from the comparison.
        load().await?;
        compare().await
    })
}

/// Opens connections of one kind.
trait Subject {
    type End: AsyncRead + AsyncWrite + Unpin;

    async fn open(&mut self) -> Result<(Self::End, Self::End)>;
}

struct Members {
    dialler: Cluster,
    acceptor: Cluster,
    listener: StreamListener,
}

impl Members {
    async fn start() -> Result<Members> {
        let acceptor = member("acceptor", None).await?;
        let dialler = member("dialler", Some(&acceptor)).await?;
        Ok(Members { listener: acceptor.listen("bench")?, dialler, acceptor })
    }
}

/// Starts a member with the default settings, and waits until it and its `seed` list each other.
async fn member(name: &str, seed: Option<&Cluster>) -> Result<Cluster> {
    let builder = Cluster::builder(name).cluster_id("streams").keys(KEY.parse()?).seeds(seed.map(Cluster::local_addr));
    let node = builder.start().await?;
    while seed.is_some_and(|seed| !seed.is_live(&node.id()) || !node.is_live(&seed.id())) {
        sleep(Duration::from_millis(10)).await;
    }
    Ok(node)
}

impl Subject for Members {
    type End = MemberStream;

    async fn open(&mut self) -> Result<(MemberStream, MemberStream)> {
        let dialled = self.dialler.connect(&self.acceptor.id(), "bench").await?;
        Ok((dialled, self.listener.accept().await.context("the node has stopped")?))
    }
}

/// TLS 1.3 with X25519 and ChaCha20-Poly1305, a P-256 certificate at the server only, and no resumption.
struct Rustls {
    listener: TcpListener,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
}

impl Rustls {
    async fn start() -> Result<Rustls> {
        #[allow(deprecated, reason = "rustls deprecates ring because it has no post-quantum algorithms")]
        let provider = Arc::new(CryptoProvider {
            cipher_suites: vec![ring::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256],
            kx_groups: vec![ring::kx_group::X25519],
            ..ring::default_provider()
        });
        let certified = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
        let (certificate, key) =
            (certified.cert.der(), PrivatePkcs8KeyDer::from(certified.signing_key.serialize_der()));
        let mut roots = RootCertStore::empty();
        roots.add(certificate.clone())?;

        let server =
            ServerConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions()?;
        let mut server = server.with_no_client_auth().with_single_cert(vec![certificate.clone()], key.into())?;
        server.send_tls13_tickets = 0;
        let client = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let mut client = client.with_root_certificates(roots).with_no_client_auth();
        client.resumption = Resumption::disabled();

        // The runtime's own sockets have gossip's segment size, and TCP_NODELAY.
        let listener = Tokio::bind((Ipv4Addr::LOCALHOST, 0).into()).await?;
        Ok(Rustls { listener, acceptor: Arc::new(server).into(), connector: Arc::new(client).into() })
    }
}

impl Subject for Rustls {
    type End = TlsStream<tidings_tokio::Stream>;

    async fn open(&mut self) -> Result<(Self::End, Self::End)> {
        let (name, address) = ("localhost".try_into()?, self.listener.local_addr()?);
        let dial = async { self.connector.connect(name, Tokio::connect(address).await?).await };
        let accept = async { self.acceptor.accept(Tokio::accept(&self.listener).await?.0).await };
        let (dialled, accepted) = try_zip(dial, accept).await?;
        Ok((dialled.into(), accepted.into()))
    }
}

async fn compare() -> Result<()> {
    let (mut members, mut rustls) = (Members::start().await?, Rustls::start().await?);
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        ours.push(measure(&mut members).await?);
        theirs.push(measure(&mut rustls).await?);
    }

    let median = |rounds: &mut [[Duration; 3]], figure: usize| {
        rounds.sort_by_key(|round| round[figure]);
        rounds[ROUNDS / 2][figure].as_secs_f64() * 1e6
    };
    println!("\n| per processor time | stream | rustls | ratio |\n|---|---|---|---|");
    for (figure, name) in ["throughput, MB/s", "round trip of 100 bytes, µs", "opening, µs"].into_iter().enumerate() {
        let [ours, theirs] = [median(&mut ours, figure), median(&mut theirs, figure)]
            .map(|micros| if figure == 0 { WRITE_BYTES as f64 / micros } else { micros });
        println!("| {name} | {ours:.1} | {theirs:.1} | {:.2} |", ours / theirs);
    }
    Ok(())
}

/// Returns the processor time of a long write, of a round trip, and of an opening.
async fn measure(subject: &mut impl Subject) -> Result<[Duration; 3]> {
    let (mut dialled, mut accepted) = subject.open().await?;
    let (sent, mut received) = (vec![7; WRITE_BYTES], vec![0; WRITE_BYTES]);

    let began = ProcessTime::now();
    let write = async {
        for _ in 0..WRITES {
            dialled.write_all(&sent).await?;
        }
        dialled.flush().await
    };
    let read = async {
        for _ in 0..WRITES {
            accepted.read_exact(&mut received).await?;
        }
        Ok(())
    };
    try_zip(write, read).await?;
    let write = began.elapsed() / WRITES;

    let began = ProcessTime::now();
    for _ in 0..ROUND_TRIPS {
        pass(&mut dialled, &mut accepted).await?;
        pass(&mut accepted, &mut dialled).await?;
    }
    let round_trip = began.elapsed() / ROUND_TRIPS;

    let began = ProcessTime::now();
    for _ in 0..OPENINGS {
        subject.open().await?;
    }
    Ok([write, round_trip, began.elapsed() / OPENINGS])
}

async fn pass(from: &mut (impl AsyncWrite + Unpin), to: &mut (impl AsyncRead + Unpin)) -> Result<()> {
    from.write_all(&[7; 100]).await?;
    from.flush().await?;
    Ok(to.read_exact(&mut [0; 100]).await?)
}

/// Opens 1,000 streams. Of those, 100 are written and never read, and 8 carry as much as they can.
async fn load() -> Result<()> {
    let mut members = Members::start().await?;
    let alone = times_to_know_of_a_kill(&members).await?;

    let before = resident_kib()?;
    let mut streams = Vec::new();
    for _ in 0..1_000 {
        let (mut dialled, mut accepted) = members.open().await?;
        pass(&mut dialled, &mut accepted).await?;
        pass(&mut accepted, &mut dialled).await?;
        streams.push((dialled, accepted));
    }
    let with_idle = resident_kib()?;

    let received = Arc::new(AtomicUsize::new(0));
    let mut tasks = tokio::task::JoinSet::new();
    for (number, (dialled, accepted)) in streams.drain(..108).enumerate() {
        let stalls = number < 100;
        tasks.spawn(write_for_ever(dialled, stalls));
        match stalls {
            true => tasks.spawn(write_for_ever(accepted, stalls)),
            false => tasks.spawn(read_for_ever(accepted, Arc::clone(&received))),
        };
    }
    sleep(Duration::from_secs(10)).await;
    let with_stalled = resident_kib()?;

    let (began, received_before) = (Instant::now(), received.load(Ordering::Relaxed));
    let loaded = times_to_know_of_a_kill(&members).await?;
    let rate = (received.load(Ordering::Relaxed) - received_before) as f64 / began.elapsed().as_secs_f64() / 1e6;
    ensure!(tasks.try_join_next().is_none(), "a stream has broken");

    println!("| beside 1,000 streams | |\n|---|---|");
    println!("| the busy streams carry | {rate:.0} MB/s |");
    println!("| accusations that the two nodes had to refute | {} |", refutations(&members));
    println!("| both know of a kill after | {loaded:.2?}, and without streams {alone:.2?} |");
    println!("| memory of an idle end | {:.1} KiB |", with_idle.saturating_sub(before) as f64 / 2_000.0);
    println!("| further memory of an end with full buffers | {} KiB |", with_stalled.saturating_sub(with_idle) / 200);
    Ok(())
}

/// An end that `stalls` reads a single byte of its peer's first record, so that it has to hold the rest.
async fn write_for_ever(mut stream: MemberStream, stalls: bool) -> Result<()> {
    static BYTES: [u8; WRITE_BYTES] = [7; WRITE_BYTES];
    if stalls {
        stream.write_all(&BYTES[..WRITE_BYTES / 2]).await?;
        stream.read_exact(&mut [0]).await?;
    }
    loop {
        stream.write_all(&BYTES).await?;
    }
}

async fn read_for_ever(mut stream: MemberStream, received: Arc<AtomicUsize>) -> Result<()> {
    let mut buffer = vec![0; WRITE_BYTES];
    loop {
        stream.read_exact(&mut buffer).await?;
        received.fetch_add(WRITE_BYTES, Ordering::Relaxed);
    }
}

/// Lets a third member join and kills it, three times. Returns how long the others took to declare it dead, in order.
async fn times_to_know_of_a_kill(members: &Members) -> Result<Vec<Duration>> {
    let mut times = Vec::new();
    for number in 0..3 {
        let third = member(&format!("third-{number}"), Some(&members.acceptor)).await?;
        sleep(Duration::from_secs(8)).await;
        let (id, killed) = (third.id(), Instant::now());
        // Dropping the last handle closes the node's sockets without a farewell.
        drop(third);
        while members.dialler.is_live(&id) || members.acceptor.is_live(&id) {
            sleep(Duration::from_millis(5)).await;
        }
        times.push(killed.elapsed());
    }
    times.sort();
    Ok(times)
}

/// Each suspicion of a running member ends with its recovery or its death, and a death would break the streams.
fn refutations(members: &Members) -> u64 {
    members.dialler.stats().events.recovered + members.acceptor.stats().events.recovered
}

fn resident_kib() -> Result<usize> {
    let status = std::fs::read_to_string("/proc/self/status").context("this benchmark needs Linux")?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).context("no RssAnon")?;
    Ok(line.trim().trim_end_matches(" kB").parse()?)
}
