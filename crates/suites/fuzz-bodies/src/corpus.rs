//! The inputs of each fuzz target: its [seeds], and the fuzzer's findings in `fuzz/corpus/TARGET.tar`.
//!
//! A fuzzer needs one file per input, so [`unpack`] writes the folder `fuzz/corpus/TARGET`, which git ignores.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use crate::seeds;

/// Inputs by name.
pub type Inputs = BTreeMap<String, Vec<u8>>;

/// The seeds of a target and the inputs in its archive. Fails if the archive cannot be read.
pub fn inputs(target: &str) -> io::Result<Inputs> {
    let mut inputs = Inputs::new();
    for entry in tar::Archive::new(File::open(archive(target))?).entries()? {
        let mut entry = entry?;
        let mut input = Vec::new();
        entry.read_to_end(&mut input)?;
        inputs.insert(file_name(&entry.path()?), input);
    }
    inputs.extend(seeds::of(target));
    Ok(inputs)
}

/// Writes all inputs of a target to its corpus folder, keeping any other files there.
pub fn unpack(target: &str) -> io::Result<()> {
    let folder = folder(target);
    fs::create_dir_all(&folder)?;
    for (name, input) in inputs(target)? {
        let path = folder.join(name);
        // Another job of the fuzzer may be reading the file.
        if !fs::read(&path).is_ok_and(|present| present == input) {
            fs::write(path, input)?;
        }
    }
    Ok(())
}

/// Replaces the archive of a target by the files in its folder, except for the seeds. The same files give the same bytes.
pub fn pack(target: &str) -> io::Result<()> {
    let seeds = seeds::of(target);
    let mut packed = tar::Builder::new(Vec::new());
    for (name, input) in files(&folder(target))?.iter().filter(|(name, _)| !seeds.contains_key(*name)) {
        let mut header = tar::Header::new_ustar();
        header.set_mode(0o644);
        header.set_size(input.len() as u64);
        packed.append_data(&mut header, name, input.as_slice())?;
    }
    fs::write(archive(target), packed.into_inner()?)
}

/// Reads every file in `folder`, keyed by name.
pub fn files(folder: &Path) -> io::Result<Inputs> {
    let read = |path: PathBuf| Ok((file_name(&path), fs::read(&path)?));
    fs::read_dir(folder)?.map(|entry| read(entry?.path())).collect()
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn folder(target: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fuzz/corpus").join(target)
}

fn archive(target: &str) -> PathBuf {
    folder(target).with_extension("tar")
}
