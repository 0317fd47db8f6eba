//! Names, keys and values come from other nodes, and may be anything.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::agent::Launch;
use crate::fake::{HOSTILE, Names};
use crate::stage::Stage;
use crate::tab::{DESKTOP, Tab};

/// Checks that no hostile string ran as script or became an element.
fn stayed_text(tab: &Tab) -> Result<()> {
    tab.holds("nothing ran", "watched.ran === 0")?;
    tab.holds("nothing became markup", "!document.querySelector('main img, main svg[onload], main script')")?;
    tab.has_nothing_wrong()
}

pub(super) fn hostile(stage: &Stage) -> Result<()> {
    let agent = stage.start(&Launch::named("target"))?;
    for (i, text) in HOSTILE.iter().enumerate() {
        agent.api.set(text, HOSTILE[(i + 1) % HOSTILE.len()])?;
    }
    let tab = stage.open(&format!("{}?view=node", agent.page()), DESKTOP)?;
    tab.until("all key-values", &format!("document.querySelectorAll('#key-rows tr').length === {}", HOSTILE.len()))?;
    tab.until("their events", &format!("document.querySelectorAll('#log li').length >= {}", HOSTILE.len()))?;
    let cells = tab.text("#key-rows")?;
    for text in &HOSTILE[..3] {
        ensure!(cells.contains(text), "{text:?} is not shown as it is: {cells}");
    }
    for seen in ["⟨U+202E⟩", "⟨U+2066⟩", "⟨U+0000⟩", "⟨U+0007⟩"] {
        ensure!(cells.contains(seen), "an invisible character is not shown as {seen}: {cells}");
    }

    agent.api.set(&format!("service.{}", HOSTILE[0]), HOSTILE[1])?;
    agent.api.set("agent.failing.service.\u{202e}x", HOSTILE[0])?;
    tab.view("services")?;
    tab.until("two services", "document.querySelectorAll('#service-rows tr').length === 2")?;
    let services = tab.text("#service-rows")?;
    for text in [&HOSTILE[0].to_ascii_lowercase(), &format!("failing: {}", HOSTILE[0]), "⟨U+202E⟩x"] {
        ensure!(services.contains(text), "{text:?} is not shown: {services}");
    }
    stayed_text(&tab)?;
    tab.click("#service-rows a")?;
    tab.shows("#instance-rows", HOSTILE[0])?;
    tab.shows("#timeline", HOSTILE[0])?;
    stayed_text(&tab)?;
    tab.view("overview")?;
    tab.shows("#troubles", HOSTILE[0])?;
    stayed_text(&tab)?;
    stage.picture(&tab, "hostile")?;

    // The page's policy also stops its own scripts from inserting markup or new scripts.
    let markup =
        tab.ask("try { document.body.innerHTML = '<p>'; return 'taken' } catch (error) { return error.name }")?;
    ensure!(markup == "TypeError", "markup was {markup}");
    let script = "const script = document.createElement('script'); script.type = 'module'; \
                  try { script.text = 'watched.ran += 1' } catch { return 'refused' } return 'taken'";
    ensure!(tab.ask(script)? == json!("refused"), "the page accepted a script");
    drop(tab);

    // No agent accepts such names, but another implementation might send them.
    let texts = HOSTILE.map(str::to_owned);
    let key_values = vec![(texts[0].clone(), texts[1].clone()), (texts[3].clone(), texts[4].clone())];
    let fake = stage.fake(Names { members: texts.into(), key_values })?;
    let tab = stage.open(&format!("{}?view=members", fake.page()), DESKTOP)?;
    tab.until("all members", &format!("document.querySelectorAll('#rows tr').length === {}", HOSTILE.len()))?;
    tab.until("an event of each kind", "document.querySelectorAll('#log li').length === 7")?;
    for row in 1..=HOSTILE.len() {
        tab.view("members")?;
        let link = format!("#rows tr:nth-child({row}) a");
        let name = tab.text(&link)?;
        tab.click(&link)?;
        tab.shows("#subject-name", &name)?;
        tab.until("the member's key-values are shown", "document.querySelectorAll('#key-rows tr').length === 2")?;
        stayed_text(&tab)?;
    }
    Ok(())
}
