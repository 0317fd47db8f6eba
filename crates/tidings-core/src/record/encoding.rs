//! The encoding of checkpoints, inputs and outputs.
//!
//! They are CBOR, with the names of all fields and variants. So a reader skips a field that it does not know, and
//! `#[serde(default)]` stands in for one that the writer did not know. LZ4 removes most of what the names cost.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use cbor4ii::core::Value;
use cbor4ii::serde::DecodeError;
use lz4_flex::block::{compress_prepend_size_with_dict, decompress_size_prepended_with_dict};
use serde::{Deserialize, Serialize};

/// How many bytes of earlier values a compressed value may refer to. Each value costs time in proportion to this.
const WINDOW_LEN: usize = 2_048;

/// A value cannot be encoded, or is too long for one record.
#[derive(Debug)]
pub(super) struct Unwritable;

pub(super) fn encode(value: &impl Serialize) -> Result<Vec<u8>, Unwritable> {
    cbor4ii::serde::to_vec(Vec::with_capacity(128), value).map_err(|_| Unwritable)
}

/// # Errors
/// Returns what does not fit `T`, such as a missing field.
pub(super) fn decode<'a, T: Deserialize<'a>>(cbor: &'a [u8]) -> Result<T, String> {
    cbor4ii::serde::from_slice(cbor).map_err(|error| match error {
        DecodeError::Custom(why) => why.into(),
        DecodeError::Core(error) => format!("a field has another type: {error}"),
    })
}

/// A value that this version has no type for.
#[derive(Deserialize)]
#[serde(transparent)]
pub(super) struct Untyped(Value);

impl Untyped {
    pub(super) fn to_json(&self) -> Option<String> {
        serde_json::to_string(&self.0).ok()
    }
}

/// Compresses or decompresses a series of values. One value is too short to repeat its names, so each is an LZ4 block
/// whose dictionary is the end of the series so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Series {
    window: Vec<u8>,
}

impl Series {
    pub(super) fn compress(&mut self, value: &[u8]) -> Result<Vec<u8>, Unwritable> {
        u32::try_from(value.len()).map_err(|_| Unwritable)?;
        let block = compress_prepend_size_with_dict(value, &self.window);
        self.remember(value);
        Ok(block)
    }

    /// Returns `None` if `block` is damaged. The result is at most 255 times as long as `block`.
    pub(super) fn decompress(&mut self, block: &[u8]) -> Option<Vec<u8>> {
        let value = decompress_size_prepended_with_dict(block, &self.window).ok()?;
        self.remember(&value);
        Some(value)
    }

    fn remember(&mut self, value: &[u8]) {
        self.window.extend_from_slice(&value[value.len().saturating_sub(WINDOW_LEN)..]);
        self.window.drain(..self.window.len().saturating_sub(WINDOW_LEN));
    }
}
