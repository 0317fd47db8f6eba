//! Errors in a node's key file.

use std::error::Error;
use std::fmt;
use std::io;
use std::path::PathBuf;

use tidings_core::SetError;

/// Why [`Builder::start`](crate::Builder::start) or [`Cluster::reload_key`](crate::Cluster::reload_key) rejected the key
/// file. No text contains a key.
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
    /// Everybody on this machine can read or change the file.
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
        /// What is wrong with it.
        fault: &'static str,
    },
    /// The file contains no key.
    NoKey {
        /// The file.
        path: PathBuf,
    },
    /// With the new keys, this node and these live members could not open connections to each other. They have to read
    /// their own files first.
    CutsOff {
        /// The names of the members.
        members: Vec<String>,
    },
    /// The node cannot publish the ids of its keys, for example because it has left.
    Publish(SetError),
    /// The node has TLS, which already encrypts its connections.
    Tls,
    /// The node has no key file.
    NotConfigured,
}

impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyError::File { path, source } => {
                write!(f, "key_file: {}: {source}; check that this process can read it", path.display())
            }
            KeyError::Public { path } => write!(
                f,
                "key_file: everybody on this machine can read or change {}; allow only its owner and group, for example \
                 with 'chmod 640', or with 'defaultMode: 0440' for a secret of Kubernetes",
                path.display()
            ),
            KeyError::TooMuch { path } => {
                write!(f, "key_file: {} is longer than 64 KiB; a key is one line", path.display())
            }
            KeyError::Line { path, line, fault } => write!(f, "key_file: line {line} of {} {fault}", path.display()),
            KeyError::NoKey { path } => {
                write!(f, "key_file: {} holds no key; 'openssl rand -hex 32' makes one", path.display())
            }
            KeyError::CutsOff { members } => {
                const SHOWN: usize = 8;
                let names: Vec<_> = members.iter().take(SHOWN).map(|name| format!("{name:?}")).collect();
                write!(f, "key_file: the new keys would cut this node off from {}", names.join(", "))?;
                if let Some(more @ 1..) = members.len().checked_sub(SHOWN) {
                    write!(f, " and {more} more")?;
                }
                f.write_str("; let every member accept a key before any uses it, and use a new one before you remove the old one")
            }
            KeyError::Publish(source) => write!(f, "key_file: the ids of the keys cannot be published: {source}"),
            KeyError::Tls => f.write_str("key_file: TLS already encrypts this node's connections; set one of the two"),
            KeyError::NotConfigured => f.write_str("key_file: not set; configure it with Builder::key_file"),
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
