//! Recognizes a journal that belongs to another file.
//!
//! After a crash in a commit, SQLite copies the journal's pages back into the database, and does not check that it is
//! still the same file. That would damage a restored backup, and alter a damaged file before anybody has a copy. The
//! offsets are those of SQLite's stable file format.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

/// The beginning of a journal that SQLite would apply.
const MAGIC: [u8; 8] = [0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7];
const RECORD_COUNT: u64 = 8;
const PAGES_BEFORE_COMMIT: u64 = 16;
const SECTOR_SIZE: u64 = 20;
const PAGE_SIZE: u64 = 24;

/// In the database's header: a number that each commit raises by one, and a copy of it.
const CHANGE_COUNTER: u64 = 24;
const VERSION_VALID_FOR: u64 = 92;

/// Returns whether the database is certainly in neither the state before the journal's commit, nor that after it.
pub(super) fn is_foreign(journal: &Path, database: &Path) -> io::Result<bool> {
    let journal = File::open(journal)?;
    if bytes_at(&journal, 0)? != MAGIC {
        return Ok(false);
    }
    let length = u64::from(number(&journal, PAGES_BEFORE_COMMIT)?) * u64::from(number(&journal, PAGE_SIZE)?);
    // SQLite shortens a file only after the commit is complete.
    if fs::metadata(database)?.len() < length {
        return Ok(true);
    }

    let Some(before) = counter_before_commit(&journal)? else { return Ok(false) };

    let database = File::open(database)?;
    let counter = number(&database, CHANGE_COUNTER)?;
    // A torn header is what the journal is there to repair.
    let is_intact =
        bytes_at(&database, 0)? == *b"SQLite format 3\0" && counter == number(&database, VERSION_VALID_FOR)?;
    Ok(is_intact && counter != before && counter != before.wrapping_add(1))
}

/// Reads the change counter from the journal's copy of the first page.
fn counter_before_commit(journal: &File) -> io::Result<Option<u32>> {
    // The records follow the first sector. Each has the page's number, the page, and a checksum.
    let size = |offset| number(journal, offset).map(u64::from);
    let (first, record_size) = (size(SECTOR_SIZE)?, size(PAGE_SIZE)? + 8);
    let whole_records = journal.metadata()?.len().saturating_sub(first) / record_size;
    for record in (0..size(RECORD_COUNT)?.min(whole_records)).map(|index| first + index * record_size) {
        match number(journal, record)? {
            // No page has this number, so SQLite stops here too.
            0 => break,
            1 => return number(journal, record + 4 + CHANGE_COUNTER).map(Some),
            _ => {}
        }
    }
    Ok(None)
}

fn number(file: &File, offset: u64) -> io::Result<u32> {
    bytes_at(file, offset).map(u32::from_be_bytes)
}

fn bytes_at<const N: usize>(mut file: &File, offset: u64) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.seek(SeekFrom::Start(offset))?;
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}
