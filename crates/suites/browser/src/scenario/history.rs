//! The effects of an incident, its timeline, and the views of a service and a member.

use anyhow::{Result, ensure};
use serde_json::json;

use super::cluster::DEATH;
use crate::stage::Stage;
use crate::tab::{DESKTOP, PHONE, Tab};
use crate::watch::POOR_CONTRAST;

fn shows(tab: &Tab, selector: &str, text: &str) -> Result<()> {
    let element = format!("document.querySelector({selector:?})");
    let is_shown = format!("{element}?.checkVisibility() && {element}.textContent.includes({text:?})");
    tab.until_within(DEATH, text, &is_shown).map(drop)
}

pub(super) fn history(stage: &Stage) -> Result<()> {
    let mut agents = stage.cluster(&["proxy", "web-1", "web-2", "web-3", "db-1", "db-2"])?;
    for agent in &agents[4..] {
        agent.api.set("zone", "<b>")?;
        agent.api.set("service.postgres", "127.0.0.1:5432")?;
    }
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    shows(&tab, "#service-rows", "2 of 2")?;

    agents.truncate(4);
    shows(&tab, "#troubles li", "The service postgres has no instance")?;
    shows(&tab, "#troubles", "2 members of zone <b> went away together")?;
    shows(&tab, "#timeline", "db-1 port refused")?;
    stage.picture(&tab, "history")?;

    tab.click("#troubles a")?;
    shows(&tab, "#instance-rows", "held")?;
    tab.holds("the URL names the service", "location.search === '?service=postgres'")?;
    tab.click("#instance-rows a")?;
    shows(&tab, "#keys-of", "db-1")?;
    tab.ask("history.back()")?;
    shows(&tab, "#subject-name", "postgres")?;

    tab.look(PHONE)?;
    agents[0].api.call("POST", "/v1/nodes/db-2/forget", "")?;
    tab.go(&format!("{}?member=db-2", agents[0].page()))?;
    shows(&tab, "#subject-state", "does not list it")?;
    shows(&tab, "#timeline", "db-2 port refused")?;
    tab.holds("other members are left out", "!document.getElementById('main').innerText.includes('db-1')")?;
    tab.holds("the page does not overflow sideways", "document.documentElement.scrollWidth <= innerWidth")?;
    let found = tab.ask(POOR_CONTRAST)?;
    ensure!(found["poor"] == json!([]), "hard to read: {}", found["poor"]);
    stage.picture(&tab, "history-of-a-member")?;
    tab.has_nothing_wrong()
}
