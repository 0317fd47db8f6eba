//! What a table of key-values shows.

use anyhow::{Result, ensure};

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DESKTOP, PHONE};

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
