//! Asks a service once whether it works.

use std::time::Duration;

use axum::http::header::{CONNECTION, HOST, USER_AGENT};
use axum::http::{Request, Uri};
use http_body_util::{BodyExt, Full};
use tidings_http::internal::call;
use tidings_tokio::Address;
use tokio::net::TcpStream;

/// How much of a body is read. Servers log an error if their client hangs up early.
const BODY_BYTES: usize = 64 << 10;

#[derive(Clone, Debug)]
pub(crate) enum Probe {
    /// Passes if `GET` gets a status from 200 to 299.
    Http { url: Uri, address: Address },
    /// Passes if the connection is accepted.
    Tcp(Address),
}

impl Probe {
    /// Parses the URL of an HTTP check. The error is advice.
    pub(crate) fn http(text: &str) -> Result<Probe, String> {
        const WANTED: &str = r#"write a URL, such as "http://127.0.0.1:8080/health""#;
        let url: Uri = text.parse().map_err(|_| WANTED)?;
        let authority = match (url.scheme_str(), url.authority()) {
            (Some("http"), Some(authority)) => authority,
            (Some("https"), _) => return Err("checks do not speak TLS; use a port with plain HTTP, or tcp".into()),
            _ => return Err(WANTED.into()),
        };
        if authority.as_str().contains('@') {
            return Err("checks send no password; use a path that needs none".into());
        }
        let has_port = authority.as_str() != authority.host();
        let address =
            if has_port { service_address(authority.as_str())? } else { service_address(&format!("{authority}:80"))? };
        Ok(Probe::Http { url, address })
    }

    /// Parses the address of a TCP check. The error is advice.
    pub(crate) fn tcp(text: &str) -> Result<Probe, String> {
        service_address(text).map(Probe::Tcp)
    }

    /// Runs the probe. The error is a short reason. It is published, so it quotes neither the URL nor the answer.
    pub(super) async fn run(&self, timeout: Duration) -> Result<(), String> {
        match tokio::time::timeout(timeout, self.ask()).await {
            Ok(result) => result,
            Err(_) => Err(format!("no answer within {}", humantime::format_duration(timeout))),
        }
    }

    async fn ask(&self) -> Result<(), String> {
        match self {
            Probe::Http { url, address } => get(connect(address).await?, url).await,
            Probe::Tcp(address) => connect(address).await.map(drop),
        }
    }
}

fn service_address(text: &str) -> Result<Address, String> {
    match text.parse::<Address>() {
        Ok(address) if address.port() == 0 => Err("write the port of the service, which cannot be 0".into()),
        parsed => parsed.map_err(|error| error.to_string()),
    }
}

async fn connect(address: &Address) -> Result<TcpStream, String> {
    TcpStream::connect((address.host(), address.port())).await.map_err(|error| match error.kind() {
        std::io::ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        _ => format!("no connection: {error}"),
    })
}

async fn get(stream: TcpStream, url: &Uri) -> Result<(), String> {
    let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
    let request = Request::get(format!("{}{query}", url.path()))
        .header(HOST, url.authority().map_or("", |authority| authority.as_str()))
        .header(USER_AGENT, concat!("tidings/", env!("CARGO_PKG_VERSION")))
        .header(CONNECTION, "close")
        .body(Full::default())
        .map_err(|error| error.to_string())?;
    let mut response = call(stream, request).await.map_err(|error| error.to_string())?;
    let mut read = 0;
    while read < BODY_BYTES
        && let Some(frame) = response.frame().await
    {
        read += frame.map_err(|error| error.to_string())?.data_ref().map_or(0, |data| data.len());
    }
    if response.status().is_success() { Ok(()) } else { Err(format!("status {}", response.status().as_u16())) }
}
