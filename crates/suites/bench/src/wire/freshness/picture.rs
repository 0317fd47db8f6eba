//! Draws cost against age: a row of charts for each cluster size, and a column for each kind of cost.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use plotters::coord::Shift;
use plotters::prelude::*;

use super::{Cost, Library, Point, curve};

/// The width and height of one chart, in pixels.
const CHART: (u32, u32) = (320, 260);
const FONT: &str = "sans-serif";
/// Two colours that colour-blind readers can tell apart.
const LINES: [(Library, RGBColor); 2] =
    [(Library::Tidings, RGBColor(0, 114, 178)), (Library::Chitchat, RGBColor(213, 94, 0))];

/// One kind of cost.
struct Column {
    title: &'static str,
    value: fn(Cost) -> f64,
}

const COLUMNS: [Column; 3] = [
    Column { title: "CPU, % of a core", value: |cost| cost.cpu_percent },
    Column { title: "traffic, kB/s", value: |cost| cost.bytes_per_s / 1e3 },
    Column { title: "heap, MB", value: |cost| cost.heap_kb / 1e3 },
];

/// Returns the picture as SVG.
///
/// # Errors
/// Returns an error if there are no points.
pub fn draw(points: &[Point]) -> Result<String> {
    let sizes: BTreeSet<usize> = points.iter().map(|point| point.cluster.nodes).collect();
    ensure!(!sizes.is_empty(), "there are no results to draw");

    let mut svg = String::new();
    {
        let pixels = (CHART.0 * u32::try_from(COLUMNS.len())?, CHART.1 * u32::try_from(sizes.len())?);
        let picture = SVGBackend::with_string(&mut svg, pixels).into_drawing_area();
        picture.fill(&WHITE)?;
        let charts = sizes.iter().flat_map(|&nodes| COLUMNS.iter().map(move |column| (nodes, column)));
        for (area, (nodes, column)) in picture.split_evenly((sizes.len(), COLUMNS.len())).iter().zip(charts) {
            draw_chart(area, points, nodes, column)?;
        }
        picture.present()?;
    }
    Ok(svg)
}

fn draw_chart(
    area: &DrawingArea<SVGBackend<'_>, Shift>,
    points: &[Point],
    nodes: usize,
    column: &Column,
) -> Result<()> {
    let place = |point: &Point| (point.mean_age_s, (column.value)(point.cost));
    let places = || points.iter().filter(|point| point.cluster.nodes == nodes).map(place);
    let freshest = places().map(|(age, _)| age).fold(f64::INFINITY, f64::min);
    let oldest = places().map(|(age, _)| age).fold(0.0, f64::max);
    let highest = places().map(|(_, cost)| cost).fold(0.0, f64::max);

    let mut chart = ChartBuilder::on(area)
        .caption(format!("{nodes} writers: {}", column.title), (FONT, 19))
        .margin(10)
        .x_label_area_size(40)
        .y_label_area_size(36)
        .build_cartesian_2d(freshest - 0.05..oldest + 0.12, 0.0..highest * 1.15)?;
    chart
        .configure_mesh()
        .x_desc("mean age of values, s")
        .x_labels(6)
        .y_labels(6)
        .max_light_lines(0)
        .bold_line_style(BLACK.mix(0.08))
        .label_style((FONT, 15))
        .draw()?;

    for (library, colour) in LINES {
        let curve = curve(points, library, nodes);
        chart
            .draw_series(LineSeries::new(curve.iter().map(place), colour.stroke_width(2)))?
            .label(library.to_string())
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 18, y)], colour.stroke_width(2)));

        // The intervals stand below one line and above the other, so that they do not collide.
        let offset = if library == Library::Tidings { (-14, 7) } else { (3, -14) };
        chart.draw_series(curve.iter().map(|point| {
            EmptyElement::at(place(point))
                + Circle::new((0, 0), 3, colour.filled())
                + Text::new(point.cluster.interval_ms.to_string(), offset, (FONT, 13).into_font().color(&colour))
        }))?;
    }
    let mut legend = chart.configure_series_labels();
    legend.position(SeriesLabelPosition::LowerLeft).margin(2).label_font((FONT, 15)).draw()?;
    Ok(())
}
