//! A week's work with real agents. After each step, `tidings status`, the page and Prometheus must have the same problems,
//! and only the alerts for those may fire.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tidings_harness::webdriver::{Driver, Session};
use tidings_harness::{Agent, Attempt, Chromium};
use tidings_operations::read;

use crate::agent::{DEADLINE, WAIT, agent, shell, status};
use crate::manual::{Section, adapted};
use crate::passed;
use crate::prometheus::{self, query};

const FAILING: &str = "TidingsInstancesFailing";
/// The rules' waits and windows, with seconds for minutes. alerts-test.yaml covers the real ones.
const HASTE: [(&str, &str); 5] = [
    ("for: 1m", "for: 1s"),
    ("for: 2m", "for: 2s"),
    ("for: 5m", "for: 5s"),
    ("offset 1m", "offset 1s"),
    ("\"}[2m]), ", "\"}[2s]), "),
];
/// The alerts about a busy machine, of which the list has at most a note.
const OF_THE_MACHINE: &str = "TidingsAgentPaused|TidingsAgentBusy";
/// As the manual advises.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
const UPGRADE_TIME: Duration = Duration::from_secs(7);
/// A lease of 10 s, as it stands when its next renewal is due.
const SHORT_LEASE: &str = "tidings set agent.instance.orders/short 10.0.0.5:8002 --ttl 6s";
/// Returns the text of each problem that counts, or null until the page has had an answer.
const READ_PAGE: &str = "if (document.getElementById('main').ariaBusy !== 'false') return null;
    const counting = document.querySelectorAll('#troubles li:has(.mark.dead, .mark.warm) .said');
    return [...counting].map((said) => said.textContent)";

struct Site<'a> {
    program: &'a Path,
    folder: &'a Path,
    observer: Agent,
    prometheus: String,
    /// It shows the observer's page all week.
    browser: Session,
}

pub(crate) fn check(program: &Path, folder: &Path) -> Result<()> {
    let token = folder.join("token");
    fs::write(&token, prometheus::TOKEN)?;
    let observer = agent(program, "observer", &[])?;
    let [witness, spare, unlucky] =
        ["witness", "spare", "unlucky"].map(|name| agent(program, name, &["--seed", observer.address()?]));
    let (witness, spare, unlucky) = (witness?, spare?, unlucky?);
    let rules = adapted(&read("alerts.yaml")?, &HASTE)?.replace("check-failing\"}[2m]", "check-failing\"}[2s]");
    let targets = [observer.http()?, witness.http()?, spare.http()?, unlucky.http()?];
    let (_prometheus, url) = prometheus::start_with_rules(folder, &token, &targets, &rules)?;
    let driver = Driver::start(&Chromium::find()?)?;
    let browser = driver.session(&["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1".to_owned()])?;
    browser.go(&observer.page())?;
    let site = Site { program, folder, observer, prometheus: url, browser };

    let server = TcpListener::bind("127.0.0.1:0")?;
    let address = server.local_addr()?;
    let check = format!("--checks={{ 'service.orders' = {{ value = '{address}', tcp = '{address}' }} }}");
    let (checked, workers) = (site.host("checked", &[&check])?, site.host("workers", &[])?);
    let lease = |id: u32, ttl: &str| format!("tidings set agent.instance.orders/w{id} 10.0.0.5:800{id} --ttl {ttl}");
    // Workers that start one by one would replace each other.
    shell(program, &workers, &format!("{} wait", String::from_iter((1..=5).map(|id| lease(id, "1h") + " & "))))?;
    site.wait_until_serving(6)?;
    shell(program, &workers, "tidings delete agent.instance.orders/w5")?;
    site.wait_until_serving(5)?;
    site.agrees("a scale-in", &[], &[])?;

    (1..=3).try_for_each(|id| shell(program, &workers, &lease(id, "1s")).map(drop))?;
    site.wait_until_serving(2)?;
    site.agrees("three of four workers crash", &["instance-lapsed"], &[FAILING])?;
    site.follow_advice(&workers)?;
    site.agrees("their advice", &[], &[])?;

    shell(program, &checked, "tidings drain --force")?;
    drop(server);
    WAIT.until("a failing check", || Ok(checked.api.metric::<u32>("tidings_checks_failing")? == 1))?;
    thread::sleep(RENEWAL_INTERVAL);
    ensure!(query(&site.prometheus, &format!(r#"max_over_time(ALERTS{{alertname="{FAILING}"}}[8s])"#))?.is_empty());
    site.agrees("the repair of a drained host", &[], &[])?;

    let server = TcpListener::bind(address)?;
    shell(program, &checked, "tidings undrain && tidings undrain orders default --wait 30s")?;
    site.wait_until_serving(2)?;
    drop(server);
    site.agrees("a check fails", &["instance-failing"], &[FAILING])?;
    site.follow_advice(&checked)?;
    site.agrees("its advice", &[], &[])?;

    shell(program, &spare, "tidings drain --force")?;
    WAIT.until("a scrape of the drain", || Ok(!query(&site.prometheus, "tidings_drained == 1")?.is_empty()))?;
    drop(spare);
    WAIT.until("the end of the drained host", || {
        Ok(!query(&site.prometheus, "up == 0 and on () tidings_member_excused")?.is_empty())
    })?;
    thread::sleep(UPGRADE_TIME);
    site.agrees("a drained host is switched off", &[], &[])?;
    drop(unlucky);
    let alerts = ["TidingsAgentDown", "TidingsMemberDied", "TidingsProblemCritical"];
    site.agrees("another loses power", &["member-dead"], &alerts)?;
    site.follow_advice(&site.observer)?;
    site.agrees("its advice, at one agent", &[], &[])?;

    let workers = site.upgrade_under_lease(workers)?;
    site.agrees(
        "an upgrade, which the manual's lease outlasts and a short one does not",
        &["instance-lapsed"],
        &[FAILING],
    )?;
    site.follow_advice(&workers)?;
    site.agrees("its advice", &[], &[])?;
    drop(workers);
    let alerts = ["TidingsMemberDied", "TidingsProblemCritical", "TidingsServiceDown"];
    site.agrees("the last host is killed", &["member-dead", "service-down"], &alerts)?;
    site.follow_advice(&site.observer)?;
    site.agrees("its advice, which leaves a drained service", &[], &[])
}

impl Site<'_> {
    fn host(&self, name: &str, more: &[&str]) -> Result<Agent> {
        let data_dir = format!("--data-dir={}", self.folder.join(name).display());
        agent(self.program, name, &[&["--seed", self.observer.address()?, &data_dir], more].concat())
    }

    fn wait_until_serving(&self, count: u64) -> Result<()> {
        let serving = || Ok(self.observer.api.get("/v1/services")?["services"][0]["serving"] == count);
        WAIT.until(&format!("{count} serving instances"), serving)
    }

    /// Stops an agent just before a renewal is due. The manual's lease must outlast its absence, and a short one lapse.
    fn upgrade_under_lease(&self, host: Agent) -> Result<Agent> {
        let [renew] = Section::read("agent.md", "Several instances on a host")?.commands()?;
        shell(self.program, &host, &renew)?;
        thread::sleep(RENEWAL_INTERVAL);
        shell(self.program, &host, SHORT_LEASE)?;
        host.leave(DEADLINE)?;
        thread::sleep(UPGRADE_TIME);

        let host = self.host("workers", &[])?;
        host.api.get("/v1/keys/agent.instance.orders%2Fblue").context("the lease has lapsed")?;
        shell(self.program, &host, &renew)?;
        let history = || shell(self.program, &self.observer, "tidings history --exact");
        let has_lapsed = |id: &str| Ok(history()?.lines().any(|line| line.contains(id) && line.contains("lapsed")));
        WAIT.until("the lapse of the short lease", || has_lapsed("orders/short"))?;
        ensure!(!has_lapsed("orders/blue")?, "the history blames the program:\n{}", history()?);
        shell(self.program, &host, "tidings delete agent.instance.orders/blue")?;
        Ok(host)
    }

    /// Runs the commands of the first problem's advice at `agent`, as `tidings status` prints them.
    fn follow_advice(&self, agent: &Agent) -> Result<()> {
        let mut commands = String::new();
        WAIT.until("advice with a command", || {
            let text = shell(self.program, &self.observer, "tidings status || true")?;
            let lines = text.lines().skip(2).take_while(|line| line.starts_with(' ')).map(str::trim);
            commands = Vec::from_iter(lines.filter(|line| line.starts_with("tidings "))).join("\n");
            Ok(!commands.is_empty())
        })?;
        shell(self.program, agent, &commands).map(drop)
    }

    /// Waits until the problems that count have these `codes`, in the list, on the page and in Prometheus, and until just
    /// these `alerts` fire.
    fn agrees(&self, step: &str, codes: &[&str], alerts: &[&str]) -> Result<()> {
        let attempt = || {
            let problems = status(self.program, &self.observer)?;
            let mut listed = BTreeMap::<String, u64>::new();
            for problem in &problems {
                *listed.entry(problem["code"].as_str().unwrap_or_default().to_owned()).or_default() += 1;
            }
            let scraped = self.scraped()?;
            let firing = format!(r#"ALERTS{{alertname!~"{OF_THE_MACHINE}", alertstate="firing"}}"#);
            let firing = query(&self.prometheus, &firing)?;
            let firing = BTreeSet::from_iter(firing.iter().filter_map(|alert| alert["metric"]["alertname"].as_str()));
            if !listed.keys().eq(codes) || listed != scraped || !firing.iter().eq(alerts) {
                return Ok(Attempt::NotYet(format!(
                    "the list {listed:?}, the metric {scraped:?}, the alerts {firing:?}"
                )));
            }

            let shown = self.browser.execute(READ_PAGE)?;
            let texts = json!(Vec::from_iter(problems.iter().map(|problem| &problem["text"])));
            Ok(Attempt::done_if(shown == texts, || format!("the page has {shown}, and the list {texts}")))
        };
        WAIT.poll(attempt).with_context(|| format!("after {step}"))?;
        passed(&format!("{step}: all three have {codes:?}, and the alerts are {alerts:?}"))
    }

    fn scraped(&self) -> Result<BTreeMap<String, u64>> {
        let samples = query(&self.prometheus, r#"max by (code) (tidings_problems{severity!="note"}) > 0"#)?;
        let read = |sample: &Value| {
            Some((sample["metric"]["code"].as_str()?.to_owned(), sample["value"][1].as_str()?.parse().ok()?))
        };
        samples.iter().map(read).collect::<Option<_>>().with_context(|| format!("cannot read {samples:?}"))
    }
}
