//! The two clients in Rust. Each follows the service through a node of its own.

use std::env;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::StreamExt;
use tidings_examples::balanced::rpc::greeter_client::GreeterClient;
use tidings_services::{Instance, Service, Services};
use tidings_tower::{Balancer, discover_service};
use tokio::io::{AsyncReadExt, stdin};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, timeout};
use tonic::Response;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, channel};
use tower::discover::Change;

use crate::DEADLINE;
use crate::scenarios::Scenario;
use crate::site::{CLIENTS, SERVERS, join};

static CONNECTS: AtomicU32 = AtomicU32::new(0);

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(scenario: &'static Scenario, kind: &str) -> Result<()> {
    let is_ours = kind == "balancer";
    let node = join(kind, CLIENTS, if is_ours { 7000 } else { 7001 }).await?;
    let greeters = Services::new(&node).find("greeter")?;
    let mut list = greeters.load();
    while list.len() < SERVERS.len() {
        list = greeters.changed(&list).await.context("the node has stopped")?;
    }

    if is_ours {
        let connect = move |instance| async move {
            CONNECTS.fetch_add(1, Ordering::Relaxed);
            anyhow::Ok(endpoint(scenario, &instance)?.connect().await?)
        };
        let client = GreeterClient::new(Balancer::new(&node, greeters, DEADLINE, connect));
        let call = |request| {
            let mut client = client.clone();
            async move { client.greet(request).await.ok() }
        };
        load(scenario, call).await
    } else {
        let client = GreeterClient::new(balance_channel(scenario, greeters));
        let call = |request| {
            let mut client = client.clone();
            async move { timeout(DEADLINE, client.greet(request)).await.ok()?.ok() }
        };
        load(scenario, call).await
    }
}

fn endpoint(scenario: &Scenario, instance: &Instance) -> Result<Endpoint> {
    if !scenario.has_tls {
        return Ok(Endpoint::from_shared(format!("http://{}", instance.address()))?);
    }
    let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(env::var("CERTIFICATE")?));
    Ok(Endpoint::from_shared(format!("https://{}", instance.address()))?.tls_config(tls)?)
}

fn balance_channel(scenario: &'static Scenario, greeters: Service) -> Channel {
    let (channel, sender) = Channel::balance_channel(16);
    let mut changes = discover_service(greeters, move |instance| endpoint(scenario, instance));
    tokio::spawn(async move {
        while let Some(Ok(change)) = changes.next().await {
            let change = match change {
                Change::Insert(key, endpoint) => channel::Change::Insert(key, endpoint),
                Change::Remove(key) => channel::Change::Remove(key),
            };
            if sender.send(change).await.is_err() {
                break;
            }
        }
    });
    channel
}

/// Waits for input, makes the scenario's calls, and prints the result.
async fn load<F>(scenario: &Scenario, call: impl Fn(String) -> F) -> Result<()>
where
    F: Future<Output = Option<Response<String>>> + Send + 'static,
{
    println!("ready");
    stdin().read_u8().await?;

    let mut ticks = interval(Duration::from_secs(1) / scenario.per_second);
    let mut calls = JoinSet::new();
    for number in 0..scenario.calls {
        ticks.tick().await;
        let (began, answer) = (Instant::now(), call(scenario.work_ms.to_string()));
        calls.spawn(async move { (answer.await.map(Response::into_inner), began.elapsed()) });

        if scenario.has_quitter && number % 5 == 0 {
            let patience = Duration::from_millis(scenario.work_ms.into()) / 2;
            tokio::spawn(timeout(patience, call(scenario.work_ms.to_string())));
        }
    }

    let (answers, times): (Vec<_>, Vec<_>) = calls.join_all().await.into_iter().unzip();
    let count = |wanted: Option<String>| answers.iter().filter(|answer| **answer == wanted).count();
    println!(
        "result failed={} shares={} connects={} slowest_ms={}",
        count(None),
        SERVERS.map(|server| count(Some(server.to_string())).to_string()).join("/"),
        CONNECTS.load(Ordering::Relaxed),
        times.into_iter().max().unwrap_or_default().as_millis(),
    );
    Ok(())
}
