//! Cuts recordings into excerpts that are short enough for the fuzz target `recording`. Each excerpt begins with the
//! node's state at that time, so the fuzzer starts from states that take minutes of faults to reach.
//!
//! ```text
//! tidings-sim run --swarm-seed 7 --dialect tidings --record-node 1 --record 7.rec
//! cargo run -p tidings-fuzz-bodies --example excerpts -- fuzz/target/search/recording 7.rec
//! fuzz/until-still recording
//! ```

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

use tidings_core::internal::record::{Recorder, Recording};
use tidings_fuzz_bodies::recordings;

/// Longer inputs slow the fuzzer down.
const MOST_BYTES: usize = 32_000;

fn main() -> Result<(), Box<dyn Error>> {
    let paths: Vec<PathBuf> = env::args_os().skip(1).map(PathBuf::from).collect();
    let Some((folder, files)) = paths.split_first().filter(|(_, files)| !files.is_empty()) else {
        return Err("name a folder for the excerpts, and then the recordings".into());
    };
    fs::create_dir_all(folder)?;
    for file in files {
        cut(file, folder).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    Ok(())
}

/// Writes the excerpts of one recording. They hold no outputs, no valid checksums, and no state that is too large.
fn cut(file: &Path, folder: &Path) -> Result<(), Box<dyn Error>> {
    let (bytes, name) = (fs::read(file)?, file.file_stem().unwrap_or_default().display());
    let mut recording = Recording::new(&bytes)?;
    let mut node = recording.start();
    let mut inputs = recordings::inputs(&bytes).peekable();
    for number in 0.. {
        let state = Recorder::new(node.clone()).begin(usize::MAX).encode().as_deref().map(recordings::unpacked);
        let Some(mut excerpt) = state.filter(|_| inputs.peek().is_some()) else { break };
        let (state_len, most) = (excerpt.len(), MOST_BYTES.max(excerpt.len() * 2));
        while let Some(input) =
            inputs.next_if(|input| excerpt.len() == state_len || excerpt.len() + input.len() <= most)
        {
            excerpt.extend(input);
            recording.next_step()?.ok_or("an input is cut off")?.feed(&mut node);
        }
        if excerpt.len() <= MOST_BYTES {
            fs::write(folder.join(format!("{name}-{number}")), excerpt)?;
        }
    }
    Ok(())
}
