//! Durations as people write them, such as `1m 30s`. The agent and the simulator share these functions.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use core::time::Duration;

use jiff::fmt::friendly::{Designator, SpanParser, SpanPrinter};
use jiff::{SignedDuration, SpanRelativeTo};

const DAY_S: u64 = 86_400;
/// A month has 30.44 days, and a year 365.25.
const MONTH_S: i64 = 2_630_016;
const YEAR_S: i64 = 31_557_600;

/// Parses numbers with their units, the largest unit first. Only `0` needs no unit.
///
/// # Errors
///
/// Returns what is wrong with the text.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    // jiff's errors quote the text, which may be a misplaced secret.
    const FORM: &str = "expected whole numbers with units, the largest unit first, and less than 19,999 years";

    let span = match text.trim() {
        "0" => return Ok(Duration::ZERO),
        "" => return Err("the time is empty".to_owned()),
        text if text.parse::<f64>().is_ok() => return Err("time unit needed, such as s or ms".to_owned()),
        text if text.contains('M') => return Err("M is ambiguous; write m for minutes, or months".to_owned()),
        text => SpanParser::new().parse_span(text).map_err(|_| FORM)?,
    };

    let calendar = i64::from(span.get_years()) * YEAR_S + i64::from(span.get_months()) * MONTH_S;
    let rest = span.years(0).months(0).to_duration(SpanRelativeTo::days_are_24_hours());
    let time = SignedDuration::from_secs(calendar) + rest.map_err(|_| FORM)?;
    time.try_into().map_err(|_| "the time must not be negative".to_owned())
}

/// Formats a duration exactly, in days and smaller units.
#[must_use]
pub fn format_duration(duration: Duration) -> String {
    let days = duration.as_secs() / DAY_S;
    let rest = duration - Duration::from_secs(days * DAY_S);
    let rest_text = SpanPrinter::new().designator(Designator::HumanTime).unsigned_duration_to_string(&rest);
    match days {
        0 => rest_text,
        _ if rest.is_zero() => format!("{days}d"),
        _ => format!("{days}d {rest_text}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_unit_has_a_fixed_length() {
        const DAY: f64 = 86_400.0;
        for (texts, seconds) in [
            (&["0", "0s"][..], 0.0),
            (&["250us", "250µs"], 0.000_25),
            (&["1.5s", "1s 500ms", "1500ms"], 1.5),
            (&["90s", "1m 30s", "1m30s", "1.5min", " 90 seconds "], 90.0),
            (&["1d", "1day", "24h"], DAY),
            (&["14days", "2w"], 14.0 * DAY),
            (&["365days", "11months 30days 3h 50m 24s"], 365.0 * DAY),
            (&["1year"], 365.25 * DAY),
        ] {
            for text in texts {
                assert_eq!(parse_duration(text), Ok(Duration::from_secs_f64(seconds)), "{text}");
            }
        }
    }

    #[test]
    fn error_names_the_cause() {
        for (text, cause) in [
            ("", "empty"),
            ("5", "unit needed"),
            ("1h 5M", "write m for minutes"),
            ("-5s", "negative"),
            ("1year ago", "negative"),
            ("30s 1m", "largest unit first"),
            ("1.5d", "whole numbers"),
            ("100000000000years", "19,999 years"),
        ] {
            let error = parse_duration(text).unwrap_err();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }

    #[test]
    fn formatted_duration_parses_back() {
        for text in ["0s", "200us", "1m 30s", "1d", "1d 2h", "400d 1ms 1ns"] {
            assert_eq!(parse_duration(text).map(format_duration).as_deref(), Ok(text));
        }
    }
}
