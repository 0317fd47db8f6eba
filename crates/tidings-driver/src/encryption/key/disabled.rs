//! Replaces `key` when that feature is off. No keyring can exist, so none of this code is ever called.

use std::fmt;
use std::io;

use crate::transport::connection::{Failure, Stream};

pub(crate) const PUBLISHED: &str = "cluster.key";
pub(crate) const GREETING: [u8; 4] = *b"tdk1";

pub(crate) const DATAGRAM_OVERHEAD: usize = 0;

pub(crate) enum Keyring {}

impl Keyring {
    pub(crate) fn published(&self) -> String {
        match *self {}
    }

    pub(crate) fn encrypts(&self) -> bool {
        match *self {}
    }

    pub(crate) fn accepts_plaintext(&self) -> bool {
        match *self {}
    }

    pub(crate) async fn connect<S>(&self, _: S) -> Result<Stream, Failure> {
        match *self {}
    }

    pub(crate) async fn accept<S>(&self, _: S) -> Result<Stream, (Failure, Option<Stream>)> {
        match *self {}
    }

    pub(crate) fn seal(&self, _: &[u8], _: &mut Vec<u8>) -> io::Result<()> {
        match *self {}
    }

    pub(crate) fn open<'a>(&self, _: &'a mut [u8]) -> Option<&'a [u8]> {
        match *self {}
    }
}

#[derive(Debug)]
pub(crate) enum Refusal {}

impl Refusal {
    pub(crate) fn is_silent(&self) -> bool {
        match *self {}
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}
