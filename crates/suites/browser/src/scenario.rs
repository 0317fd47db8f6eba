//! The browser scenarios. Each is a function that drives the page.

mod cluster;
mod demo;
mod hostile;
mod looks;
mod many;
mod table;
mod token;

use std::io::Write as _;
use std::time::Instant;

use anyhow::Result;

use crate::report::{Report, Row};
use crate::stage::Stage;

pub(crate) struct Scenario {
    /// The scenario's name on the command line.
    pub(crate) name: &'static str,
    /// A one-line description of what the scenario checks.
    pub(crate) about: &'static str,
    play: fn(&Stage) -> Result<()>,
}

/// All scenarios, in the order in which they are played.
pub(crate) const ALL: &[Scenario] = &[
    Scenario {
        name: "members",
        about: "three agents appear, and who gossips with whom is drawn",
        play: cluster::members,
    },
    Scenario {
        name: "keys",
        about: "a key set at another agent shows; one is set and deleted in the page, and others read it",
        play: cluster::keys,
    },
    Scenario {
        name: "values",
        about: "columns for chosen keys, a search over values, the footer, the guide",
        play: cluster::values,
    },
    Scenario { name: "death", about: "a killed agent is shown and announced as dead", play: cluster::death },
    Scenario {
        name: "split",
        about: "two agents disagree about who is live, and the page shows that while it lasts",
        play: cluster::split,
    },
    Scenario {
        name: "restart",
        about: "the observed agent is killed: the page says so; started again, its events go on",
        play: cluster::restart,
    },
    Scenario { name: "search", about: "500 members are searched and sorted", play: table::search },
    Scenario {
        name: "keyboard",
        about: "everything can be reached by keyboard alone, with a visible focus",
        play: table::keyboard,
    },
    Scenario { name: "many", about: "500 members are shown at a bounded cost of frames", play: many::frames },
    Scenario { name: "still", about: "nothing is animated if the user prefers reduced motion", play: many::still },
    Scenario {
        name: "looks",
        about: "light, dark and on a phone: enough contrast, no overflow; screenshots are kept",
        play: looks::looks,
    },
    Scenario { name: "hostile", about: "names, keys and values that are markup stay texts", play: hostile::hostile },
    Scenario { name: "token", about: "the page asks for the agent's token and sends it", play: token::token },
    Scenario { name: "demo", about: "the demo's page shows all its nodes, and one that it killed", play: demo::demo },
];

/// Runs the scenarios in `names`, or all if `names` is empty. A failed scenario appears in the report and is not an
/// error.
pub(crate) fn run(stage: &Stage, names: &[String]) -> Result<Report> {
    let chosen = |scenario: &&Scenario| names.is_empty() || names.iter().any(|name| name == scenario.name);
    let mut report = Report::default();
    let mut out = std::io::stdout();
    for scenario in ALL.iter().filter(chosen) {
        writeln!(out, "{}: {}", scenario.name, scenario.about)?;
        let start = Instant::now();
        let result = (scenario.play)(stage);
        let (has_passed, seconds) = (result.is_ok(), start.elapsed().as_secs_f64());
        if let Err(error) = result {
            writeln!(out, "    FAILED: {error:#}")?;
        }
        writeln!(out, "    {} ({seconds:.1} s)", if has_passed { "passed" } else { "FAILED" })?;
        report.rows.push(Row { scenario: scenario.name, has_passed, seconds });
    }
    Ok(report)
}
