//! Replaces `key` when that feature is off. No keyring can exist, so none of this code is ever called.

use std::io;

use tidings_core::internal::Link;
use tidings_core::internal::streams::KeyTag;

pub(crate) const DATAGRAM_OVERHEAD: usize = 0;

pub(crate) enum Keyring {}

impl Keyring {
    pub(crate) fn advice(&self) -> Option<&str> {
        match *self {}
    }

    pub(crate) fn published(&self) -> (String, String) {
        match *self {}
    }

    pub(crate) fn encrypts(&self) -> bool {
        match *self {}
    }

    pub(crate) fn accepts_plaintext(&self) -> bool {
        match *self {}
    }

    pub(crate) fn accepts(&self, _: Option<KeyTag>) -> bool {
        match *self {}
    }

    pub(crate) fn protect(&self, _: &mut Link) -> io::Result<()> {
        match *self {}
    }

    pub(crate) fn seal(&self, _: &[u8], _: &mut Vec<u8>) -> io::Result<()> {
        match *self {}
    }

    pub(crate) fn open<'a>(&self, _: &'a mut [u8]) -> Option<&'a [u8]> {
        match *self {}
    }
}
