//! The page's connection to its agent.

use anyhow::Result;

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DEATH, DESKTOP, Look};

pub(super) fn tabs(stage: &Stage) -> Result<()> {
    let agent = stage.start(&Launch { has_shared_keys: true, ..Launch::named("one") })?;
    let url = format!("{}?view=node", agent.page());
    // Each has its own window, since a tab in the background polls seldom. They share the browser's six connections.
    let tab = stage.open("about:blank", DESKTOP)?;
    let mut windows = Vec::new();
    for _ in 0..8 {
        windows.push(tab.add_window(&url)?);
        tab.until("the page is connected", "document.getElementById('link').dataset.link === 'up'")?;
    }

    for window in &windows {
        agent.api.set("own", window)?;
        agent.api.call("PUT", "/v1/shared/common", window)?;
        tab.turn_to(window)?;
        tab.shows("#key-rows", window)?;
        tab.shows("#shared-key-rows", window)?;
        tab.shows("#log", &format!("one set own to {window}"))?;
        tab.shows("#link-text", "live")?;
        tab.has_nothing_wrong()?;
    }
    Ok(())
}

pub(super) fn stale(stage: &Stage) -> Result<()> {
    let other = stage.start(&Launch::named("other"))?;
    let first = Launch { has_shared_keys: true, ..Launch::joining("watched", &other)? };
    let agent = stage.start(&first)?;
    for key in ["a", "b", "service.orders"] {
        other.api.set(key, "127.0.0.1:80")?;
    }
    let tab = stage.open(&format!("{}?member=other", agent.page()), Look { height: 400, ..DESKTOP })?;
    tab.shows("#keys-count", "3")?;
    tab.shows("#instance-rows", "serving")?;

    let again = first.in_place_of(&agent)?;
    drop(agent);
    tab.shows("#alarm", "watched does not answer")?;
    tab.holds("the last keys stay", "document.querySelectorAll('#key-rows tr').length === 3")?;

    tab.view("node")?;
    tab.holds("the other member's count is gone", "document.getElementById('keys-count').textContent === ''")?;
    tab.shows("#keys-empty", "Cannot read the key-values: the agent does not answer")?;
    tab.shows("#shared-keys-empty", "Cannot read the shared keys")?;
    tab.ask("scrollTo(0, 350)")?;
    let is_in_sight = "scrollY > 300 && document.getElementById('alarm').getBoundingClientRect().top === 0";
    tab.holds("the banner does not scroll away", is_in_sight)?;
    stage.picture(&tab, "stale-scrolled")?;

    tab.look(DESKTOP)?;
    tab.view("services")?;
    tab.click("#service-rows a")?;
    tab.shows("#instances-note", "Cannot read the instances")?;
    tab.view("overview")?;
    tab.shows("#troubles-title", "The present state is unknown")?;
    tab.is_tidy(DESKTOP)?;
    stage.picture(&tab, "stale")?;
    tab.view("history")?;
    tab.shows("#history-empty", "Cannot read the history")?;

    let _agent = stage.start(&again)?;
    tab.shows("#timeline", "history begins here")?;
    tab.until("no mark is left", "!/Cannot read|does not answer/.test(document.body.innerText)")?;
    tab.has_nothing_wrong()
}

pub(super) fn hidden(stage: &Stage) -> Result<()> {
    let mut agents = stage.cluster(&["watched", "other"])?;
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    tab.shows("#count-live", "2")?;
    tab.hide()?;

    agents.pop();
    tab.until_within(DEATH, "the death", "document.hidden && document.title.startsWith('(1 dead) ')")?;
    agents.pop();
    tab.until("the agent's end", "document.hidden && document.title.startsWith('(no answer) ')")?;

    tab.reveal()?;
    tab.shows("#count-dead", "1")?;
    tab.shows("#troubles-title", "The present state is unknown")?;
    tab.has_nothing_wrong()
}

pub(super) fn routes(stage: &Stage) -> Result<()> {
    let mut agent = stage.start(&Launch::named("one"))?;
    let tab = stage.open(&format!("{}?view=node", agent.page()), DESKTOP)?;
    tab.shows("#setter", "Set")?;
    for has_shared_keys in [true, false] {
        let again = Launch { has_shared_keys, ..Launch::named("one").in_place_of(&agent)? };
        drop(agent);
        agent = stage.start(&again)?;
        let is_right = format!("document.getElementById('shared').checkVisibility() === {has_shared_keys}");
        tab.until("the shared keys follow the flag", &is_right)?;
        tab.until("nothing fails", "!/Cannot read|does not answer/.test(document.body.innerText)")?;
    }
    tab.has_nothing_wrong()
}
