//! A cluster over TLS: it forms, with certificates on both sides or on one, and changes them while it runs.

use std::sync::Arc;
use std::time::Duration;

use tidings_driver::rustls::client::WebPkiServerVerifier;
use tidings_driver::rustls::crypto::{CryptoProvider, ring};
use tidings_driver::rustls::pki_types::pem::PemObject;
use tidings_driver::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tidings_driver::rustls::server::WebPkiClientVerifier;
use tidings_driver::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tidings_driver::{Builder, Cluster, Runtime, StartError, Tls, TlsError};

use crate::certificates::{Authority, Files, Identity};
use crate::wait::until;
use crate::{assert_no_deaths, node, pair, sees, start, value_at};

/// Returns a builder and files for a node whose certificate covers `name.example` and loopback, where seeds are
/// dialled.
pub(crate) fn member<R: Runtime>(name: &str, authority: &Authority) -> (Builder<R>, Files) {
    let tls_name = format!("{name}.example");
    let files = Files::new(&authority.certify(&[&tls_name, "127.0.0.1"]), &[authority]);
    (node(name).tls_name(tls_name).tls(files.tls()), files)
}

/// Starts a node with the settings of [`member`].
pub(crate) async fn started<R: Runtime>(name: &str, authority: &Authority) -> (Cluster<R>, Files) {
    let (builder, files) = member(name, authority);
    (start(builder).await, files)
}

/// Builds TLS settings from rustls client and server configurations. Both present a certificate, and the server leaves
/// it to the node to require the client's.
pub(crate) fn configs(identity: &Identity, trusted: &Authority) -> Tls {
    let (chain, key) = decoded(identity);
    let verifier = WebPkiClientVerifier::builder_with_provider(roots(trusted), provider());
    let verifier = verifier.allow_unauthenticated().build();
    let server = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let server = server.expect("versions").with_client_cert_verifier(verifier.expect("a verifier"));
    let server = server.with_single_cert(chain, key).expect("a certificate and its key");
    Tls::from_configs(Arc::new(server), Arc::new(client_config(identity, trusted)))
}

pub(crate) fn client_config(identity: &Identity, trusted: &Authority) -> ClientConfig {
    let (chain, key) = decoded(identity);
    let verifier = WebPkiServerVerifier::builder_with_provider(roots(trusted), provider()).build().expect("a verifier");
    let client = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let client = client.expect("versions").with_webpki_verifier(verifier).with_client_auth_cert(chain, key);
    client.expect("a certificate and its key")
}

fn decoded(identity: &Identity) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
    let certificate = CertificateDer::from_pem_slice(identity.certificate.as_bytes()).expect("a certificate");
    (vec![certificate], PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).expect("a key"))
}

fn roots(trusted: &Authority) -> Arc<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(trusted.pem().as_bytes()).expect("a certificate")).expect("an authority");
    Arc::new(roots)
}

#[allow(deprecated, reason = "rustls deprecates ring because it has no post-quantum algorithms")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

pub(crate) async fn all_see_all<R: Runtime>(nodes: &[&Cluster<R>]) {
    until::<R>("all nodes see each other", || nodes.iter().all(|a| nodes.iter().all(|b| sees(a, b)))).await;
}

fn refused<R: Runtime>(node: &Cluster<R>) -> u64 {
    let stats = node.stats();
    // Skip packets that arrived after their exchange timed out: they are no sign of a certificate problem.
    let packets = stats.core.rejected.total() - stats.core.rejected.unknown_exchange;
    stats.driver.tls_refused + stats.driver.frames_rejected + packets
}

/// A mutual-TLS cluster forms with DNS, wildcard and IP names, with certificates from files and from rustls
/// configurations, and with seeds verified by the dialled host or by the default server name.
pub async fn a_cluster_with_certificates_on_both_sides_forms<R: Runtime>() {
    // Handshakes are slow on a busy machine, and a node that misses a few rounds is declared dead.
    const ROUND: Duration = Duration::from_millis(500);

    let authority = Authority::new("authority");
    let files = Files::new(&authority.certify(&["n1.example", "cluster.example"]), &[&authority]);
    let n1 = start(node::<R>("n1").gossip_interval(ROUND).tls_name("N1.example").tls(files.tls())).await;
    let default = |tls: Tls| tls.default_server_name("cluster.example");

    let identity = authority.certify(&["*.nodes.example", "127.0.0.1"]);
    let seed = n1.local_addr().to_string();
    let n2 = node::<R>("n2").tls_name("n2.nodes.example").tls(default(configs(&identity, &authority)));
    let n2 = start(n2.gossip_interval(ROUND).seed(seed)).await;

    // The third node verifies its seed by the dialled host.
    let files = Files::new(&authority.certify(&["127.0.0.1"]), &[&authority]);
    let seed = n2.local_addr().to_string();
    let n3 = node::<R>("n3").tls_name("127.0.0.1").tls(files.tls());
    let n3 = start(n3.gossip_interval(ROUND).seed(seed)).await;

    all_see_all(&[&n1, &n2, &n3]).await;
    for node in [&n1, &n2, &n3] {
        node.set("who", node.id().name()).expect("a short key");
    }
    // Larger than one TLS record.
    let large = "x".repeat(60_000);
    n3.set("large", &large).expect("a value that fits a packet");
    let nodes = [&n1, &n2, &n3];
    let knows = |a, b: &Cluster<R>| value_at(a, b, "who").as_deref() == Some(b.id().name());
    until::<R>("every node has every value", || nodes.iter().all(|a| nodes.iter().all(|b| knows(a, b)))).await;
    until::<R>("every node has the large value", || {
        nodes.iter().all(|a| value_at(a, &n3, "large").as_ref() == Some(&large))
    })
    .await;
    // Let every node dial every other, so that each name is verified.
    let rounds = n1.stats().core.rounds;
    until::<R>("more rounds", || n1.stats().core.rounds > rounds + 6).await;
    for node in nodes {
        assert_eq!(refused(node), 0, "{} {:?}", node.id(), node.stats());
    }
}

/// A cluster forms when only the dialled side presents a certificate, with or without a `tls_name`.
pub async fn a_cluster_with_certificates_on_one_side_forms<R: Runtime>() {
    let authority = Authority::new("authority");
    let shared = Files::new(&authority.certify(&["cluster.example"]), &[&authority]);
    let server_auth_only = |files: &Files| files.tls().server_auth_only().default_server_name("cluster.example");
    let n1 = start(node::<R>("n1").tls(server_auth_only(&shared))).await;
    let seed = n1.local_addr().to_string();
    let n2 = start(node::<R>("n2").tls(server_auth_only(&shared)).seed(seed.clone())).await;
    let own = Files::new(&authority.certify(&["n3.example"]), &[&authority]);
    let n3 = start(node::<R>("n3").tls_name("n3.example").tls(server_auth_only(&own)).seed(seed)).await;
    all_see_all(&[&n1, &n2, &n3]).await;
    let rounds = n1.stats().core.rounds;
    until::<R>("more rounds", || n1.stats().core.rounds > rounds + 10).await;
    for node in [&n1, &n2, &n3] {
        assert_eq!(refused(node), 0, "{} {:?}", node.id(), node.stats());
    }
}

/// All nodes move to a new authority in three steps, while values keep propagating.
pub async fn certificates_change_in_mid_traffic<R: Runtime>() {
    // Rounds are slow enough to leave moments with no open exchange.
    const ROUND: Duration = Duration::from_secs(1);

    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let (n1, files1) = member::<R>("n1", &old);
    let n1 = start(n1.gossip_interval(ROUND)).await;
    let (n2, files2) = member::<R>("n2", &old);
    let n2 = start(n2.gossip_interval(ROUND).seed(n1.local_addr().to_string())).await;
    let nodes = [(&n1, &files1), (&n2, &files2)];
    all_see_all(&[&n1, &n2]).await;

    let mut news = 0;
    let mut travels = async || {
        news += 1;
        let value = news.to_string();
        n1.set("news", &value).expect("a short key");
        n2.set("news", &value).expect("a short key");
        let is_new = |a, b| value_at(a, b, "news").as_deref() == Some(&value);
        until::<R>("news travels both ways", || is_new(&n1, &n2) && is_new(&n2, &n1)).await;
        // An exchange that began before a change may still use the old certificate.
        until::<R>("no exchange is open", || [&n1, &n2].iter().all(|n| n.stats().driver.exchanges_open == 0)).await;
    };
    travels().await;
    for (node, files) in nodes {
        files.trust(&[&old, &new]);
        node.reload_tls().expect("both authorities");
        travels().await;
    }
    for (node, files) in nodes {
        let id = node.id();
        let name = id.tls_name().expect("a name");
        files.certify(&new.certify(&[name, "127.0.0.1"]));
        node.reload_tls().expect("a new certificate");
        travels().await;
    }
    for (node, files) in nodes {
        files.trust(&[&new]);
        node.reload_tls().expect("the new authority");
        travels().await;
    }
    for (node, _) in nodes {
        let stats = node.stats();
        assert_eq!(refused(node), 0, "{stats:?}");
        assert_no_deaths([node]);
    }

    // The change took effect: a node with an old certificate is refused, and one with a new certificate joins.
    let (late, _late_files) = member::<R>("late", &old);
    let late = start(late.seed(n1.local_addr().to_string())).await;
    until::<R>("the old certificate is refused", || late.stats().driver.tls_refused >= 1).await;
    let (n3, _files3) = member::<R>("n3", &new);
    let n3 = start(n3.seed(n1.local_addr().to_string())).await;
    all_see_all(&[&n1, &n2, &n3]).await;
    assert!(!sees(&n1, &late));
}

/// A failed reload returns the reason, and the node keeps its current certificates.
pub async fn reloading_a_bad_tls_file_changes_nothing<R: Runtime>() {
    let authority = Authority::new("authority");
    let (n1, files) = started::<R>("n1", &authority).await;
    let (n2, _files2) = member::<R>("n2", &authority);
    let n2 = start(n2.seed(n1.local_addr().to_string())).await;
    all_see_all(&[&n1, &n2]).await;

    let other = authority.certify(&["n1.example"]);
    let breaks: [(&str, &str, &str); 6] = [
        ("authorities.pem", "", "holds no certificate"),
        ("authorities.pem", &format!("#{}", authority.pem()), "holds no certificate"),
        ("certificates.pem", "-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n", "certificates.pem"),
        ("certificates.pem", &other.certificate, "the key that belongs to it"),
        ("key.pem", "no key", "key.pem"),
        ("certificates.pem", &authority.certify(&["n9.example"]).certificate, "cannot be used"),
    ];
    for (name, text, reason) in breaks {
        let whole = std::fs::read_to_string(files.path(name)).expect("a file");
        files.write(name, text);
        let error = n1.reload_tls().expect_err(reason).to_string();
        assert!(error.contains(reason), "{reason:?} is not in: {error}");
        files.write(name, &whole);
    }
    let misnamed = authority.certify(&["n9.example"]);
    files.certify(&misnamed);
    let error = n1.reload_tls().expect_err("another name");
    assert!(matches!(&error, TlsError::TlsNameMismatch { tls_name, .. } if tls_name == "n1.example"), "{error}");
    std::fs::remove_file(files.path("key.pem")).expect("a file");
    assert!(matches!(n1.reload_tls(), Err(TlsError::File { path, .. }) if path.ends_with("key.pem")));

    n2.set("news", "good").expect("a short key");
    until::<R>("news still travels", || value_at(&n1, &n2, "news").as_deref() == Some("good")).await;
    n1.set("news", "good").expect("a short key");
    until::<R>("both ways", || value_at(&n2, &n1, "news").as_deref() == Some("good")).await;
    assert_eq!(refused(&n1) + refused(&n2), 0);
}

/// Invalid TLS settings fail the start, and `reload_tls` fails on a node that has no PEM files.
pub async fn bad_tls_settings_are_refused_with_a_reason<R: Runtime>() {
    let authority = Authority::new("authority");
    let identity = authority.certify(&["n1.example"]);
    let files = Files::new(&identity, &[&authority]);
    let missing = Tls::from_pem_files(files.path("nothing.pem"), files.path("key.pem"), files.path("authorities.pem"));
    let named = || node::<R>("n1").tls_name("n1.example");
    let breaks: [(Builder<R>, &str); 8] = [
        (node("n1").tls(files.tls()), "tls_name: not set"),
        (node("n1").tls(configs(&identity, &authority)), "tls_name: not set"),
        (node("n1").tls_name("").tls(files.tls()), "tls_name: not set"),
        (node("n1").tls_name("n2.example").tls(files.tls()), "the certificate holds \"n1.example\""),
        (node("n1").tls_name("n2.example").tls(files.tls().server_auth_only()), "the certificate holds \"n1.example\""),
        (node("n1").tls_name("no name").tls(configs(&identity, &authority)), "tls_name: \"no name\" is neither"),
        (named().tls(files.tls().default_server_name("-")), "default_server_name: \"-\" is neither"),
        (named().tls(missing), "nothing.pem"),
    ];
    for (builder, reason) in breaks {
        let error = builder.start().await.expect_err(reason);
        assert!(matches!(error, StartError::Tls(_)), "{error:?}");
        assert!(error.to_string().contains(reason), "{reason:?} is not in: {error}");
    }

    let from_configs = start(named().tls(configs(&identity, &authority))).await;
    assert!(matches!(from_configs.reload_tls(), Err(TlsError::NotReloadable)));
    let (plain, _other) = pair::<R>().await;
    assert!(matches!(plain.reload_tls(), Err(TlsError::NotConfigured)));
}
