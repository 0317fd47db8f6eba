//! Checks that stored recordings stay readable. `recordings/FORMAT` has samples of each released format.
//!
//! `recordings/12/starts` has recordings without steps, whose states use the rarest fields. Beside each sample of format
//! 12, a JSON file has the summary that the node's own types gave while they still had that format. The steps of
//! `every_kind` are invented, to have every input and output of their format. tidings-sim's tests check `shown.txt`.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::fs;
use std::path::{Path, PathBuf};

use tidings_core::internal::record::Transcript;
use tidings_core::record::{self, End, ReadError, Summary};

/// The recordings in a folder below `recordings`. There is at least one.
fn samples(folder: impl ToString) -> Vec<(PathBuf, Vec<u8>)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/recordings").join(folder.to_string());
    let paths = fs::read_dir(&folder).into_iter().flatten().map(|file| file.unwrap().path());
    let paths = paths.filter(|path| path.extension().is_some_and(|extension| extension == "tidings"));
    let samples: Vec<_> = paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect();
    assert!(!samples.is_empty(), "put recordings of this format into {}", folder.display());
    samples
}

#[test]
fn stored_recordings_decode_and_name_their_replay_commit() {
    for format in 2..=13 {
        for (path, bytes) in samples(format) {
            let path = path.display();
            let mut steps = Transcript::new(&bytes).unwrap_or_else(|error| panic!("{path}: {error}"));
            assert!(steps.replayed_by().is_some(), "{path}");
            let mut count = 0;
            while steps.next_step().unwrap_or_else(|error| panic!("{path}: {error}")).is_some() {
                count += 1;
            }
            assert!(count > 10 && steps.end() == End::Complete, "{path}: {count} steps, {:?}", steps.end());

            match record::summary(&bytes) {
                Ok(summary) => assert!(format >= 12 && summary.members.contains_key(&summary.name), "{path}"),
                Err(error) => assert!(format < 12 && error == ReadError::NoSummary { format }, "{path}: {error}"),
            }
        }
    }
}

#[test]
fn summaries_of_format_12_outlive_the_nodes_fields() {
    for (path, bytes) in [samples(12), samples("12/starts")].concat() {
        let expected: Summary = serde_json::from_slice(&fs::read(path.with_extension("json")).unwrap()).unwrap();
        assert_eq!(record::summary(&bytes), Ok(expected), "{}", path.display());
    }
}
