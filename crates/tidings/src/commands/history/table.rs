//! The table of `tidings history`: a line for each incident, and on request its absences below it.

use std::collections::BTreeSet;

use tidings_services::internal::keys::spelt;

use super::{Absence, Incident};
use crate::commands::text::time;
use crate::commands::text::{cut, visible, width, wrapped};
use crate::commands::watch::date;

/// The most names in a list.
const MAX_NAMES: usize = 3;
const MAX_NAME: usize = 128;
/// With less room than this, a text continues below its times.
const MIN_TEXT_COLUMN: usize = 60;
const CONTINUATION: usize = 4;

/// When it began, for how long it was away, and what happened.
type Row = [String; 3];

/// Lays out the incidents, of which the latest is the first, with the latest at the bottom.
pub(super) fn lines(incidents: &[Incident], lists_each: bool, columns: usize) -> Vec<String> {
    let mut rows = vec![["  BEGAN", "AWAY FOR", "WHAT HAPPENED"].map(String::from)];
    rows.extend(incidents.iter().rev().flat_map(|incident| incident.rows(lists_each)));
    let [first, second] = [0, 1].map(|at| rows.iter().map(|row| width(&row[at])).max().unwrap_or(0));

    let mut lines = Vec::new();
    for [began, length, text] in &rows {
        let (start, text) = (format!("{began:first$}  {length:second$}  "), visible(text));
        let room = columns.saturating_sub(width(&start));
        let indent = if room < MIN_TEXT_COLUMN { CONTINUATION } else { width(&start) };

        // A truncated cause could mislead.
        let head = wrapped(&text, room).into_iter().next().filter(|head| width(head) <= room).unwrap_or_default();
        let rest = text[head.len()..].trim_start();
        lines.push(start + &head);
        let parts = wrapped(rest, columns.saturating_sub(indent)).into_iter().filter(|part| !part.is_empty());
        lines.extend(parts.map(|part| " ".repeat(indent) + &part));
    }
    lines.iter().map(|line| line.trim_end().to_owned()).collect()
}

impl Incident {
    fn rows(&self, lists_each: bool) -> Vec<Row> {
        let Some(first) = self.absences.first() else { return Vec::new() };
        let began = format!("{} {}", if self.routine { ' ' } else { '!' }, second(self.at_ms));
        if self.total == 1 {
            return vec![first.row(began)];
        }

        let mut rows = vec![[began, length(self.length_ms, self.ongoing), self.summary(first)]];
        if lists_each {
            let offset = |absence: &Absence| time((absence.at_ms.saturating_sub(self.at_ms) / 1_000) as f64);
            rows.extend(self.absences.iter().map(|absence| absence.row(format!("    +{}", offset(absence)))));
            if self.total > self.absences.len() {
                rows.push([String::new(), String::new(), format!("and {} more", self.total - self.absences.len())]);
            }
        }
        rows
    }

    fn summary(&self, first: &Absence) -> String {
        let subjects = BTreeSet::from_iter(self.absences.iter().map(Absence::subject)).len();
        let repeats = self.absences.iter().map(|absence| absence.times).sum::<u64>() > subjects as u64;
        let last = self.until_ms.filter(|_| repeats && !self.routine);
        let text =
            self.text.clone() + &last.map(|at| format!("; the last ended at {}", second(at))).unwrap_or_default();

        let members = names(self.absences.iter().map(|absence| &absence.member));
        match (subjects, &first.instance) {
            (1, _) => format!("{} {text}{}", first.subject(), self.offered("it")),
            _ if self.routine => text,
            _ if first.member.is_empty() => {
                format!("{text}: {}", names(self.absences.iter().flat_map(|it| &it.services)))
            }
            (_, Some(_)) => format!("{text}; at {members}"),
            (_, None) => format!("{text}; {members}{}", self.offered("they")),
        }
    }

    fn offered(&self, who: &str) -> String {
        if self.routine { String::new() } else { offered(who, &self.absences) }
    }
}

impl Absence {
    fn subject(&self) -> String {
        let subject = match &self.instance {
            _ if self.member.is_empty() => self.services.concat(),
            Some(id) => spelt(&self.services.concat(), id, &self.member),
            None => self.member.clone(),
        };
        cut(&subject, MAX_NAME)
    }

    fn row(&self, began: String) -> Row {
        let text = format!("{} {}{}", self.subject(), self.text, offered("it", std::slice::from_ref(self)));
        [began, length(self.length_ms, self.ongoing), text]
    }
}

/// Names the services that absent members took with them, as the end of a sentence.
fn offered(who: &str, absences: &[Absence]) -> String {
    let services = names(absences.iter().filter(|it| it.instance.is_none()).flat_map(|it| &it.services));
    if services.is_empty() { services } else { format!("; {who} offered {services}") }
}

fn length(length_ms: Option<u64>, is_ongoing: bool) -> String {
    let length = match length_ms.map(|length| length as f64 / 1_000.0) {
        None => return "-".to_owned(),
        Some(seconds @ ..0.95) => format!("{seconds:.1}s"),
        Some(seconds) => time(if is_ongoing { seconds.max(1.0) } else { seconds.round() }),
    };
    if is_ongoing { format!("{length} so far") } else { length }
}

/// Lists the first of the distinct names.
fn names<'a>(names: impl Iterator<Item = &'a String>) -> String {
    let names = BTreeSet::from_iter(names);
    let most = if names.len() == MAX_NAMES + 1 { names.len() } else { MAX_NAMES };
    let named = Vec::from_iter(names.iter().take(most).map(|name| cut(name, MAX_NAME))).join(", ");
    if names.len() > most { format!("{named} and {} more", names.len() - most) } else { named }
}

/// Formats Unix milliseconds as RFC 3339, in whole seconds.
pub(super) fn second(at_ms: u64) -> String {
    date(at_ms - at_ms % 1_000).replace(".000Z", "Z")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn series_is_one_line_that_wraps_and_lists_its_absences_on_request() {
        let absence = |at_ms: u64| {
            json!({"member": "a", "instance": "w1", "services": ["orders"], "at_ms": at_ms, "length_ms": 200,
                   "ongoing": false, "times": 1, "text": "failing"})
        };
        let incident = json!({
            "at_ms": 0, "text": "failing, 3 times: \u{1b}[2J", "routine": false, "total": 3, "length_ms": 600,
            "until_ms": 90_200, "ongoing": false, "absences": [absence(0), absence(60_000), absence(90_000)],
        });
        let incidents = [serde_json::from_value(incident).unwrap()];

        let expected = [
            "  BEGAN                 AWAY FOR  WHAT HAPPENED",
            "! 1970-01-01T00:00:00Z  0.6s      orders/w1 at a failing, 3 times: \\u{1b}[2J;",
            "    the last ended at 1970-01-01T00:01:30Z",
        ];
        assert_eq!(lines(&incidents, false, 80), expected);
        assert_eq!(lines(&incidents, true, 200)[4], "    +1m 30s             0.2s      orders/w1 at a failing");
        assert!(lines(&incidents, false, 34).iter().all(|line| width(line) <= 34));
    }
}
