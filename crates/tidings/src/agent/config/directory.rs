//! `--config-dir`: further settings files, typically one for each service.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::mem::take;
use std::path::{Path, PathBuf};

use super::checks::MAX_CHECKS;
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
        for path in files {
            if path.extension().is_some_and(|extension| extension == "toml") {
                paths::require_regular(&path)?;
                self.add_file(&path)?;
            } else if !is_skipped_on_purpose(&path) {
                let path = path.display();
                self.doubts.push(format!("--config-dir: {path} is skipped; only files that end in .toml are read"));
            }
        }
        Ok(())
    }

    /// Reads a settings file. Its checks and key-values join those of earlier files; its other settings override theirs.
    pub(super) fn add_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let earlier_checks = take(&mut self.settings.checks);
        let earlier_pairs = take(&mut self.settings.node.key_values);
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

        let checks = self.settings.checks.iter().map(|check| ("checks", &check.key));
        for (setting, key) in checks.chain(self.settings.node.key_values.iter().map(|(key, _)| ("key_values", key))) {
            if let Some(other) = self.key_files.insert((setting, key.clone()), path.to_owned()) {
                return Err(ConfigError::Value {
                    subject: format!("{}: the key {key:?} in {setting}", path.display()),
                    value: format!("also in {}", other.display()),
                    advice: "remove one".to_owned(),
                });
            }
        }

        self.settings.node.key_values.splice(..0, earlier_pairs);
        self.settings.checks.splice(..0, earlier_checks);
        match self.settings.checks.len() {
            ..=MAX_CHECKS => Ok(()),
            count => {
                let value = format!("{count} checks with those of the other files");
                Err(self.wrong("checks", value, format!("allowed: up to {MAX_CHECKS} checks")))
            }
        }
    }

    /// Returns the lists that files do not merge, each with its name and its source.
    fn lists(&self) -> [(&'static str, BTreeSet<String>, Option<Origin>); 2] {
        let node = &self.settings.node;
        let rules = node.protocol.dial_allowed.iter().map(ToString::to_string).collect();
        [("seeds", node.seeds.iter().cloned().collect()), ("dial_allowed", rules)]
            .map(|(name, items)| (name, items, self.origin(name).cloned()))
    }

    /// Like [`subject`](Loaded::subject), for one key of `checks` or `key_values`.
    pub(crate) fn subject_of_key(&self, setting: &'static str, key: &str) -> String {
        match (self.origin(setting), self.key_files.get(&(setting, key.to_owned()))) {
            (Some(Origin::File(_)), Some(file)) => Origin::File(file.clone()).subject(setting),
            _ => self.subject(setting),
        }
    }

    /// Names the files that have keys of `setting`, if any do.
    pub(super) fn files_with(&self, setting: &str) -> Option<String> {
        let files = self.key_files.iter().filter(|((name, _), _)| *name == setting);
        let mut files: Vec<_> = files.map(|(_, file)| file.display().to_string()).collect();
        files.sort();
        files.dedup();
        if files.is_empty() { None } else { Some(files.join(", ")) }
    }

    /// Warns if a flag or a variable hides keys of the files, since those of several files do add up.
    pub(super) fn doubt_hidden_files(&mut self) {
        for setting in ["checks", "key_values"] {
            if self.has_directory
                && let Some(origin @ (Origin::Flag(_) | Origin::Environment(_))) = self.origin(setting)
                && let Some(files) = self.files_with(setting)
            {
                self.doubts
                    .push(format!("{origin} replaces the {setting} of {files}; move it into a file to have both"));
            }
        }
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
