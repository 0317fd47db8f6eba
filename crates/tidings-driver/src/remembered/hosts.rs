//! The file with the last known IP addresses of the remembered members that advertise host names. Without it, a node
//! that restarts while DNS fails could dial nobody.

use std::io;
use std::net::SocketAddr;
use std::path::Path;

use tidings_core::Address;

use super::file;
use crate::files::replace_file;
use crate::names::Names;

const EXTENSION: &str = "hosts";
const FIRST_LINE: &str = "tidings hosts 1";
/// A member's name usually has one address of each IP version.
const MAX_PER_NAME: usize = 4;

/// Pairs of an advertised name and one of its addresses, grouped by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Hosts(Vec<(Address, SocketAddr)>);

impl Hosts {
    /// Returns what the cache knows of these members' addresses.
    pub(super) fn cached(names: &Names, members: &[Address]) -> Hosts {
        let mut pairs = Vec::new();
        for name in members {
            pairs.extend(names.cached(name).into_iter().take(MAX_PER_NAME).map(|address| (name.clone(), address)));
        }
        Hosts(pairs)
    }

    /// Puts the addresses of these members back into the cache.
    pub(super) fn restore(&self, names: &Names, members: &[Address]) {
        for pairs in self.0.chunk_by(|one, next| one.0 == next.0) {
            let name = &pairs[0].0;
            if members.contains(name) {
                names.restore(name, pairs.iter().map(|(_, address)| *address).collect());
            }
        }
    }

    /// Reads the file that belongs to the file `members`. It is only a cache, so what is unreadable is left out.
    pub(super) fn read(members: &Path) -> Hosts {
        let text = file::read_beside(members, EXTENSION).unwrap_or_default();
        let mut lines = file::lines_of(&text);
        if lines.next() != Some(FIRST_LINE) {
            return Hosts::default();
        }
        Hosts(lines.filter_map(parse_line).collect())
    }

    pub(super) fn write(&self, members: &Path) -> io::Result<()> {
        // A peer chooses its name, and must not be able to add a line for another.
        let pairs = self.0.iter().filter(|(name, _)| !name.host().contains(char::is_whitespace));
        let lines: String = pairs.map(|(name, address)| format!("{name} {address}\n")).collect();
        replace_file(&members.with_added_extension(EXTENSION), format!("{FIRST_LINE}\n{lines}"))
    }
}

fn parse_line(line: &str) -> Option<(Address, SocketAddr)> {
    let (name, address) = line.split_once(' ')?;
    Some((name.parse().ok()?, address.parse().ok()?))
}
