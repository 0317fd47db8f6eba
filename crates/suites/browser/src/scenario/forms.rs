//! The forms that set keys, and the buttons in their tables.

use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_harness::Agent;

use crate::agent::Launch;
use crate::stage::Stage;
use crate::tab::{DESKTOP, ENTER, PHONE, Tab};

fn open(stage: &Stage, has_shared_keys: bool) -> Result<(Agent, Tab)> {
    let agent = stage.start(&Launch { has_shared_keys, ..Launch::named("one") })?;
    let tab = stage.open(&format!("{}?view=node", agent.page()), DESKTOP)?;
    tab.shows("#setter", "Set")?;
    Ok((agent, tab))
}

/// Returns a JavaScript expression for the URLs of the page's finished requests that contain `part`.
fn requests(part: &str) -> String {
    format!("performance.getEntriesByType('resource').map((it) => it.name).filter((url) => url.includes({part:?}))")
}

/// Makes the page keep all its requests for [`requests`].
fn record_requests(tab: &Tab) -> Result<()> {
    tab.ask("performance.setResourceTimingBufferSize(100000)").map(drop)
}

pub(super) fn expiry(stage: &Stage) -> Result<()> {
    let (agent, tab) = open(stage, false)?;
    record_requests(&tab)?;
    let set = |key: &str, expiry: &str| {
        tab.write("#set-key", key)?;
        tab.write("#set-ttl", expiry)?;
        tab.press([ENTER])
    };
    set("brief", "500")?;
    tab.shows("#set-answer", "brief is set")?;
    set("lasting", "")?;
    tab.shows("#set-answer", "lasting is set")?;
    tab.holds("the next key has no expiry", &format!("{}[0].endsWith('/lasting')", requests("/v1/keys/lasting")))?;

    for (expiry, seconds) in
        [("30s", "30.000"), ("5 min", "300.000"), ("1h 30m", "5400.000"), ("1.5 Days", "129600.000")]
    {
        set(seconds, expiry)?;
        tab.shows("#set-answer", &format!("{seconds} is set"))?;
        tab.holds(expiry, &format!("{}.length === 1", requests(&format!("/{seconds}?ttl_s={seconds}"))))?;
    }
    for expiry in ["soon", "0", "-5", "1,5", "3,600s", "5M", "366d", "1h 30", "5 months"] {
        tab.ask("document.getElementById('setter').reset()")?;
        set("refused", expiry)?;
        tab.shows("#set-answer", &format!("the expiry is “{expiry}”. Write a time"))?;
    }
    stage.picture(&tab, "expiry")?;
    ensure!(agent.api.get("/v1/keys")?["refused"].is_null(), "a key with a refused expiry was set");
    tab.has_nothing_wrong()
}

pub(super) fn expiring(stage: &Stage) -> Result<()> {
    let (agent, tab) = open(stage, false)?;
    agent.api.call("PUT", "/v1/keys/brief?ttl_s=3000", "v")?;
    agent.api.set("lasting", "v")?;
    tab.shows("#key-rows [data-key=brief]", "expires in 49 min")?;
    tab.shows("#key-rows [data-key=lasting]", "set")?;
    ensure!(!tab.text("#key-rows [data-key=lasting]")?.contains("expires"), "a permanent key is said to expire");
    stage.picture(&tab, "expiring")?;

    // The same value keeps its version.
    agent.api.set("brief", "v")?;
    agent.api.call("PUT", "/v1/keys/lasting?ttl_s=100000", "v")?;
    tab.look(PHONE)?;
    tab.shows("#key-rows [data-key=lasting] .expiry", "expires in 1 d 3 h")?;
    ensure!(!tab.text("#key-rows [data-key=brief]")?.contains("expires"), "a former expiry is still shown");
    tab.is_tidy(PHONE)?;
    stage.picture(&tab, "expiring-phone")?;
    tab.has_nothing_wrong()
}

pub(super) fn slow(stage: &Stage) -> Result<()> {
    let (agent, tab) = open(stage, false)?;
    record_requests(&tab)?;
    tab.delay_requests(Duration::from_secs(4))?;
    tab.write("#set-key", "first")?;
    tab.write("#set-ttl", "1h")?;
    tab.press([ENTER])?;
    tab.write("#set-key", "second")?;
    tab.press([ENTER])?;
    let second = tab.until("the second write", &format!("{}[0]", requests("second")))?;
    ensure!(second.as_str().is_some_and(|url| url.ends_with("/v1/keys/second")), "the second key went to {second}");
    tab.delay_requests(Duration::ZERO)?;

    // What is refused need not be typed again.
    drop(agent);
    tab.write("#set-key", "third")?;
    tab.write("#set-ttl", "5m")?;
    tab.press([ENTER])?;
    tab.shows("#set-answer", "it is unknown whether third is set")?;
    tab.holds(
        "the form is filled again",
        "[...new FormData(document.getElementById('setter')).values()].join() === 'third,,5m'",
    )?;
    tab.has_nothing_wrong()
}

pub(super) fn twice(stage: &Stage) -> Result<()> {
    let (agent, tab) = open(stage, true)?;
    record_requests(&tab)?;
    for (prefix, path) in [("shared-", "/v1/shared"), ("", "/v1/keys")] {
        agent.api.call("PUT", &format!("{path}/kept"), "v")?;
        let button = format!("#{prefix}key-rows [data-key=kept] button");
        tab.shows(&button, "delete")?;
        // The question ends after some seconds, which a busy machine may take for one step.
        let find = format!("const button = document.querySelector({button:?})");
        let note = "new MutationObserver(() => labels.push(button.textContent)).observe(button, { childList: true })";
        tab.ask(&format!("{find}; window.labels = []; {note}"))?;
        tab.double_click(&button)?;
        tab.until("the question has come and gone", "labels.join() === 'sure?,delete'")?;
        // A key causes clicks without a count.
        let label = tab.ask(&format!("{find}; button.click(); button.click(); return button.textContent"))?;
        ensure!(label == "sure?", "two presses of a key have answered the question");

        // The second press comes after the answer, and then before it.
        let answer = format!("#{prefix}set-answer");
        tab.write(&format!("#{prefix}set-key"), "near")?;
        tab.press([ENTER])?;
        tab.shows(&answer, "near is set")?;
        tab.click(&format!("#{prefix}setter button"))?;
        tab.shows(&format!("#{prefix}key-rows"), "near")?;
        ensure!(tab.text(&answer)? == "near is set", "the second press has changed the answer");

        tab.delay_requests(Duration::from_secs(1))?;
        tab.write(&format!("#{prefix}set-key"), "far")?;
        tab.press([ENTER, ENTER])?;
        tab.shows(&format!("#{prefix}key-rows"), "far")?;
        tab.delay_requests(Duration::ZERO)?;
        tab.holds("each key took one write", &format!("{}.length === 2", requests(&format!("{path}/"))))?;
        ensure!(agent.api.get(path)?["kept"].is_object(), "a double press has deleted the key");
    }
    tab.has_nothing_wrong()
}

pub(super) fn focus(stage: &Stage) -> Result<()> {
    let (agent, tab) = open(stage, false)?;
    agent.api.set("a", &"long ".repeat(200))?;
    (10..40).try_for_each(|number| agent.api.set(&format!("k{number}"), "v"))?;
    tab.shows("#key-rows", "k28")?;
    tab.shows("#keys-more", "(11 hidden)")?;
    let is_at = |key: &str| {
        tab.until(
            &format!("the focus is at {key}"),
            &format!("document.activeElement.closest('tr')?.dataset.key === '{key}'"),
        )
    };

    tab.click("#key-rows [data-key=a] td:nth-child(2) button")?;
    is_at("a")?;
    tab.click("#keys-more")?;
    is_at("k29")?;
    tab.confirm("#key-rows [data-key=k15] button")?;
    is_at("k16")?;
    tab.has_nothing_wrong()
}
