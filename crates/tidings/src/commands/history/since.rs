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
    let (date, time) = text.split_once(['T', ' ']).unwrap_or((text, "00:00"));
    let (time, zone) = time.split_at(time.find(['+', '-', 'Z']).unwrap_or(time.len()));
    let time = time.trim();
    let seconds = if time.len() == "08:00".len() { ":00" } else { "" };
    let local = humantime::parse_rfc3339_weak(&format!("{date}T{time}{seconds}")).ok()?;
    let local = local.duration_since(UNIX_EPOCH).ok()?;

    match zone.split_at_checked(1) {
        None | Some(("Z", "")) => Some(local),
        Some(("+", digits)) => local.checked_sub(offset(digits)?),
        Some(("-", digits)) => local.checked_add(offset(digits)?),
        Some(_) => None,
    }
}

/// Parses `01:00`, `0100` or `01`.
fn offset(text: &str) -> Option<Duration> {
    let (hours, minutes) = match text.split_once(':') {
        Some(parts) => parts,
        None if text.len() == 2 => (text, "0"),
        None if text.len() == 4 => text.split_at_checked(2)?,
        None => return None,
    };
    let (hours, minutes) = (hours.parse::<u64>().ok()?, minutes.parse::<u64>().ok()?);
    if hours >= 24 || minutes >= 60 {
        return None;
    }
    Some(Duration::from_secs(3_600 * hours + 60 * minutes))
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
