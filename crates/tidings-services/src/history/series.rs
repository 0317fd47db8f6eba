//! Finds the series among the absences of one subject. Nothing stores them.

use super::cause::Cause;
use super::row::{Millis, Row};
use super::rows::REPEAT_WINDOW;

/// This many like absences within [`REPEAT_WINDOW`] begin a series.
const MIN_REPEATS: u64 = 3;

/// One absence, or a series of them. It is never empty, and the earliest comes first.
pub(super) type Series<'a> = &'a [&'a Row];

/// Splits the rows of one subject, the earliest first. Only those that are `wanted` and over can be part of a series.
pub(super) fn split<'a, 'r>(rows: &'a [&'r Row], wanted: impl Fn(Cause) -> bool) -> Vec<&'a [&'r Row]> {
    let mut parts = Vec::<&[&Row]>::new();
    for (at, row) in rows.iter().enumerate() {
        let may_repeat = !row.is_open() && !row.is_scattered && wanted(row.cause);
        let common = if may_repeat { row.cause.repeated() } else { None };
        let is_repeat = |part: &&Series<'_>| {
            let last = part[part.len() - 1];
            let since = if part.len() > 1 || last.repeats > 0 { last.changed_at() } else { last.from };
            let is_like = common.is_some() && last.cause.repeated() == common && !last.is_scattered;
            is_like && since.abs_diff(row.changed_at()) <= REPEAT_WINDOW
        };

        let repeats = parts.iter().rev().take_while(is_repeat).count();
        let first = at - parts[parts.len() - repeats..].iter().map(|part| part.len()).sum::<usize>();
        if times(&rows[first..=at]) >= MIN_REPEATS {
            parts.truncate(parts.len() - repeats);
            parts.push(&rows[first..=at]);
        } else {
            parts.push(&rows[at..=at]);
        }
    }
    parts
}

pub(super) fn times(series: Series<'_>) -> u64 {
    series.iter().map(|row| u64::from(row.times())).sum()
}

pub(super) fn last<'a>(series: Series<'a>) -> &'a Row {
    series[series.len() - 1]
}

/// Returns the time from the beginning of the first absence to the end of the last.
pub(super) fn span(series: Series<'_>, now: Millis) -> Millis {
    let steps = series.iter().fold(0, |sum: i64, row| sum.saturating_add(row.clock_step));
    last(series).until.unwrap_or(now).saturating_sub(series[0].from.saturating_add_signed(steps))
}
