//! Recognizes a journal that belongs to another file.
//!
//! After a crash in a commit, SQLite copies the journal's pages back into the database, and does not check that it is
//! still the same file. That would damage a restored backup, and alter a damaged file before anybody has a copy. The
//! offsets are those of SQLite's stable file format.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

/// The beginning of a journal that SQLite would apply.
const MAGIC: [u8; 8] = [0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7];
const RECORD_COUNT: usize = 8;
const PAGES_BEFORE_COMMIT: usize = 16;
const SECTOR_SIZE: usize = 20;
const PAGE_SIZE: usize = 24;

/// In the database's header: a number that each commit raises by one, and a copy of it.
const CHANGE_COUNTER: usize = 24;
const VERSION_VALID_FOR: usize = 92;

/// Returns whether the database is certainly in neither the state before the journal's commit, nor that after it.
pub(super) fn is_foreign(journal: &Path, database: &Path) -> io::Result<bool> {
    let journal = fs::read(journal)?;
    let Some(length) = length_before_commit(&journal) else { return Ok(false) };
    // SQLite shortens a file only after the commit is complete.
    if fs::metadata(database)?.len() < length {
        return Ok(true);
    }

    let Some(before) = counter_before_commit(&journal) else { return Ok(false) };

    let mut header = [0; 100];
    File::open(database)?.read_exact(&mut header)?;
    let counter = number(&header, CHANGE_COUNTER);
    // A torn header is what the journal is there to repair.
    let is_intact = header.starts_with(b"SQLite format 3\0") && counter == number(&header, VERSION_VALID_FOR);
    Ok(is_intact && counter != Some(before) && counter != Some(before.wrapping_add(1)))
}

/// Returns the length that the database had, if SQLite would apply the journal.
fn length_before_commit(journal: &[u8]) -> Option<u64> {
    if !journal.starts_with(&MAGIC) {
        return None;
    }
    Some(u64::from(number(journal, PAGES_BEFORE_COMMIT)?) * u64::from(number(journal, PAGE_SIZE)?))
}

/// Reads the change counter from the journal's copy of the first page.
fn counter_before_commit(journal: &[u8]) -> Option<u32> {
    // The records follow the first sector. Each has the page's number, the page, and a checksum.
    let size = |offset| usize::try_from(number(journal, offset)?).ok();
    let records = journal.get(size(SECTOR_SIZE)?..)?.chunks_exact(size(PAGE_SIZE)?.checked_add(8)?);
    let first_page = records.take(size(RECORD_COUNT)?).find(|record| number(record, 0) == Some(1))?;
    number(first_page, 4 + CHANGE_COUNTER)
}

fn number(bytes: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.get(offset..)?.first_chunk()?))
}
