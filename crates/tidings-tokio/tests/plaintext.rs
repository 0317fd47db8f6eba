//! Without a key, certificates or `allow_plaintext`, a node stays on loopback. Addresses off loopback are simulated.

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fs, io};

use tidings_conformance::key::OLD;
use tidings_sim::runtime::{self, Builder, Runtime, Sim, Simulated};
use tidings_tokio::network::{BoundSockets, DatagramSocket, Destination, Network, NetworkStream};
use tidings_tokio::{Cluster, StartError};

const MINUTE: Duration = Duration::from_secs(60);

/// The simulator's sockets as a custom network, which is not exempt. It notes where its node binds, dials and sends.
#[derive(Clone, Default)]
struct Watched(Arc<Mutex<Vec<IpAddr>>>);

impl Watched {
    fn node(&self, name: &str) -> Builder {
        runtime::Cluster::builder(name).network(self.clone())
    }

    fn note(&self, address: SocketAddr) {
        self.0.lock().expect("no holder panics").push(address.ip());
    }

    fn used(&self) -> Vec<IpAddr> {
        self.0.lock().expect("no holder panics").clone()
    }

    fn has_left_loopback(&self) -> bool {
        !self.used().iter().all(IpAddr::is_loopback)
    }
}

impl Network for Watched {
    type Listener = <Simulated as Runtime>::Listener;

    fn local_addr(&self) -> SocketAddr {
        ([127, 0, 0, 1], 0).into()
    }

    fn has_certificates(&self) -> bool {
        false
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<(Self::Listener, SocketAddr)> {
        self.note(address);
        let listener = Simulated::bind(address).await?;
        Simulated::local_addr(&listener).map(|address| (listener, address))
    }

    async fn accept(&self, listener: &mut Self::Listener) -> io::Result<(NetworkStream, SocketAddr)> {
        Simulated::accept(listener).await.map(|(stream, peer)| (NetworkStream::new(stream), peer))
    }

    async fn connect(&self, to: &Destination) -> io::Result<NetworkStream> {
        self.note(to.address);
        Simulated::connect(to.address).await.map(NetworkStream::new)
    }

    async fn bind_datagrams(&self, address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        Ok(Box::new(Socket { inner: Simulated::bind_datagrams(address).await?, network: self.clone() }))
    }
}

struct Socket {
    inner: Box<dyn DatagramSocket>,
    network: Watched,
}

impl DatagramSocket for Socket {
    fn poll_receive(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        self.inner.poll_receive(context, buffer)
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.network.note(to);
        self.inner.send(datagram, to)
    }
}

/// A simulation with a node on the host `far`, whose address is 10.0.0.2.
fn with_far_node(advertised: &'static str) -> Sim {
    let mut sim = Sim::new(1);
    sim.host("far", move || async move {
        let node = runtime::Cluster::builder("far").listen(advertised).start().await.expect("the node starts");
        node.wait_until_stopped().await;
    });
    sim
}

/// The lines to copy in a refusal.
fn lines_to_copy(error: &StartError) -> Vec<String> {
    error.to_string().lines().filter(|line| line.starts_with(' ')).map(|line| line.trim().to_owned()).collect()
}

type Setting = fn(Builder) -> Builder;

/// Settings that leave loopback, each with the beginning of its refusal.
const OFF_LOOPBACK: [(&str, Setting); 11] = [
    ("listen: 0.0.0.0:7000", |it| it.listen("0.0.0.0:7000").advertise("127.0.0.1:7000")),
    ("listen: 0.0.0.0:7000", |it| it.listen("0.0.0.0:7000").advertise("auto")),
    ("listen: 10.0.0.1:7000", |it| it.listen("10.0.0.1:7000")),
    ("listen: test:7000", |it| it.listen("test:7000").advertise("127.0.0.1:7000")),
    ("advertise: 10.0.0.1:7000", |it| it.advertise("10.0.0.1:7000")),
    ("advertise: [::ffff:10.0.0.1]:7000", |it| it.advertise("[::ffff:10.0.0.1]:7000")),
    ("advertise: test:7000", |it| it.advertise("test:7000")),
    ("advertise: unknown.example:7000", |it| it.advertise("unknown.example:7000")),
    ("seeds: 10.0.0.2:7000", |it| it.seed("127.0.0.1:7001").seed("10.0.0.2:7000")),
    ("seeds: [fd00::2]:7000", |it| it.seed("[fd00::2]:7000")),
    ("seeds: 10.0.0.2:7000", |it| it.config(|config| config.seeds.push(("10.0.0.2", 7000).into()))),
];

#[test]
fn start_off_loopback_is_refused_before_any_socket_is_open() {
    let only_refused: [(&str, Setting); 2] = [
        ("listen: [::]:7000", |it| it.listen("[::]:7000").advertise("[::1]:7000")),
        ("listen: [::ffff:0.0.0.0]:7000", |it| it.listen("[::ffff:0.0.0.0]:7000").advertise("127.0.0.1:7000")),
    ];
    for (beginning, setting) in OFF_LOOPBACK.into_iter().chain(only_refused) {
        let network = Watched::default();
        let error = Sim::new(1).block_on(MINUTE, setting(network.node("a")).start()).unwrap_err();
        assert!(error.to_string().starts_with(&format!("{beginning} is not on loopback")), "{error}");
        assert_eq!(lines_to_copy(&error).len(), 3, "{error}");
        assert!(format!("{error:?}").contains(&error.to_string()), "a main that returns the error hides the advice");

        let allowed = setting(network.node("a")).allow_plaintext(true);
        let error = Sim::new(1).block_on(MINUTE, allowed.start()).unwrap_err();
        assert_eq!(lines_to_copy(&error), [r#".cluster_id("default-cluster")"#]);
        assert_eq!(network.used(), [] as [IpAddr; 0], "{beginning}");
    }
}

#[test]
fn key_or_allow_plaintext_with_a_cluster_id_starts_anywhere() {
    let ways: [Setting; 4] = [
        |it| it.keys(OLD.parse().expect("a key")),
        |it| it.keys(format!("plaintext\n{OLD}").parse().expect("keys")),
        |it| it.allow_plaintext(true).cluster_id("default-cluster"),
        |it| it.allow_plaintext(true).config(|config| config.cluster_id = "shop".into()),
    ];
    for (_, setting) in OFF_LOOPBACK {
        for way in ways {
            let _node = Sim::new(1).block_on(MINUTE, way(setting(Watched::default().node("a"))).start()).unwrap();
        }
    }
}

#[test]
fn loopback_needs_no_set_up() {
    for (listen, advertise) in [("127.0.0.1:7000", "auto"), ("localhost:7000", "localhost:7000")] {
        Sim::new(1).block_on(MINUTE, async move {
            let network = Watched::default();
            let _a = network.node("a").listen(listen).advertise(advertise).start().await.unwrap();
            let b = network.node("b").seed("localhost:7000").start().await.unwrap();
            b.wait_for_members(2, MINUTE).await.unwrap();
        });
    }
}

#[test]
fn refusal_never_advises_to_replace_a_cluster_id() {
    let error = Cluster::builder("a").cluster_id("shop").listen("192.0.2.1:7000").check().unwrap_err();
    assert_eq!(lines_to_copy(&error)[2], ".allow_plaintext(true)");
}

#[tokio::test]
async fn bound_sockets_are_judged_by_their_address() {
    for (address, may_start) in [("0.0.0.0:0", false), ("127.0.0.1:0", true)] {
        let sockets = BoundSockets::new(TcpListener::bind(address).unwrap(), None).unwrap();
        let started = Cluster::builder("a").network(sockets).advertise("127.0.0.1:0").start().await;
        assert_eq!(matches!(started, Err(StartError::Plaintext(_))), !may_start, "{started:?}");
    }
}

/// `allow_plaintext` without a cluster id starts on loopback, and must stay there too.
#[test]
fn later_calls_and_resolved_names_do_not_leave_loopback() {
    for allows_plaintext in [false, true] {
        with_far_node("far:7000").block_on(5 * MINUTE, async move {
            let network = Watched::default();
            let node = network.node("a").allow_plaintext(allows_plaintext).seed("far:7000").start().await.unwrap();
            let mut errors = Vec::new();
            for address in ["10.0.0.2:7000", "[::ffff:10.0.0.2]:7000", "far:7000"] {
                errors.push(node.join([address]).await.unwrap_err().to_string());
                errors.push(node.set_advertise_addr(address).unwrap_err().to_string());
            }
            errors.push(node.set_seeds(["10.0.0.2:7000"]).unwrap_err().to_string());
            assert!(errors.iter().all(|error| error.contains("allow_plaintext and a cluster_id")), "{errors:#?}");

            Simulated::sleep(MINUTE).await;
            assert!(!network.has_left_loopback());
        });
    }
}

/// Runs a node beside a neighbour on its host that knows `far`, and then one that has only the neighbour's members file.
/// Returns for each whether it has left loopback, and whether it has warned that it may not.
fn hear_of_far_node(far: &'static str, setting: Setting) -> [(bool, bool); 2] {
    let folder = tempfile::tempdir().expect("a folder");
    let (members, log_file) = (folder.path().join("members"), folder.path().join("log"));
    let log = fs::File::create(&log_file).expect("a file");
    let _guard = tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(Arc::new(log)).finish());

    with_far_node(far).block_on(10 * MINUTE, async move {
        let watch = async |name: &str, more: &dyn Fn(Builder) -> Builder| {
            let warnings = || fs::read_to_string(&log_file).expect("the log").matches("stays on loopback").count();
            let (network, warnings_before) = (Watched::default(), warnings());
            let node = more(setting(network.node(name))).start().await.expect("the node starts");
            Simulated::sleep(MINUTE / 4).await;
            node.leave().await;
            (network.has_left_loopback(), warnings() > warnings_before)
        };

        let neighbour = runtime::Cluster::builder("neighbour").listen("0.0.0.0:7000").advertise("127.0.0.1:7000");
        let neighbour = neighbour.seed("far:7000").remember_members(&members).start().await.expect("the node starts");
        let by_gossip = watch("listener", &|it| it.seed("127.0.0.1:7000")).await;
        neighbour.shutdown().await;
        // Otherwise the successor would ignore the members, since it lacks the neighbour's seed.
        fs::remove_file(members.with_extension("seeds")).expect("the neighbour has stored its seeds");
        [by_gossip, watch("successor", &|it| it.remember_members(&members)).await]
    })
}

#[test]
fn addresses_from_gossip_and_remembered_members_are_reported_and_not_dialled() {
    for far in ["10.0.0.2:7000", "far:7000"] {
        assert_eq!(hear_of_far_node(far, |it| it), [(false, true); 2], "{far}");
        let allowed: Setting = |it| it.allow_plaintext(true).cluster_id("default-cluster");
        assert_eq!(hear_of_far_node(far, allowed), [(true, false); 2], "{far}");
    }
}

/// The lines name files in the working directory, so the test runs itself again in a directory of its own.
#[cfg(unix)]
#[tokio::test]
async fn each_way_out_works_as_printed() {
    use std::env;
    use std::process::Command;

    use tidings_conformance::certificates::{Authority, Files};
    use tidings_tokio::Tls;

    let open = |name| Cluster::builder(name).listen("0.0.0.0:0").advertise("127.0.0.1:0").local();
    let error = open("a").start().await.unwrap_err();

    if env::var_os("IS_IN_OWN_DIRECTORY").is_none() {
        let authority = Authority::new("ca");
        let files = Files::new(&authority.certify(&["node1.example", "127.0.0.1"]), &[&authority]);
        for (from, to) in [("certificates.pem", "node.crt"), ("key.pem", "node.key"), ("authorities.pem", "ca.crt")] {
            fs::copy(files.path(from), files.path(to)).unwrap();
        }
        let script = format!("{} && exec \"$@\"", error.to_string().split('`').nth(1).expect("a command"));
        let mut test = Command::new("sh");
        test.args(["-c", &script, "sh"]).arg(env::current_exe().unwrap());
        test.args(["--exact", "plaintext::each_way_out_works_as_printed"]);
        let output = test.current_dir(files.path("")).env("IS_IN_OWN_DIRECTORY", "1").output().unwrap();
        return assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    }

    #[rustfmt::skip]
    let ways: [fn(tidings_tokio::Builder) -> tidings_tokio::Builder; 3] = [
        |it| it.key_file("cluster.key"),
        |it| it.tls(Tls::from_pem_files("node.crt", "node.key", "ca.crt")).tls_name("node1.example"),
        |it| it.allow_plaintext(true).cluster_id("default-cluster"),
    ];
    for (way, line) in ways.into_iter().zip(lines_to_copy(&error)) {
        assert!(include_str!("plaintext.rs").contains(&format!("|it| it{line},")), "{line} is not tried");
        let a = way(open("a")).start().await.unwrap();
        let b = way(open("b")).seed(a.id().gossip_advertise_addr()).start().await.unwrap();
        b.wait_for_members(2, MINUTE).await.unwrap();
    }
}
