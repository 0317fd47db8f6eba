//! The record of a directory's last run, which [`verdict`](super::verdict) compares with the next.

use std::path::Path;

use serde::{Deserialize, Serialize};
use tidings_tokio::Address;
use tidings_tokio::internal::{Identity, Origin, peek_remembered};

/// The driver's file of remembered members, which has a version of its own. Its other files add a suffix to this name.
pub(super) const MEMBERS: &str = "members";

/// The node that a directory belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(super) name: String,
    pub(super) cluster_id: String,
}

/// The rest of the record, as JSON. Older directories lack it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    /// When the run began, in Unix milliseconds.
    pub(super) began_ms: Option<u64>,
    /// The advertised host.
    pub(super) host: Option<String>,
    /// The seeds, except the node itself.
    pub(super) seeds: Option<Vec<String>>,
    /// The ids of the accepted keys or CAs. Empty if they are unknown.
    pub(super) credentials: Vec<String>,
}

/// All that a directory says about its last run.
#[derive(Clone, Debug)]
pub(super) struct LastRun {
    pub(super) owner: Owner,
    pub(super) record: Record,
    pub(super) members: Vec<Address>,
    /// The seeds that have led to those members.
    pub(super) origin: Option<Origin>,
}

/// The run that begins.
#[derive(Clone, Debug)]
pub(super) struct ThisRun {
    pub(super) owner: Owner,
    pub(super) identity: Identity,
}

impl LastRun {
    pub(super) fn read(directory: &Path, owner: Owner, record: Record) -> LastRun {
        let (members, origin) = peek_remembered(&directory.join(MEMBERS));
        LastRun { owner, record, members, origin }
    }
}

/// Keeps the record up to date while the agent runs.
///
/// New seeds or keys enter the record once they have led to a member, or with a reload. Otherwise, a move in two steps, first
/// the key and then the seeds, would look like two harmless changes.
pub(super) struct Recorder {
    pub(super) record: Record,
    /// The start, as long as the record has the seeds and keys from before it.
    unproven: Option<Identity>,
}

impl Recorder {
    /// `kept` is the last record, if its seeds and keys are to stay for now.
    pub(super) fn new(start: &Identity, began_ms: u64, kept: Option<Record>) -> Recorder {
        let unproven = kept.is_some().then(|| start.clone());
        let mut recorder =
            Recorder { record: Record { began_ms: Some(began_ms), ..kept.unwrap_or_default() }, unproven };
        recorder.follow(start, || false);
        recorder
    }

    /// Returns whether the record has changed.
    pub(super) fn follow(&mut self, now: &Identity, has_peer: impl FnOnce() -> bool) -> bool {
        self.unproven.take_if(|start| has_peer() || start.credentials != now.credentials || start.origin != now.origin);

        let mut record = Record { host: Some(now.address.host().to_owned()), ..self.record.clone() };
        if self.unproven.is_none() {
            (record.seeds, record.credentials) = (Some(now.origin.seeds.clone()), now.credentials.clone());
        }
        std::mem::replace(&mut self.record, record) != self.record
    }
}
