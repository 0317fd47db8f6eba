//! Replaces `tls` when that feature is off. No endpoint can exist, so none of this code is ever called.

use std::fmt;
use std::io;
use std::time::SystemTime;

use tidings_core::Address;

use crate::encryption::Established;
use crate::transport::connection::{Failure, Stream};

pub(crate) enum Endpoint {}

impl Endpoint {
    pub(crate) fn accepts_anybody(&self) -> bool {
        match *self {}
    }

    pub(crate) fn certificate_expiry(&self) -> Option<SystemTime> {
        match *self {}
    }

    pub(crate) fn handshakes(&self) -> [u64; 2] {
        match *self {}
    }

    pub(crate) async fn connect<S>(
        &self,
        _: S,
        _: &Address,
        _: Option<&str>,
    ) -> Result<Established, (Failure, Option<Stream>)> {
        match *self {}
    }

    pub(crate) async fn accept<S>(&self, _: S) -> Result<Established, (Failure, Option<Stream>)> {
        match *self {}
    }
}

#[derive(Debug)]
pub(crate) enum Refusal {}

impl Refusal {
    pub(crate) fn within(_: &io::Error) -> Option<Refusal> {
        None
    }

    pub(crate) fn is_silent(&self) -> bool {
        match *self {}
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}
