//! A tonic server that answers with its number, after as many milliseconds as the request says.

use std::cell::Cell;
use std::env;
use std::future::pending;
use std::time::Duration;

use anyhow::Result;
use tidings_examples::balanced::rpc::greeter_server::{Greeter, GreeterServer};
use tidings_services::Services;
use tokio::io::{AsyncBufReadExt, BufReader, stdin};
use tokio::net::TcpListener;
use tokio::time::sleep;
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Identity, Server, ServerTlsConfig};
use tonic::{Request, Response, Status};

use crate::scenarios::Scenario;
use crate::site::{grpc_address, join};

#[derive(Clone, Copy)]
pub(crate) enum Behaviour {
    Serves,
    /// Takes ten times as long.
    Dawdles,
    /// Answers each call with an error at once.
    Fails,
    Refuses,
    HangsUp,
}

/// The input line `stop` drains the server and ends it. Any other closes its port, and keeps the offer.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(scenario: &Scenario, number: u8) -> Result<()> {
    let listener = TcpListener::bind(grpc_address(number)).await?;
    let node = join(&format!("server-{number}"), number, 7000).await?;
    let offer = Services::new(&node).offer("greeter", listener.local_addr()?)?;
    println!("ready");

    let is_stopping = Cell::new(false);
    let told = async {
        let order = BufReader::new(stdin()).lines().next_line().await;
        is_stopping.set(order.is_ok_and(|order| order.as_deref() == Some("stop")));
        if is_stopping.get() {
            offer.drain("stopping").await;
        }
    };

    match if number == 1 { scenario.first_server } else { Behaviour::Serves } {
        Behaviour::Refuses => drop(listener),
        Behaviour::HangsUp => loop {
            listener.accept().await?;
        },
        behaviour => {
            let mut server = Server::builder();
            if scenario.has_tls {
                let identity = Identity::from_pem(env::var("CERTIFICATE")?, env::var("PRIVATE_KEY")?);
                server = server.tls_config(ServerTlsConfig::new().identity(identity))?;
            }
            let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
            server
                .serve_with_incoming_shutdown(GreeterServer::new(Worker { number, behaviour }), incoming, told)
                .await?;
        }
    }

    if !is_stopping.get() {
        return pending().await;
    }
    node.leave().await;
    Ok(())
}

struct Worker {
    number: u8,
    behaviour: Behaviour,
}

#[tonic::async_trait]
impl Greeter for Worker {
    async fn greet(&self, request: Request<String>) -> Result<Response<String>, Status> {
        let work = request.get_ref().parse().map_err(|_| Status::invalid_argument("expected milliseconds"))?;
        match self.behaviour {
            Behaviour::Fails => return Err(Status::internal("the database is gone")),
            Behaviour::Dawdles => sleep(10 * Duration::from_millis(work)).await,
            _ => sleep(Duration::from_millis(work)).await,
        }
        Ok(Response::new(self.number.to_string()))
    }
}
