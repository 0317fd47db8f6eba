//! The program of tidings-tower's README, as real processes on loopback.

use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use futures_util::stream;
use tidings_harness::Running;
use tidings_services::Services;
use tidings_tokio::Cluster;
use tonic::Request;
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

const PATIENCE: Duration = Duration::from_secs(60);

#[test]
fn readme_prints_the_whole_program_and_the_recipes() {
    let page = include_str!("../../../tidings-tower/README.md");
    let (_lints, main) = include_str!("../../greeter/src/main.rs").split_once("\n\n").unwrap();
    for file in [
        main,
        include_str!("../../greeter/build.rs"),
        include_str!("../../greeter/src/grpc.rs"),
        include_str!("../../greeter/src/http.rs"),
        include_str!("../../greeter/src/stop.rs"),
        include_str!("../../src/recipes/retry.rs"),
        include_str!("../../src/recipes/served_by.rs"),
        include_str!("../../src/recipes/streams.rs"),
        include_str!("../../src/recipes/tls.rs"),
        include_str!("../../src/recipes/web.rs"),
    ] {
        assert!(page.contains(&format!("```rust\n{file}```")), "{file}");
    }
}

/// Runs two servers and a client. Then stops one server, and the other while `hold_open` has a call open at its address.
async fn play<T>(protocol: &str, service: &str, hold_open: impl AsyncFnOnce(String) -> T) {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("greeter-{protocol}"));
    let key_file = folder.join("cluster.key");
    fs::create_dir_all(&folder).unwrap();
    fs::write(&key_file, "5a".repeat(16) + &"c3".repeat(16)).unwrap();
    fs::set_permissions(&key_file, Permissions::from_mode(0o600)).unwrap();

    let seed = Cluster::builder(protocol).cluster_id("greeter").key_file(key_file).start().await.unwrap();
    let instances = Services::new(&seed).find(service).unwrap();
    let start = |role: &str, name: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_greeter"));
        command.args([&format!("{protocol}-{role}"), name, "127.0.0.1:0", &seed.local_addr().to_string()]);
        Running::spawn(command.current_dir(&folder).stdout(Stdio::piped()).stderr(Stdio::piped())).unwrap()
    };
    let (mut one, mut two, client) = (start("server", "one"), start("server", "two"), start("client", "client"));
    for greeting in ["one greets Ada", "two greets Ada"] {
        client.line(greeting, PATIENCE, |line| line == greeting).unwrap();
    }

    assert!(one.terminate(PATIENCE).unwrap().success());
    assert_eq!(one.final_log(), [""; 0]);
    let lines = Vec::from_iter(client.lines());
    assert!(!lines.is_empty() && lines.iter().all(|line| line.ends_with("greets Ada")), "{lines:?}");

    let _call = hold_open(instances.load().last().unwrap().address().to_string()).await;
    assert!(two.terminate(PATIENCE).unwrap().success());
    assert_eq!(two.final_log(), ["stopping although calls are still open"]);
    client.line("error", PATIENCE, |line| line.contains(&format!("service {service:?}: nothing was sent"))).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn grpc_servers_share_calls_and_stop_despite_an_open_stream() {
    play("grpc", "greeter", async |address| {
        let channel = Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
        tokio::spawn(async {
            let mut client = Grpc::new(channel);
            client.ready().await.unwrap();
            let path = "/hello.Greeter/Greet".parse().unwrap();
            client.client_streaming(Request::new(stream::pending()), path, ProstCodec::<String, String>::new()).await
        });
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn http_servers_share_calls_and_stop_despite_an_open_request() {
    play("http", "web", async |address| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(b"POST /greet HTTP/1.1\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n").unwrap();
        stream.read_exact(&mut [0]).unwrap();
        stream
    })
    .await;
}
