//! The file that says through which seeds a node met its remembered members. It is separate, because the format of
//! the members file has no room for a further line.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use super::file;
use crate::files::replace_file;

const EXTENSION: &str = "seeds";
const FIRST_LINE: &str = "tidings seeds 1";

/// The run of the node that wrote a members file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    /// The seeds that it started with, except its own address, and later ones that answered.
    pub(super) seeds: Vec<String>,
    pub(super) has_left: bool,
}

impl Origin {
    /// Reads the origin of the file `members`. Returns `None` if that is missing or damaged.
    pub(super) fn read(members: &Path) -> Option<Origin> {
        let file = File::open(members.with_added_extension(EXTENSION)).ok()?;
        let text = io::read_to_string(file.take(file::MAX_FILE_BYTES)).ok()?;

        let mut lines = text.lines();
        let has_left = match (lines.next()?, lines.next_back()?) {
            (FIRST_LINE, "left") => true,
            (FIRST_LINE, "member") => false,
            _ => return None,
        };
        Some(Origin { seeds: lines.map(str::to_owned).collect(), has_left })
    }

    pub(super) fn write(&self, members: &Path) -> io::Result<()> {
        let seeds: String = self.seeds.iter().map(|seed| format!("{seed}\n")).collect();
        let state = if self.has_left { "left" } else { "member" };
        replace_file(&members.with_added_extension(EXTENSION), format!("{FIRST_LINE}\n{seeds}{state}\n"))
    }
}
