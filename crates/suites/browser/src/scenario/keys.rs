//! What a table of key-values shows.

use anyhow::{Result, ensure};

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DESKTOP, ENTER, PHONE};

/// Returns a JavaScript expression for the keys of the rows that match a selector.
fn keys(selector: &str) -> String {
    format!("[...document.querySelectorAll('#key-rows {selector}')].map((row) => row.dataset.key).join(' ')")
}

pub(super) fn internal(stage: &Stage) -> Result<()> {
    const WRITTEN: &str = "agent.instance.mail/blue agent.instance.shop/blue port service.shop";

    let agent = stage.start(&Launch { has_shared_keys: true, ..Launch::named("one") })?;
    for number in 0..20 {
        agent.api.call("PUT", &format!("/v1/shared/k{number}"), "v")?;
    }
    // The agent derives `service.mail`, but leaves `service.shop` as it is written.
    WRITTEN.split(' ').try_for_each(|key| agent.api.set(key, "127.0.0.1:8080"))?;
    let tab = stage.open(&format!("{}?view=node", agent.page()), DESKTOP)?;
    tab.until("only the user's keys", &format!("{} === '{WRITTEN}'", keys("tr")))?;
    ensure!(tab.text("#keys-count")? == "4", "internal keys are counted");
    stage.picture(&tab, "internal-folded")?;

    tab.click("#keys .toggle input")?;
    tab.shows("#key-rows", "cluster.shared/")?;
    tab.click("#keys-more")?;
    tab.shows("#key-rows", "agent.service.mail")?;
    tab.shows("#key-rows [data-key='service.mail']", "127.0.0.1:8080")?;
    tab.holds("only the user's keys can be deleted", &format!("{} === '{WRITTEN}'", keys("tr:has(button)")))?;
    tab.look(PHONE)?;
    tab.is_tidy(PHONE)?;
    stage.picture(&tab, "internal")?;
    tab.has_nothing_wrong()
}

pub(super) fn text(stage: &Stage) -> Result<()> {
    const CODER: &str = "🧑\u{200d}💻";

    let start = "x".repeat(399);
    let cases = [
        ("persian", "می\u{200c}خواهم".to_owned(), None),
        ("emoji", format!("{CODER} 👩🏽\u{200d}🚀 🏳\u{fe0f}\u{200d}🌈"), None),
        ("hindi", "क्\u{200d}ष".to_owned(), None),
        ("alike", "web\u{200d}-1\u{200c}".to_owned(), Some("web⟨U+200D⟩-1⟨U+200C⟩".to_owned())),
        ("half", format!("{start}😀😀"), Some(format!("{start}… show all"))),
        ("joined", format!("{}{CODER}", &start[2..]), Some(format!("{}… show all", &start[2..]))),
    ];
    let agent = stage.start(&Launch::named("one"))?;
    cases.iter().try_for_each(|(key, value, _)| agent.api.set(key, value))?;
    agent.api.set(&"z".repeat(3_000), &format!("{}😀😀", &start[..118]))?;
    let tab = stage.open(&format!("{}?view=node", agent.page()), DESKTOP)?;
    tab.shows("#key-rows", "zzz")?;
    stage.picture(&tab, "text")?;

    for (key, value, shown) in &cases {
        let cell = tab.text(&format!("#key-rows [data-key={key}] td:nth-child(2)"))?;
        ensure!(cell == *shown.as_ref().unwrap_or(value), "{key} is shown as {cell:?}");
    }
    tab.shows("#log", CODER)?;
    tab.holds("no character is cut in half", "document.body.innerText.isWellFormed()")?;

    let long = "#key-rows tr:last-child td";
    tab.holds("a long key takes a few lines", &format!("document.querySelector('{long}').offsetHeight < 120"))?;
    tab.click(&format!("{long} button"))?;
    ensure!(tab.text(long)?.len() == 3_000, "the whole key is not shown");
    tab.has_nothing_wrong()
}

pub(super) fn deletable(stage: &Stage) -> Result<()> {
    let agent = stage.start(&Launch::named("one"))?;
    let tab = stage.open(&format!("{}?view=node", agent.page()), DESKTOP)?;
    tab.shows("#setter", "Set")?;
    tab.write("#set-key", &format!("agent.failing.x{ENTER}"))?;
    tab.shows("#keys .toggle", "internal")?;
    tab.click("#keys .toggle input")?;
    let button = "#key-rows [data-key='agent.failing.x'] button";
    tab.shows(button, "delete")?;
    tab.confirm(button)?;
    tab.shows("#set-answer", "agent.failing.x is deleted")?;

    tab.write("#set-key", &format!("agent.http{ENTER}"))?;
    tab.shows("#set-answer", "it is reserved for the node itself")?;
    let held = agent.api.get("/v1/keys")?;
    ensure!(held["agent.failing.x"].is_null() && held["agent.http"].is_null(), "the agent has {held}");
    tab.has_nothing_wrong()
}

pub(super) fn dots(stage: &Stage) -> Result<()> {
    let agents = stage.cluster(&["one", "..", "."])?;
    agents[0].api.set("own", "v")?;
    let tab = stage.open("about:blank", DESKTOP)?;
    for name in ["..", "."] {
        tab.go(&format!("{}?member={name}", agents[0].page()))?;
        tab.shows("#subject-state", "It is live")?;
        tab.until("the keys are read", "document.getElementById('keys-empty').textContent !== 'Loading…'")?;
        tab.holds("the agent's own keys are not shown", &format!("{} === ''", keys("tr")))?;
        tab.shows("#keys-empty", "use the command `tidings keys`")?;
    }
    stage.picture(&tab, "dots")?;
    tab.has_nothing_wrong()
}

pub(super) fn marks(stage: &Stage) -> Result<()> {
    let stack = |mark: &str| format!("a{}", mark.repeat(60));
    let languages = [("burmese", "မြှော်"), ("tibetan", "བསྒྲུབས"), ("vietnamese", "Vie\u{323}\u{302}t"), ("hebrew", "שָּׁ֑")];
    let agents = stage.cluster(&["one", &stack("\u{301}")])?;
    languages.iter().try_for_each(|(key, value)| agents[0].api.set(key, value))?;
    agents[0].api.set("joined", &stack("\u{316}\u{200d}"))?;
    agents[0].api.set("stacked", &stack("\u{301}\u{316}"))?;

    let tab = stage.open(&format!("{}?view=node", agents[0].page()), DESKTOP)?;
    tab.shows("#key-rows", "stacked")?;
    stage.picture(&tab, "marks")?;
    for (key, value) in languages {
        ensure!(tab.text(&format!("#key-rows [data-key={key}] td:nth-child(2)"))? == value, "{key} is changed");
    }
    for (view, complete) in [("node", "#key-rows"), ("members", "#rows"), ("history", "#timeline")] {
        tab.view(view)?;
        tab.shows(complete, "more marks⟩")?;
        tab.holds("no letter has a tall stack", r"!/(\p{Mn}\p{Cf}*){5}/u.test(document.body.innerText)")?;
    }
    tab.has_nothing_wrong()
}
