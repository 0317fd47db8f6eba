//! The services of real agents, at the top of the page.

use std::net::TcpListener;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use super::cluster::DEATH;
use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DESKTOP, Look, PHONE, Tab};
use crate::watch::POOR_CONTRAST;

/// Waits until a service's row reads `wanted`, with `|` between its cells.
fn reads(tab: &Tab, service: &str, wanted: &str) -> Result<()> {
    let cells = format!("document.querySelector('#service-rows tr[data-name={service}]')?.cells ?? []");
    let text = format!("[...{cells}].map((cell) => cell.textContent.trim()).join('|')");
    tab.until_within(DEATH, wanted, &format!("{text} === {wanted:?}")).map(drop)
}

pub(super) fn services(stage: &Stage) -> Result<()> {
    let mut agents = stage.cluster(&["proxy", "web-1", "web-2", "db-1"])?;
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    tab.until("all members", "document.querySelectorAll('#rows tr').length === 4")?;
    tab.holds("there is no table without services", "document.getElementById('services').hidden")?;

    agents[1].api.set("service.orders", "10.0.0.1:8080")?;
    agents[2].api.set("service.orders", "10.0.0.2:8080")?;
    agents[3].api.set("service.postgres", "10.0.0.4:5432")?;
    reads(&tab, "orders", "orders|2 of 2|0|0|0|0|")?;
    reads(&tab, "postgres", "postgres|1 of 1|0|0|0|0|")?;
    let top = |id: &str| format!("document.getElementById('{id}').getBoundingClientRect().top");
    tab.holds("services come first", &format!("{} < {}", top("services"), top("members")))?;
    tab.holds("events come before the picture", &format!("{} + 100 < {}", top("events-title"), top("picture")))?;

    agents[2].api.set("mode", "maintenance")?;
    reads(&tab, "orders", "orders|1 of 2|0|1|0|0|web-2 drained")?;
    let state = "document.querySelector('#rows tr[data-name=web-2] [data-of=state]').textContent";
    tab.until("the table marks the drained host", &format!("{state} === 'live, drained'"))?;
    tab.until("so does the picture", "document.getElementById('picture').ariaLabel.endsWith(', 1 drained')")?;

    tab.click("#service-rows button")?;
    tab.until("the name selects its member", "document.getElementById('keys-of').textContent === 'web-2'")?;

    drop(agents.pop().context("four agents")?);
    reads(&tab, "postgres", "postgres|0 of 1|0|0|0|1|db-1 held")?;
    tab.holds("trouble comes first", "document.querySelector('#service-rows tr').dataset.name === 'postgres'")?;
    tab.holds("an unchanged row keeps the focus", "document.activeElement.textContent === 'web-2'")?;

    // The listener accepts connections, and never answers.
    let hung = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}/", hung.local_addr()?);
    let checks = Some(format!(r#"{{ "service.orders" = {{ value = "10.0.0.3:8080", http = "{url}" }} }}"#));
    let failing = stage.start(&Launch { checks, ..Launch::joining("web-3", &agents[0])? })?;
    tab.until("a failing instance", "/web-3 failing: /.test(document.getElementById('services').textContent)")?;
    let why = failing.api.member("web-3")?["keys"]["agent.failing.service.orders"]["value"].take();
    let why = why.as_str().context("no reason")?;
    reads(&tab, "orders", &format!("orders|1 of 3|1|1|0|0|web-3 failing: {why} web-2 drained"))?;

    agents[1].api.set("agent.instance.mail/blue", "10.0.0.1:25")?;
    agents[1].api.set("agent.instance.mail/green", "10.0.0.1:26")?;
    agents[1].api.set("agent.drain.mail/blue", "<b>deploy</b>")?;
    reads(&tab, "mail", "mail|1 of 2|0|1|0|0|web-1/blue drained: <b>deploy</b>")?;

    for (name, look) in [("services", DESKTOP), ("services-phone", Look { is_dark: true, ..PHONE })] {
        tab.look(look)?;
        tab.until("the window has the requested width", &format!("innerWidth === {}", look.width))?;
        tab.until("the page does not overflow sideways", "document.documentElement.scrollWidth <= innerWidth")?;
        let found = tab.ask(POOR_CONTRAST)?;
        ensure!(found["poor"] == json!([]), "hard to read: {}", found["poor"]);
        tab.ask("scrollTo(0, 0)")?;
        stage.picture(&tab, name)?;
    }
    tab.has_nothing_wrong()
}
