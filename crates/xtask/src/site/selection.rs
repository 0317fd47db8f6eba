//! Checks that each documented `cargo test` selects tests, and that a page's commands select the tests that it links to.
//!
//! Cargo passes when a filter matches nothing, and leaves out the targets that run only by name. This check finds the
//! tests in the sources, so it builds nothing. It does not evaluate `#[cfg]`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use serde_json::Value;
use tidings_harness::repository;

use super::book::{Book, joined};
use super::runners::commands;

/// The options of `cargo test`, and those after `--`.
#[derive(Parser)]
struct Selection {
    #[arg(short, long)]
    package: Vec<String>,
    #[arg(long, alias = "example")]
    test: Vec<String>,
    filters: Vec<String>,
    #[arg(long)]
    ignored: bool,
    #[arg(long)]
    include_ignored: bool,
    #[arg(long = "profile", aliases = ["features", "test-threads"])]
    _settings: Vec<String>,
    #[arg(long = "nocapture", aliases = ["release", "locked", "all-features"], action = clap::ArgAction::Count)]
    _flags: u8,
}

struct Test {
    name: String,
    file: PathBuf,
    is_ignored: bool,
}

/// Returns the tests in `file` and in its modules, which are in `folder`. A macro named `*_tests` counts as one test.
fn tests_in(file: &Path, folder: &Path, prefix: &str) -> Vec<Test> {
    let (mut tests, mut inline) = (Vec::new(), Vec::new());
    let (mut is_test, mut is_ignored) = (false, false);
    for line in fs::read_to_string(file).unwrap_or_default().lines() {
        let code = line.trim_start();
        let indent = line.len() - code.len();
        let item = code.strip_prefix("pub").and_then(|rest| rest.split_once(' ')).map_or(code, |(_, item)| item);
        let path = || inline.iter().fold(prefix.to_owned(), |path, (_, module)| format!("{path}{module}::"));
        is_test |= code == "#[test]" || code.starts_with("#[tokio::test");
        is_ignored |= code.starts_with("#[ignore");

        if let Some(module) = item.strip_prefix("mod ").and_then(|rest| rest.strip_suffix(';')) {
            let (folder, prefix) = (folder.join(module), format!("{}{module}::", path()));
            for file in [folder.with_extension("rs"), folder.join("mod.rs")] {
                tests.extend(tests_in(&file, &folder, &prefix));
            }
        } else if let Some(module) = item.strip_prefix("mod ").and_then(|rest| rest.strip_suffix(" {")) {
            inline.push((indent, module.to_owned()));
        } else if code == "}" {
            inline.pop_if(|(opened_at, _)| *opened_at == indent);
        } else if code.contains("_tests!(") {
            tests.push(Test { name: path(), file: file.to_owned(), is_ignored: false });
        } else if let Some(function) = item.trim_start_matches("async ").strip_prefix("fn ") {
            let name = path() + function.split('(').next().unwrap_or_default();
            tests.extend(is_test.then(|| Test { name, file: file.to_owned(), is_ignored }));
            (is_test, is_ignored) = (false, false);
        }
    }
    tests
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the tests that `command` runs. Fails if there are none, or none for one of its targets or filters.
fn selected(command: &str, metadata: &Value) -> Result<Vec<Test>> {
    let words = command.split_whitespace().skip(1).take_while(|word| *word != "#").filter(|word| *word != "--");
    let selection = Selection::try_parse_from(words).context("add the option to `Selection`")?;
    let is_among = |names: &[String], item: &Value| names.iter().any(|name| item["name"] == *name);
    let packages = items(&metadata["packages"]).filter(|package| match selection.package.as_slice() {
        [] => items(&metadata["workspace_default_members"]).any(|id| *id == package["id"]),
        names => is_among(names, package),
    });
    let targets = packages.flat_map(|package| items(&package["targets"]));

    let (mut tests, mut idle) = (Vec::new(), selection.test.clone());
    for target in targets {
        if !(is_among(&selection.test, target) || selection.test.is_empty() && target["test"] == true) {
            continue;
        }
        let root = Path::new(target["src_path"].as_str().context("a target has a source")?);
        let mut found = tests_in(root, root.parent().context("a source is in a folder")?, "");
        found.retain(|test| selection.include_ignored || test.is_ignored == selection.ignored);
        found.retain(|test| selection.filters.is_empty() || selection.filters.iter().any(|it| test.name.contains(it)));
        idle.retain(|name| found.is_empty() || target["name"] != *name);
        tests.extend(found);
    }
    idle.extend(selection.filters.into_iter().filter(|filter| !tests.iter().any(|test| test.name.contains(filter))));
    ensure!(idle.is_empty(), "no test is selected for {idle:?}");
    ensure!(!tests.is_empty(), "no test is selected");
    Ok(tests)
}

fn faults(book: &Book) -> Result<Vec<String>> {
    let root = repository().canonicalize()?;
    let options = ["metadata", "--no-deps", "--offline", "--format-version", "1"];
    let metadata =
        serde_json::from_slice(&Command::new(env!("CARGO")).args(options).current_dir(&root).output()?.stdout)?;

    let mut faults = Vec::new();
    for (path, page) in book.pages() {
        let mut tests = Vec::new();
        for command in commands(page).filter(|command| command.text.starts_with("cargo test -")) {
            match selected(&command.text, &metadata) {
                Ok(found) => tests.extend(found),
                Err(error) => faults.push(format!("{}:{}: {}: {error:#}", path.display(), command.line, command.text)),
            }
        }

        for link in page.links.iter().filter(|link| link.text.contains("tests/") && !tests.is_empty()) {
            let file = root.join(joined(path, &link.text).unwrap_or_default());
            let has_tests = tests_in(&file, &file, "").iter().any(|test| test.file == file);
            if has_tests && !tests.iter().any(|test| test.file == file) {
                faults.push(format!("{}:{}: no command of the page runs {}", path.display(), link.line, link.text));
            }
        }
    }
    Ok(faults)
}

#[test]
fn documented_test_commands_select_the_tests_that_their_pages_cite() -> Result<()> {
    let faults = faults(&Book::read(&repository())?)?;
    ensure!(faults.is_empty(), "{}", faults.join("\n"));
    Ok(())
}

#[test]
fn idle_filters_and_cited_tests_that_do_not_run_are_reported() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let page = "[slow](crates/tidings-sim/tests/allocation/leaks.rs) and [quick](crates/tidings-sim/tests/quick/cluster.rs)\n\n\
                `cargo test -p tidings-sim`\n\
                `cargo test -p tidings-sim --test allocation no_such_test`\n\
                `cargo test -p tidings-core --test arrows -- --ignored`\n";
    fs::write(folder.path().join("page.md"), page)?;

    let faults = faults(&Book::read(folder.path())?)?;
    let lines: Vec<_> = faults.iter().filter_map(|fault| fault.split(':').nth(1)).collect();
    assert_eq!(lines, ["4", "5", "1"], "{faults:#?}");
    assert!(faults[2].ends_with("leaks.rs"), "{faults:#?}");
    Ok(())
}
