//! The page's headline, held against `tidings status`.

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use tidings_harness::{Agent, Attempt, Wait, free_port};

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DEATH, DESKTOP, PHONE, SOON, Tab, WAIT};

/// Reads the headline as the command would print it, without the ages.
const HEADLINE: &str = "return [...document.querySelectorAll('#troubles li')].flatMap((item) => {
    const text = (part) => item.querySelector(part).textContent;
    const severity = item.querySelector('.mark.dead') ? 'critical' : item.querySelector('.mark.warm') ? 'warning' : 'note';
    return [`${severity.padEnd(10)}${text('.said')}${text('.cause')}`, `-> ${text('.advice')}`];
})";

pub(super) fn status(stage: &Stage) -> Result<()> {
    let mut agents = stage.cluster(&["proxy", "web-1", "web-2", "mail-1", "cache-1"])?;
    for (agent, service) in agents[1..].iter().zip(["orders", "orders", "mail"]) {
        agent.api.set(&format!("service.{service}"), "127.0.0.1:8080")?;
    }
    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    tab.shows("#count-serving", "3 of 3")?;
    tab.shows("#count-live", "5")?;

    drop(agents.pop());
    agents[1].api.call("PUT", "/v1/keys/agent.instance.orders%2Fw2?ttl_s=2", "127.0.0.1:8081")?;
    for (agent, service) in agents[2..].iter().zip(["orders", "mail"]) {
        agent.api.set(&format!("agent.failing.service.{service}"), "HTTP 500")?;
        agent.api.call("DELETE", &format!("/v1/keys/service.{service}"), "")?;
    }
    tab.shows("#timeline", "mail had no serving instance")?;

    // The outage outlasts a restart of that agent, although the instance then seems to be only starting.
    agents.remove(3).leave(SOON)?;
    tab.shows("#count-left", "1")?;
    let closed = format!("127.0.0.1:{}", free_port()?);
    let checks = Some(format!(r#"{{ "service.mail" = {{ value = "{closed}", tcp = "{closed}" }} }}"#));
    let restarted = stage.start(&Launch { checks, ..Launch::joining("mail-1", &agents[0])? })?;
    tab.shows("#service-rows [data-name=mail]", "connection refused")?;
    tab.holds("the outage leads", "/^mail .*no serving/.test(document.querySelector('#troubles li').textContent)")?;

    let expected = [
        "critical  mail has no serving instance",
        "critical  cache-1 is dead",
        "warning   orders at web-2 is failing: HTTP 500",
        "warning   orders/w2 at web-1 has lapsed",
    ];
    agree(stage, &agents[0], &tab, &expected)?;
    for (name, look) in [("status-phone", PHONE), ("status", DESKTOP)] {
        tab.look(look)?;
        tab.is_tidy(look)?;
        stage.picture(&tab, name)?;
    }

    agents[0].api.call("POST", "/v1/nodes/cache-1/forget", "")?;
    agents[1].api.set("agent.instance.orders/w2", "127.0.0.1:8081")?;
    agents[1].api.set("service.mail", "127.0.0.1:25")?;
    restarted.api.set("mode", "maintenance")?;
    agents[2].api.call("DELETE", "/v1/keys/agent.failing.service.orders", "")?;
    agree(stage, &agents[0], &tab, &[])?;
    tab.has_nothing_wrong()
}

pub(super) fn colours(stage: &Stage) -> Result<()> {
    let agents = stage.cluster(&["web-1", "web-2"])?;
    agents[0].api.set("service.orders", "127.0.0.1:8080")?;
    agents[1].api.set("agent.failing.service.orders", "HTTP 500")?;
    agents[1].api.set("agent.failing.service.mail", "HTTP 500")?;

    let tab = stage.open(&agents[0].page(), DESKTOP)?;
    tab.shows("#troubles li:has(.mark.dead)", "mail")?;
    tab.shows("#troubles li:has(.mark.warm)", "orders at web-2")?;
    for (text, mood) in [("orders at web-2 failing", "worry"), ("mail had no serving instance", "alarm")] {
        let entry =
            format!("[...document.querySelectorAll('.incident')].find((it) => it.textContent.includes({text:?}))");
        tab.until("the history is red only where the headline is", &format!("{entry}?.dataset.mood === {mood:?}"))?;
    }

    // A drained host may be switched off, unlike any other.
    let [drained, killed] = ["drained", "killed"].map(|name| stage.start(&Launch::joining(name, &agents[0])?));
    let (drained, killed) = (drained?, killed?);
    drained.api.set("mode", "maintenance")?;
    drained.api.set("service.orders", "127.0.0.1:8081")?;
    tab.shows("#count-drained", "1")?;
    tab.shows("#count-live", "4")?;
    drop(drained);
    tab.shows("#count-live", "3")?;
    let dead = "document.getElementById('count-dead')";
    tab.holds("nobody counts as dead", &format!("{dead}.textContent === '0' && {dead}.dataset.mood === ''"))?;

    drop(killed);
    tab.shows("#troubles-list", &format!("tidings forget --api=http://{} --everywhere killed", agents[0].http()?))?;
    tab.holds("one counts as dead", &format!("{dead}.textContent === '1' && {dead}.dataset.mood === 'alarm'"))?;
    let style = "getComputedStyle(document.querySelector('#troubles .advice code'))";
    let is_plain =
        format!("{style}.fontFamily.includes('monospace') && {style}.color === getComputedStyle(document.body).color");
    tab.holds("a command stands out", &is_plain)?;
    tab.has_nothing_wrong()
}

/// Waits until the page and the command have the same lines, and their problems begin as `expected`.
fn agree(stage: &Stage, agent: &Agent, tab: &Tab, expected: &[&str]) -> Result<()> {
    Wait { timeout: DEATH, ..WAIT }.poll(|| {
        let output = stage.command(agent, "status").output().context("cannot run the command")?;
        let text = String::from_utf8_lossy(&output.stdout);
        let mut lines = Vec::<String>::new();
        for line in text.lines().skip(1).filter(|line| !line.starts_with("earlier:")) {
            match lines.last_mut() {
                Some(advice) if line.starts_with(' ') && advice.starts_with("-> ") => {
                    *advice += &format!("\n{}", line.trim())
                }
                _ => lines.push(without_age(line)),
            }
        }
        let has_only_notes = lines.iter().step_by(2).all(|line| line.starts_with("note"));
        ensure!(output.status.code() == Some(if has_only_notes { 0 } else { 6 }), "{output:?}");

        // A busy machine adds a note of its own, on which both must agree too.
        let problems: Vec<_> = lines.iter().step_by(2).filter(|line| !line.contains("CPU-starved")).collect();
        let is_expected = problems.len() == expected.len()
            && problems.iter().zip(expected).all(|(line, start)| line.starts_with(start));
        let headline = tab.ask(HEADLINE)?;
        Ok(Attempt::done_if(is_expected && headline == json!(lines), || {
            format!("the page has {headline:#}, and the command:\n{text}")
        }))
    })
}

fn without_age(line: &str) -> String {
    let Some((before, rest)) = line.split_once(" (for ") else { return line.trim().to_owned() };
    format!("{before}{}", rest.split_once(')').unwrap_or_default().1)
}
