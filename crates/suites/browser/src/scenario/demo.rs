//! `tidings demo --http`: one page for all nodes.

use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::stage::Stage;
use crate::tab::DESKTOP;

/// The demo kills a node some seconds after the cluster has formed.
const NEXT_SCENE: Duration = Duration::from_secs(60);

pub(super) fn demo(stage: &Stage) -> Result<()> {
    let demo = stage.demo()?;
    let tab = stage.open(demo.field("page")?, DESKTOP)?;
    let is_in_sight = "document.getElementById('picture').checkVisibility() \
                       && document.getElementById('picture').getBoundingClientRect().top < innerHeight / 2";
    tab.until("the demo opens on the picture", is_in_sight)?;
    tab.shows("#picture-note", "3 nodes")?;
    stage.picture(&tab, "demo")?;

    tab.view("members")?;
    let states = "[...document.querySelectorAll('#rows tr')].map((row) => row.dataset.state).join()";
    tab.until("three are live", &format!("{states} === 'live,live,live'"))?;
    tab.holds(
        "the picker lists all nodes",
        "[...document.getElementById('node').options].map((o) => o.value).join() === 'node1,node2,node3'",
    )?;

    let killed = demo.line_with("event=kill", NEXT_SCENE)?;
    let name =
        killed.split(' ').find_map(|field| field.strip_prefix("node=")).context("the kill event names no node")?;
    let dead = format!("document.querySelector('#rows tr[data-name={name}]').dataset.state === 'dead'");
    tab.until("the killed node is dead", &dead)?;
    tab.until("the picker marks the dead node", "/ \\(dead\\)/.test(document.getElementById('node').textContent)")?;
    stage.picture(&tab, "demo-a-killed-node")?;
    demo.line_with("event=revive", NEXT_SCENE)?;
    tab.until("the killed node is live again", &format!("{states} === 'live,live,live'"))?;

    // Switch the page to the node that the demo kills next.
    let victim = if name == "node3" { "node2" } else { "node3" };
    tab.ask(&format!(
        "const node = document.getElementById('node'); node.value = '{victim}'; node.dispatchEvent(new Event('change'))"
    ))?;
    let itself = "document.querySelector('#rows tr[data-self]')";
    tab.until("the page shows the chosen node's view", &format!("{itself}?.dataset.name === '{victim}'"))?;
    tab.until("the URL names the chosen node", &format!("location.hash === '#{victim}'"))?;
    demo.line_with("event=kill", NEXT_SCENE)?;
    let alarm = "document.getElementById('alarm')";
    tab.until(
        "the page says why",
        &format!("!{alarm}.hidden && {alarm}.textContent.includes('the demo has killed {victim}')"),
    )?;
    stage.picture(&tab, "demo-through-a-killed-node")?;
    demo.line_with("event=revive", NEXT_SCENE)?;
    tab.until("the revived node answers again", &format!("{alarm}.hidden"))?;

    for _ in 0..2 {
        tab.ask("history.back()")?;
        tab.until("the address names the first node", "location.hash === '#node1'")?;
        tab.until("the picker follows", "document.getElementById('node').value === 'node1'")?;
        tab.ask(&format!("location.hash = '{victim}'"))?;
        tab.until("the picker follows", &format!("document.getElementById('node').value === '{victim}'"))?;
    }
    tab.has_nothing_wrong()
}
