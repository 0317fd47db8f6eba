//! Tests of `freshness` and `draw`. The one that runs real processes needs root on Linux.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use tidings_bench::wire::freshness::{Cluster, Cost, Library, Point, compare};

fn bench(arguments: &str, files: &[&Path]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings-bench"));
    command.args(arguments.split_whitespace()).args(files).output().expect("the command")
}

fn complaint(output: &Output) -> String {
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn scratch(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(name)
}

fn point(nodes: usize, library: Library, age_s: f64, cpu_percent: f64) -> Point {
    Point {
        cluster: Cluster { nodes, library, interval_ms: 500 },
        mean_age_s: age_s,
        median_age_s: age_s,
        p99_age_s: age_s,
        cost: Cost { cpu_percent, bytes_per_s: 1000.0 + cpu_percent * 1000.0, heap_kb: 500.0 },
        machine_load: 0.5,
    }
}

#[test]
fn costs_are_compared_at_equal_ages_and_never_extrapolated() {
    let tidings = [(20, 2.0, 1.0), (20, 1.0, 5.0), (100, 0.1, 9.0)];
    let tidings = tidings.map(|(nodes, age, cpu)| point(nodes, Library::Tidings, age, cpu));
    let chitchat = [0.5, 1.25, 3.0].map(|age| point(20, Library::Chitchat, age, 8.0));

    let rows: Vec<String> = compare(&[tidings, chitchat].concat()).iter().map(ToString::to_string).collect();
    assert_eq!(
        rows,
        [
            "| 20 | 500 ms | 0.50 s | tidings was never that fresh | | |",
            "| 20 | 500 ms | 1.25 s | 0.50 | 0.56 | 1.00 |",
            "| 20 | 500 ms | 3.00 s | 0.12 | 0.22 | 1.00 |",
        ]
    );
}

#[cfg(target_os = "linux")]
#[test]
fn shorter_interval_gives_fresher_values_for_more_bytes() {
    let saved = scratch("freshness.jsonl");
    let arguments = "freshness --nodes 8 --tidings 50ms,2s --chitchat 100ms,2s --warm-up 20s --for 8s --save";
    let output = bench(arguments, &[&saved]);
    if !rustix::process::geteuid().is_root() {
        return assert!(complaint(&output).contains("takes root"), "{output:?}");
    }
    assert!(output.status.success(), "{output:?}");

    let saved = fs::read_to_string(saved).unwrap();
    let points: Vec<Point> = saved.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for library in [Library::Tidings, Library::Chitchat] {
        let points: Vec<&Point> = points.iter().filter(|point| point.cluster.library == library).collect();
        let [short, long] = points[..] else { panic!("{saved}") };
        assert!(short.mean_age_s + 0.1 < long.mean_age_s, "{saved}");
        assert!(short.cost.bytes_per_s > 1.5 * long.cost.bytes_per_s, "{saved}");
        assert!(short.cost.cpu_percent > 0.0 && short.cost.heap_kb > 0.0, "{saved}");
    }
}

#[test]
fn manual_shows_the_saved_results() {
    let (here, picture) = (Path::new(env!("CARGO_MANIFEST_DIR")), scratch("freshness.svg"));
    let output = bench("draw", &[&here.join("freshness.jsonl"), &picture]);
    assert!(output.status.success(), "{output:?}");

    let read = |path: PathBuf| fs::read_to_string(path).unwrap();
    let docs = here.join("../../../docs");
    assert!(read(picture) == read(docs.join("images/freshness.svg")), "the picture is out of date; run `draw`");
    let tables = String::from_utf8(output.stdout).unwrap();
    let (_, comparison) = tables.split_once("\n\n").unwrap();
    assert!(read(docs.join("benchmarks.md")).contains(comparison), "benchmarks.md lacks this table:\n{comparison}");
}

#[test]
fn impossible_interval_and_foreign_results_are_refused() {
    assert!(complaint(&bench("freshness --tidings 1ms", &[])).contains("allowed: 10ms to 10s"));

    let (results, picture) = (scratch("foreign.jsonl"), scratch("foreign.svg"));
    for (text, says) in [("", "no results to draw"), ("{}", "is not a file of `freshness --save`")] {
        fs::write(&results, text).unwrap();
        let complaint = complaint(&bench("draw", &[&results, &picture]));
        assert!(complaint.contains(says), "{complaint}");
    }
}
