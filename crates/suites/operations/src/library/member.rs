//! The server and the client in Rust, on smol. `member.py` does the same in Python.

use std::fs;

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum};
use smol::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use smol::net::TcpListener;
use tidings_services::Services;
use tidings_smol::Cluster;

#[derive(Debug, Args)]
pub(crate) struct MemberArgs {
    role: Role,
    name: String,
    listen: String,
    seeds: String,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Role {
    Server,
    Client,
}

pub(crate) fn run(MemberArgs { role, name, listen, seeds }: &MemberArgs) -> Result<()> {
    smol::block_on(async {
        let builder = Cluster::builder(name).cluster_id("library").allow_plaintext(true);
        let node = builder.listen(listen).seeds(seeds.split(',')).start().await?;
        let services = Services::new(&node);
        match role {
            Role::Server => smol::future::or(serve(&services, 8081), serve(&services, 8082)).await?,
            Role::Client => keep_list(&services, &format!("/run/{name}.list")).await?,
        }
        node.leave().await;
        Ok(())
    })
}

/// Offers an instance, and takes one command from each connection.
async fn serve(services: &Services, port: u16) -> Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", port)).await?;
    let offer = services.offer_instance("orders", &format!("w{port}"), listener.local_addr()?)?;
    loop {
        let mut stream = BufReader::new(listener.accept().await?.0);
        let mut command = String::new();
        stream.read_line(&mut command).await?;

        match command.trim() {
            "drain" | "stop" => ensure!(offer.drain("deploy").await, "nobody has heard of the drain"),
            "fail" => offer.fail("no database"),
            "serve" => offer.recover().and(offer.undrain())?,
            other => bail!("unknown command {other:?}"),
        }
        stream.write_all(b"done").await?;
        if command.trim() == "stop" {
            return Ok(());
        }
    }
}

/// Keeps the instances in a file, one on each line.
async fn keep_list(services: &Services, path: &str) -> Result<()> {
    let orders = services.find("orders")?;
    let mut instances = orders.load();
    loop {
        let lines = instances.iter().map(|it| format!("{}{}\n", it.address(), if it.is_held() { " held" } else { "" }));
        let text = if instances.is_inconclusive() { "inconclusive\n".to_owned() } else { lines.collect() };
        fs::write(format!("{path}.new"), text)?;
        fs::rename(format!("{path}.new"), path)?;
        instances = orders.changed(&instances).await.context("the node has stopped")?;
    }
}
