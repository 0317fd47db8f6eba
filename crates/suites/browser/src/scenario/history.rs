//! The effects of an incident, its timeline, and the views of a service and a member.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DESKTOP, PHONE, SOON, WAIT};

pub(super) fn history(stage: &Stage) -> Result<()> {
    let mut agents = stage.cluster(&["proxy", "web-1", "web-2", "web-3", "db-1", "db-2"])?;
    for agent in &agents[4..] {
        agent.api.set("zone", "<b>")?;
        agent.api.set("service.postgres", "127.0.0.1:5432")?;
    }
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    tab.shows("#service-rows", "2 of 2")?;

    agents.truncate(4);
    tab.shows("#troubles li", "postgres has no serving instance (for ")?;
    tab.shows("#troubles", "2 members of zone <b> went away together")?;
    tab.shows("#timeline", "2 members of zone <b> went away together")?;
    stage.picture(&tab, "history")?;

    tab.click("#troubles a")?;
    tab.shows("#instance-rows", "held")?;
    tab.holds("the URL names the service", "location.search === '?service=postgres'")?;
    tab.click("#instance-rows a[href*=member]")?;
    tab.shows("#subject-name", "db-1")?;
    tab.ask("history.back()")?;
    tab.shows("#subject-name", "postgres")?;

    tab.look(PHONE)?;
    agents[0].api.call("POST", "/v1/nodes/db-2/forget", "")?;
    tab.go(&format!("{}?member=db-2", agents[0].page()))?;
    tab.shows("#subject-state", "does not list it")?;
    tab.shows("#timeline", "db-2 port refused")?;
    tab.holds("other members are left out", "!document.getElementById('main').innerText.includes('db-1')")?;
    tab.is_tidy(PHONE)?;
    stage.picture(&tab, "history-of-a-member")?;
    tab.has_nothing_wrong()
}

pub(super) fn deploy(stage: &Stage) -> Result<()> {
    const IDS: [&str; 3] = ["w1", "w2", "w3"];
    let agents = stage.cluster(&["proxy", "web-1"])?;
    let web = &agents[1].api;
    IDS.iter().try_for_each(|id| web.set(&format!("agent.instance.orders/{id}"), "127.0.0.1:80").map(drop))?;
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    tab.shows("#service-rows", "3 of 3")?;

    for id in IDS {
        let path = format!("/v1/drain?service=orders&id={id}");
        web.call("PUT", &path, "release 7")?;
        tab.shows("#service-rows", &format!("orders/{id} at web-1 drained: release 7"))?;
        tab.holds("a drain is no problem", "!document.getElementById('troubles').textContent.includes('orders')")?;
        web.call("DELETE", &path, "")?;
        tab.shows("#service-rows", "3 of 3")?;
    }
    tab.holds("a deploy is no trouble", "!document.getElementById('timeline').textContent.includes('orders')")?;

    tab.view("history")?;
    tab.shows("#history-zone", "times in ")?;
    tab.write("#history-filter [name=service]", "orders\u{e007}")?;
    tab.shows("#timeline summary", "orders: 3 instances on web-1 were drained and came back")?;
    tab.until("one line", "document.querySelectorAll('#timeline .incident').length === 1")?;
    tab.holds("the URL has the filter", "location.search === '?view=history&service=orders'")?;
    tab.click("#timeline summary .rows")?;
    tab.shows("#timeline details p:nth-child(2)", "orders/w2 at web-1 drained")?;
    stage.picture(&tab, "deploy")?;

    tab.write("#history-filter [name=member]", "WEB-1\u{e007}")?;
    tab.until("the URL has both filters", "location.search.includes('member=WEB-1')")?;
    tab.shows("#timeline summary", "orders: 3 instances on web-1")?;

    tab.click("#history-filter [name=trouble]")?;
    tab.shows("#history-empty", "Nothing in this node's history matches")?;
    tab.has_nothing_wrong()
}

pub(super) fn own_restart(stage: &Stage) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let first = Launch { state: Some(folder.path().to_owned()), ..Launch::named("watched") };
    let agent = stage.start(&first)?;
    let _web = stage.start(&Launch::joining("web", &agent)?)?;
    let db = stage.start(&Launch::joining("db", &agent)?)?;
    db.api.set("service.postgres", "127.0.0.1:5432")?;
    let tab = stage.open(&agent.page(), DESKTOP)?;
    tab.shows("#service-rows", "1 of 1")?;
    tab.shows("#count-live", "3")?;
    drop(db);
    tab.shows("#troubles", "db is dead")?;

    let again = first.in_place_of(&agent)?;
    let stopped_at = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    agent.leave(SOON)?;
    tab.shows("#alarm", "watched does not answer")?;
    let agent = stage.start(&again)?;
    tab.until("the alarm is over", "document.getElementById('alarm').hidden")?;
    tab.shows("#troubles", "db is dead")?;
    tab.shows("#service-rows", "postgres at db held")?;

    tab.view("history")?;
    tab.shows("#timeline", "joined")?;
    let line =
        "[...document.querySelectorAll('.incident')].find((it) => it.textContent.includes('saw nothing meanwhile'))";
    let text = tab.until("the restart", &format!("{line}?.querySelector('.what').textContent"))?;
    stage.picture(&tab, "own-restart")?;
    ensure!(text == "watched stopped: this node shut down cleanly, and saw nothing meanwhile", "the line is {text}");
    let at = &agent.api.get("/v1/history?member=watched")?["incidents"][0]["at_ms"];
    ensure!(at.as_u64() >= Some(stopped_at * 1_000), "the restart began at {at} ms, before {stopped_at} s");
    let time = format!("{line}.querySelector('time').textContent === new Date({at}).toLocaleTimeString('en-GB')");
    tab.holds("the line has the time of the restart", &time)?;
    tab.has_nothing_wrong()
}

pub(super) fn forgotten(stage: &Stage) -> Result<()> {
    let mut agents = stage.cluster(&["proxy", "web-1", "db-1"])?;
    agents[2].api.set("service.postgres", "127.0.0.1:5432")?;
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    tab.shows("#service-rows", "1 of 1")?;
    agents.pop();
    tab.shows("#troubles", "db-1 is dead")?;
    tab.shows("#timeline", "so far")?;

    WAIT.until("the other agent forgets it", || {
        Ok(agents[1].api.request("POST", "/v1/nodes/db-1/forget?everywhere=true", "")?.0 == 200)
    })?;
    tab.shows("#troubles-title", "Nothing is wrong")?;
    tab.until("nothing counts on", "!document.getElementById('timeline').textContent.includes('so far')")?;
    tab.shows("#timeline", "no longer expected back")?;
    stage.picture(&tab, "forgotten")?;
    tab.has_nothing_wrong()
}

pub(super) fn parts(stage: &Stage) -> Result<()> {
    let mut agents = stage.cluster(&["proxy", "web-1", "web-10", "db-1"])?;
    agents[3].api.set("service.postgres", "127.0.0.1:5432")?;
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    tab.shows("#service-rows", "1 of 1")?;
    agents.truncate(1);
    tab.shows("#count-dead", "3")?;

    let linked =
        "[...new Set([...document.querySelectorAll('#timeline [href*=member]')].map((it) => it.textContent))].sort()";
    for (query, expected) in [
        ("view=history&trouble=true&member=WEB", "web-1,web-10"),
        ("view=history&trouble=true&member=web-1", "web-1"),
        ("view=history&trouble=true&service=gres", "db-1"),
    ] {
        tab.go(&format!("{}?{query}", agents[0].page()))?;
        tab.until(query, &format!("{linked}.filter((name) => name !== 'proxy').join() === '{expected}'"))?;
    }
    tab.go(&format!("{}?member=web", agents[0].page()))?;
    tab.shows("#history-empty", "Nothing in this node's history matches")?;
    tab.has_nothing_wrong()
}
