//! The panel of shared keys.

use anyhow::{Result, ensure};
use tidings_harness::Agent;

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DESKTOP, PHONE, WAIT};

const MARKUP: &str = "<img src=x onerror='watched.ran += 1'>";

fn row(key: &str) -> String {
    format!("document.querySelector('#shared-key-rows tr[data-key=\"{key}\"]')")
}

fn reads(key: &str, value: &str) -> String {
    format!("{}?.cells[1].textContent === \"{value}\"", row(key))
}

fn start(stage: &Stage, launch: Launch) -> Result<Agent> {
    stage.start(&Launch { has_shared_keys: true, ..launch })
}

pub(super) fn shared(stage: &Stage) -> Result<()> {
    let other = start(stage, Launch::named("other"))?;
    let launch = Launch::joining("observed", &other)?;
    let observed = start(stage, launch.clone())?;
    other.api.call("PUT", "/v1/shared/settings/log-level", "info")?;
    other.api.call("PUT", "/v1/shared/position?stamp=42", MARKUP)?;

    let tab = stage.open(&format!("{}?view=node", observed.page()), DESKTOP)?;
    tab.until("the other agent's write", &reads("settings/log-level", "info"))?;
    tab.until("markup as text", &reads("position", MARKUP))?;
    tab.holds("a caller's stamp as a number", &format!("{}.cells[3].textContent === '42'", row("position")))?;
    other.api.call("PUT", "/v1/shared/settings/log-level", "debug")?;
    tab.until("its change", &reads("settings/log-level", "debug"))?;

    tab.write("#shared-set-key", "flag")?;
    tab.write("#shared-set-value", "on")?;
    tab.click("#shared-setter button")?;
    tab.until("the page's own write", &reads("flag", "on"))?;
    WAIT.until("the other agent has it", || Ok(other.api.get("/v1/shared")?["flag"]["value"] == "on"))?;
    stage.picture(&tab, "shared")?;

    tab.write("#shared-set-value", "of no key")?;
    tab.click("#shared-setter button")?;
    tab.until("a refusal", "document.getElementById('shared-set-answer').textContent.startsWith('Not done')")?;
    tab.confirm("#shared-key-rows tr[data-key=flag] button")?;
    tab.until("the end of the row", &format!("!{}", row("flag")))?;
    tab.until("the deletion in the log", "document.body.textContent.includes('observed deleted flag (shared)')")?;
    WAIT.until("the other agent lacks it", || Ok(other.api.get("/v1/shared")?["flag"].is_null()))?;

    // The page gets no event for a deletion while its agent is down.
    let again = launch.in_place_of(&observed)?;
    drop(observed);
    other.api.call("DELETE", "/v1/shared/position", "")?;
    let _observed = start(stage, again)?;
    tab.until("the missed deletion", &format!("!{} && {}", row("position"), reads("settings/log-level", "debug")))?;

    tab.look(PHONE)?;
    tab.is_tidy(PHONE)?;
    tab.holds("nothing ran", "watched.ran === 0")?;
    tab.has_nothing_wrong()?;

    let plain = stage.start(&Launch::named("plain"))?;
    tab.go(&format!("{}?view=node", plain.page()))?;
    tab.shows("#subject-name", "plain")?;
    tab.holds("no panel without shared keys", "!document.getElementById('shared').checkVisibility()")?;
    let metrics = plain.api.call("GET", "/metrics", "")?;
    ensure!(!metrics.contains("status=\"404\""), "the page has asked for routes that the agent lacks");
    Ok(())
}
