//! Rules for all settings that are paths.

use std::path::{Path, PathBuf};

use tidings_tokio::internal::{shown_path, unfilled};

use super::field::Field;
use super::table::SETTINGS;
use super::{ConfigError, Loaded};

impl Loaded {
    /// Returns the files that the settings name, each with its setting.
    pub(crate) fn named_files(&self) -> Vec<(&'static str, PathBuf)> {
        let mut settings = self.settings.clone();
        let ca_files =
            self.settings.checks.iter().filter_map(|check| Some(("ca_file", check.https()?.ca_file.clone())));
        let files = SETTINGS.iter().filter_map(|it| Some((it.name, it.field.file(&mut settings)?.clone())));
        files.chain(ca_files).collect()
    }

    /// Refuses a data directory that cannot be one, because a file is in its place or in that of a parent.
    pub(super) fn check_data_dir(&self) -> Result<(), ConfigError> {
        let Some(path) = self.settings.named_data_dir() else { return Ok(()) };
        match path.ancestors().find(|part| part.exists()).filter(|part| !part.is_dir()) {
            Some(file) => {
                let advice =
                    format!("{} is a file; name a directory, which the agent creates if needed", file.display());
                Err(self.wrong("data_dir", shown_path(path), advice))
            }
            None => Ok(()),
        }
    }

    /// Warns of paths that were written for a shell. They stay literal, since an agent may already keep its data there.
    pub(super) fn doubt_unexpanded_paths(&mut self) {
        let mut paths = self.named_files();
        for setting in SETTINGS.iter() {
            if let Field::Directory(place) = setting.field {
                paths.extend(place(&mut self.settings).clone().map(|path| (setting.name, path)));
            }
        }

        for (name, path) in paths {
            if let Some(advice) = unexpanded(&path) {
                self.doubts.push(format!("{} is {}: {advice}", self.subject(name), shown_path(&path)));
            }
        }
    }
}

/// Returns advice if `path` has a `~` or a variable that a shell would have replaced.
pub(super) fn unexpanded(path: &Path) -> Option<&'static str> {
    let text = path.to_string_lossy();
    let is_for_a_shell = text.starts_with('~') || unfilled(&text).is_some();
    is_for_a_shell.then_some("~ and $NAME are not expanded, so write the full path")
}

/// Refuses pipes and devices. Reading one again may block forever, or yield nothing and so remove every check.
pub(super) fn require_regular(path: &Path) -> Result<(), ConfigError> {
    match path.metadata() {
        Ok(metadata) if !metadata.is_file() => Err(ConfigError::Value {
            subject: shown_path(path),
            value: "not a regular file".to_owned(),
            advice: "a pipe or a device cannot be read again, so use a regular file".to_owned(),
        }),
        // Reading the file reports other errors.
        _ => Ok(()),
    }
}
