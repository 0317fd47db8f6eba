//! Plants mutants in a copy of the repository, keeping only those that compile.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::OsStr;
use std::fs;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use super::places::{Change, Place};

/// The mutated copy of the repository. A mutant's number is its index in the shuffled list of places.
pub(crate) struct Tree {
    folder: PathBuf,
    /// Cargo's target directory for the copy.
    pub(crate) target: PathBuf,
    /// A file that caches the [keys](Place::key) of mutants that do not compile, across runs.
    broken: PathBuf,
}

impl Tree {
    /// Copies all files that git does not ignore, except the `mutated` ones, and gives the core this many switches.
    ///
    /// Unchanged files are not rewritten, so that cargo rebuilds only what has changed.
    pub(crate) fn copy(from: &Path, to: &Path, mutated: &BTreeSet<&Path>, places: usize) -> Result<Tree> {
        let tree = Tree { folder: to.join("tree"), target: to.join("build"), broken: to.join("broken") };
        let listed = Command::new("git").args(["ls-files", "-coz", "--exclude-standard"]).current_dir(from).output()?;
        ensure!(listed.status.success(), "git ls-files failed: {}", String::from_utf8_lossy(&listed.stderr));
        let names = listed.stdout.split(|byte| *byte == 0).map(|name| Path::new(OsStr::from_bytes(name)));
        // git still lists deleted files until the deletion is staged.
        let mut files: BTreeSet<&Path> = names.filter(|name| from.join(name).is_file()).collect();
        let root = Path::new("crates/tidings-core/src/lib.rs");
        for file in files.iter().filter(|file| !mutated.contains(*file) && **file != root) {
            tree.write(file, &fs::read(from.join(file))?)?;
        }
        let core = fs::read_to_string(from.join(root))?.replace("#![no_std]", "#![no_std] #![allow(warnings)]");
        tree.write(root, format!("{core}\nmod mutant;\n").as_bytes())?;
        let switch = Path::new("crates/tidings-core/src/mutant.rs");
        tree.write(switch, format!("{}\nconst PLACES: usize = {places};\n", include_str!("planted.rs")).as_bytes())?;
        files.insert(switch);
        tree.remove_others(Path::new(""), &files)?;
        Ok(tree)
    }

    /// Plants the first `count` mutants that compile and do not overlap. Returns the tree, the mutants' numbers, and how
    /// many were skipped because they do not compile.
    pub(crate) fn plant(from: &Path, to: &Path, drawn: &[Place], count: usize) -> Result<(Tree, Vec<usize>, usize)> {
        let mutated: BTreeSet<&Path> = drawn.iter().map(|place| place.file.as_path()).collect();
        let tree = Tree::copy(from, to, &mutated, drawn.len())?;

        let mut broken = fs::read_to_string(&tree.broken).unwrap_or_default();
        loop {
            let chosen = choose(drawn, &broken.lines().collect(), count);
            let mut planted = BTreeMap::new();
            for file in &mutated {
                let numbers = chosen.iter().copied().filter(|number| drawn[*number].file == *file);
                let (text, at) = with_mutants(&fs::read_to_string(from.join(file))?, drawn, numbers.collect());
                tree.write(file, text.as_bytes())?;
                planted.insert(*file, at);
            }
            let guilty = tree.check(&planted)?;
            if guilty.is_empty() {
                let keys: BTreeSet<&str> = broken.lines().collect();
                let tried = chosen.last().map_or(drawn, |last| &drawn[..*last]);
                let not_viable = tried.iter().filter(|place| keys.contains(&*place.key())).count();
                return Ok((tree, chosen, not_viable));
            }
            broken.extend(guilty.iter().map(|number| drawn[*number].key() + "\n"));
            fs::write(&tree.broken, &broken)?;
        }
    }

    /// Writes a file in the copy, unless it already has this content.
    pub(crate) fn write(&self, file: &Path, content: &[u8]) -> Result<()> {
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

    /// Returns a cargo command that runs in the copy.
    pub(crate) fn cargo(&self, command: &str) -> Command {
        let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.args([command, "--locked", "--profile", "simulation", "--quiet"]);
        cargo.current_dir(&self.folder).env("CARGO_TARGET_DIR", &self.target).stderr(Stdio::inherit());
        cargo
    }

    /// Runs `cargo check`, and returns the numbers of the mutants that cause errors.
    fn check(&self, planted: &BTreeMap<&Path, Vec<(usize, Range<usize>)>>) -> Result<BTreeSet<usize>> {
        let mut cargo = self.cargo("check");
        cargo.args(["--message-format", "json", "-p", "tidings-core", "--features", "record"]);
        let output = cargo.stderr(Stdio::null()).output()?;
        let mut guilty = BTreeSet::new();
        for line in output.stdout.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let message: Value = serde_json::from_slice(line)?;
            let message = &message["message"];
            let spans = message["spans"].as_array().map_or(&[][..], Vec::as_slice);
            if message["level"] == "error" && !spans.is_empty() {
                let found = culprits(spans, planted);
                ensure!(!found.is_empty(), "a compile error matches no mutant: {}", message["rendered"]);
                guilty.extend(found);
            }
        }
        if !output.status.success() && guilty.is_empty() {
            bail!("cargo check failed on the core without a diagnostic");
        }
        Ok(guilty)
    }
}

/// Returns the indices of the first `count` places that are not in `broken` and do not overlap.
fn choose(drawn: &[Place], broken: &BTreeSet<&str>, count: usize) -> Vec<usize> {
    let mut chosen: Vec<usize> = Vec::new();
    for (number, place) in drawn.iter().enumerate() {
        let meets = |other: &usize| {
            let other = &drawn[*other];
            other.file == place.file && other.bytes.start <= place.bytes.end && place.bytes.start <= other.bytes.end
        };
        if chosen.len() < count && !broken.contains(&*place.key()) && !chosen.iter().any(meets) {
            chosen.push(number);
        }
    }
    chosen
}

/// Inserts the mutants `numbers` into `text`, and returns the new text with each mutant's byte range.
fn with_mutants(text: &str, drawn: &[Place], mut numbers: Vec<usize>) -> (String, Vec<(usize, Range<usize>)>) {
    numbers.sort_by_key(|number| drawn[*number].bytes.start);
    let (mut new, mut done, mut at) = (String::new(), 0, Vec::new());
    for number in numbers {
        let Place { bytes, change, .. } = &drawn[number];
        new.push_str(&text[done..bytes.start]);
        let start = new.len();
        let (on, old) = (format!("crate::mutant::on({number})"), &text[bytes.clone()]);
        new.push_str(&match change {
            Change::Expression { to, .. } => format!("(if {on} {{ {to} }} else {{ {old} }})"),
            Change::Without { .. } => format!("if !{on} {{ {old} }}"),
            Change::Returns { value, .. } => format!(" if {on} {{ return {value}; }}"),
        });
        at.push((number, start..new.len()));
        done = bytes.end;
    }
    new.push_str(&text[done..]);
    (new, at)
}

/// Returns the mutants that overlap a compiler error's spans, or else the last mutant before a span.
fn culprits(spans: &[Value], planted: &BTreeMap<&Path, Vec<(usize, Range<usize>)>>) -> Vec<usize> {
    let places = |is_wanted: &dyn Fn(&Value) -> bool| {
        let place = |span: &Value| {
            let at = planted.get(Path::new(span["file_name"].as_str()?))?;
            let byte = |name: &str| usize::try_from(span[name].as_u64()?).ok();
            Some((at, byte("byte_start")?..byte("byte_end")?))
        };
        spans.iter().filter(|span| is_wanted(span)).filter_map(place).collect::<Vec<_>>()
    };
    for is_primary in [true, false] {
        let mut found = Vec::new();
        for (at, span) in places(&|span| span["is_primary"] == is_primary) {
            let meets = |(_, bytes): &&(usize, Range<usize>)| bytes.start < span.end && span.start < bytes.end;
            found.extend(at.iter().filter(meets).map(|(number, _)| *number));
        }
        if !found.is_empty() {
            return found;
        }
    }
    let before = |(at, span): (&Vec<(usize, Range<usize>)>, Range<usize>)| {
        at.iter().rfind(|(_, bytes)| bytes.start < span.start).map(|(number, _)| *number)
    };
    places(&|_| true).into_iter().find_map(before).into_iter().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::mutants::places::places;

    #[test]
    fn planted_mutants_are_disjoint_and_traceable_from_compiler_errors() {
        let text = "fn f(a: u8) {\n    g(a + 1);\n    h(2);\n}";
        let drawn = places(Path::new("a.rs"), text).unwrap();
        let changes = |chosen: &[usize]| chosen.iter().map(|n| drawn[*n].change.to_string()).collect::<Vec<_>>();
        let chosen = choose(&drawn, &BTreeSet::new(), 9);
        assert_eq!(changes(&chosen), ["`f` returns at once `()`", "without `g(a + 1);`", "without `h(2);`"]);
        let others = choose(&drawn, &BTreeSet::from([&*drawn[chosen[1]].key()]), 3);
        assert_eq!(changes(&others), ["`f` returns at once `()`", "`a + 1` -> `a - 1`", "without `h(2);`"]);

        let (new, at) = with_mutants(text, &drawn, others.clone());
        let lines: Vec<_> = new.lines().collect();
        assert_eq!(lines[0], "fn f(a: u8) { if crate::mutant::on(0) { return (); }");
        assert_eq!(lines[1], "    g((if crate::mutant::on(2) { a - 1 } else { a + 1 }));");
        let span = |text: &str| {
            let start = new.find(text).unwrap();
            [json!({"file_name": "a.rs", "is_primary": true, "byte_start": start, "byte_end": start + text.len()})]
        };
        let planted = BTreeMap::from([(Path::new("a.rs"), at)]);
        assert_eq!(culprits(&span("a - 1"), &planted), [others[1]]);
        assert_eq!(culprits(&span("h(2)"), &planted), [others[2]]);
        assert_eq!(culprits(&span("g("), &planted), [others[0]], "the last mutant before the span");
    }
}
