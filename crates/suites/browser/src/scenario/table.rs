//! Scenarios that use the member table by pointer and by keyboard.

use anyhow::{Result, ensure};

use crate::stage::{Stage, many_names};
use crate::tab::{DESKTOP, ENTER, ESCAPE, Tab};

const TAB: char = '\u{e004}';
const END: char = '\u{e010}';
const HOME: char = '\u{e011}';
const LEFT: char = '\u{e012}';
const RIGHT: char = '\u{e014}';
const DOWN: char = '\u{e015}';
const SPACE: char = ' ';

const ROWS: &str = "document.querySelectorAll('#rows tr').length";
const FIRST: &str = "document.querySelector('#rows tr').dataset.name";

fn rows_are(tab: &Tab, count: usize) -> Result<()> {
    tab.until(&format!("{count} rows"), &format!("{ROWS} === {count}")).map(drop)
}

pub(super) fn search(stage: &Stage) -> Result<()> {
    let fake = stage.fake(many_names(1_000))?;
    let tab = stage.open(&format!("{}#members", fake.page()), DESKTOP)?;
    rows_are(&tab, 100)?;
    tab.holds("the latest death is first", &format!("{FIRST} === 'cache-002'"))?;
    tab.double_click("th[data-sort=name] button")?;
    tab.until("by name", &format!("{FIRST} === 'cache-001'"))?;

    tab.write("#search", "web-07")?;
    rows_are(&tab, 10)?;
    tab.holds(
        "the count of matches is shown",
        "document.getElementById('members-count').textContent === '10 of 1,000'",
    )?;
    tab.press([' ', 'd', 'e', 'a', 'd'])?;
    let dead = "[...document.querySelectorAll('#rows tr')].every((row) => row.dataset.state === 'dead')";
    tab.until("both words count", &format!("{ROWS} < 10 && {dead}"))?;
    tab.press(" nobody".chars())?;
    tab.until("the page reports no match", "!document.getElementById('members-empty').hidden")?;
    tab.press([ESCAPE])?;
    rows_are(&tab, 100)?;
    tab.double_click("#members-more")?;
    rows_are(&tab, 300)?;
    tab.holds("the second click opens no member", "location.search === '?view=members'")?;
    for rows in [700, 1_000] {
        tab.click("#members-more")?;
        rows_are(&tab, rows)?;
    }
    tab.holds("the first new row has the focus", "document.activeElement.sectionRowIndex === 700")?;

    let phis =
        "[...document.querySelectorAll('#rows tr')].map((row) => row.querySelector('[data-of=phi]').textContent)";
    tab.click("th[data-sort=phi] button")?;
    let falling = format!("{phis}.slice(0, 400).every((phi, i, all) => i === 0 || +all[i - 1] >= +phi)");
    tab.until("the highest phi first", &format!("{falling} && +{phis}[0] > 9"))?;
    tab.holds(
        "the column header shows the order",
        "document.querySelector('th[data-sort=phi]').ariaSort === 'descending'",
    )?;
    tab.click("th[data-sort=phi] button")?;
    tab.until("the lowest phi first", &format!("+{phis}[0] < 1 && {phis}[999] === 'self'"))?;
    tab.click("th[data-sort=state] button")?;
    tab.until("the dead first", "document.querySelector('#rows tr').dataset.state === 'dead'")?;
    tab.has_nothing_wrong()
}

/// Fails unless the focus can be seen: it has an outline.
fn focus_shows(tab: &Tab) -> Result<()> {
    let style = "getComputedStyle(document.activeElement)";
    tab.holds(
        "the focus shows",
        &format!("document.activeElement !== document.body && {style}.outlineStyle === 'solid' && parseFloat({style}.outlineWidth) >= 2"),
    )
}

/// Tabs through the view, where each stop must show the focus. Returns the id of each, or of what contains it.
fn tab_through(tab: &Tab) -> Result<Vec<String>> {
    tab.ask("document.querySelector('.skip').focus()")?;
    let mut stops = Vec::new();
    for _ in 0..60 {
        tab.press([TAB])?;
        if tab.ask("return document.activeElement === document.body")? == true {
            break;
        }
        focus_shows(tab)?;
        stops.extend(tab.ask("return document.activeElement.closest('[id]')?.id")?.as_str().map(str::to_owned));
    }
    Ok(stops)
}

pub(super) fn keyboard(stage: &Stage) -> Result<()> {
    let fake = stage.fake(many_names(12))?;
    let tab = stage.open(&fake.page(), DESKTOP)?;
    tab.shows("#count-dead", "1")?;

    tab.press([TAB])?;
    tab.holds("the skip link comes first", "document.activeElement.className === 'skip'")?;
    focus_shows(&tab)?;
    tab.press([ENTER])?;
    tab.until("the skip link leads to the content", "document.activeElement.id === 'main'")?;

    tab.press(['/'])?;
    tab.until("the search has the focus", "document.activeElement.id === 'search'")?;
    focus_shows(&tab)?;
    tab.press("queue".chars())?;
    rows_are(&tab, 2)?;
    tab.press([DOWN, DOWN])?;
    focus_shows(&tab)?;
    tab.press([ENTER])?;
    tab.shows("#subject-name", "queue-002")?;

    tab.press(['/', ESCAPE])?;
    rows_are(&tab, 12)?;
    tab.press([DOWN, END])?;
    tab.holds("at the last row", "document.activeElement.textContent === 'db-003'")?;
    tab.press([HOME])?;
    tab.holds("at the first row", "document.activeElement.textContent === 'cache-002'")?;

    let stops = tab_through(&tab)?;
    ensure!(stops.iter().any(|stop| stop == "search"), "the search cannot be reached: {stops:?}");
    ensure!(stops.iter().filter(|stop| *stop == "rows").count() == 1, "each row is a stop: {stops:?}");

    // The fake agent has neither services nor a history, so this node is the third view.
    tab.ask("document.querySelector('.skip').focus()")?;
    tab.press([TAB, TAB, TAB, ENTER])?;
    tab.shows("#key-rows", "zone")?;
    let stops = tab_through(&tab)?;
    for part in ["nav", "keys-search", "set-key", "picture", "show-members", "log"] {
        ensure!(stops.iter().any(|stop| stop == part), "{part} cannot be reached: {stops:?}");
    }

    tab.ask("document.getElementById('picture').focus()")?;
    tab.press([HOME, RIGHT, RIGHT, LEFT])?;
    // Retry, since cluster events are announced in the same live region.
    let is_said = "document.getElementById('said').textContent.startsWith('cache-002, dead, phi ')";
    for _ in 0..20 {
        if tab.ask(&format!("return {is_said}"))? == true {
            break;
        }
        tab.press([LEFT, RIGHT])?;
    }
    tab.until("the selected member is announced", is_said)?;

    tab.ask("document.getElementById('show-keys').focus()")?;
    tab.until("a key's event", "!!document.querySelector('#log li[data-kind=key-changed]')")?;
    tab.press([SPACE])?;
    tab.until("no key's event", "!document.querySelector('#log li[data-kind=key-changed]')")?;

    tab.ask("document.getElementById('picture').focus()")?;
    tab.press([ENTER])?;
    tab.shows("#subject-name", "cache-002")?;
    tab.has_nothing_wrong()
}
