//! What a process of a fleet reports about a member.

use std::fmt;
use std::io::{self, Write as _};
use std::time::SystemTime;

use anyhow::Result;
use serde::{Deserialize, Serialize};

/// A change of a member's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::wire) enum Seen {
    /// `has_keys` says whether the member's key-values could be read at that moment, if the system shows that.
    Joined {
        has_keys: Option<bool>,
    },
    Died,
    Left,
    /// A write has arrived that the member made at this time.
    Wrote(SystemTime),
}

/// One node's report that the member with the index `subject` has changed. A node also reports its own join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sighting {
    pub(super) subject: usize,
    pub(super) seen: Seen,
    pub(super) at: SystemTime,
}

impl Seen {
    /// Prints the change as a [`Sighting`] in JSON.
    pub(in crate::wire) fn tell(self, subject: usize) -> Result<()> {
        let sighting = Sighting { subject, seen: self, at: SystemTime::now() };
        Ok(writeln!(io::stdout(), "{}", serde_json::to_string(&sighting)?)?)
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Seen::Joined { .. } => "joined",
            Seen::Died => "died",
            Seen::Left => "left",
            Seen::Wrote(_) => "wrote",
        })
    }
}

impl Sighting {
    /// Parses a line of serf's log that arrived `at`. The log's own times are whole seconds.
    pub(super) fn from_serf(line: &str, at: SystemTime) -> Option<Sighting> {
        let (_, event) = line.split_once("serf: EventMember")?;
        let (kind, member) = event.split_once(": node")?;
        let seen = match kind {
            "Join" => Seen::Joined { has_keys: None },
            "Failed" => Seen::Died,
            "Leave" => Seen::Left,
            _ => return None,
        };
        let subject = member.split(' ').next()?.parse().ok()?;
        Some(Sighting { subject, seen, at })
    }

    pub(super) fn is_join(&self) -> bool {
        matches!(self.seen, Seen::Joined { .. })
    }
}
