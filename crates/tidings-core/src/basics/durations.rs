//! Durations as people write them, such as `1m 30s`. The agent and the simulator share these functions.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use core::time::Duration;

use jiff::fmt::friendly::{Designator, SpanParser, SpanPrinter};
use jiff::{SignedDuration, SpanRelativeTo};

const DAY_S: u64 = 86_400;
/// As in systemd, a year has 365.25 days, and a month is a twelfth of that.
const YEAR_S: i64 = 31_557_600;
const MONTH_S: i64 = YEAR_S / 12;

/// Parses numbers with their units, in any letter case, the largest unit first. Only `0` needs no unit. A text that Go
/// or systemd accepts too means the same there.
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
        text if text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") => {
            return Err("M is ambiguous; write m for minutes, or months".to_owned());
        }
        text if text.contains(',') => return Err(comma_advice(text)),
        text => SpanParser::new().parse_span(text.to_ascii_lowercase()).map_err(|_| FORM)?,
    };

    let calendar = i64::from(span.get_years()) * YEAR_S + i64::from(span.get_months()) * MONTH_S;
    let rest = span.years(0).months(0).to_duration(SpanRelativeTo::days_are_24_hours());
    let time = SignedDuration::from_secs(calendar) + rest.map_err(|_| FORM)?;
    time.try_into().map_err(|_| "the time must not be negative".to_owned())
}

/// A comma groups thousands in English, and begins a fraction in many other languages. Quotes only valid readings,
/// which cannot be secrets.
fn comma_advice(text: &str) -> String {
    let readings = ["", "."].map(|mark| Some(text.replace(',', mark)).filter(|it| parse_duration(it).is_ok()));
    match readings {
        [Some(whole), Some(fraction)] => format!("a comma is ambiguous; write {whole} or {fraction}"),
        [Some(only), None] | [None, Some(only)] => format!("a time takes no comma; write {only}"),
        [None, None] => "a time takes no comma".to_owned(),
    }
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
            (&["1year", "12months", "1Y", "12 Months"], 365.25 * DAY),
            (&["5S", "5 Seconds", "5000MS", "5000Ms"], 5.0),
            (&["1H", "60MIN", "60 Minutes", "0H60m"], 3_600.0),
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
            ("1M30S", "write m for minutes"),
            ("3,600s", "write 3600s or 3.600s"),
            ("10,000ms", "write 10000ms or 10.000ms"),
            ("1m 1,5s", "write 1m 15s or 1m 1.5s"),
            ("1,000,000ms", "no comma; write 1000000ms"),
            ("1h, 30m", "no comma; write 1h 30m"),
            ("0:00:03,600", "or 0:00:03.600"),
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
    fn error_does_not_quote_what_may_be_a_secret() {
        assert_eq!(parse_duration("pass,word").unwrap_err(), "a time takes no comma");
    }

    #[test]
    fn formatted_duration_parses_back() {
        for text in ["0s", "200us", "1m 30s", "1d", "1d 2h", "400d 1ms 1ns"] {
            assert_eq!(parse_duration(text).map(format_duration).as_deref(), Ok(text));
        }
    }
}
