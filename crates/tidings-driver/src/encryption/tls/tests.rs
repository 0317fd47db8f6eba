//! Tests of how a node checks its own certificate at the start and on reload, and of session resumption.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use futures_lite::{AsyncReadExt, AsyncWriteExt, future};

use rcgen::ExtendedKeyUsagePurpose::{Any, ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SanType, date_time_ymd};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::TLS12;
use rustls::{ClientConfig, RootCertStore};
use smol::net::{TcpListener, TcpStream};
use tidings_core::{Address, PeerIdentity};

use super::certificate::issuer_of;
use super::{Endpoint, Tls};
use crate::encryption::tls::ReloadCause::Asked;
use crate::error::tls::TlsError;
use crate::network::stream::Established;

type Authority = Issuer<'static, KeyPair>;

/// The PEM files of a node, in a temporary folder that is removed on drop.
struct Files(PathBuf);

/// A certificate and its key, as PEM.
#[derive(Clone)]
struct Identity {
    certificate: String,
    key: String,
}

fn node_params() -> CertificateParams {
    let mut params = CertificateParams::new(vec!["n1.example".to_owned()]).unwrap();
    params.extended_key_usages = vec![ServerAuth, ClientAuth];
    params
}

fn authority_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

/// Creates a root CA, and returns it with its certificate.
fn root(name: &str) -> (Authority, String) {
    let (params, key) = (authority_params(name), KeyPair::generate().unwrap());
    let pem = params.self_signed(&key).unwrap().pem();
    (Issuer::new(params, key), pem)
}

/// An intermediate CA.
fn intermediate(by: &Authority, params: CertificateParams) -> (Authority, String) {
    let key = KeyPair::generate().unwrap();
    let pem = params.signed_by(&key, by).unwrap().pem();
    (Issuer::new(params, key), pem)
}

fn issue(by: &Authority, params: CertificateParams) -> Identity {
    let key = KeyPair::generate().unwrap();
    Identity { certificate: params.signed_by(&key, by).unwrap().pem(), key: key.serialize_pem() }
}

impl Identity {
    fn followed_by(mut self, certificate: &str) -> Identity {
        self.certificate += certificate;
        self
    }
}

impl Files {
    fn new(identity: &Identity, authorities: &str) -> Files {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let folder = std::env::temp_dir().join(format!("tidings-tls-{}-{count}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let files = Files(folder);
        files.identify(identity);
        files.trust(authorities);
        files
    }

    fn identify(&self, Identity { certificate, key }: &Identity) {
        fs::write(self.0.join("certificates"), certificate).unwrap();
        crate::files::replace_file(&self.0.join("key"), key).unwrap();
    }

    fn trust(&self, authorities: &str) {
        fs::write(self.0.join("authorities"), authorities).unwrap();
    }

    fn tls(&self) -> Tls {
        let [certificates, key, authorities] = ["certificates", "key", "authorities"].map(|name| self.0.join(name));
        Tls::from_pem_files(certificates, key, authorities)
    }

    fn start(&self) -> Result<Endpoint, TlsError> {
        Endpoint::new(self.tls(), Some("n1.example".into()))
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn changed(change: impl FnOnce(&mut CertificateParams)) -> CertificateParams {
    let mut params = node_params();
    change(&mut params);
    params
}

/// No peer accepts these certificates, whatever it trusts. A node does not start with them, and a reload keeps the old
/// ones.
#[test]
fn certificate_that_no_peer_would_accept_is_refused() {
    let (authority, pem) = root("authority");
    let good = issue(&authority, node_params());
    let own_key = KeyPair::generate().unwrap();
    let by_openssl = changed(|it| it.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)).self_signed(&own_key).unwrap();
    let by_openssl = Identity { certificate: by_openssl.pem(), key: own_key.serialize_pem() };
    let (second, second_pem) = intermediate(&authority, authority_params("second"));
    let mut params = authority_params("old");
    params.not_after = date_time_ymd(2021, 1, 1);
    let (old, old_pem) = intermediate(&authority, params);
    let mut params = authority_params("for clients");
    params.extended_key_usages = vec![ClientAuth];
    let (for_clients, for_clients_pem) = intermediate(&authority, params);
    let behind_its_issuer = issue(&second, node_params());
    let behind_its_issuer =
        Identity { certificate: second_pem + &behind_its_issuer.certificate, key: behind_its_issuer.key };
    let with_key = |label: &str, data: &str| Identity {
        key: format!("-----BEGIN {label}-----\n{data}\n-----END {label}-----\n"),
        ..good.clone()
    };
    let cases = [
        ("a CA certificate from openssl req -x509", by_openssl.clone(), "CA:TRUE"),
        ("any use", issue(&authority, changed(|it| it.extended_key_usages = vec![Any])), "not valid for a server"),
        ("for servers", issue(&authority, changed(|it| it.extended_key_usages = vec![ServerAuth])), "for a client"),
        ("for clients", issue(&authority, changed(|it| it.extended_key_usages = vec![ClientAuth])), "for a server"),
        ("expired", issue(&authority, changed(|it| it.not_after = date_time_ymd(2021, 1, 1))), "2021-01-01T00:00:00Z"),
        ("an expired intermediate", issue(&old, node_params()).followed_by(&old_pem), "expired at 2021-01-01"),
        ("an intermediate for clients", issue(&for_clients, node_params()).followed_by(&for_clients_pem), "a server"),
        ("behind its issuer", behind_its_issuer, "is number 2 in it"),
        ("a key with a password", with_key("ENCRYPTED PRIVATE KEY", "AAAA"), "openssl pkey -in"),
        (
            "a legacy key with a password",
            with_key("EC PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: x,0\n\nAAAA"),
            "a password",
        ),
    ];
    let trusted = pem + &by_openssl.certificate;
    for (case, identity, reason) in cases {
        let refused = |error: TlsError| assert!(error.to_string().contains(reason), "{case}: {error}");
        refused(Files::new(&identity, &trusted).start().map(drop).expect_err(case));

        let files = Files::new(&good, &trusted);
        let endpoint = files.start().unwrap();
        let end = endpoint.certificate_expiry();
        files.identify(&identity);
        refused(endpoint.reload(Asked, &[]).expect_err(case));
        assert_eq!(endpoint.certificate_expiry(), end);
        files.identify(&good);
        endpoint.reload(Asked, &[]).expect("a valid certificate still reloads");
    }
}

/// A peer may accept these certificates if it trusts another CA or its clock differs.
#[test]
fn doubtful_certificate_starts_but_cannot_replace_a_good_one() {
    let (authority, pem) = root("authority");
    let (second, _) = intermediate(&authority, authority_params("second"));
    let (remade, _) = root("authority");
    let (other, _) = root("other");
    let later = changed(|it| it.not_before = date_time_ymd(2200, 1, 1));
    let cases = [
        ("no intermediate", issue(&second, node_params()), "append the intermediate certificates"),
        ("another authority", issue(&other, node_params()), "none of them has issued it"),
        ("another authority of the same name", issue(&remade, node_params()), "none of them has issued it"),
        ("not valid yet", issue(&authority, later), "is not valid before"),
    ];
    for (case, identity, reason) in cases {
        let files = Files::new(&identity, &pem);
        let endpoint = files.start().expect(case);
        files.trust(&(pem.clone() + &pem));
        endpoint.reload(Asked, &[]).expect("the certificate is unchanged");

        let good = issue(&authority, node_params());
        files.identify(&good);
        endpoint.reload(Asked, &[]).expect("the new certificate is valid");
        files.identify(&identity);
        let error = endpoint.reload(Asked, &[]).expect_err(case).to_string();
        assert!(error.contains(reason), "{case}: {error}");
    }
}

/// An operator may rotate CAs in any order that the peers accept.
#[test]
fn reload_accepts_an_issuer_that_peers_trust() {
    let (old, old_pem) = root("old");
    let (new, new_pem) = root("new");
    let files = Files::new(&issue(&old, node_params()), &old_pem);
    let endpoint = files.start().unwrap();

    // The peers switch to the new CA first, while this node still trusts only the old one.
    let renewed = issue(&new, node_params());
    files.identify(&renewed);
    assert!(matches!(endpoint.reload(Asked, &[]), Err(TlsError::UntrustedCertificate { .. })));
    let configs = endpoint.configs(SystemTime::now());
    let asked = |authority: &str| {
        // A root certificate is self-signed, so its issuer is its own name.
        let name = issuer_of(&CertificateDer::from_pem_slice(authority.as_bytes()).unwrap()).unwrap();
        configs.client.client_auth_cert_resolver.resolve(&[&name], &[]);
    };
    asked(&old_pem);
    assert!(endpoint.reload(Asked, &[]).is_err(), "the peer trusts only the old authority");
    asked(&new_pem);
    endpoint.reload(Asked, &[]).expect("a peer trusts the new authority");

    // The node need not trust its own issuer, as when each node trusts a list of its peers.
    files.trust(&old_pem);
    endpoint.reload(Asked, &[]).expect("the node's certificate is unchanged");
}

/// A self-signed certificate works if the peers trust it directly.
#[test]
fn self_signed_certificate_loads_and_reloads() {
    let identity = || {
        let key = KeyPair::generate().unwrap();
        Identity { certificate: node_params().self_signed(&key).unwrap().pem(), key: key.serialize_pem() }
    };
    let (own, peer, renewed) = (identity(), identity(), identity());
    for trusted in [own.certificate.clone() + &peer.certificate, peer.certificate.clone()] {
        let files = Files::new(&own, &trusted);
        let endpoint = files.start().unwrap();
        files.identify(&renewed);
        files.trust(&(trusted + &renewed.certificate));
        endpoint.reload(Asked, &[]).unwrap();
    }
}

/// With `server_auth_only`, the certificate need not permit client authentication.
#[test]
fn server_only_certificate_suffices_without_client_authentication() {
    let (authority, pem) = root("authority");
    let files = Files::new(&issue(&authority, changed(|it| it.extended_key_usages = vec![ServerAuth])), &pem);
    assert!(Endpoint::new(files.tls().server_auth_only(), Some("n1.example".into())).is_ok());
    assert!(files.start().is_err());
}

/// A TLS endpoint and the address under which others dial it. All test nodes share one certificate name.
struct Node {
    endpoint: Endpoint,
    address: Address,
}

impl Node {
    fn new(files: &Files) -> Node {
        static PORT: AtomicUsize = AtomicUsize::new(1);
        let port = u16::try_from(PORT.fetch_add(1, Ordering::Relaxed)).unwrap();
        Node { endpoint: files.start().unwrap(), address: Address::new("n1.example", port) }
    }

    /// Connects to `dialled`. Returns the identity that each side sees and whether a session was resumed, or `None` if
    /// the handshake fails. The reply to a test request delivers the ticket for the next connection.
    fn meet(&self, dialled: &Node) -> Option<([PeerIdentity; 2], bool)> {
        let resumed = |node: &Node| node.endpoint.handshakes()[1];
        let before = [self, dialled].map(resumed);
        let identities = smol::block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            let dial = async {
                let stream = TcpStream::connect(address).await.unwrap();
                let connected = self.endpoint.connect(stream, &dialled.address, Some("n1.example")).await;
                let Established { mut stream, identity, .. } = connected.ok()?;
                stream.write_all(b"question").await.ok()?;
                let mut answer = Vec::new();
                stream.read_to_end(&mut answer).await.ok()?;
                assert_eq!(answer, b"answer");
                Some(identity)
            };
            let accept = async {
                let (stream, _) = listener.accept().await.unwrap();
                let Established { mut stream, identity, .. } = dialled.endpoint.accept(stream).await.ok()?;
                stream.read_exact(&mut [0; 8]).await.ok()?;
                stream.write_all(b"answer").await.ok()?;
                stream.close().await.ok()?;
                Some(identity)
            };
            let (dialled, accepted) = future::zip(dial, accept).await;
            Some([dialled?, accepted?])
        })?;
        let after = [self, dialled].map(resumed);
        let [one, other] = [0, 1].map(|side| after[side] > before[side]);
        assert_eq!(one, other, "both sides agree on whether the session was resumed");
        Some((identities, one))
    }

    fn resumes(&self, dialled: &Node) -> bool {
        self.meet(dialled).expect("the handshake succeeds").1
    }
}

#[test]
fn resumed_session_keeps_the_peer_identity() {
    let (authority, pem) = root("authority");
    let other = changed(|it| it.subject_alt_names.push(SanType::DnsName("n2.example".try_into().unwrap())));
    let [one, two, three] =
        [node_params(), other, node_params()].map(|params| Node::new(&Files::new(&issue(&authority, params), &pem)));
    let (proved, is_resumed) = one.meet(&two).unwrap();
    assert!(!is_resumed && proved[0] != proved[1]);
    for _ in 0..3 {
        assert_eq!(one.meet(&two).unwrap(), (proved.clone(), true));
    }
    // Each direction and each peer has sessions of its own.
    assert!(!two.resumes(&one) && two.resumes(&one));
    assert!(!one.resumes(&three) && one.resumes(&two) && one.resumes(&three));
}

#[test]
fn tls_reload_discards_resumable_sessions() {
    let (old, old_pem) = root("old");
    let (new, new_pem) = root("new");
    let files = [(); 2].map(|()| Files::new(&issue(&old, node_params()), &(old_pem.clone() + &new_pem)));
    let [one, two] = files.each_ref().map(Node::new);
    assert!(!one.resumes(&two) && one.resumes(&two));
    for node in [&one, &two] {
        node.endpoint.reload(Asked, &[]).unwrap();
        assert!(!one.resumes(&two) && one.resumes(&two));
    }

    // The first node switches to the new CA, and then rejects peers with a certificate from the old one.
    assert!(!two.resumes(&one) && two.resumes(&one));
    files[0].identify(&issue(&new, node_params()));
    files[0].trust(&new_pem);
    one.endpoint.reload(Asked, &[]).unwrap();
    assert!(one.meet(&two).is_none() && two.meet(&one).is_none());
}

#[test]
fn no_session_outlives_a_certificate() {
    let (authority, pem) = root("authority");
    let mut params = authority_params("second");
    params.not_after = date_time_ymd(2200, 1, 1);
    let (second, second_pem) = intermediate(&authority, params);
    let end = SystemTime::UNIX_EPOCH + Duration::from_secs(7_258_118_400);
    let short = Node::new(&Files::new(&issue(&second, node_params()).followed_by(&second_pem), &pem));
    let long = Node::new(&Files::new(&issue(&authority, node_params()), &pem));
    // Test both directions, because either side may be the one whose peer's certificate expires.
    for [dialling, dialled] in [[&short, &long], [&long, &short]] {
        assert!(!dialling.resumes(dialled) && dialling.resumes(dialled));
        long.endpoint.configs(end - Duration::from_secs(1));
        assert!(dialling.resumes(dialled));
        long.endpoint.configs(end);
        assert!(!dialling.resumes(dialled) && dialling.resumes(dialled));
    }
}

#[test]
fn expiry_warning_says_which_certificate_of_the_chain_it_is() {
    let (authority, pem) = root("authority");
    let expiring = |mut params: CertificateParams| {
        params.not_after = (SystemTime::now() + Duration::from_secs(86_400)).into();
        params
    };
    let warning = |issuer_params, own_params| {
        let (issuer, issuer_pem) = intermediate(&authority, issuer_params);
        Node::new(&Files::new(&issue(&issuer, own_params).followed_by(&issuer_pem), &pem)).endpoint.expiry_warning()
    };

    assert_eq!(warning(authority_params("issuing"), node_params()), None);
    let own = warning(authority_params("issuing"), expiring(node_params())).unwrap();
    assert!(own.starts_with("this node's certificate expires in"), "{own}");
    let issuer = warning(expiring(authority_params("issuing")), node_params()).unwrap();
    assert!(
        issuer.starts_with(r#"the intermediate certificate "CN=issuing" in this node's chain expires"#),
        "{issuer}"
    );
}

/// In TLS 1.2, the dialled node sends the last handshake message, which must not be held back.
#[test]
fn peer_with_older_tls_version_can_connect() {
    let (authority, pem) = root("authority");
    let identity = issue(&authority, node_params());
    let files = Files::new(&identity, &pem);
    let (dialled, other) = (Node::new(&files), Node::new(&files));
    let parse = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(parse(&pem)).unwrap();
    let configs = other.endpoint.configs(SystemTime::now());
    let client = ClientConfig::builder_with_provider(Arc::clone(configs.client.crypto_provider()));
    let client = client.with_protocol_versions(&[&TLS12]).unwrap().with_root_certificates(roots);
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap();
    let client = client.with_client_auth_cert(vec![parse(&identity.certificate)], key).unwrap();
    let tls = Tls::from_configs(configs.server, client.into());
    let endpoint = Endpoint::new(tls, Some("n1.example".into())).unwrap();
    assert!(Node { endpoint, address: other.address }.meet(&dialled).is_some());
}

/// Renewals often come from a new intermediate CA, and a CA's own certificate is renewed with its key.
#[test]
fn new_intermediate_or_renewed_root_cuts_nobody_off() {
    let (authority, pem) = root("authority");
    let through = |name| {
        let (issuer, issuer_pem) = intermediate(&authority, authority_params(name));
        issue(&issuer, node_params()).followed_by(&issuer_pem)
    };
    let files = Files::new(&through("first"), &pem);
    let endpoint = files.start().unwrap();
    let peers = [("peer".to_owned(), endpoint.trust().unwrap())];
    files.identify(&through("second"));
    endpoint.reload(Asked, &peers).unwrap();

    let mut renewed = authority_params("authority");
    renewed.not_after = date_time_ymd(2300, 1, 1);
    files.trust(&renewed.self_signed(authority.key()).unwrap().pem());
    endpoint.reload(Asked, &peers).unwrap();

    files.trust(&root("authority").1);
    assert!(matches!(endpoint.reload(Asked, &peers), Err(TlsError::CutsOff { .. })), "it has another key");
}

/// An order of groups that differs from rustls' own makes the dialled side ask for a second hello.
#[test]
fn handshake_needs_no_second_hello() {
    let (authority, pem) = root("authority");
    let configs = Files::new(&issue(&authority, node_params()), &pem).start().unwrap().configs(SystemTime::now());
    let mut client = rustls::ClientConnection::new(configs.client, "n1.example".try_into().unwrap()).unwrap();
    let mut server = rustls::ServerConnection::new(configs.server).unwrap();
    let mut hello = Vec::new();
    client.write_tls(&mut hello).unwrap();
    server.read_tls(&mut &hello[..]).unwrap();
    server.process_new_packets().unwrap();
    assert_eq!(server.handshake_kind(), Some(rustls::HandshakeKind::Full));
}
