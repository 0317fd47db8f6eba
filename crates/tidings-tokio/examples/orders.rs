//! The program of docs/for-programmers.md: servers that offer a service, and a client that calls them in turn.
#![allow(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::io::ErrorKind;
use std::process::ExitCode;
use std::time::Duration;

use tidings_services::{Offer, Services};
use tidings_tokio::Cluster;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::ctrl_c;
use tokio::time::{sleep, timeout};

#[tokio::main]
async fn main() -> ExitCode {
    // Returning the error would print it with `Debug`, which hides its advice.
    if let Err(error) = run().await {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let [_, role @ ("server" | "client"), name, address, seeds] = arguments[..] else {
        return Err("usage: orders server|client NAME IP:PORT SEED,SEED".into());
    };

    let node = Cluster::builder(name)
        .cluster_id("production")
        .key_file("cluster.key")
        .listen(address)
        .seeds(seeds.split(','))
        .start()
        .await?;

    let result = if role == "server" {
        serve(&node).await
    } else {
        tokio::select! {
            result = call_servers(&node) => result,
            result = ctrl_c() => result.map_err(Into::into),
        }
    };

    node.leave().await;
    result
}

async fn serve(node: &Cluster) -> Result<(), Box<dyn Error>> {
    // With port 0, the system chooses a free port. Clients learn it from the offer.
    let listener = TcpListener::bind((node.local_addr().ip(), 0)).await?;
    let offer = Services::new(node).offer("orders", listener.local_addr()?)?;

    let stop = async {
        ctrl_c().await?;
        offer.drain("stopping").await;
        Ok(())
    };
    let result = tokio::select! {
        result = answer(&listener, node.name(), &offer) => result,
        result = stop => result,
    };
    result.inspect_err(|error| offer.fail(&error.to_string()))
}

async fn answer(listener: &TcpListener, name: &str, offer: &Offer) -> Result<(), Box<dyn Error>> {
    loop {
        match listener.accept().await {
            Ok((mut stream, _)) => _ = stream.write_all(name.as_bytes()).await,
            // The client has given up.
            Err(error) if matches!(error.kind(), ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset) => {}
            // The process may be out of file descriptors, so send clients elsewhere for a while.
            Err(error) => {
                offer.fail(&error.to_string());
                sleep(Duration::from_secs(1)).await;
                offer.recover()?;
            }
        }
    }
}

async fn call_servers(node: &Cluster) -> Result<(), Box<dyn Error>> {
    let orders = Services::new(node).find("orders")?;
    node.wait_until_synced(Duration::from_secs(30)).await?;

    let mut turn: usize = 0;
    loop {
        sleep(Duration::from_millis(500)).await;
        let instances = orders.load();
        if instances.is_empty() {
            println!("no server");
            continue;
        }

        turn = (turn + 1) % instances.len();
        let address = instances[turn].address().to_string();
        match timeout(Duration::from_secs(1), call(&address)).await {
            Ok(Ok(name)) => println!("{name} answered"),
            Ok(Err(error)) => println!("{address}: {error}"),
            Err(_) => println!("{address}: timed out"),
        }
    }
}

async fn call(address: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}
