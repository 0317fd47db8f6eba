//! A copy of the repository, whose core has switches.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

pub(super) struct Tree {
    folder: PathBuf,
    /// Cargo's target directory for the copy.
    target: PathBuf,
}

impl Tree {
    /// Copies all files that git does not ignore, with the texts of `switched`, and gives the core `count` switches.
    ///
    /// Unchanged files are not rewritten, so that cargo rebuilds only what has changed.
    pub(super) fn copy(from: &Path, to: &Path, switched: &BTreeMap<PathBuf, String>, count: usize) -> Result<Tree> {
        let tree = Tree { folder: to.join("tree"), target: to.join("build") };
        let listed = Command::new("git").args(["ls-files", "-coz", "--exclude-standard"]).current_dir(from).output()?;
        ensure!(listed.status.success(), "git ls-files failed: {}", String::from_utf8_lossy(&listed.stderr));
        let names = listed.stdout.split(|byte| *byte == 0).map(|name| Path::new(OsStr::from_bytes(name)));
        // git still lists deleted files until the deletion is staged.
        let mut files: BTreeSet<&Path> = names.filter(|name| from.join(name).is_file()).collect();
        let root = Path::new("crates/tidings-core/src/lib.rs");
        for file in files.iter().filter(|file| **file != root) {
            match switched.get(*file) {
                Some(text) => tree.write(file, text.as_bytes())?,
                None => tree.write(file, &fs::read(from.join(file))?)?,
            }
        }
        let core = fs::read_to_string(from.join(root))?.replace("#![no_std]", "#![no_std] #![allow(warnings)]");
        tree.write(root, format!("{core}\nmod ablation;\n").as_bytes())?;
        let switch = Path::new("crates/tidings-core/src/ablation.rs");
        tree.write(switch, format!("{}\nconst RULES: usize = {count};\n", include_str!("switch.rs")).as_bytes())?;
        files.insert(switch);
        tree.remove_others(Path::new(""), &files)?;
        Ok(tree)
    }

    /// Builds the copy's simulator, and returns its path.
    pub(super) fn build_simulator(&self) -> Result<PathBuf> {
        let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.args(["build", "--locked", "--profile", "simulation", "--quiet", "-p", "tidings-sim"]);
        cargo.current_dir(&self.folder).env("CARGO_TARGET_DIR", &self.target);
        ensure!(cargo.status()?.success(), "the switches do not compile");
        Ok(self.target.join("simulation/tidings-sim"))
    }

    /// Writes a file in the copy, unless it already has this content.
    fn write(&self, file: &Path, content: &[u8]) -> Result<()> {
        let path = self.folder.join(file);
        if !fs::read(&path).is_ok_and(|held| held == content) {
            fs::create_dir_all(path.parent().context("a file is in a folder")?)?;
            fs::write(path, content)?;
        }
        Ok(())
    }

    /// Recursively removes the copy's files that are not in `files`.
    fn remove_others(&self, folder: &Path, files: &BTreeSet<&Path>) -> Result<()> {
        for entry in fs::read_dir(self.folder.join(folder))? {
            let (entry, name) = entry.map(|entry| (entry.path(), folder.join(entry.file_name())))?;
            match entry.is_dir() {
                true => self.remove_others(&name, files)?,
                false if files.contains(&*name) => {}
                false => fs::remove_file(entry)?,
            }
        }
        Ok(())
    }
}
