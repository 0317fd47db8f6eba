//! Times, against Go's `time.ParseDuration` and `systemd-analyze timespan`.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_services::internal::parse_duration;

const NUMBERS: [&str; 12] = ["0", "5", "007", "1.5", "0.25", "3.600", ".5", "3,600", "3 600", "1e3", "+2", "1:02:03"];
const UNITS: &str =
    "ns us µs μs usec ms msec millis s sec seconds m min minute h hr hours d days w weeks mo month months y year";

/// Returns the texts that tidings accepts, each with its meaning.
fn accepted() -> Vec<(String, Duration)> {
    let units = Vec::from_iter(UNITS.split(' ').flat_map(|unit| [unit.to_owned(), unit.to_ascii_uppercase()]));
    let mut texts = Vec::from(NUMBERS.map(str::to_owned));
    for unit in &units {
        texts.extend(NUMBERS.iter().flat_map(|number| [format!("{number}{unit}"), format!("{number} {unit}")]));
        for next in ["30m", "1.5s", "250ms", "30"] {
            texts.extend(["", " ", ", "].map(|gap| format!("2{unit}{gap}{next}")));
        }
    }
    texts.into_iter().filter_map(|text| parse_duration(&text).ok().map(|time| (text, time))).collect()
}

#[test]
fn time_means_the_same_in_go() -> Result<()> {
    let accepted = accepted();
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/oracles/durations.go");
    let mut go = Command::new("go");
    go.env("GOCACHE", concat!(env!("CARGO_TARGET_TMPDIR"), "/go")).args(["run", program]);
    let output = go.args(accepted.iter().map(|(text, _)| text)).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let answers = String::from_utf8(output.stdout)?;
    let both = Vec::from_iter(accepted.iter().zip(answers.lines()).filter(|(_, answer)| *answer != "refused"));
    for ((text, time), nanos) in &both {
        assert_eq!(time.as_nanos().to_string(), *nanos, "{text}");
    }
    ensure!(both.len() > 40, "only {} texts were compared", both.len());
    Ok(())
}

#[test]
fn time_means_the_same_in_systemd() -> Result<()> {
    let mut compared = 0;
    for (text, time) in accepted() {
        let output = Command::new("systemd-analyze").args(["timespan", "--", &text]).output()?;
        if output.status.success() {
            // The second line has the microseconds.
            let answer = String::from_utf8(output.stdout)?;
            let micros = answer.lines().nth(1).and_then(|line| line.split_whitespace().last());
            assert_eq!(Some(&*time.as_micros().to_string()), micros, "{text}");
            compared += 1;
        }
    }
    ensure!(compared > 200, "only {compared} texts were compared");
    Ok(())
}
