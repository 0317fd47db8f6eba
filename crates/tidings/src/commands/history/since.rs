//! The value of `--since`.

use std::time::Duration;

use jiff::civil::Time;
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

use crate::words::{duration, plain};

/// The beginning of a period.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Since {
    /// So long before now.
    Ago(Duration),
    /// So long after the Unix epoch.
    At(Duration),
}

impl Since {
    pub(super) fn parse(text: &str) -> Result<Since, String> {
        const FORMS: &str = "write a time such as 12h, a date, or a timestamp such as 2026-03-01T08:00:00Z";

        let text = plain(text);
        if text.contains(['-', ':']) {
            return timestamp(text).map(Since::At).ok_or_else(|| FORMS.to_owned());
        }
        duration(text).map(Since::Ago).map_err(|error| format!("{error}; {FORMS}"))
    }
}

/// Parses RFC 3339, also without the seconds or the whole time of day. Without an offset, it is in UTC, as the table is.
fn timestamp(text: &str) -> Option<Duration> {
    let text = text.replace(" +", "+").replace(" -", "-").replace(" Z", "Z");
    let pieces = Pieces::parse(&text).ok().filter(|pieces| pieces.time_zone_annotation().is_none())?;
    let local = pieces.date().to_datetime(pieces.time().unwrap_or(Time::midnight()));
    let time = pieces.to_numeric_offset().unwrap_or(Offset::UTC).to_timestamp(local).ok()?;
    time.as_duration().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn period_begins_at_a_timestamp_or_some_time_ago() {
        assert_eq!(Since::parse("12h"), Ok(Since::Ago(Duration::from_secs(43_200))));
        for text in [
            "1970-01-02T08:00:00Z",
            "1970-01-02 08:00:00",
            "1970-01-02T13:30:00+05:30",
            "1970-01-02T07:00:00-01:00",
            "1970-01-02 08:00",
            "1970-01-02T08:00Z",
            "1970-01-02T09:00:00+0100",
            "1970-01-02 06:30 -0130",
            "1970-01-02 09:00+01",
        ] {
            assert_eq!(Since::parse(text), Ok(Since::At(Duration::from_secs(32 * 3_600))), "{text}");
        }
        assert_eq!(Since::parse("1970-01-02"), Ok(Since::At(Duration::from_secs(24 * 3_600))));
        for text in [
            "2026-02-30",
            "2026-03-01 08:00+100",
            "2026-03-01 08:00+0160",
            "12",
            "yesterday",
            "08:00",
            "2026-13-01T08:00:00Z",
            "2026-03-01T08:00:00+é",
            "-1h",
            "",
        ] {
            let error = Since::parse(text).unwrap_err();
            assert!(error.contains("12h") && error.contains("2026-03-01T08:00:00Z"), "{text}: {error}");
        }
    }
}
