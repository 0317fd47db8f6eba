//! Builds the integration tests of the core and the simulator, and runs each in its own process.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::plant::Tree;

/// Test targets to skip. They either inspect the mutated sources, or measure large clusters and are slow.
const LEFT_OUT: [&str; 5] = ["allocation", "arrows", "memory", "no_std", "work"];

/// A mutant also counts as caught if a test exceeds `TIMES` its normal duration plus `MORE`. Durations are processor
/// time, so other load on the machine does not matter.
const TIMES: u32 = 10;
const MORE: Duration = Duration::from_secs(2);

const MOST_MEMORY_KIB: &str = "8000000";

/// A shell script that runs a test with limits on processor time and memory, and prints the time used. A blocked test
/// uses no processor time, so a one-hour timeout stops it.
const RUN: &str =
    r#"ulimit -t "$1"; ulimit -v "$2"; shift 2; timeout 3600 "$@" >/dev/null 2>&1; code=$?; times; exit $code"#;

pub(crate) struct Test {
    /// The target's name and the test's name, separated by a space.
    pub(crate) name: String,
    program: PathBuf,
    /// The package directory, in which cargo would run the test.
    folder: PathBuf,
}

/// A test that passes without mutants, with its duration and coverage.
pub(crate) struct Measured<'a> {
    pub(crate) test: &'a Test,
    pub(crate) took: Duration,
    /// The numbers of the mutants whose code the test executes.
    pub(crate) reaches: BTreeSet<usize>,
}

/// Builds the integration tests, and lists those to run.
pub(crate) fn build(tree: &Tree) -> Result<Vec<Test>> {
    let mut cargo = tree.cargo("test");
    cargo.args(["--message-format", "json-render-diagnostics", "--no-run", "--test", "*"]);
    let output = cargo.args(["-p", "tidings-core", "-p", "tidings-sim"]).output()?;
    ensure!(output.status.success(), "the tests cannot be built");
    let mut tests = Vec::new();
    for line in output.stdout.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        let artifact: Value = serde_json::from_slice(line)?;
        let (target, program) = (&artifact["target"], artifact["executable"].as_str());
        let Some(program) = program.filter(|_| target["kind"][0] == "test") else { continue };
        let target = target["name"].as_str().context("a target has a name")?;
        let manifest = Path::new(artifact["manifest_path"].as_str().context("an artifact has a package")?);
        let folder = manifest.parent().context("a package has a folder")?;
        let list = |more: &[&str]| -> Result<Vec<String>> {
            let output = Command::new(program).args(["--list", "--format", "terse"]).args(more).output()?;
            let lines = String::from_utf8(output.stdout)?;
            Ok(lines.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
        };
        let ignored = list(&["--ignored"])?;
        let names = list(&[])?.into_iter().filter(|name| !ignored.contains(name) && !LEFT_OUT.contains(&target));
        let test = |name| Test { name: format!("{target} {name}"), program: program.into(), folder: folder.into() };
        tests.extend(names.map(test));
    }
    Ok(tests)
}

impl Test {
    /// Runs the test without a mutant, to see how long it takes and which mutants it reaches. Returns `None` if it takes
    /// longer than `longest`.
    pub(crate) fn measure(&self, tree: &Tree, longest: Duration) -> Result<Option<Measured<'_>>> {
        let log = tree.target.join("reached");
        fs::write(&log, "")?;
        let (passes, took) = self.run(("MUTANTS_REACHED", log.as_os_str()), longest + Duration::from_secs(1))?;
        if took > longest {
            return Ok(None);
        }
        ensure!(passes, "{} fails without any mutant", self.name);
        let reaches = fs::read_to_string(&log)?.lines().map(str::parse).collect::<Result<_, _>>()?;
        Ok(Some(Measured { test: self, took, reaches }))
    }

    /// Runs the test with one extra environment variable. Returns whether it passed, and its processor time.
    fn run(&self, (name, value): (&str, &std::ffi::OsStr), limit: Duration) -> Result<(bool, Duration)> {
        let (_, test) = self.name.split_once(' ').context("a test has a target")?;
        let mut command = Command::new("sh");
        command.args(["-c", RUN, "sh", &limit.as_secs().to_string(), MOST_MEMORY_KIB]);
        command.arg(&self.program).args(["--exact", test, "--test-threads", "1"]);
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder).env(name, value);
        // Use the same proptest cases in every run, and do not persist failures between mutants.
        command.envs([("PROPTEST_RNG_SEED", "1"), ("PROPTEST_CASES", "4"), ("PROPTEST_MAX_SHRINK_ITERS", "0")]);
        command.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "true");
        let output = command.stdin(Stdio::null()).output()?;
        let times = String::from_utf8(output.stdout)?;
        let took = times.lines().last().and_then(|line| line.split(' ').map(duration).sum());
        Ok((output.status.success(), took.with_context(|| format!("cannot parse the times {times:?}"))?))
    }
}

impl Measured<'_> {
    /// Returns whether the test fails or runs out of time with `mutant` active.
    pub(crate) fn catches(&self, mutant: usize) -> Result<bool> {
        let (passes, _) = self.test.run(("MUTANT", mutant.to_string().as_ref()), self.took * TIMES + MORE)?;
        Ok(!passes)
    }
}

/// Parses a duration from the shell's `times`, such as `1m2.30s`.
fn duration(text: &str) -> Option<Duration> {
    let (minutes, seconds) = text.strip_suffix('s')?.split_once('m')?;
    Some(
        Duration::from_secs(60 * minutes.parse::<u64>().ok()?)
            + Duration::try_from_secs_f64(seconds.parse().ok()?).ok()?,
    )
}
