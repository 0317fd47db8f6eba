//! Where the data directory is if no setting names one. Later versions must find the same path.

use std::path::{Path, PathBuf};
use std::{fs, io};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use xxhash_rust::xxh3::xxh3_64;

use super::run::Owner;
use crate::state_dir::{provided_dir, state_dir};

/// Capitals are encoded too, since some file systems ignore case.
const ENCODED: &AsciiSet = &{
    let mut set = NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    let mut letter = b'A';
    while letter <= b'Z' {
        set = set.add(letter);
        letter += 1;
    }
    set
};
/// Longer texts are cut, and get a hash. File systems allow 255 bytes for a name, and SQLite about 500 for a path.
const MAX_ENCODED: usize = 100;

/// Returns `cluster=ID/name=NAME` in the directory that a service manager provides, or else in the user's.
pub(super) fn default_for(owner: &Owner) -> io::Result<PathBuf> {
    let base = provided_dir().map_or_else(state_dir, Ok)?;
    Ok(base.join(component("cluster", &owner.cluster_id)).join(component("name", &owner.name)))
}

/// Returns the other default directories with the same name or the same cluster id.
pub(super) fn beside(default: &Path) -> Vec<PathBuf> {
    let mut ancestors = default.ancestors().skip(1);
    let (Some(name), Some(cluster), Some(base)) = (default.file_name(), ancestors.next(), ancestors.next()) else {
        return Vec::new();
    };
    let labelled = |directory: &Path, label: &'static str| {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        entries.filter(move |it| it.file_name().as_encoded_bytes().starts_with(label.as_bytes())).map(|it| it.path())
    };

    let all = labelled(base, "cluster=").map(|other| other.join(name)).chain(labelled(cluster, "name="));
    all.filter(|path| path != default && path.is_dir()).collect()
}

/// The label also keeps `..`, an empty text and the names of Windows' devices from having their special meaning.
fn component(label: &str, text: &str) -> String {
    let mut encoded = utf8_percent_encode(text, ENCODED).to_string();
    // Windows drops a final dot.
    if encoded.len() > MAX_ENCODED || encoded.ends_with('.') {
        encoded.truncate(MAX_ENCODED);
        encoded += &format!("+{:016x}", xxh3_64(text.as_bytes()));
    }
    format!("{label}={encoded}")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn different_texts_get_different_directories_on_every_system() {
        let long = "ü".repeat(120);
        let texts = ["", ".", "..", "a", "A", "a.", "%41", "../a", "a\\b", "c:", "a\0", &long, &format!("{long}x")];
        let names = texts.map(|text| component("name", text));

        assert_eq!(BTreeSet::from_iter(names.iter().map(|name| name.to_lowercase())).len(), texts.len());
        for name in names {
            assert!(name.len() < 128 && !name.ends_with('.') && !name.contains(['/', '\\', ':', '\0']), "{name}");
        }
        assert_eq!(component("name", "Web-1.example/x"), "name=%57eb-1.example%2Fx");
    }
}
