//! The program of tidings-tower's README: servers and balanced clients, with tonic and with plain HTTP.
#![allow(clippy::print_stdout, unreachable_pub, unused_qualifications, reason = "it is written as a user's program")]

mod grpc;
mod http;
mod stop;

use std::process::ExitCode;

use tidings_tokio::Cluster;
use tokio::net::TcpListener;
use tower::BoxError;

#[tokio::main]
async fn main() -> ExitCode {
    if let Err(error) = run().await {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run() -> Result<(), BoxError> {
    const USAGE: &str = "usage: greeter grpc-server|grpc-client|http-server|http-client NAME IP:PORT SEED";
    let arguments: Vec<String> = std::env::args().collect();
    let [_, role, name, address, seed] = &arguments[..] else { return Err(USAGE.into()) };

    let builder = Cluster::builder(name).cluster_id("greeter").key_file("cluster.key");
    let node = builder.listen(address).seed(seed).start().await?;
    let any_port = (node.local_addr().ip(), 0);
    let result = match role.as_str() {
        "grpc-server" => grpc::serve(&node, TcpListener::bind(any_port).await?).await,
        "grpc-client" => grpc::call(&node).await,
        "http-server" => http::serve(&node, TcpListener::bind(any_port).await?).await,
        "http-client" => http::call(&node).await,
        _ => Err(USAGE.into()),
    };
    node.leave().await;
    result
}
