//! The history as an SVG, with a chart for each gauge.

use std::path::Path;

use anyhow::Result;
use plotters::coord::Shift;
use plotters::prelude::*;

use super::history::{GAUGES, Gauge, History, Sample, highest, median};

const MEDIAN: RGBColor = RGBColor(0x14, 0x79, 0x6b);
const HIGHEST: RGBColor = RGBColor(0xe8, 0xa8, 0x5c);
const GRID: RGBColor = RGBColor(0xe4, 0xe8, 0xe7);
const FONT: &str = "sans-serif";

pub(super) fn draw(history: &History, path: &Path) -> Result<()> {
    let page = SVGBackend::new(path, (900, 680)).into_drawing_area();
    page.fill(&WHITE)?;
    let title = "What an agent holds: the median (green) and the highest (orange)";
    let charts = page.margin(8, 0, 0, 0).titled(title, (FONT, 21))?.split_evenly((GAUGES.len() / 2, 2));
    for (area, gauge) in charts.iter().zip(GAUGES) {
        chart(area, history, gauge)?;
    }
    Ok(page.present()?)
}

fn chart(area: &DrawingArea<SVGBackend<'_>, Shift>, history: &History, gauge: Gauge) -> Result<()> {
    let samples = history.samples();
    let top = highest(samples.iter().flat_map(|sample| &sample.readings).map(gauge.of)).max(4.0) * 1.15;
    let mut chart = ChartBuilder::on(area)
        .caption(gauge.name, (FONT, 18))
        .margin(6)
        .margin_right(24)
        .x_label_area_size(22)
        .y_label_area_size(38)
        .build_cartesian_2d(0.0..history.elapsed().as_secs_f64() / 60.0, 0.0..top)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .max_light_lines(0)
        .bold_line_style(GRID)
        .label_style((FONT, 15))
        .x_labels(7)
        .y_labels(6)
        .x_label_formatter(&|minutes| format!("{} min", (minutes * 10.0).round() / 10.0))
        .y_label_formatter(&|value| format!("{value:.0}"))
        .draw()?;
    let minute = |sample: &Sample| sample.at.as_secs_f64() / 60.0;
    let values = || samples.iter().map(|sample| (minute(sample), sample.readings.iter().map(gauge.of)));
    chart.draw_series(LineSeries::new(values().map(|(at, values)| (at, highest(values))), HIGHEST))?;
    chart.draw_series(LineSeries::new(values().map(|(at, values)| (at, median(values))), MEDIAN))?;
    Ok(())
}
