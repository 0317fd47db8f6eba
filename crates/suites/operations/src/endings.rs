//! Ends the last instances of services, and checks that Prometheus fires a shipped alert for each crash, and for no
//! clean stop. Each case has a service of its own, so all run side by side.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{panic, thread};

use anyhow::{Result, ensure};
use clap::Args;
use tidings_harness::{Attempt, Running, Wait};
use tidings_services::{Offer, Services};
use tidings_smol::Cluster;

use crate::agent::{DEADLINE, WAIT, agent, write_token};
use crate::passed;
use crate::prometheus::{self, query};

const DOWN: &str = "TidingsServiceDown";
const LOST: &str = "TidingsServiceLost";
/// Nothing calls the instances.
const ADDRESS: &str = "127.0.0.1:8080";
const LEASE: Duration = Duration::from_secs(10);

struct Case {
    service: &'static str,
    ending: Ending,
    alert: Option<&'static str>,
}

enum Ending {
    /// Blue has a lease. Green is registered later, and drained. Then blue stops renewing.
    Lease {
        is_blue_drained: bool,
        green_stays: bool,
    },
    Rust {
        end: fn(Offer),
        leaves: bool,
    },
    /// `server.py` reads the ending from the service's name.
    Python,
}

const fn case(service: &'static str, ending: Ending, alert: Option<&'static str>) -> Case {
    Case { service, ending, alert }
}

const CASES: &[Case] = &[
    case("lapse-beside-drained", Ending::Lease { is_blue_drained: false, green_stays: true }, Some(DOWN)),
    case("lapse-with-drained", Ending::Lease { is_blue_drained: false, green_stays: false }, Some(LOST)),
    case("leases-drained", Ending::Lease { is_blue_drained: true, green_stays: false }, None),
    case("rust-panic", Ending::Rust { end: panic_in_task, leaves: false }, Some(LOST)),
    case("rust-panic-and-leave", Ending::Rust { end: panic_in_task, leaves: true }, Some(LOST)),
    case("rust-fail-and-leave", Ending::Rust { end: |offer| offer.fail("no database"), leaves: true }, Some(LOST)),
    case("rust-withdraw", Ending::Rust { end: Offer::withdraw, leaves: false }, None),
    case("rust-drain-and-leave", Ending::Rust { end: drain, leaves: true }, None),
    case("asyncio-exception", Ending::Python, Some(LOST)),
    case("blocking-exception", Ending::Python, Some(LOST)),
    case("asyncio-exit", Ending::Python, None),
    case("blocking-exit", Ending::Python, None),
];

#[derive(Debug, Args)]
pub(crate) struct EndingsArgs {
    /// A Python interpreter that has the package tidings.
    #[arg(long, value_name = "FILE")]
    python: PathBuf,
}

struct Site<'a> {
    program: &'a Path,
    python: &'a Path,
    /// The only agent that Prometheus scrapes. It has no instance of its own.
    seed: &'a str,
    prometheus: &'a str,
}

/// Keeps a case's member running until all alerts are checked.
type Member = Box<dyn Send>;

pub(crate) fn check(args: &EndingsArgs, program: &Path, folder: &Path) -> Result<()> {
    let token = folder.join("token");
    write_token(&token, prometheus::TOKEN)?;
    let observer = agent(program, "observer", &[&format!("--http-token-file={}", token.display())])?;
    let (_prometheus, url) = prometheus::start(folder, &token, &[observer.http()?])?;
    let site = Site { program, python: &args.python, seed: observer.address()?, prometheus: &url };

    let _members: Vec<Member> = thread::scope(|scope| {
        let cases: Vec<_> = CASES.iter().map(|case| scope.spawn(|| site.play(case))).collect();
        cases.into_iter().map(|case| case.join().unwrap_or_else(|it| panic::resume_unwind(it))).collect::<Result<_>>()
    })?;

    // TidingsServiceDown takes a minute, so the other alerts must last that long, too.
    Wait { timeout: 2 * DEADLINE, ..WAIT }.poll(|| {
        let mut wrong = Vec::new();
        for case in CASES {
            wrong.extend(site.complaint(case)?);
        }
        Ok(Attempt::done_if(wrong.is_empty(), || wrong.join("; ")))
    })?;
    CASES.iter().try_for_each(|case| passed(&format!("{} fires {}", case.service, case.alert.unwrap_or("nothing"))))
}

impl Site<'_> {
    fn play(&self, case: &Case) -> Result<Member> {
        match case.ending {
            Ending::Lease { is_blue_drained, green_stays } => self.lease(case.service, is_blue_drained, green_stays),
            Ending::Rust { end, leaves } => self.rust(case.service, end, leaves),
            Ending::Python => self.python(case),
        }
    }

    fn lease(&self, service: &str, is_blue_drained: bool, green_stays: bool) -> Result<Member> {
        let host = agent(self.program, service, &["--seed", self.seed])?;
        let drain = |id: &str| host.api.set(&format!("agent.drain.{service}/{id}"), "deploy");
        let renew = |id: &str, lease: Duration| {
            let path = format!("/v1/keys/agent.instance.{service}%2F{id}?ttl_s={}", lease.as_secs());
            host.api.call("PUT", &path, ADDRESS)
        };

        // Green must not count as having started together with blue.
        let began = Instant::now();
        WAIT.until("a lease that serves", || {
            renew("blue", LEASE)?;
            Ok(began.elapsed() > 2 * LEASE && self.serves(service)?)
        })?;

        renew("green", if green_stays { 100 * LEASE } else { 2 * LEASE })?;
        drain("green")?;
        if is_blue_drained {
            drain("blue")?;
        }
        Ok(Box::new(host))
    }

    fn rust(&self, service: &str, end: fn(Offer), leaves: bool) -> Result<Member> {
        let node = smol::block_on(
            Cluster::builder(service).allow_plaintext(true).listen("127.0.0.1:0").seed(self.seed).start(),
        )?;
        let offer = Services::new(&node).offer(service, ADDRESS)?;
        WAIT.until(service, || self.serves(service))?;

        end(offer);
        if leaves {
            smol::block_on(node.leave());
        }
        Ok(Box::new(node))
    }

    fn python(&self, Case { service, alert, .. }: &Case) -> Result<Member> {
        let arguments = ["-c", include_str!("endings/server.py"), service, self.seed];
        let mut server = Running::spawn(Command::new(self.python).args(arguments).stderr(Stdio::piped()))?;
        WAIT.until(service, || {
            ensure!(server.ended()?.is_none(), "{service} has ended early: {:#?}", server.final_log());
            self.serves(service)
        })?;

        let status = server.terminate(DEADLINE)?;
        let expected = if alert.is_some() { 1 } else { 143 };
        ensure!(status.code() == Some(expected), "{service} has ended with {status}: {:#?}", server.final_log());
        Ok(Box::new(server))
    }

    fn serves(&self, service: &str) -> Result<bool> {
        let serving = format!(r#"tidings_service_instances{{service="{service}", state="serving"}} > 0"#);
        Ok(!query(self.prometheus, &serving)?.is_empty())
    }

    /// Says what is wrong with a case's alerts. After a clean stop, none may be pending, or have fired at any time.
    fn complaint(&self, Case { service, alert, .. }: &Case) -> Result<Option<String>> {
        let mut expression = format!(r#"ALERTS{{service="{service}", alertstate="firing"}}"#);
        if alert.is_none() {
            expression = format!(r#"ALERTS{{service="{service}"}} or max_over_time({expression}[1h])"#);
        }
        let samples = query(self.prometheus, &expression)?;
        let found: BTreeSet<_> = samples.iter().filter_map(|it| it["metric"]["alertname"].as_str()).collect();

        let is_right = alert.map_or(found.is_empty(), |alert| found.contains(alert));
        Ok((!is_right).then(|| format!("{service} has the alerts {found:?} instead of {}", alert.unwrap_or("none"))))
    }
}

fn panic_in_task(offer: Offer) {
    let task = smol::spawn(async move {
        let _offer = offer;
        // Unlike `panic!`, this prints nothing.
        panic::resume_unwind(Box::new("a bug"))
    });
    let _: thread::Result<()> = panic::catch_unwind(|| smol::block_on(task));
}

fn drain(offer: Offer) {
    smol::block_on(offer.drain("retired"));
}
