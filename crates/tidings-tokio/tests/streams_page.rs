//! The Rust code of `docs/streams.md`. A test in `xtask` checks that both copies match.
#![allow(clippy::print_stdout, reason = "the page prints")]

use std::error::Error;
use std::time::Duration;

use tidings_tokio::Cluster;
use tidings_tokio::network::MemoryNetwork;

async fn serve(node: &Cluster) -> Result<(), Box<dyn Error>> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    let mut listener = node.listen("greeter")?;
    node.set("greeter", "ready")?;
    while let Some(mut stream) = listener.accept().await {
        tokio::spawn(async move {
            let mut guest = String::new();
            (&mut stream).take(1_000).read_to_string(&mut guest).await?;
            let greeting = format!("hello, {guest} at {}", stream.peer().name());
            stream.write_all(greeting.as_bytes()).await?;
            stream.shutdown().await
        });
    }
    Ok(())
}

async fn call(node: &Cluster) -> Result<String, Box<dyn Error>> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    let server = node.member("server-1").ok_or("no member named server-1")?;
    let mut stream = node.connect(&server.id, "greeter").await?;
    stream.write_all(b"Ada").await?;
    stream.shutdown().await?;

    let mut greeting = String::new();
    (&mut stream).take(1_000).read_to_string(&mut greeting).await?;
    println!("{greeting}");
    Ok(greeting)
}

#[tokio::test]
async fn client_is_greeted() -> Result<(), Box<dyn Error>> {
    // A stall of the machine must not make an opening time out.
    let patience = Duration::from_secs(60);
    let network = MemoryNetwork::new();
    let node = |name| {
        let builder = Cluster::builder(name).network(network.host(name));
        builder
            .connect_timeout(patience)
            .exchange_timeout(patience)
            .config(move |it| it.detection.suspicion_time = patience)
    };
    let server = node("server-1").start().await?;
    let client = node("client").seed(server.local_addr()).start().await?;

    let calling = async {
        client.wait_for_key("server-1", "greeter", patience).await?;
        call(&client).await
    };
    tokio::select! {
        served = serve(&server) => panic!("the server has ended: {served:?}"),
        greeting = calling => assert_eq!(greeting?, "hello, Ada at client"),
    }
    Ok(())
}
