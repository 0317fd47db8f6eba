//! Plots convergence, detection, traffic and staleness of a run over time.

use std::error::Error;
use std::path::Path;

use plotters::coord::Shift;
use plotters::prelude::*;
use tidings_sim::{Report, Sample, Staleness};

pub(crate) type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;

/// A line of a plot.
struct Line<T = Sample> {
    name: &'static str,
    color: RGBColor,
    value: fn(&T) -> f64,
}

const MEMBERSHIP: [Line; 3] = [
    Line { name: "nodes running", color: RGBColor(150, 150, 150), value: |sample| sample.running as f64 },
    Line {
        name: "of these taken for live by each, on average",
        color: RGBColor(30, 110, 60),
        value: |sample| sample.known_live,
    },
    Line {
        name: "taken for live though stopped, on average",
        color: RGBColor(200, 60, 40),
        value: |sample| sample.known_wrongly,
    },
];
const ALARMS: [Line; 1] = [Line {
    name: "false positives so far",
    color: RGBColor(200, 60, 40),
    value: |sample| sample.false_positives as f64,
}];
const TRAFFIC: [Line; 1] = [Line {
    name: "bytes a second sent by each node",
    color: RGBColor(40, 80, 170),
    value: |sample| sample.bytes_per_node_per_s,
}];

const STALENESS: [Line<Staleness>; 1] = [Line {
    name: "seconds for which the stalest copy has lacked a write",
    color: RGBColor(200, 120, 20),
    value: |staleness| staleness.longest_s,
}];
const MISSING: [Line<Staleness>; 1] = [Line {
    name: "writes that each node lacks, on average",
    color: RGBColor(120, 60, 160),
    value: |staleness| staleness.missing,
}];

/// Draws the run into an SVG file.
pub(crate) fn draw(file: &Path, report: &Report) -> Result<(), Box<dyn Error>> {
    let height = if report.staleness.is_empty() { 720 } else { 1_080 };
    let root = SVGBackend::new(file, (960, height)).into_drawing_area();
    root.fill(&WHITE)?;
    let title = if report.name.is_empty() {
        format!("{} nodes, seed {}", report.nodes, report.seed)
    } else {
        report.name.clone()
    };
    let root = root.titled(&title, ("sans-serif", 20))?;
    let (membership, rest) = root.split_vertically(340);
    let (alarms, rest) = rest.split_vertically(160);
    let (traffic, rest) = rest.split_vertically(190);
    let samples = || report.samples.iter().map(|sample| (sample.at_s, sample));
    lines(&membership, report, samples(), &MEMBERSHIP)?;
    lines(&alarms, report, samples(), &ALARMS)?;
    lines(&traffic, report, samples(), &TRAFFIC)?;
    if !report.staleness.is_empty() {
        let (longest, missing) = rest.split_vertically(180);
        let samples = || report.staleness.iter().map(|staleness| (staleness.at_s, staleness));
        lines(&longest, report, samples(), &STALENESS)?;
        lines(&missing, report, samples(), &MISSING)?;
    }
    root.present().map_err(|error| format!("{}: {error}", file.display()))?;
    Ok(())
}

/// Draws a chart of `lines` from `samples`, which are pairs of a time in seconds and a sample.
fn lines<'a, T: 'a>(
    area: &Area<'_>,
    report: &Report,
    samples: impl Iterator<Item = (f64, &'a T)> + Clone,
    lines: &[Line<T>],
) -> Result<(), Box<dyn Error>> {
    let all = samples.clone().flat_map(|(_, sample)| lines.iter().map(move |line| (line.value)(sample)));
    let highest = all.fold(1.0, f64::max) * 1.1;
    let mut chart = ChartBuilder::on(area)
        .margin(8)
        .margin_right(28)
        .x_label_area_size(28)
        .y_label_area_size(64)
        .build_cartesian_2d(0.0..report.virtual_s.max(1.0), 0.0..highest)?;
    chart.configure_mesh().light_line_style(WHITE).x_desc("seconds").draw()?;
    for line in lines {
        let points = samples.clone().map(|(at_s, sample)| (at_s, (line.value)(sample)));
        let color = line.color;
        chart
            .draw_series(LineSeries::new(points, color.stroke_width(2)))?
            .label(line.name)
            .legend(move |(x, y)| PathElement::new(vec![(x, y), (x + 16, y)], color.stroke_width(2)));
    }
    chart
        .configure_series_labels()
        .position(SeriesLabelPosition::MiddleRight)
        .background_style(WHITE.mix(0.8))
        .border_style(BLACK.mix(0.2))
        .draw()?;
    Ok(())
}
