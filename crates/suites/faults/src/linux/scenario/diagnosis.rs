//! Scenarios in which one `tidings members` on a healthy host must name the host and the cause of an incident.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;
use tidings_harness::{Attempt, Wait, interrupt};

use crate::linux::agent;
use crate::linux::cluster::{Cluster, SOON, Setup};
use crate::linux::cpu::Share;
use crate::linux::encryption::Encryption;
use crate::linux::fault::Rule;
use crate::linux::scenario::slow;

/// The host that the operator asks. It is not the seed, which learns more than the others.
pub(super) const OBSERVER: &str = "host-2";

/// How long a diagnosis may take. It must wait for random exchanges, which take a while in a quiet cluster.
const WAIT: Wait = Wait { timeout: Duration::from_secs(600), interval: Duration::from_secs(1) };

/// Returns a setup with the settings of docs/operations/agent.toml: a key, and the default timing. Its agents
/// have priority, or they would rightly report that the machine starves them.
pub(super) fn shipped() -> Setup {
    Setup { encryption: Encryption::Key, has_priority: true, ..slow::usual_interval() }
}

pub(super) fn one_way(cluster: &mut Cluster<'_>) -> Result<()> {
    all_have_reported(cluster)?;
    let cut = Rule::OneWayIp { from: "host-4", to: "host-3" };
    cluster.break_network("packets from host-4 to host-3 are dropped", &[cut])?;
    warns_of(cluster, &["packets from host-4 to host-3 are lost"])?;

    cluster.heal()?;
    warns_of(cluster, &[])
}

pub(super) fn blocked_udp(cluster: &mut Cluster<'_>) -> Result<()> {
    all_have_reported(cluster)?;
    let firewall = Rule::OnlyTcp { between: &["host-5"], and: &["host-1", "host-2", "host-3", "host-4"] };
    cluster.break_network("all UDP of host-5 is dropped", &[firewall])?;
    warns_of(cluster, &["UDP is lossy or blocked between host-5 and each of"])?;
    cluster.heal().map(drop)
}

pub(super) fn wrong_key(cluster: &mut Cluster<'_>) -> Result<()> {
    all_have_reported(cluster)?;
    cluster.leave("host-4")?;
    cluster.start_agent_with_another_key("host-4")?;
    warns_of(cluster, &["10.77.0.4, the address of host-4, has a different encryption key"])?;

    cluster.kill("host-4")?;
    cluster.start_agent("host-4")?;
    cluster.everyone_is_live()
}

pub(super) fn clone(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.leave("host-3")?;
    let _clone = cluster.start_clone("host-1", "host-3", OBSERVER)?;
    cluster.says("where both run", OBSERVER, 2 * SOON, |_| {
        Ok(cluster.members(OBSERVER)?.contains("10.77.0.1 and 10.77.0.3"))
    })
}

pub(super) fn settings(cluster: &mut Cluster<'_>) -> Result<()> {
    all_have_reported(cluster)?;
    cluster.leave("host-4")?;
    cluster.start_agent_with("host-4", &["--detection-suspicion-time", "20s"])?;
    warns_of(cluster, &["time to detect a death 4s to 20s (20s at host-4)"])
}

pub(super) fn starved(cluster: &mut Cluster<'_>) -> Result<()> {
    const BUSY: &str = "CPU-starved";

    all_have_reported(cluster)?;
    shows(cluster, |output| !output.contains(BUSY))?;

    let _share = Share::of(cluster.process_id("host-5")?, 1)?;
    cluster.tell("host-5 has 1 % of a core");

    slow::while_read(cluster.host("host-5")?, || {
        shows(cluster, |output| output.lines().any(|line| line.starts_with("host-5") && line.contains(BUSY)))
    })
}

pub(super) fn flap(cluster: &mut Cluster<'_>) -> Result<()> {
    all_have_reported(cluster)?;

    // The first flap is too short for host-3 to declare anybody dead.
    for (seconds, ending) in [(5, " ago"), (25, "the last of 2 times")] {
        cluster.unplug("host-3")?;
        interrupt::sleep(Duration::from_secs(seconds))?;
        cluster.plug_in("host-3")?;
        cluster.everyone_is_live()?;
        shows(cluster, |output| warnings(output).any(|line| line.ends_with(ending)))?;
    }

    // Only the report is left of it.
    cluster.leave(OBSERVER)?;
    cluster.host(OBSERVER)?.wipe()?;
    cluster.start_agent(OBSERVER)?;
    cluster.everyone_is_live()?;
    warns_of(cluster, &["host-3 was cut off from the cluster for about"])
}

pub(super) fn pause(cluster: &mut Cluster<'_>) -> Result<()> {
    all_have_reported(cluster)?;
    cluster.signal("host-5", Signal::STOP)?;
    interrupt::sleep(Duration::from_secs(12))?;
    cluster.signal("host-5", Signal::CONT)?;

    cluster.everyone_is_live()?;
    warns_of(cluster, &["host-5 was paused for about"])?;
    keeps_warning_of(cluster, &["host-5 was paused for about"], Duration::from_secs(15))
}

/// Waits until the observer knows the version of every agent, which comes with its first report.
pub(super) fn all_have_reported(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let has_all = || {
        let views = [agent::view(cluster.host(OBSERVER)?)?, agent::view(cluster.host("host-1")?)?];
        let mut members = views.iter().flat_map(|view| &view.members);
        Ok(members.all(|member| member.software.as_deref() == Some(env!("CARGO_PKG_VERSION"))))
    };
    WAIT.until("the version of every agent", has_all)
}

/// Waits until the observer has one warning with each of these texts, and no other.
pub(super) fn warns_of(cluster: &Cluster<'_>, texts: &[&str]) -> Result<()> {
    shows(cluster, |output| has_just(output, texts))
}

/// Checks that the observer has just these warnings throughout `time`.
pub(super) fn keeps_warning_of(cluster: &Cluster<'_>, texts: &[&str], time: Duration) -> Result<()> {
    let start = Instant::now();
    while start.elapsed() < time {
        let output = cluster.members(OBSERVER)?;
        ensure!(has_just(&output, texts), "the warnings are not {texts:?}:\n{output}");
        interrupt::sleep(WAIT.interval)?;
    }
    Ok(())
}

/// Waits until the output of `tidings members` at the observer satisfies `condition`, and prints it.
pub(super) fn shows(cluster: &Cluster<'_>, condition: impl Fn(&str) -> bool) -> Result<()> {
    let start = Instant::now();
    WAIT.poll(|| {
        let output = cluster.members(OBSERVER)?;
        let is_done = condition(&output);
        if is_done {
            cluster.tell(format_args!("after {:.0?}: {}", start.elapsed(), output.trim().replace('\n', "\n      ")));
        }
        Ok(Attempt::done_if(is_done, || format!("{OBSERVER} still shows:\n{output}")))
    })
}

fn has_just(output: &str, texts: &[&str]) -> bool {
    warnings(output).count() == texts.len() && texts.iter().all(|text| warnings(output).any(|line| line.contains(text)))
}

/// Returns the present and earlier problems, except those that only repeat a member's state from the table.
pub(super) fn warnings(output: &str) -> impl Iterator<Item = &str> {
    let problems = output.lines().filter(|line| line.starts_with("! ") || line.starts_with("earlier:"));
    problems.filter(|line| {
        ![" dead (for ", " suspect (for ", " live, but dials fail"].iter().any(|state| line.contains(state))
    })
}
