//! Errors in a list of keys, and in changing it. No text contains a key.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::state::SetError;

/// Why text or bytes are not a list of [`Keys`](crate::Keys).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeysError {
    /// One of the keys is invalid.
    Invalid {
        /// The key's line number, or its position among keys given as bytes, starting at 1.
        line: usize,
        /// A description of the fault.
        fault: &'static str,
    },
    /// The list contains no key.
    Empty,
}

impl fmt::Display for KeysError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeysError::Invalid { line, fault } => write!(f, "keys: line {line} {fault}"),
            KeysError::Empty => f.write_str("keys: there is no key; 'openssl rand -hex 32' makes one"),
        }
    }
}

impl core::error::Error for KeysError {}

/// Why [`Endpoint::set_keys`](crate::Endpoint::set_keys) refused new keys. The current keys stay in use.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RotationError {
    /// With the new keys, this node and these live members could not connect to each other. The members have to load
    /// the previous step of the rotation first.
    CutsOff {
        /// The names of the members.
        members: Vec<String>,
    },
    /// The node cannot publish the ids of its keys, for example because it has left.
    Publish(SetError),
}

impl fmt::Display for RotationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN: usize = 8;
        match self {
            RotationError::CutsOff { members } => {
                f.write_str("the new keys would cut this node off from ")?;
                for (position, name) in members.iter().take(SHOWN).enumerate() {
                    let comma = if position == 0 { "" } else { ", " };
                    write!(f, "{comma}{name:?}")?;
                }
                if members.len() > SHOWN {
                    write!(f, " and {} more", members.len() - SHOWN)?;
                }
                f.write_str(
                    "; let every member accept a key before any uses it, and use a new one before you remove the old \
                     one. To evict these members, force the change",
                )
            }
            RotationError::Publish(source) => write!(f, "the ids of the keys cannot be published: {source}"),
        }
    }
}

impl core::error::Error for RotationError {}
