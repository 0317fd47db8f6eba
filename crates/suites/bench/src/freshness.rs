//! `freshness` and `draw`: what tidings and chitchat cost, against the age of values.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Args;
use tidings_bench::wire::freshness::{self, Cluster, Comparison, Library, Point};
use tidings_sim::internal::parse_duration;

use crate::timetables::{CROWDED, span};

#[derive(Args, Debug)]
pub(crate) struct FreshnessArgs {
    /// The cluster sizes to run. Each node writes about once a second.
    #[arg(long, value_delimiter = ',', default_value = "20,100", value_parser = clap::value_parser!(u16).range(2..=1000))]
    nodes: Vec<u16>,

    /// The replication intervals of tidings.
    #[arg(long, value_name = "TIMES", value_delimiter = ',', default_value = "800ms,600ms,400ms,200ms", value_parser = milliseconds)]
    tidings: Vec<u64>,

    /// The gossip intervals of chitchat. The first runs beside the first interval of tidings, and so on. The defaults
    /// pair cheap clusters with costly ones, so that every pair loads the machine alike.
    #[arg(long, value_name = "TIMES", value_delimiter = ',', default_value = "400ms,550ms,750ms,1s", value_parser = milliseconds)]
    chitchat: Vec<u64>,

    /// How many nodes run at once, in all. A larger cluster runs alone.
    #[arg(long, value_name = "NUMBER", default_value_t = 200)]
    processes: usize,

    /// How long the clusters run before they are measured.
    #[arg(long, value_name = "TIME", default_value = "25s", value_parser = span)]
    warm_up: Duration,

    /// How long the clusters are measured.
    #[arg(long = "for", value_name = "TIME", default_value = "20s", value_parser = span)]
    length: Duration,

    /// Save the results in this file for `draw`, as lines of JSON.
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct DrawArgs {
    /// The file that `freshness --save` wrote.
    results: PathBuf,

    /// The SVG file to write.
    picture: PathBuf,
}

/// Prints each cluster's row as it finishes, and then the comparison.
pub(crate) fn measure(args: &FreshnessArgs) -> Result<()> {
    let mut points = Vec::new();
    println!("{}", Point::HEADER);
    for nodes in args.nodes.iter().copied().map(usize::from) {
        for together in args.clusters(nodes).chunks((args.processes / nodes).max(1)) {
            let measured = freshness::measure(together, args.warm_up, args.length)?;
            measured.iter().for_each(|point| println!("{point}"));
            points.extend(measured);
            // Save after each batch, so that a later failure loses nothing.
            args.save.as_deref().map_or(Ok(()), |path| save(&points, path))?;
        }
    }

    print_comparison(&points);
    if points.iter().any(|point| point.machine_load > CROWDED) {
        println!("\nAbove a load of {:.0} %, nodes often wait for each other; lower --processes.", CROWDED * 100.0);
    }
    Ok(())
}

/// Prints the tables of saved results, and writes their picture.
pub(crate) fn draw(args: &DrawArgs) -> Result<()> {
    let DrawArgs { results, picture } = args;
    let text = fs::read_to_string(results).with_context(|| format!("cannot read {}", results.display()))?;
    let points: Result<Vec<Point>, _> = serde_json::Deserializer::from_str(&text).into_iter().collect();
    let points = points.with_context(|| format!("{} is not a file of `freshness --save`", results.display()))?;
    fs::write(picture, freshness::draw(&points)?).with_context(|| format!("cannot write {}", picture.display()))?;

    println!("{}", Point::HEADER);
    points.iter().for_each(|point| println!("{point}"));
    print_comparison(&points);
    Ok(())
}

impl FreshnessArgs {
    /// Returns the clusters of one size. The libraries alternate, so that both meet the same load on the machine.
    fn clusters(&self, nodes: usize) -> Vec<Cluster> {
        let mut clusters = Vec::new();
        for place in 0..self.tidings.len().max(self.chitchat.len()) {
            for (library, intervals) in [(Library::Tidings, &self.tidings), (Library::Chitchat, &self.chitchat)] {
                clusters.extend(intervals.get(place).map(|&interval_ms| Cluster { nodes, library, interval_ms }));
            }
        }
        clusters
    }
}

fn print_comparison(points: &[Point]) {
    println!("\n{}", Comparison::HEADER);
    freshness::compare(points).iter().for_each(|comparison| println!("{comparison}"));
}

fn save(points: &[Point], path: &Path) -> Result<()> {
    let lines: Vec<String> = points.iter().map(serde_json::to_string).collect::<Result<_, _>>()?;
    fs::write(path, lines.join("\n") + "\n").with_context(|| format!("cannot write {}", path.display()))
}

fn milliseconds(text: &str) -> Result<u64> {
    let milliseconds = u64::try_from(parse_duration(text).map_err(anyhow::Error::msg)?.as_millis()).ok();
    milliseconds.filter(|milliseconds| (10..=10_000).contains(milliseconds)).context("allowed: 10ms to 10s")
}
