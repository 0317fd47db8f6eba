//! `--config-dir`: further settings files, typically one for each service.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::{ConfigError, Loaded, Origin, file, paths};

impl Loaded {
    /// Adds the files `*.toml` in `directory`, in the order of their names.
    pub(super) fn add_directory(&mut self, directory: &Path) -> Result<(), ConfigError> {
        let files = match list(directory) {
            Ok(files) => files,
            // All hosts share one unit, including those that have no service yet.
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let advice = paths::unexpanded(directory).unwrap_or("create it to add settings files");
                self.doubts.push(format!("--config-dir: there is no {}; {advice}", directory.display()));
                return Ok(());
            }
            Err(error) => {
                return Err(ConfigError::Value {
                    subject: "--config-dir".to_owned(),
                    value: directory.display().to_string(),
                    advice: format!("{error}; use a directory that this process can read"),
                });
            }
        };

        self.has_directory = true;
        ConfigError::collect(files.into_iter().map(|path| {
            if path.extension().is_some_and(|extension| extension == "toml") {
                paths::require_regular(&path)?;
                self.add_file(&path)?;
            } else if !is_skipped_on_purpose(&path) {
                let path = path.display();
                self.doubts.push(format!("--config-dir: {path} is skipped; only files that end in .toml are read"));
            }
            Ok(())
        }))
    }

    /// Reads a settings file. Its checks and key-values join those of earlier files; its other settings override theirs.
    pub(super) fn add_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let text = file::read(path, &mut self.file_bytes)?;
        let earlier_lists = self.lists();
        self.read_text(path, &text)?;

        for ((name, earlier, origin), (_, now, _)) in earlier_lists.into_iter().zip(self.lists()) {
            if let Some(origin) = origin.filter(|_| !earlier.is_subset(&now)) {
                let path = path.display();
                self.doubts
                    .push(format!("{path}: {name} replaces that of {origin}; to have both, list all in one file"));
            }
        }
        Ok(())
    }

    /// Returns the lists that files do not merge, each with its name and its source.
    fn lists(&self) -> [(&'static str, BTreeSet<String>, Option<Origin>); 2] {
        let node = &self.settings.node;
        let rules = node.protocol.dial_allowed.iter().map(ToString::to_string).collect();
        [("seeds", node.seeds.iter().cloned().collect()), ("dial_allowed", rules)]
            .map(|(name, items)| (name, items, self.origin(name).cloned()))
    }
}

/// Recognises backups, what package managers leave behind, certificates and notes.
fn is_skipped_on_purpose(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default().to_string_lossy();
    extension.ends_with(['~', '#'])
        || ["dpkg-", "rpm", "ucf-"].iter().any(|manager| extension.starts_with(manager))
        || ["bak", "crt", "disabled", "md", "old", "orig", "pem"].contains(&&*extension)
}

/// Leaves out hidden files, such as editors' locks and the inner links of a Kubernetes volume.
fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().into_encoded_bytes();
        if !name.starts_with(b".") {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}
