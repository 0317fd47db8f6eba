//! Replaces `key` when that feature is off: all bytes pass unchanged.

use alloc::boxed::Box;

use bytes::Bytes;
use rand_core::CryptoRng;

use crate::config::Config;
use crate::pacer::Handshake;
use crate::transport::link::Link;

pub(super) struct Encryption {
    /// Kept so that an endpoint has the same auto traits with and without the feature.
    _random: Box<dyn CryptoRng + Send>,
}

impl Encryption {
    pub(super) fn new(random: Box<dyn CryptoRng + Send>) -> Encryption {
        Encryption { _random: random }
    }

    pub(super) fn handshake(&self) -> Handshake {
        Handshake::None
    }

    pub(super) fn datagram_overhead(&self) -> usize {
        0
    }

    pub(super) fn protect(&mut self, _: &Config, _: &mut Link) {}

    pub(super) fn seal(&mut self, _: &Config, payload: Bytes) -> Bytes {
        payload
    }

    pub(super) fn open<'a>(&self, _: &Config, datagram: &'a mut [u8]) -> Option<&'a [u8]> {
        Some(datagram)
    }
}
