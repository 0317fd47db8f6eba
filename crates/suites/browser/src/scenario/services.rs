//! The services of real agents.

use std::net::TcpListener;

use anyhow::{Context as _, Result};

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DEATH, DESKTOP, Look, PHONE, Tab};

/// Waits until a service's row reads `wanted`, with `|` between its cells.
fn reads(tab: &Tab, service: &str, wanted: &str) -> Result<()> {
    let cells = format!("document.querySelector('#service-rows tr[data-name={service}]')?.cells ?? []");
    let text = format!("[...{cells}].map((cell) => cell.textContent.trim()).join('|')");
    tab.until_within(DEATH, wanted, &format!("{text} === {wanted:?}")).map(drop)
}

pub(super) fn services(stage: &Stage) -> Result<()> {
    let mut agents = stage.cluster(&["proxy", "web-1", "web-2", "db-1"])?;
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    tab.shows("#count-live", "4")?;
    tab.holds("there is no table without services", "document.getElementById('services').hidden")?;

    agents[1].api.set("service.orders", "10.0.0.1:8080")?;
    agents[2].api.set("service.orders", "10.0.0.2:8080")?;
    agents[3].api.set("service.postgres", "10.0.0.4:5432")?;
    reads(&tab, "orders", "orders|2 of 2|")?;
    reads(&tab, "postgres", "postgres|1 of 1|")?;

    agents[2].api.set("mode", "maintenance")?;
    reads(&tab, "orders", "orders|1 of 2|orders at web-2 drained")?;
    tab.view("members")?;
    let state = "document.querySelector('#rows tr[data-name=web-2] [data-of=state]')?.textContent";
    tab.until("the table marks the drained host", &format!("{state} === 'live, drained'"))?;
    tab.view("node")?;
    tab.until("so does the picture", "document.getElementById('picture').ariaLabel.endsWith(', 1 drained')")?;

    tab.view("services")?;
    tab.click("#service-rows a[href*=member]")?;
    tab.shows("#subject-state", "It is drained")?;
    tab.shows("#instance-rows", "10.0.0.2:8080")?;
    tab.view("overview")?;
    tab.ask("document.querySelector('#service-rows a[href*=member]').focus()")?;

    drop(agents.pop().context("four agents")?);
    tab.shows("#service-rows", "0 of 1postgres at db-1 held: its member is dead")?;
    tab.holds("trouble comes first", "document.querySelector('#service-rows tr').dataset.name === 'postgres'")?;
    tab.holds("an unchanged row keeps the focus", "document.activeElement.textContent === 'web-2'")?;

    let worker = TcpListener::bind("127.0.0.1:0")?;
    let address = worker.local_addr()?;
    let checks =
        Some(format!(r#"{{ "service.orders" = {{ value = "10.0.0.3:8080", tcp = "{address}", interval = "1s" }} }}"#));
    let _failing = stage.start(&Launch { checks, ..Launch::joining("web-3", &agents[0])? })?;
    tab.shows("#service-rows", "2 of 3")?;
    drop(worker);
    reads(&tab, "orders", "orders|1 of 3|orders at web-3 failing: connection refusedorders at web-2 drained")?;
    tab.shows("#troubles", "orders at web-3 is failing (for ")?;
    tab.holds(
        "one check is one entry",
        "document.getElementById('troubles').textContent.split('orders').length === 2",
    )?;

    agents[1].api.set("agent.instance.mail/blue", "10.0.0.1:25")?;
    agents[1].api.set("agent.instance.mail/green", "10.0.0.1:26")?;
    agents[1].api.set("agent.drain.mail/blue", "<b>deploy</b>")?;
    reads(&tab, "mail", "mail|1 of 2|mail/blue at web-1 drained: <b>deploy</b>")?;

    for (name, look) in [("services", DESKTOP), ("services-phone", Look { is_dark: true, ..PHONE })] {
        tab.look(look)?;
        tab.is_tidy(look)?;
        tab.ask("scrollTo(0, 0)")?;
        stage.picture(&tab, name)?;
    }
    tab.has_nothing_wrong()
}
