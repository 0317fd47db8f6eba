//! A cluster of 200 real agents, one of which has 10,000 keys.

use std::io::Write as _;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use tidings_harness::{Agent, Wait};

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DESKTOP, ENTER, Tab};

const MEMBERS: usize = 200;
const KEYS: usize = 10_000;
const FORMING: Duration = Duration::from_secs(300);
/// The processor time that the page's thread may take to follow an input, in seconds.
const STEP: f64 = 1.0;
/// The fraction of a core that it may take while the keys change.
const BUSY: f64 = 0.25;

pub(super) fn large(stage: &Stage) -> Result<()> {
    // Rare rounds leave the cores to the browser.
    let calm = |launch| Launch { gossip_interval: "5s", ..launch };
    let seed = stage.start(&calm(Launch::named("seed")))?;
    let others = (2..MEMBERS).map(|number| stage.start(&calm(Launch::joining(&format!("web-{number}"), &seed)?)));
    let others = others.collect::<Result<Vec<_>>>()?;
    let flags = (0..KEYS).map(|number| format!("--set=key-{number}=value-{number}")).collect();
    let rich = stage.start(&Launch { flags, ..calm(Launch::joining("rich", &seed)?) })?;
    Wait { timeout: FORMING, interval: Duration::from_secs(2) }.until("all have joined, and have the keys", || {
        let members = rich.api.get("/v1/members?state=live")?["members"].as_array().map(Vec::len);
        let has_keys = |agent: &Agent| agent.api.call("GET", "/v1/nodes/rich/keys/key-9999", "").is_ok();
        Ok(members == Some(MEMBERS) && others.iter().all(has_keys))
    })?;

    let tab = stage.open("about:blank", DESKTOP)?;
    first_view(&tab, &rich.page(), "", "#count-live", "200")?;
    first_view(&tab, &rich.page(), "?view=members", "#members-count", "200")?;
    first_view(&tab, &seed.page(), "?member=rich", "#keys-count", "10,000")?;
    first_view(&tab, &rich.page(), "?view=node", "#keys-count", "10,000")?;
    stage.picture(&tab, "large")?;

    step(&tab, "a search", || {
        tab.write("#keys-search", "-9999")?;
        tab.shows("#keys-count", "1 of 10,000")
    })?;
    step(&tab, "a write", || {
        tab.write("#set-key", "key-9999")?;
        tab.write("#set-value", "changed")?;
        tab.press([ENTER])?;
        tab.shows("#key-rows", "changed")
    })?;

    let (before, seconds) = (tab.metric("TaskDuration")?, 6);
    for second in 0..seconds {
        rich.api.set("key-9999", &format!("second {second}"))?;
        thread::sleep(Duration::from_secs(1));
    }
    let busy = (tab.metric("TaskDuration")? - before) / f64::from(seconds);
    writeln!(std::io::stdout(), "    a change each second takes {:.0} % of a core", busy * 100.0)?;
    ensure!(busy < BUSY, "the page takes {busy} of a core");
    tab.shows("#key-rows", "second 5")?;
    tab.has_nothing_wrong()
}

/// Loads a view, and prints the time from the browser's first request until an element has this text.
fn first_view(tab: &Tab, page: &str, query: &str, selector: &str, text: &str) -> Result<()> {
    tab.go("about:blank")?;
    tab.go(&format!("{page}{query}"))?;
    let script = format!(
        "return new Promise(function look(done) {{ \
         if (document.querySelector({}).textContent === {}) done(performance.now()); else setTimeout(look, 5, done) }})",
        json!(selector),
        json!(text)
    );
    let ms = tab.ask(&script)?.as_f64().context("no time")?;
    writeln!(std::io::stdout(), "    the first view of /{query} takes {ms:.0} ms")?;
    Ok(())
}

/// Checks that the page takes little processor time for what the user does.
fn step(tab: &Tab, what: &str, act: impl FnOnce() -> Result<()>) -> Result<()> {
    let before = tab.metric("TaskDuration")?;
    act()?;
    let cost = tab.metric("TaskDuration")? - before;
    writeln!(std::io::stdout(), "    {what} takes {:.0} ms of processor time", cost * 1_000.0)?;
    ensure!(cost < STEP, "{what} takes {cost} s");
    Ok(())
}
