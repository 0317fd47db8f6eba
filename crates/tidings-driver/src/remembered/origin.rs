//! The file that says through which seeds a node met its remembered members. It is separate, because the format of
//! the members file has no room for a further line.

use std::io;
use std::path::Path;

use tidings_core::Address;

use super::file;
use crate::files::{read_bytes, replace_file};

const EXTENSION: &str = "seeds";
const FIRST_LINE: &str = "tidings seeds 1";
/// Precedes the seeds that a run without any was given later. It is no address, so it matches no seed.
const LATER: &str = "later";

/// The run of the node that wrote a members file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The seeds that it started with, except its own address, and later ones that answered.
    pub seeds: Vec<String>,
    /// It started without seeds, not even itself.
    pub began_seedless: bool,
    /// It ended with a goodbye.
    pub has_left: bool,
}

/// How the seeds of a start relate to those of the run that wrote the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seeds {
    /// They lead to the same cluster, as far as anybody can tell.
    Familiar,
    /// None of them was a seed or a member before, so they may be another cluster's.
    New,
    /// They were taken away, as when a backup is tried out.
    Removed,
}

impl Origin {
    /// Describes a run that starts at the address `own`.
    pub(crate) fn new(own: &Address, seeds: &[Address]) -> Origin {
        let others = seeds.iter().filter(|it| *it != own).map(Address::to_string).collect();
        Origin { seeds: others, began_seedless: seeds.is_empty(), has_left: false }
    }

    /// Judges the seeds of the `next` run. `members` are this run's. A seed that names no port has `default_port`, so it
    /// changes with the node's own port, and only its host counts.
    #[must_use]
    pub fn compare(&self, next: &Origin, members: &[Address], default_port: Option<u16>) -> Seeds {
        let known = Vec::from_iter(self.seeds.iter().cloned().chain(members.iter().map(Address::to_string)));
        let is_known = |seed: &String| match default_port.and_then(|port| seed.strip_suffix(&format!(":{port}"))) {
            Some(host) => known.iter().any(|it| it.rsplit_once(':').is_some_and(|(known, _)| known == host)),
            None => known.contains(seed),
        };

        if next.began_seedless && !self.began_seedless && !self.seeds.is_empty() {
            Seeds::Removed
        } else if next.seeds.is_empty() || next.seeds.iter().any(is_known) {
            Seeds::Familiar
        } else {
            Seeds::New
        }
    }

    /// Reads the origin of the file `members`. Returns `None` if that is missing or damaged.
    pub(super) fn read(members: &Path) -> Option<Origin> {
        let text = file::read_beside(members, EXTENSION)?;
        let mut lines = file::lines_of(&text);
        let has_left = match (lines.next()?, lines.next_back()?) {
            (FIRST_LINE, "left") => true,
            (FIRST_LINE, "member") => false,
            _ => return None,
        };
        let mut lines = lines.peekable();
        let began_seedless = lines.next_if_eq(&LATER).is_some();
        Some(Origin { seeds: lines.map(str::to_owned).collect(), began_seedless, has_left })
    }

    pub(super) fn write(&self, members: &Path) -> io::Result<()> {
        let lines = self.began_seedless.then_some(LATER).into_iter().chain(self.seeds.iter().map(String::as_str));
        let seeds: String = lines.map(|line| format!("{line}\n")).collect();
        let state = if self.has_left { "left" } else { "member" };
        replace_file(&members.with_added_extension(EXTENSION), format!("{FIRST_LINE}\n{seeds}{state}\n"))
    }
}

/// Returns the addresses in the file `members`, and their origin. Leaves out what is damaged, and changes no file.
#[must_use]
pub fn peek_remembered(members: &Path) -> (Vec<Address>, Option<Origin>) {
    let addresses = read_bytes(members).ok().and_then(|bytes| file::parse(&bytes).ok());
    (addresses.unwrap_or_default(), Origin::read(members))
}
