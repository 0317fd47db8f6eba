//! Scenarios for rendering cost with many members, and for reduced motion.

use std::io::Write as _;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::stage::{Stage, many_names};
use crate::tab::{DESKTOP, Look, Tab};

const WATCHED: Duration = Duration::from_secs(6);
/// What a frame's script may cost at 1,000 members, in milliseconds: a quarter of the time between frames.
const FRAME_MS: f64 = 4.0;
/// The fraction of a core that the page may use while it animates.
const BUSY: f64 = 0.25;

/// The page's rendering cost during `WATCHED`.
#[derive(Debug)]
struct Cost {
    frames: usize,
    /// The median script time per frame, in milliseconds.
    median: f64,
    /// The fraction of a core that the page's thread used, including layout, style and painting.
    busy: f64,
}

impl Cost {
    fn of(tab: &Tab) -> Result<Cost> {
        tab.until("the page animates", "watched.frames.length > 30")?;
        let before = tab.metric("TaskDuration")?;
        tab.ask("watched.frames.length = 0")?;
        thread::sleep(WATCHED);
        let frames = tab.ask("return watched.frames.toSorted((a, b) => a - b)")?;
        let frames: Vec<f64> = frames.as_array().into_iter().flatten().filter_map(serde_json::Value::as_f64).collect();
        let busy = (tab.metric("TaskDuration")? - before) / WATCHED.as_secs_f64();
        let median = *frames.get(frames.len() / 2).context("no frame was drawn")?;
        Ok(Cost { frames: frames.len(), median, busy })
    }
}

pub(super) fn frames(stage: &Stage) -> Result<()> {
    let fake = stage.fake(many_names(1_000))?;
    let tab = stage.open(&format!("{}?view=members", fake.page()), DESKTOP)?;
    tab.shows("#members-count", "1,000")?;
    let before = tab.metric("TaskDuration")?;
    thread::sleep(WATCHED);
    let busy = (tab.metric("TaskDuration")? - before) / WATCHED.as_secs_f64();
    writeln!(std::io::stdout(), "    the table takes {:.0} % of a core", busy * 100.0)?;
    ensure!(busy < BUSY, "the table takes {busy} of a core");

    tab.view("node")?;
    tab.until("the picture is described", "document.getElementById('picture').ariaLabel.startsWith('1,000 members')")?;
    tab.ask("document.getElementById('picture').scrollIntoView()")?;
    let cost = Cost::of(&tab)?;
    tell(&cost)?;
    ensure!(cost.frames > 60, "there was too little to measure: {cost:?}");
    ensure!(cost.median < FRAME_MS, "a frame takes more than {FRAME_MS} ms: {cost:?}");
    ensure!(cost.busy < BUSY, "the page takes more than {BUSY} of a core: {cost:?}");

    // Even with 1,000 members, a click must open the dot under the pointer.
    let spot = "const box = document.getElementById('picture').getBoundingClientRect(); \
                return [Math.round(box.left + box.width / 2), Math.round(box.top + box.height / 2)]";
    let point = |kind: &str| {
        tab.ask(&format!(
            "const [x, y] = (() => {{ {spot} }})(); \
             document.getElementById('picture').dispatchEvent(new PointerEvent('{kind}', {{ clientX: x, clientY: y }}))"
        ))
    };
    point("pointermove")?;
    tab.until("the tooltip appears", "!document.getElementById('tip').hidden")?;
    let tip = tab.text("#tip")?;
    point("click")?;
    tab.shows("#subject-name", tip.lines().next().context("the tooltip is empty")?)?;
    tab.has_nothing_wrong()
}

pub(super) fn still(stage: &Stage) -> Result<()> {
    let fake = stage.fake(many_names(12))?;
    let tab = stage.open(&fake.page(), Look { is_still: true, ..DESKTOP })?;
    tab.until(
        "the cluster-wide warning is shown",
        "/settings differ: gossip_interval 250ms to 1s/.test(document.getElementById('troubles').textContent)",
    )?;
    tab.view("node")?;
    tab.ask("watched.frames.length = 0")?;
    thread::sleep(WATCHED);
    // A few frames remain, since each chart is redrawn once a second.
    let frames = tab.ask("return watched.frames.length")?.as_u64().context("no number")?;
    ensure!(frames < 30, "{frames} frames in {WATCHED:?} without motion");
    tab.holds("nothing is animated", "document.getAnimations().length === 0")?;
    tab.has_nothing_wrong()
}

fn tell(cost: &Cost) -> Result<()> {
    let Cost { frames, median, busy } = cost;
    writeln!(std::io::stdout(), "    {frames} frames, {median:.2} ms of script each, {:.0} % of a core", busy * 100.0)?;
    Ok(())
}
