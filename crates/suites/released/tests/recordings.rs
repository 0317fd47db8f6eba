//! Checks that stored recordings stay readable. `recordings/FORMAT` has samples of each format.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::fs;
use std::path::{Path, PathBuf};

use tidings_core::record::{self, End, FORMAT, Steps};

/// The samples, with their format. Every format from 2 on has some.
fn samples() -> Vec<(u32, PathBuf)> {
    let mut samples = Vec::new();
    for format in 2..=FORMAT {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/recordings/{format}"));
        let files = fs::read_dir(&folder);
        let files = files.unwrap_or_else(|_| panic!("put recordings of format {format} into {}", folder.display()));
        samples.extend(files.map(|file| (format, file.unwrap().path())));
    }
    samples
}

#[test]
fn stored_recordings_decode_and_name_their_replay_commit() {
    for (format, path) in samples() {
        let (bytes, path) = (fs::read(&path).unwrap(), path.display());
        let mut steps = Steps::new(&bytes).unwrap_or_else(|error| panic!("{path}: {error}"));
        assert!(steps.first_written_by().is_some(), "add format {format} to FIRST_WRITTEN_BY in record/file.rs");
        let mut count = 0;
        while steps.next_step().unwrap_or_else(|error| panic!("{path}: {error}")).is_some() {
            count += 1;
        }
        assert!(count > 10 && steps.end() == End::Complete, "{path}: {count} steps, {:?}", steps.end());
    }
}

/// If the node state changes shape, the format number must rise, or old recordings would be misread.
#[test]
fn changed_state_layout_requires_a_new_recording_format() {
    for (_, path) in samples().into_iter().filter(|(format, _)| *format == FORMAT) {
        if let Err(error) = record::play(&fs::read(&path).unwrap()) {
            panic!(
                "{}: {error}\nThe state of a node has changed its shape since format {FORMAT} was released; raise \
                 tidings_core::record::FORMAT",
                path.display()
            );
        }
    }
}
