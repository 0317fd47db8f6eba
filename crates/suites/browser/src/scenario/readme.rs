//! The picture in the README, and the cluster that it shows.

use std::net::TcpListener;

use anyhow::Result;
use tidings_harness::Agent;

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DESKTOP, Look, Tab};

pub(super) fn readme(stage: &Stage) -> Result<()> {
    let (_agents, tab) = shop_in_trouble(stage, 6)?;
    tab.look(Look { height: 810, ..DESKTOP })?;
    tab.until(
        "some age",
        "/failing \\(for (\\d\\d s|\\d+ min)/.test(document.getElementById('troubles').textContent)",
    )?;
    stage.picture(&tab, "page")?;
    tab.has_nothing_wrong()
}

/// Starts so many agents, and opens the overview. Then db-2 is killed, web-3 fails its check, and web-2 is drained.
pub(super) fn shop_in_trouble(stage: &Stage, members: usize) -> Result<(Vec<Agent>, Tab)> {
    let calm = |launch: Launch| Launch { cluster_id: "shop", gossip_interval: "1s", ..launch };
    let mut agents = vec![stage.start(&calm(Launch::named("proxy")))?];
    let worker = TcpListener::bind("127.0.0.1:0")?;
    let check = format!(
        r#"{{ "service.orders" = {{ value = "10.0.0.3:8080", tcp = "{}", interval = "1s" }} }}"#,
        worker.local_addr()?
    );

    let servers = (1..members - 2).map(|number| ("web", number, "orders", 8080));
    for (role, number, service, port) in servers.chain([1, 2].map(|number| ("db", number, "postgres", 5432))) {
        let checks = (number == 3).then(|| check.clone());
        let launch = Launch::joining(&format!("{role}-{number}"), &agents[0])?;
        let agent = stage.start(&calm(Launch { role: Some(role.to_owned()), checks, ..launch }))?;
        agent.api.set("zone", &format!("eu-{}", 1 + number % 2))?;
        if number != 3 {
            agent.api.set(&format!("service.{service}"), &format!("10.0.0.{number}:{port}"))?;
        }
        agents.push(agent);
    }
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    tab.shows("#count-serving", &format!("{0} of {0}", members - 1))?;

    drop((agents.pop(), worker));
    agents[2].api.call("PUT", "/v1/drain?force=true", "new kernel")?;
    tab.shows("#troubles", "db-2 is dead (for ")?;
    tab.shows("#troubles", "orders at web-3 is failing (for ")?;
    tab.shows("#service-rows", "orders at web-2 drained")?;
    tab.shows("#timeline", "db-2 port refused")?;
    tab.shows("#timeline", "orders at web-3 failing")?;
    Ok((agents, tab))
}
