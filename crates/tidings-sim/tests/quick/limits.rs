//! The command refuses files and values beyond its limits, and accepts those at them.

use std::process::Command;

/// Runs a command whose last argument is a file with `text`. Returns its error if it has refused the file.
fn refusal(words: &[&str], text: &str) -> Option<String> {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&file, text).expect("a writable file");
    let output =
        Command::new(env!("CARGO_BIN_EXE_tidings-sim")).args(words).arg(file.path()).output().expect("the command");
    let error = String::from_utf8(output.stderr).expect("UTF-8");
    assert!(matches!(output.status.code(), Some(0 | 1)), "{error}");
    Some(error).filter(|error| !error.is_empty())
}

fn run(settings: &str) -> Option<String> {
    refusal(&["run", "--scenario"], &format!("nodes = 2\nfor = '2s'\n{settings}"))
}

fn fault(fields: &str) -> String {
    format!("fault = [{{ at = '1s', who = 'all', {fields} }}]")
}

#[test]
fn file_has_at_most_one_mebibyte() {
    let (words, text) = (["run", "--scenario"], "for = '1s'");
    let padded = |bytes: usize| format!("{text}\n#{}", "-".repeat(bytes - text.len() - 2));
    assert_eq!(refusal(&words, &padded(1 << 20)), None);
    for bytes in [(1 << 20) + 1, 17 << 20] {
        assert!(refusal(&words, &padded(bytes)).unwrap().contains("limit of 1 MiB"));
    }
}

#[test]
fn empty_scenario_is_refused() {
    for command in ["run", "life"] {
        for text in ["", "\n", "# nodes = 3\n"] {
            let error = refusal(&[command, "--scenario"], text).unwrap_or_default();
            assert!(error.contains("the scenario is empty"), "{command}, {text:?}: {error}");
        }
        assert_eq!(refusal(&[command, "--scenario"], "nodes = 1"), None);
    }
}

#[test]
fn value_beyond_its_limit_is_named() {
    for (settings, named) in [
        ("link.latency = '876601h'".to_owned(), "100 years"),
        ("link.latency = '100000000000years'".to_owned(), "is not a latency"),
        (fault("kind = 'crash', stagger = '876601h'"), "100 years"),
        (fault("kind = 'clock-jump', by = '876600h', times = 2, every = '1ms'"), "fault 1: clocks jump by"),
        (fault("kind = 'crash', times = 500001, every = '1s'"), "1000002 times"),
        (fault("kind = 'cut', to = 'all', for = '1s', times = 250001, every = '1s'"), "1000004 times"),
        (
            fault("kind = 'churn', each = '1s', lives = '1s', for = '1000s', times = 1001, every = '1s'"),
            "1001000 times",
        ),
        ("name_bytes = 100000".to_owned(), "name_bytes is 100000"),
        ("workload.keys = 100001".to_owned(), "workload.keys is 100001"),
        ("workload = { keys = 0, value_bytes = 67108865 }".to_owned(), "workload.value_bytes is 67108865"),
        ("workload.writes_per_s = 1e-300".to_owned(), "workload.writes_per_s is 1e-300"),
        ("workload.messages_per_s = 1e-300".to_owned(), "workload.messages_per_s is 1e-300"),
        ("hosts.write_rate = [{ at = '1s', writes_per_s = 1e-300 }]".to_owned(), "hosts.write_rate is 1e-300"),
    ] {
        let error = run(&settings).unwrap_or_default();
        assert!(error.contains(named), "{settings}: {error}");
    }
}

#[test]
fn longest_times_and_lowest_rates_run() {
    for settings in [
        "link = { latency = '876600h tail 1', reorder = 1.0 }".to_owned(),
        "workload = { writes_per_s = 1e-9, messages_per_s = 1e-9 }".to_owned(),
        fault("kind = 'pause', for = '876600h', stagger = '876600h', times = 1000, every = '876600h'"),
        fault("kind = 'clock-jump', by = '876600h'"),
    ] {
        assert_eq!(run(&settings), None, "{settings}");
    }
}
