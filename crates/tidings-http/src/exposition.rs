//! Converts metrics to Prometheus' text format, which prometheus-client cannot write.

use std::fmt::Write;

/// Converts OpenMetrics to Prometheus' text format. Samples are unchanged. Each family is renamed after its samples,
/// units are dropped, and info metrics become gauges.
pub(crate) fn prometheus_text(open_metrics: &str) -> String {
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
                // Only OpenMetrics escapes quotes in help texts.
                let help = help.replace("\\\"", "\"");
                let _ = write!(text, "# HELP {family}{suffix} {help}\n# TYPE {family}{suffix} {kind}\n");
            }
            _ => {}
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_family_names_match_their_samples() {
        let open_metrics = "# HELP a_seconds A \\\"time\\\".\n# TYPE a_seconds counter\n# UNIT a_seconds seconds\n\
                            a_seconds_total{x=\"# TYPE\"} 1\n# HELP b B.\n# TYPE b info\nb_info{v=\"1\"} 1\n\
                            # HELP c C.\n# TYPE c gauge\nc 0.5\n# EOF\n";
        let text = "# HELP a_seconds_total A \"time\".\n# TYPE a_seconds_total counter\n\
                    a_seconds_total{x=\"# TYPE\"} 1\n# HELP b_info B.\n# TYPE b_info gauge\nb_info{v=\"1\"} 1\n\
                    # HELP c C.\n# TYPE c gauge\nc 0.5\n";
        assert_eq!(prometheus_text(open_metrics), text);
    }
}
