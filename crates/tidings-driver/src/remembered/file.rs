//! The file of remembered members: one address per line, between a header and a footer that show whether the file is
//! complete.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use tidings_core::Address;

use crate::files::decode;

const FIRST_LINE: &str = "tidings members 1";
/// The maximum size of a file to read, which exceeds any file that [`text_of`] produces.
const MAX_FILE_BYTES: u64 = 256 << 10;

pub(super) fn text_of(addresses: &[Address]) -> String {
    // Skip addresses that would not parse back, such as a host with a space, so that a peer cannot corrupt the file.
    let is_readable = |address: &&Address| address.to_string().parse().as_ref() == Ok(*address);
    let lines: Vec<String> = addresses.iter().filter(is_readable).map(|address| format!("{address}\n")).collect();
    format!("{FIRST_LINE}\n{}end of {}\n", lines.concat(), lines.len())
}

/// Reads the addresses from the file at `path`, or none if it does not exist. A damaged file is renamed to end in
/// `.damaged`, because it would soon be overwritten.
pub(super) fn read(path: &Path) -> io::Result<Vec<Address>> {
    let mut bytes = Vec::new();
    match File::open(path) {
        Ok(file) => file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    parse(&bytes).map_err(|what| set_aside(path, &what))
}

/// Reads one of the files beside the members file. Returns `None` if it is missing or is not text.
pub(super) fn read_beside(members: &Path, extension: &str) -> Option<String> {
    let mut bytes = Vec::new();
    File::open(members.with_added_extension(extension)).ok()?.take(MAX_FILE_BYTES).read_to_end(&mut bytes).ok()?;
    decode(&bytes).ok()
}

/// Returns the lines of a file without the blanks and empty lines that an editor may have added.
pub(super) fn lines_of(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty())
}

/// Renames a damaged file, and returns an error that says `what` is wrong with it and where it is now.
fn set_aside(path: &Path, what: &str) -> io::Error {
    let kept = path.with_added_extension("damaged");
    let kept = match fs::rename(path, &kept) {
        Ok(()) => format!("the file was kept as {}", kept.display()),
        Err(error) => format!("the file could not be kept as {} ({error})", kept.display()),
    };
    io::Error::new(io::ErrorKind::InvalidData, format!("{what}; {kept}"))
}

pub(super) fn parse(bytes: &[u8]) -> Result<Vec<Address>, String> {
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(format!("the file has more than {MAX_FILE_BYTES} bytes"));
    }

    let text = decode(bytes).map_err(|error| error.to_string())?;
    let mut lines = lines_of(&text);
    if lines.next() != Some(FIRST_LINE) {
        return Err(format!("the first line is not {FIRST_LINE:?}"));
    }

    let end = lines.next_back().unwrap_or_default();
    let lines: Vec<&str> = lines.collect();
    if end != format!("end of {}", lines.len()) {
        return Err("the end is missing".to_owned());
    }
    lines.iter().map(|line| line.parse().map_err(|error| format!("{error}"))).collect()
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::{env, process};

    use super::*;

    fn folder(name: &str) -> PathBuf {
        let folder = env::temp_dir().join(format!("tidings-members-{name}-{}", process::id()));
        fs::create_dir_all(&folder).unwrap();
        folder
    }

    /// A file of format 1.
    const FORMAT_1: &str = "tidings members 1
10.0.0.1:7000
[fe80::1]:7002
node.example:7001
end of 3
";

    #[test]
    fn released_members_file_format_is_readable() {
        let addresses = [("10.0.0.1", 7000), ("fe80::1", 7002), ("node.example", 7001)].map(Address::from);
        assert_eq!(parse(FORMAT_1.as_bytes()).unwrap(), addresses);
    }

    #[test]
    fn members_file_means_the_same_however_it_was_saved() {
        let expected = parse(FORMAT_1.as_bytes()).unwrap();
        for line_end in ["\n", "\r\n", " \n", "\t \r\n\r\n  "] {
            for bytes in crate::files::tests::encodings(&FORMAT_1.replace('\n', line_end)) {
                assert_eq!(parse(&bytes).as_ref(), Ok(&expected), "{}", bytes.escape_ascii());
            }
        }
    }

    #[test]
    fn members_file_round_trips_and_is_moved_aside_if_damaged() {
        let folder = folder("damaged");
        let path = folder.join("members");
        assert_eq!(read(&path).unwrap(), []);
        let addresses = [("10.0.0.1", 7000), ("node.example", 7001), ("fe80::1", 7002)].map(Address::from);
        let text = text_of(&addresses);
        let odd = [("a b", 1), ("a\nb", 2), ("", 3)].map(Address::from);
        assert_eq!(text_of(&[&odd[..2], &addresses, &odd[2..]].concat()), text, "unparsable addresses are left out");
        fs::write(&path, &text).unwrap();
        assert_eq!(read(&path).unwrap(), addresses);

        for (damaged, what) in [
            ("", "first line"),
            ("127.0.0.1 localhost\n", "first line"),
            (&text[..text.len() - 12], "end is missing"),
            (&text[..text.len() / 2], "end is missing"),
            (&text.replace("node.example:7001", "node.example"), "\"node.example\" is not an address"),
        ] {
            fs::write(&path, damaged).unwrap();
            let error = read(&path).unwrap_err().to_string();
            assert!(error.contains(what) && error.contains("members.damaged"), "{error}");
            assert_eq!(fs::read_to_string(folder.join("members.damaged")).unwrap(), damaged);
            assert_eq!(read(&path).unwrap(), [], "the damaged file was moved aside");
        }
        fs::write(&path, vec![b'x'; 300 << 10]).unwrap();
        assert!(read(&path).unwrap_err().to_string().contains("more than"));
        fs::remove_dir_all(folder).unwrap();
    }
}
