//! Extracts and builds released commits from the repository's history.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{self, Command, Output, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, fmt, fs};

use anyhow::{Context, Result, bail, ensure};

use crate::program::Program;

/// A released commit, from which a cluster can be upgraded node by node. Displays as its short id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release {
    commit: &'static str,
}

impl Release {
    /// Returns the releases listed in `crates/suites/released/commits.txt`, oldest first.
    pub fn all() -> impl Iterator<Item = Release> {
        let lines = include_str!("../../released/commits.txt").lines().map(str::trim);
        lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(|commit| Release { commit })
    }

    /// Returns the release's unoptimised `tidings`. The first call builds it, which takes minutes, and caches it in the
    /// build folder. Fails if the clone lacks the commit.
    pub fn program(self) -> Result<Program> {
        let kept = self.folder().join("tidings");
        if !kept.exists() {
            self.build(&kept).with_context(|| format!("cannot build commit {self}"))?;
        }
        Program::at(kept)
    }

    /// Builds the release's program as `kept`. All releases share one target folder, so dependencies compile once. Cargo
    /// distinguishes their crates only by modification time, so the source is unpacked afresh.
    fn build(self, kept: &Path) -> Result<()> {
        writeln!(std::io::stderr(), "building the agent of {self}")?;
        let source = self.unpack()?;
        let built = Program::rebuild_in(&source, &build_folder().join("released/target"));
        fs::remove_dir_all(source)?;
        // Copy, then rename, so that the program appears atomically.
        let new = kept.with_extension(process::id().to_string());
        fs::copy(built?.path(), &new).and_then(|_| fs::rename(&new, kept)).context("cannot cache the built program")
    }

    /// Unpacks the release's source into a new folder.
    fn unpack(self) -> Result<PathBuf> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let new = self.folder().join(format!("source-{}-{}", process::id(), COUNT.fetch_add(1, Ordering::Relaxed)));
        fs::create_dir_all(&new).with_context(|| format!("cannot make {}", new.display()))?;
        // Git would resolve a relative path against the repository.
        let new = std::path::absolute(new)?;
        unpack(self.commit, &repository(), &new)?;
        Ok(new)
    }

    fn folder(self) -> PathBuf {
        build_folder().join("released").join(self.to_string())
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.7}", self.commit)
    }
}

/// Returns cargo's target directory.
#[must_use]
pub fn build_folder() -> PathBuf {
    env::var_os("CARGO_TARGET_DIR").map_or_else(|| repository().join("target"), PathBuf::from)
}

/// Returns the root of the repository that contains this crate.
#[must_use]
pub fn repository() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(3).unwrap_or(here).to_path_buf()
}

/// Unpacks `commit` into the folder `to`, with the current time as each file's modification time.
fn unpack(commit: &str, repository: &Path, to: &Path) -> Result<()> {
    let has_commit = git(repository, &["cat-file", "-e", &format!("{commit}^{{commit}}")])?;
    if !has_commit.status.success() {
        bail!("{}", missing(commit, repository)?);
    }
    let archive = to.with_extension("tar");
    let packed = git(repository, &["archive", "--format", "tar", "--output", &archive.display().to_string(), commit])?;
    ensure!(packed.status.success(), "git did not pack commit {commit}: {}", complaint(&packed));
    let unpacked =
        Command::new("tar").arg("-xmf").arg(&archive).arg("-C").arg(to).output().context("cannot run tar")?;
    fs::remove_file(&archive)?;
    ensure!(unpacked.status.success(), "tar did not unpack commit {commit}: {}", complaint(&unpacked));
    Ok(())
}

/// Returns an error message that explains why `commit` is missing and how to fetch it.
fn missing(commit: &str, repository: &Path) -> Result<String> {
    let is_shallow = git(repository, &["rev-parse", "--is-shallow-repository"])?;
    let place = repository.canonicalize().unwrap_or_else(|_| repository.to_owned());
    let place = place.display();
    Ok(match String::from_utf8_lossy(&is_shallow.stdout).trim() {
        "true" => format!(
            "{place} is a shallow clone without commit {commit}, which this suite builds; run 'git fetch \
             --unshallow' (in CI, clone the whole history)"
        ),
        "false" => format!(
            "{place} lacks commit {commit}, which this suite builds; run 'git fetch origin {commit}' to get it \
             from the project's repository"
        ),
        _ => format!(
            "this suite builds commit {commit}, so it needs a git clone of the project, and {place} is not one: {}",
            complaint(&is_shallow)
        ),
    })
}

fn git(repository: &Path, arguments: &[&str]) -> Result<Output> {
    let output = Command::new("git").arg("-C").arg(repository).args(arguments).stdin(Stdio::null()).output();
    output.context("cannot run git, which is needed to extract released versions; install it")
}

fn complaint(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a repository with two commits and returns the id of the first.
    fn two_commits(folder: &Path) -> String {
        let commit = |text: &str| {
            fs::write(folder.join("file"), text).unwrap();
            let commit = ["-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "--quiet", "-m", text];
            for arguments in [&["add", "file"][..], &commit] {
                let output = git(folder, arguments).unwrap();
                assert!(output.status.success(), "{}", complaint(&output));
            }
        };
        fs::create_dir_all(folder).unwrap();
        git(folder, &["init", "--quiet"]).unwrap();
        commit("first");
        let first = git(folder, &["rev-parse", "HEAD"]).unwrap();
        commit("second");
        String::from_utf8(first.stdout).unwrap().trim().to_owned()
    }

    #[test]
    fn released_commit_unpacks_or_error_explains_fetching_it() {
        let folder = env::temp_dir().join(format!("tidings-released-{}", process::id()));
        let (whole, shallow, plain) = (folder.join("whole"), folder.join("shallow"), folder.join("plain"));
        let first = two_commits(&whole);
        fs::create_dir_all(&plain).unwrap();
        unpack(&first, &whole, &plain).unwrap();
        assert_eq!(fs::read_to_string(plain.join("file")).unwrap(), "first");

        let url = format!("file://{}", whole.display());
        git(&folder, &["clone", "--quiet", "--depth", "1", &url, "shallow"]).unwrap();
        let error = unpack(&first, &shallow, &plain).unwrap_err().to_string();
        assert!(error.contains("--unshallow") && error.contains(&first), "{error}");
        let unknown = "0123456789012345678901234567890123456789";
        let error = unpack(unknown, &whole, &plain).unwrap_err().to_string();
        assert!(error.contains(&format!("git fetch origin {unknown}")), "{error}");
        let error = unpack(&first, &plain, &plain).unwrap_err().to_string();
        assert!(error.contains("needs a git clone"), "{error}");
        fs::remove_dir_all(folder).unwrap();
    }
}
