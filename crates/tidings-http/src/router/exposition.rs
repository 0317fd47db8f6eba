//! The two text formats of metrics, and which of them a client reads: OpenMetrics, or Prometheus' own, which is older.

use std::fmt::Write;

use axum::http::{HeaderMap, header};

const OPEN_METRICS: &str = "application/openmetrics-text";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    OpenMetrics,
    /// Version 0.0.4, which any client reads.
    Prometheus,
}

impl Format {
    /// OpenMetrics for a client that names it, as Prometheus does, and does not prefer plain text. Prometheus' own client
    /// libraries answer the others in plain text, too.
    pub(super) fn asked_for(headers: &HeaderMap) -> Format {
        let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
        let (mut open_metrics, mut text) = (0.0, 0.0);
        for range in accepted.flat_map(|value| value.split(',')) {
            let mut parts = range.split(';').map(str::trim);
            let kind = parts.next().unwrap_or_default();
            let quality = parts.find_map(|part| part.to_ascii_lowercase().strip_prefix("q=")?.trim().parse().ok());
            let quality = quality.unwrap_or(1.0_f32);
            if kind.eq_ignore_ascii_case(OPEN_METRICS) {
                open_metrics = quality.max(open_metrics);
            } else if ["text/plain", "text/*"].iter().any(|text| kind.eq_ignore_ascii_case(text)) {
                text = quality.max(text);
            }
        }
        if open_metrics > 0.0 && open_metrics >= text { Format::OpenMetrics } else { Format::Prometheus }
    }

    pub(super) fn content_type(self) -> &'static str {
        match self {
            Format::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Format::Prometheus => "text/plain; version=0.0.4; charset=utf-8",
        }
    }

    /// The text in this format, from what it is in OpenMetrics. The samples are the same; a family is named as its samples
    /// are, there are no units, and information is a gauge.
    pub(super) fn of(self, open_metrics: String) -> String {
        if self == Format::OpenMetrics {
            return open_metrics;
        }
        let mut text = String::with_capacity(open_metrics.len());
        let mut help = "";
        for line in open_metrics.lines() {
            let Some(rest) = line.strip_prefix("# ") else {
                text.extend([line, "\n"]);
                continue;
            };
            match rest.splitn(3, ' ').collect::<Vec<_>>()[..] {
                ["HELP", _, words] => help = words,
                ["TYPE", family, kind] => {
                    let (suffix, kind) = match kind {
                        "counter" => ("_total", kind),
                        "info" => ("_info", "gauge"),
                        _ => ("", kind),
                    };
                    // Only OpenMetrics escapes quotes here.
                    let help = help.replace("\\\"", "\"");
                    let _ = write!(text, "# HELP {family}{suffix} {help}\n# TYPE {family}{suffix} {kind}\n");
                }
                _ => {}
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_gets_what_it_reads() {
        let asked = |accept: &[&str]| {
            let values = accept.iter().map(|value| (header::ACCEPT, value.parse().unwrap()));
            Format::asked_for(&values.collect())
        };
        let prometheus_2 = "application/openmetrics-text;version=1.0.0;q=0.5,application/openmetrics-text;version=0.0.1;q=0.4,\
                            text/plain;version=0.0.4;q=0.3,*/*;q=0.2";
        let telegraf = "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited;q=0.7,\
                        text/plain;version=0.0.4;q=0.3,*/*;q=0.1";
        for accept in [
            &[prometheus_2][..],
            &["Application/OpenMetrics-Text"],
            &["application/openmetrics-text;q=0.5, */*"],
            &["text/plain;q=0.5", "application/openmetrics-text"],
        ] {
            assert_eq!(asked(accept), Format::OpenMetrics, "{accept:?}");
        }
        for accept in [
            &[][..],
            &["*/*"],
            &["text/html, application/xhtml+xml, */*;q=0.8"],
            &["text/plain;version=0.0.4"],
            &["Text/*"],
            &[telegraf],
            &["application/openmetrics-text; q=0.2, text/plain"],
            &["application/openmetrics-text;Q=0, text/plain;Q=0.1"],
            &["application/openmetrics-text;q=0"],
        ] {
            assert_eq!(asked(accept), Format::Prometheus, "{accept:?}");
        }
    }

    #[test]
    fn families_are_named_as_their_samples_are() {
        let open_metrics = "# HELP a_seconds A \\\"time\\\".\n# TYPE a_seconds counter\n# UNIT a_seconds seconds\n\
                            a_seconds_total{x=\"# TYPE\"} 1\n# HELP b B.\n# TYPE b info\nb_info{v=\"1\"} 1\n\
                            # HELP c C.\n# TYPE c gauge\nc 0.5\n# EOF\n";
        let text = "# HELP a_seconds_total A \"time\".\n# TYPE a_seconds_total counter\n\
                    a_seconds_total{x=\"# TYPE\"} 1\n# HELP b_info B.\n# TYPE b_info gauge\nb_info{v=\"1\"} 1\n\
                    # HELP c C.\n# TYPE c gauge\nc 0.5\n";
        assert_eq!(Format::Prometheus.of(open_metrics.into()), text);
        assert_eq!(Format::OpenMetrics.of(open_metrics.into()), open_metrics);
    }
}
