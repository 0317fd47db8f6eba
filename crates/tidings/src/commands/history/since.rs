//! The value of `--since`.

use std::time::{Duration, UNIX_EPOCH};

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
        const FORMS: &str = "write a time such as 12h, or a timestamp such as 2026-03-01T08:00:00Z";

        let text = plain(text);
        if text.contains(['-', ':']) {
            return timestamp(text).map(Since::At).ok_or_else(|| FORMS.to_owned());
        }
        duration(text).map(Since::Ago).map_err(|error| format!("{error}; {FORMS}"))
    }
}

/// Parses RFC 3339. Without an offset, a time is in UTC, as are those of the table.
fn timestamp(text: &str) -> Option<Duration> {
    const DATE_BYTES: usize = "2026-03-01".len();

    let zone = text.rfind(['+', '-']).filter(|at| *at > DATE_BYTES);
    let (local, zone) = zone.map_or((text, "+00:00"), |at| text.split_at(at));
    let (hours, minutes) = zone[1..].split_once(':')?;
    let (hours, minutes) = (hours.parse::<u8>().ok()?, minutes.parse::<u8>().ok()?);
    let offset = Duration::from_secs(3_600 * u64::from(hours) + 60 * u64::from(minutes));

    let local = humantime::parse_rfc3339_weak(local).ok()?.duration_since(UNIX_EPOCH).ok()?;
    if zone.starts_with('+') { local.checked_sub(offset) } else { local.checked_add(offset) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn period_begins_at_a_timestamp_or_some_time_ago() {
        assert_eq!(Since::parse("12h"), Ok(Since::Ago(Duration::from_secs(43_200))));
        for text in
            ["1970-01-02T08:00:00Z", "1970-01-02 08:00:00", "1970-01-02T13:30:00+05:30", "1970-01-02T07:00:00-01:00"]
        {
            assert_eq!(Since::parse(text), Ok(Since::At(Duration::from_secs(32 * 3_600))), "{text}");
        }
        for text in ["12", "yesterday", "08:00", "2026-13-01T08:00:00Z", "2026-03-01T08:00:00+é", "-1h", ""] {
            let error = Since::parse(text).unwrap_err();
            assert!(error.contains("12h") && error.contains("2026-03-01T08:00:00Z"), "{text}: {error}");
        }
    }
}
