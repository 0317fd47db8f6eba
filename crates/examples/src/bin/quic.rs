//! Gossip over a service's own quinn endpoint: one UDP port and one certificate serve both, and ALPN tells them apart.
//!
//! Three instances form a cluster, and one calls another at the address that gossip has given it. A stranger and an
//! impostor try to join.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quinn::crypto::rustls::{HandshakeData, QuicClientConfig, QuicServerConfig};
use quinn::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use quinn::rustls::server::WebPkiClientVerifier;
use quinn::{Connection, ConnectionError, RecvStream, SendStream, rustls};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use tidings_tokio::Cluster;
use tidings_tokio::network::{Destination, Network, NetworkStream};
use tokio::sync::{Mutex, mpsc};
use tokio_util::compat::TokioAsyncReadCompatExt;

const GOSSIP: &[u8] = b"tidings";
const ECHO: &[u8] = b"echo";
/// A name in every certificate, for dialling a seed.
const ANY_NODE: &str = "nodes.example";
const MOST_CONNECTIONS: usize = 1_024;
const PATIENCE: Duration = Duration::from_secs(30);

type Accepted = (NetworkStream, SocketAddr);

/// Gives each of the node's streams a QUIC connection. The node keeps and reuses a few streams, and replaces one that has
/// gone silent, so a pool of connections would add nothing.
struct QuicNetwork {
    endpoint: quinn::Endpoint,
    address: SocketAddr,
    client: quinn::ClientConfig,
    accepted: Mutex<Option<mpsc::Receiver<Accepted>>>,
}

impl Network for QuicNetwork {
    type Listener = mpsc::Receiver<Accepted>;

    fn local_addr(&self) -> SocketAddr {
        self.address
    }

    fn has_certificates(&self) -> bool {
        true
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<(Self::Listener, SocketAddr)> {
        if address != self.address {
            return Err(ErrorKind::AddrNotAvailable.into());
        }
        Ok((self.accepted.lock().await.take().ok_or(ErrorKind::AddrInUse)?, address))
    }

    async fn accept(&self, listener: &mut Self::Listener) -> io::Result<Accepted> {
        listener.recv().await.ok_or_else(|| io::Error::other("the endpoint is closed"))
    }

    async fn connect(&self, to: &Destination) -> io::Result<NetworkStream> {
        let name = to.tls_name.as_deref().unwrap_or(ANY_NODE);
        let connecting = self.endpoint.connect_with(self.client.clone(), to.address, name).map_err(io::Error::other)?;
        let connection = connecting.await.map_err(|error| match error {
            ConnectionError::TransportError(_) => io::Error::new(ErrorKind::InvalidData, error),
            _ => error.into(),
        })?;
        identified(&connection, connection.open_bi().await?)
    }
}

/// Joins the halves of a stream, and attaches the certificates that quinn has verified.
fn identified(connection: &Connection, (send, receive): (SendStream, RecvStream)) -> io::Result<NetworkStream> {
    let chain = connection.peer_identity().and_then(|identity| identity.downcast::<Vec<CertificateDer<'_>>>().ok());
    NetworkStream::new(tokio::io::join(receive, send).compat()).with_certificates(&chain.unwrap_or_default())
}

/// The service's accept loop. Each handshake has its own task.
async fn serve(endpoint: quinn::Endpoint, gossip: mpsc::Sender<Accepted>) {
    while let Some(incoming) = endpoint.accept().await {
        if endpoint.open_connections() < MOST_CONNECTIONS {
            tokio::spawn(tokio::time::timeout(PATIENCE, answer(incoming, gossip.clone())));
        }
    }
}

async fn answer(incoming: quinn::Incoming, gossip: mpsc::Sender<Accepted>) -> Result<()> {
    let connection = incoming.await?;
    let handshake = connection.handshake_data().and_then(|data| data.downcast::<HandshakeData>().ok());
    let (mut send, mut receive) = connection.accept_bi().await?;
    if handshake.is_some_and(|handshake| handshake.protocol.as_deref() == Some(GOSSIP)) {
        let stream = identified(&connection, (send, receive))?;
        return gossip.send((stream, connection.remote_address())).await.ok().context("the node has stopped");
    }
    send.write_all(&receive.read_to_end(1_024).await?).await?;
    send.finish()?;
    connection.closed().await;
    Ok(())
}

struct Instance {
    endpoint: quinn::Endpoint,
    node: Cluster,
}

impl Instance {
    async fn start(name: &str, credentials: Credentials) -> Result<Instance> {
        let mut endpoint = quinn::Endpoint::server(credentials.server()?, (Ipv4Addr::LOCALHOST, 0).into())?;
        endpoint.set_default_client_config(credentials.client(ECHO)?);
        let (gossip, accepted) = mpsc::channel(16);
        tokio::spawn(serve(endpoint.clone(), gossip));
        let network = QuicNetwork {
            endpoint: endpoint.clone(),
            address: endpoint.local_addr()?,
            client: credentials.client(GOSSIP)?,
            accepted: Mutex::new(Some(accepted)),
        };
        let node = Cluster::builder(name).tls_name(tls_name(name)).network(network).start().await?;
        Ok(Instance { endpoint, node })
    }

    async fn echo(&self, name: &str, text: &str) -> Result<String> {
        let member = self.node.member(name).context("no such member")?;
        let address = member.address().to_socket_addr().context("no IP address")?;
        let (mut send, mut receive) = self.endpoint.connect(address, &tls_name(name))?.await?.open_bi().await?;
        send.write_all(text.as_bytes()).await?;
        send.finish()?;
        Ok(String::from_utf8(receive.read_to_end(1_024).await?)?)
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let authority = Authority::new()?;
    let one = Instance::start("one", authority.certify("one", &authority)?).await?;
    let two = Instance::start("two", authority.certify("two", &authority)?).await?;
    let three = Instance::start("three", authority.certify("three", &authority)?).await?;
    let seed = one.node.local_addr();
    two.node.join([seed]).await?;
    three.node.join([seed]).await?;

    three.node.set("catalogue", "x".repeat(50_000))?;
    let (_, catalogue) = two.node.wait_for_key("three", "catalogue", PATIENCE).await?;
    println!("two has {} bytes from three, by gossip", catalogue.len());
    println!("three echoes {:?}, on the same port", two.echo("three", "hello").await?);

    let stranger = Instance::start("stranger", Authority::new()?.certify("stranger", &authority)?).await?;
    let impostor = Instance::start("impostor", authority.certify("somebody", &authority)?).await?;
    for Instance { node, .. } in [stranger, impostor] {
        let error = node.join([seed]).await.err().context("an outsider has joined")?;
        ensure!(one.node.member(node.name()).is_none(), "an outsider is listed");
        println!("{} stays out: {error}", node.name());
    }

    for instance in [three, two, one] {
        let report = instance.node.leave().await;
        ensure!(!report.timed_out, "{report:?}");
    }
    Ok(())
}

// ---- certificates, which a real service already has ----

fn tls_name(name: &str) -> String {
    format!("{name}.{ANY_NODE}")
}

#[allow(deprecated, reason = "ring has no post-quantum algorithms, but it is what tidings uses")]
fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

struct Authority {
    issuer: Issuer<'static, KeyPair>,
    roots: Arc<rustls::RootCertStore>,
}

impl Authority {
    fn new() -> Result<Authority> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate()?;
        let mut roots = rustls::RootCertStore::empty();
        roots.add(params.self_signed(&key)?.into())?;
        Ok(Authority { issuer: Issuer::new(params, key), roots: Arc::new(roots) })
    }

    fn certify(&self, name: &str, trusted: &Authority) -> Result<Credentials> {
        let key = KeyPair::generate()?;
        let certificate = CertificateParams::new([tls_name(name), ANY_NODE.into()])?.signed_by(&key, &self.issuer)?;
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        Ok(Credentials { chain: vec![certificate.into()], key, roots: Arc::clone(&trusted.roots) })
    }
}

struct Credentials {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    roots: Arc<rustls::RootCertStore>,
}

impl Credentials {
    fn server(&self) -> Result<quinn::ServerConfig> {
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&self.roots), provider());
        let mut tls = rustls::ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier.build()?)
            .with_single_cert(self.chain.clone(), self.key.clone_key())?;
        tls.alpn_protocols = vec![GOSSIP.into(), ECHO.into()];
        Ok(quinn::ServerConfig::with_crypto(Arc::new(QuicServerConfig::try_from(tls)?)))
    }

    fn client(&self, protocol: &[u8]) -> Result<quinn::ClientConfig> {
        let mut tls = rustls::ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(Arc::clone(&self.roots))
            .with_client_auth_cert(self.chain.clone(), self.key.clone_key())?;
        tls.alpn_protocols = vec![protocol.into()];
        // A stream that the node keeps may be idle for longer than QUIC's timeout.
        let mut transport = quinn::TransportConfig::default();
        transport.keep_alive_interval(Some(Duration::from_secs(10)));
        let mut config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls)?));
        config.transport_config(Arc::new(transport));
        Ok(config)
    }
}

#[test]
fn members_gossip_over_quic_and_outsiders_stay_out() -> Result<()> {
    main()
}
