//! A cluster of real agents, seen in the page of one.

use anyhow::{Context as _, Result, ensure};

use crate::agent::Launch;
use crate::fake::Names;
use crate::stage::Stage;
use crate::tab::{DEATH, DESKTOP, ENTER, Look, PHONE, Tab, WAIT};

/// Returns a JavaScript expression for the state that the table shows for a member.
fn state_of(name: &str) -> String {
    format!("document.querySelector('#rows tr[data-name=\"{name}\"]')?.dataset.state")
}

/// Opens the table of members, and waits for these.
fn all_live(tab: &Tab, names: &[&str]) -> Result<()> {
    tab.view("members")?;
    for name in names {
        tab.until(&format!("{name} is live"), &format!("{} === 'live'", state_of(name)))?;
    }
    Ok(())
}

/// Waits until the page is connected.
fn listening(tab: &Tab) -> Result<()> {
    tab.until("the page is connected", "document.getElementById('link').dataset.link === 'up'").map(drop)
}

/// Returns a JavaScript expression for whether the event log has an entry with `text`.
fn in_log(text: &str) -> String {
    format!("[...document.querySelectorAll('#log li')].some((entry) => entry.textContent.includes({text:?}))")
}

pub(super) fn members(stage: &Stage) -> Result<()> {
    let agents = stage.cluster(&["one", "two", "three"])?;
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    all_live(&tab, &["one", "two", "three"])?;
    tab.view("overview")?;
    tab.shows("#count-live", "3")?;
    tab.until(
        "nothing is wrong, unless the machine is busy",
        "document.getElementById('troubles-title').textContent === 'Nothing is wrong' \
         || /CPU-starved/.test(document.getElementById('troubles-list').textContent)",
    )?;
    stage.picture(&tab, "overview")?;
    tab.view("node")?;
    tab.until(
        "the picture is described",
        "document.getElementById('picture').ariaLabel === '3 members in a picture: 3 live, 0 dead, 0 left'",
    )?;
    // The canvas's middle row crosses only the two lines from the observed node, at the top, to the others.
    tab.until(
        "exchanges are drawn",
        "(() => { const canvas = document.getElementById('picture'); const { width, height } = canvas; \
         const row = canvas.getContext('2d').getImageData(0, Math.round(height / 2), width, 1).data; \
         let runs = 0; for (let x = 1; x < width; x += 1) runs += row[x * 4 + 3] > 0 && row[x * 4 - 1] === 0; \
         return runs === 2; })()",
    )?;
    tab.holds("phi is hidden in this dialect", "!/phi/i.test(document.body.innerText)")?;
    tab.until("traffic is drawn", "/L/.test(document.querySelector('#traffic path.sent')?.getAttribute('d'))")?;
    // Set the browser's clock back. Earlier points must not be drawn in the future.
    let drawn = "[...document.querySelector('#traffic path.sent').getAttribute('d').matchAll(/[ML](\\S+)/g)]";
    let before = tab.ask(&format!("Date.now = () => 0; return {drawn}.length"))?;
    let is_inside = "(([, x]) => +x <= document.getElementById('traffic').viewBox.baseVal.width)";
    tab.until("traffic goes on", &format!("{drawn}.length > {before} && {drawn}.every{is_inside}"))?;
    let generation = agents[0].api.member("one")?["generation_id"].to_string();
    ensure!(tab.text("#facts")?.contains(&generation), "generation {generation} is not shown digit by digit");
    stage.picture(&tab, "three-agents")?;
    tab.has_nothing_wrong()
}

pub(super) fn keys(stage: &Stage) -> Result<()> {
    let agents = stage.cluster(&["one", "two"])?;
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    all_live(&tab, &["one", "two"])?;
    listening(&tab)?;

    tab.ask("document.querySelector('#rows tr[data-name=one] a').focus()")?;
    agents.iter().try_for_each(|agent| agent.api.set("colour", "green").map(drop))?;
    tab.until("the key's column", "!!document.querySelector('#rows td[data-of=\"key:colour\"]')")?;
    tab.holds("a new column leaves the focus in its row", "document.activeElement.matches('#rows a')")?;
    tab.until("the event", &in_log("two set colour to green"))?;
    tab.click("#rows tr[data-name=two] a")?;
    let shown = "document.querySelector('#key-rows tr[data-key=colour]')?.cells[1].textContent";
    tab.until("the value", &format!("{shown} === 'green'"))?;
    agents[1].api.set("colour", "blue")?;
    tab.until("the next value", &format!("{shown} === 'blue'"))?;
    tab.holds("only own keys can be set", "document.getElementById('setter').hidden")?;

    tab.view("node")?;
    tab.until("the form", "!document.getElementById('setter').hidden")?;
    tab.write("#set-key", "a/b c")?;
    tab.write("#set-value", "grün ☘")?;
    tab.click("#setter button")?;
    WAIT.until("agent two has the key", || Ok(agents[1].api.member("one")?["keys"]["a/b c"]["value"] == "grün ☘"))?;
    let row = "document.querySelector('#key-rows tr[data-key=\"a/b c\"]')";
    tab.until("the key's row appears", &format!("{row}?.cells[1].textContent === 'grün ☘'"))?;

    tab.write("#set-key", "tidings.mine")?;
    tab.click("#setter button")?;
    tab.until(
        "the page explains the refusal",
        "/Not done: .*reserved/.test(document.getElementById('set-answer').textContent)",
    )?;

    tab.confirm("#key-rows tr[data-key=\"a/b c\"] button")?;
    tab.until("the key's row is gone", &format!("!{row}"))?;
    tab.until("the event", &in_log("one deleted a/b c"))?;
    WAIT.until("agent two no longer has the key", || Ok(agents[1].api.member("one")?["keys"]["a/b c"].is_null()))?;
    tab.has_nothing_wrong()
}

pub(super) fn values(stage: &Stage) -> Result<()> {
    let agents = stage.cluster(&["one", "two", "three"])?;
    for (agent, (role, zone)) in agents.iter().zip([("web", "eu-1"), ("db", "eu-2"), ("web", "us-1")]) {
        agent.api.set("role", role)?;
        agent.api.set("zone", zone)?;
    }
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    all_live(&tab, &["one", "two", "three"])?;
    let foot = "document.querySelector('.about').textContent";
    tab.until(
        "the footer shows dialect and encryption",
        &format!("/dialect tidings/.test({foot}) && /UDP and TCP, not encrypted/.test({foot})"),
    )?;

    let heads = "[...document.querySelectorAll('#heads .key')].map((head) => head.textContent).join()";
    agents[1].api.set("rare", "x")?;
    agents[1..].iter().try_for_each(|agent| agent.api.set("constructor", "x").map(drop))?;
    tab.until("the keys of most members get columns", &format!("{heads} === 'constructor,role,zone'"))?;
    tab.write("#columns", "role, zone")?;
    tab.press([ENTER])?;
    tab.until("named keys replace them", &format!("{heads} === 'role,zone'"))?;
    let cell =
        |key: &str| format!("document.querySelector('#rows tr[data-name=two] [data-of=\"key:{key}\"]')?.textContent");
    tab.until("the member's values are shown", &format!("{} === 'db' && {} === 'eu-2'", cell("role"), cell("zone")))?;
    tab.click("th[data-sort='key:role'] button")?;
    tab.until("sorted by a key", "document.querySelector('#rows tr').dataset.name === 'two'")?;
    stage.picture(&tab, "columns")?;
    let narrow = Look { width: 900, ..DESKTOP };
    tab.look(narrow)?;
    tab.is_tidy(narrow)?;
    tab.holds("named keys stay in a narrow window", "document.querySelector('#rows .key').checkVisibility()")?;
    stage.picture(&tab, "columns-narrow")?;

    tab.write("#search", "role=web us-")?;
    let names = "[...document.querySelectorAll('#rows tr')].map((row) => row.dataset.name).join()";
    tab.until("the search matches values", &format!("{names} === 'three'"))?;
    tab.go(&format!("{}guide", agents[0].page()))?;
    tab.until("the guide", "document.querySelector('h2#what-you-see-what-it-means-what-to-do')")?;
    stage.picture(&tab, "guide")?;
    tab.has_nothing_wrong()
}

pub(super) fn death(stage: &Stage) -> Result<()> {
    let mut agents = stage.cluster(&["one", "two", "three"])?;
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    all_live(&tab, &["one", "two", "three"])?;
    listening(&tab)?;
    // After 60 heartbeats, the mean interval is short enough to detect a death within seconds.
    WAIT.until("a member that is known well", || Ok(agents[0].api.member("three")?["heartbeat"].as_u64() >= Some(60)))?;

    drop(agents.pop().context("three agents")?);
    tab.until_within(DEATH, "three is dead", &format!("{} === 'dead'", state_of("three")))?;
    tab.until("the dead member is first in the table", "document.querySelector('#rows tr').dataset.name === 'three'")?;
    tab.holds("two is live", &format!("{} === 'live'", state_of("two")))?;
    tab.until("the title counts the death", "document.title.startsWith('(1 dead) ')")?;
    tab.until("the event", &in_log("three is dead"))?;
    tab.until(
        "the death is announced to screen readers",
        "document.getElementById('said').textContent.includes('three is dead')",
    )?;
    tab.view("node")?;
    tab.until(
        "the picture's label counts the death",
        "document.getElementById('picture').ariaLabel.includes('2 live, 1 dead')",
    )?;

    tab.view("overview")?;
    tab.shows("#count-dead", "1")?;
    tab.shows("#troubles li", "three is dead (for ")?;
    stage.picture(&tab, "a-death")?;
    tab.click("#troubles a")?;
    tab.shows("#subject-state", "connection refused")?;
    tab.look(PHONE)?;
    tab.is_tidy(PHONE)?;
    stage.picture(&tab, "a-death-phone")?;
    tab.has_nothing_wrong()
}

pub(super) fn split(stage: &Stage) -> Result<()> {
    let agents = stage.cluster(&["one", "two", "three"])?;
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    all_live(&tab, &["one", "two", "three"])?;
    tab.view("overview")?;
    tab.holds("the views panel is hidden", "document.getElementById('views').hidden")?;

    // Point agent two's API address at a fake agent that knows neither of the others.
    let members = ["two", "four"].map(str::to_owned).into();
    let other = stage.fake(Names { members, key_values: vec![("k".into(), "v".into())] })?;
    agents[1].api.set("agent.http", &other.port().to_string())?;
    let text = "document.getElementById('views').innerText.replace(/\\s+/g, ' ')";
    tab.until("both sides", &format!("/seen by one two one, three live unknown four unknown live/.test({text})"))?;
    stage.picture(&tab, "split")?;
    tab.look(PHONE)?;
    tab.is_tidy(PHONE)?;
    stage.picture(&tab, "split-phone")?;

    agents[1].api.set("agent.http", "none")?;
    tab.until("the views panel is hidden again", "document.getElementById('views').hidden")?;
    tab.has_nothing_wrong()
}

pub(super) fn restart(stage: &Stage) -> Result<()> {
    let other = stage.start(&Launch::named("other"))?;
    let first = Launch { role: Some("old".to_owned()), ..Launch::joining("watched", &other)? };
    let agent = stage.start(&first)?;
    let again = Launch { role: Some("new".to_owned()), ..first.in_place_of(&agent)? };
    let tab = stage.open(&agent.page(), DESKTOP)?;
    all_live(&tab, &["watched", "other"])?;
    listening(&tab)?;
    let role = "document.querySelector('#key-rows tr[data-key=role]')?.cells[1].textContent";
    tab.view("node")?;
    tab.until("the agent's role is shown", &format!("{role} === 'old'"))?;

    drop(agent);
    let alarm = "document.getElementById('alarm')";
    tab.until("the alarm", &format!("!{alarm}.hidden && {alarm}.textContent.includes('watched does not answer')"))?;
    tab.until("the link indicator shows down", "document.getElementById('link').dataset.link === 'down'")?;
    tab.holds("the last known state stays", &format!("{role} === 'old'"))?;
    stage.picture(&tab, "unreachable")?;

    tab.ask("performance.clearResourceTimings()")?;
    let agent = stage.start(&again)?;
    tab.until("the alarm is over", &format!("{alarm}.hidden"))?;
    listening(&tab)?;
    tab.until("the log reports the missed events", &in_log("Some events were missed; the state was read again"))?;
    all_live(&tab, &["watched", "other"])?;
    tab.view("node")?;
    // The new value has the same version as the old one.
    tab.until("the new role", &format!("{role} === 'new'"))?;
    other.api.set("after", "restart")?;
    tab.until("events go on", &in_log("other set after to restart"))?;
    // The new run numbers its exchanges afresh, so the page must request them from the start.
    tab.until(
        "exchanges from the first",
        "performance.getEntriesByType('resource').some((entry) => entry.name.endsWith('/v1/exchanges') && entry.responseStatus === 200)",
    )?;
    drop(agent);
    // The refused connections must not have caused script errors.
    tab.has_nothing_wrong()
}
