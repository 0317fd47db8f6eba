//! Replaces `noise` when the feature `key` is off. No handshake can begin, so none of this code is ever called.

use alloc::vec::Vec;

use super::{Buffer, KeyTag, Layer, LinkError};

pub(super) const TAG_LEN: usize = 0;

pub(super) enum Greeting {}

impl Greeting {
    pub(super) fn read(self, _: &mut Buffer, _: &mut Vec<u8>) -> Result<Layer, LinkError> {
        match self {}
    }
}

pub(super) enum Session {}

impl Session {
    pub(super) fn key(&self) -> KeyTag {
        match *self {}
    }

    pub(super) fn seal(&mut self, _: &[u8], _: &mut [u8]) -> Result<(), LinkError> {
        match *self {}
    }

    pub(super) fn open(&mut self, _: &[u8], _: &mut [u8]) -> Result<usize, LinkError> {
        match *self {}
    }

    pub(super) fn decrypt(&mut self, _: &mut Buffer, _: &mut Buffer, _: usize) -> Result<(), LinkError> {
        match *self {}
    }

    pub(super) fn encrypt(&mut self, _: &[u8], _: &mut Vec<u8>) -> Result<(), LinkError> {
        match *self {}
    }
}
