//! Replaces TLS for checks in a build without the feature `tls`.

use tokio::net::TcpStream;

use crate::agent::checks::Https;

#[derive(Clone, PartialEq)]
pub(super) enum Connector {}

impl Connector {
    pub(super) fn new(_: &Https) -> Result<Connector, String> {
        Err("the URL needs TLS, and this program was built without it; build it with the feature tls".to_owned())
    }

    pub(super) async fn connect(&self, _: &str, _: TcpStream) -> Result<TcpStream, String> {
        match *self {}
    }

    pub(super) async fn renew(&self) -> Result<bool, String> {
        match *self {}
    }
}
