//! Fuzzes the key file that a node starts with.

use std::time::Duration;

use tidings_driver::StartError;
use tidings_sim::runtime::{Cluster, Sim};

use super::secret_file::{KEY, OTHER_KEY, SecretFile};

/// The longest text that is also tried as UTF-16. A longer one might exceed the file size limit.
const MOST_BYTES: usize = 8_000;

/// Starts a node with `data` as its key file. A refusal must not reveal a key, an accepted file must have no ignored
/// word, and the text must mean the same in UTF-16 with CRLF line ends.
///
/// # Panics
///
/// Panics if one of these checks fails.
pub fn key_file(data: &[u8]) {
    let ids = published_ids(data);
    let Ok(text) = str::from_utf8(data) else { return };
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if text.len() <= MOST_BYTES {
        assert_eq!(published_ids(&as_on_windows(text)), ids);
    }
    let Some(ids) = ids else { return };
    // Split the text into words, without comments, quotes, brackets and commas.
    let is_of_key = |letter: char| letter.is_ascii_alphanumeric() || "+/=-_".contains(letter);
    let lines = text.lines().filter_map(|line| line.split('#').next());
    let words: Vec<_> =
        lines.flat_map(|line| line.split(|letter| !is_of_key(letter))).filter(|word| !word.is_empty()).collect();
    assert_eq!(words.len(), ids.len());
    assert!(ids.len() <= 8 && ids.iter().any(|id| id != "plaintext"), "{ids:?}");
    for (word, id) in words.into_iter().zip(ids) {
        let digits = word.strip_prefix("0x").unwrap_or(word);
        let is_hexadecimal = digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_key = is_hexadecimal || word.trim_end_matches('=').len() == 43;
        assert!(if id == "plaintext" { word == id } else { is_key }, "{word:?} is taken for {id}");
    }
}

/// Returns the key ids that a node publishes with this key file, or `None` if the file is refused.
fn published_ids(content: &[u8]) -> Option<Vec<String>> {
    let file = SecretFile::new(content);
    let mut sim = Sim::new(1);
    match sim.block_on(Duration::from_secs(60), Cluster::builder("fuzz").key_file(file.path()).start()) {
        Ok(node) => Some(node.get("cluster.key").expect("the ids").split(' ').map(str::to_owned).collect()),
        Err(StartError::Key(error)) => {
            let said = error.to_string().replace(&file.path().display().to_string(), "");
            assert!(said.split(|letter: char| !letter.is_ascii_hexdigit()).all(|digits| digits.len() < 8), "{said}");
            None
        }
        Err(error) => panic!("{error}"),
    }
}

fn as_on_windows(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}

pub(crate) fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    vec![
        ("one", KEY.into()),
        ("changing", format!("\u{feff}# the new one\n  {OTHER_KEY}\r\n\n{KEY}\nplaintext\n").into()),
        ("repeated", format!("{KEY}\n{}", KEY.to_uppercase()).into()),
        ("too_short", KEY[1..].into()),
        ("too_many", (0..9).flat_map(|first| format!("{first}{}\n", &KEY[1..]).into_bytes()).collect()),
        ("no_key", "plaintext\n".into()),
        ("utf16", as_on_windows(&format!("plaintext\n{KEY}\n"))),
    ]
}
