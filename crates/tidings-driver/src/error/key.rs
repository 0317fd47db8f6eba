//! Errors in a node's keys.

use std::error::Error;
use std::fmt;
use std::io;
use std::path::PathBuf;

use tidings_core::{KeysError, SetError};

use crate::files::PUBLIC_ADVICE;
use crate::text::{WAIT_OR_FORCE, shown_path, some_names};

/// Why [`Builder::start`](crate::Builder::start) or [`Cluster::reload_key`](crate::Cluster::reload_key) rejected the
/// key file, or why keys in memory were rejected. Error texts never contain a key.
///
/// If `start` returns this error, no node is running. If `reload_key` does, the node keeps its current keys.
#[derive(Debug)]
#[non_exhaustive]
pub enum KeyError {
    /// The file cannot be read.
    File {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// There is no such file, and the path looks like a key.
    KeyAsPath,
    /// The path names a directory.
    Directory {
        /// The directory.
        path: PathBuf,
    },
    /// The file is world-readable or world-writable.
    Public {
        /// The file.
        path: PathBuf,
    },
    /// The file is longer than 64 KiB.
    TooMuch {
        /// The file.
        path: PathBuf,
    },
    /// A line is not a key.
    Line {
        /// The file.
        path: PathBuf,
        /// The line's number, from 1.
        line: usize,
        /// A description of the fault.
        fault: &'static str,
    },
    /// The file contains no key.
    NoKey {
        /// The file.
        path: PathBuf,
    },
    /// One of the keys in memory is invalid.
    Invalid {
        /// The key's line number, or its position among keys given as bytes, starting at 1.
        line: usize,
        /// A description of the fault.
        fault: &'static str,
    },
    /// The list of keys in memory contains no key.
    Empty,
    /// With the new keys, this node and these live members could not connect to each other. The members have to load
    /// the previous step of the rotation first.
    CutsOff {
        /// The names of the members.
        members: Vec<String>,
    },
    /// The node cannot publish the ids of its keys, for example because it has left.
    Publish(SetError),
    /// The node has TLS, which already encrypts its connections.
    Tls,
    /// The node has no key file, or no keys to replace.
    NotConfigured,
}

impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyError::File { path, source } => {
                write!(f, "key_file: {}: {source}; check that this process can read it", shown_path(path))
            }
            KeyError::KeyAsPath => f.write_str(
                "key_file: there is no such file, and the value, which is not shown, looks like a key; write the key into a \
                 file, and give the path of that file",
            ),
            KeyError::Directory { path } => write!(
                f,
                "key_file: {} is a directory; name the file in it that holds the key. Kubernetes mounts a secret as a \
                 directory, and Docker creates one in place of a mounted file that the host lacks",
                shown_path(path)
            ),
            KeyError::Public { path } => {
                write!(f, "key_file: everybody on this machine can read or change {}; {PUBLIC_ADVICE}", shown_path(path))
            }
            &KeyError::Invalid { line, fault } => KeysError::Invalid { line, fault }.fmt(f),
            KeyError::Empty => KeysError::Empty.fmt(f),
            KeyError::TooMuch { path } => {
                write!(f, "key_file: {} is longer than 64 KiB; a key is one line", shown_path(path))
            }
            KeyError::Line { path, line, fault } => write!(f, "key_file: line {line} of {} {fault}", shown_path(path)),
            KeyError::NoKey { path } => {
                write!(f, "key_file: {} holds no key; 'openssl rand -hex 32' makes one", shown_path(path))
            }
            KeyError::CutsOff { members } => write!(
                f,
                "the new keys would cut this node off from {}; let every member accept a key before any uses it, and use \
                 a new one before you remove the old one. {WAIT_OR_FORCE}",
                some_names(members)
            ),
            KeyError::Publish(source) => write!(f, "the ids of the keys cannot be published: {source}"),
            KeyError::Tls => f.write_str("key_file: TLS already encrypts this node's connections; set either TLS or a key"),
            KeyError::NotConfigured => f.write_str("key_file: not set; configure it with Builder::key_file, or give keys with Builder::keys and change them with Cluster::set_keys"),
        }
    }
}

impl From<KeysError> for KeyError {
    fn from(error: KeysError) -> KeyError {
        match error {
            KeysError::Invalid { line, fault } => KeyError::Invalid { line, fault },
            _ => KeyError::Empty,
        }
    }
}

impl Error for KeyError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match self {
            KeyError::File { source, .. } => Some(source),
            KeyError::Publish(source) => Some(source),
            _ => None,
        }
    }
}
