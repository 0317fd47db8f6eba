//! Replaces the module `tls` when the feature `tls-no-provider`, which `tls` enables, is off. No TLS endpoint can
//! exist then, so none of this code is ever called.

use std::time::SystemTime;

use tidings_core::Address;

use crate::error::failure::Failure;
use crate::network::stream::{Established, Stream};

pub(crate) enum Endpoint {}

pub(crate) enum PeerChain {}

impl Endpoint {
    pub(crate) fn adopt(&self, _: &mut Stream) -> Option<PeerChain> {
        match *self {}
    }

    pub(crate) fn still_trusts(&self, _: &mut PeerChain) -> bool {
        match *self {}
    }

    pub(crate) fn accepts_anybody(&self) -> bool {
        match *self {}
    }

    pub(crate) fn certificate_expiry(&self) -> Option<SystemTime> {
        match *self {}
    }

    pub(crate) fn trusted_ids(&self) -> Vec<String> {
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
