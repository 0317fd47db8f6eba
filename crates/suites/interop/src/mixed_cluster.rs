//! A cluster of aiocluster and tidings nodes on loopback, with helpers that wait for expected states.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use tidings_conformance::certificates::Authority;
use tidings_core::{Address, NodeId};
use tidings_harness::free_port;
use tokio::time::sleep;

use crate::environment::Environment;
use crate::member::{Kind, Member, Spec};
use crate::our_peer::OurPeer;
use crate::python_peer::PythonPeer;
use crate::security::{Demand, Security};
use crate::view::{Detail, View};

/// How often members are polled while waiting for a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The settings that a mixed cluster starts with.
#[derive(Clone, Debug)]
pub(crate) struct Setup {
    /// The number of aiocluster nodes, named py-1, py-2, ...
    pub(crate) python: usize,
    /// The number of tidings nodes, named ours-1, ours-2, ...
    pub(crate) ours: usize,
    /// See [`Spec::grace_period`].
    pub(crate) grace_period: Duration,
    /// Which sides present certificates, or `None` for plaintext.
    pub(crate) tls: Option<Demand>,
}

impl Default for Setup {
    fn default() -> Setup {
        Setup { python: 2, ours: 2, grace_period: Duration::from_secs(7200), tls: None }
    }
}

/// A running mixed cluster.
#[derive(Debug)]
pub(crate) struct MixedCluster {
    environment: Environment,
    authority: Authority,
    members: BTreeMap<String, (Spec, Member)>,
}

impl MixedCluster {
    /// Starts all members. The first node of each kind is a seed for all, including itself, as with one shared seed
    /// list.
    pub(crate) async fn start(environment: &Environment, setup: &Setup) -> Result<MixedCluster> {
        let mut cluster = MixedCluster {
            environment: environment.clone(),
            authority: Authority::new("interop"),
            members: BTreeMap::new(),
        };
        let mut specs = Vec::new();
        for (kind, count) in [(Kind::Python, setup.python), (Kind::Ours, setup.ours)] {
            for number in 1..=count {
                let mut spec = new_spec(kind, &format!("{}-{number}", prefix(kind)))?;
                spec.grace_period = setup.grace_period;
                spec.security = setup.tls.map(|demand| Security::new(&spec.name, &cluster.authority, demand));
                specs.push(spec);
            }
        }
        let is_seed = |spec: &&Spec| spec.name.ends_with("-1");
        let seeds: Vec<Address> = specs.iter().filter(is_seed).map(|spec| spec.address.clone()).collect();
        for mut spec in specs {
            spec.seeds.clone_from(&seeds);
            cluster.join(spec).await?;
        }
        Ok(cluster)
    }

    /// Starts another cluster beside this one.
    pub(crate) async fn start_another(&self, setup: &Setup) -> Result<MixedCluster> {
        MixedCluster::start(&self.environment, setup).await
    }

    /// Returns the settings for an additional member of this cluster.
    pub(crate) fn new_spec(&self, kind: Kind, name: &str) -> Result<Spec> {
        let mut spec = new_spec(kind, name)?;
        if let Some((pattern, _)) = self.members.values().next() {
            spec.seeds.clone_from(&pattern.seeds);
            spec.grace_period = pattern.grace_period;
        }
        Ok(spec)
    }

    /// Returns the authority that signs the members' certificates.
    pub(crate) const fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Starts an additional member.
    pub(crate) async fn join(&mut self, spec: Spec) -> Result<()> {
        let member = Member::start(&self.environment, &spec).await?;
        self.members.insert(spec.name.clone(), (spec, member));
        Ok(())
    }

    /// Crashes the member `name` and returns its settings, for a restart.
    pub(crate) async fn crash(&mut self, name: &str) -> Result<Spec> {
        let (spec, member) = self.members.remove(name).with_context(|| format!("{name} is not a member"))?;
        self.tell(format_args!("{name} crashes"));
        member.crash().await?;
        Ok(spec)
    }

    pub(crate) fn member(&self, name: &str) -> Result<&Member> {
        let (_, member) = self.members.get(name).with_context(|| format!("{name} is not a member"))?;
        Ok(member)
    }

    /// Returns the member `name`, which must be an aiocluster node.
    pub(crate) fn python(&self, name: &str) -> Result<&PythonPeer> {
        match self.member(name)? {
            Member::Python(peer) => Ok(peer),
            Member::Ours(_) => bail!("{name} is not an aiocluster node"),
        }
    }

    /// Returns the member `name`, which must be a tidings node.
    pub(crate) fn ours(&self, name: &str) -> Result<&OurPeer> {
        match self.member(name)? {
            Member::Ours(peer) => Ok(peer),
            Member::Python(_) => bail!("{name} is an aiocluster node"),
        }
    }

    pub(crate) fn python_peers(&self) -> impl Iterator<Item = &PythonPeer> {
        self.members().filter_map(|member| match member {
            Member::Python(peer) => Some(&**peer),
            Member::Ours(_) => None,
        })
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values().map(|(_, member)| member)
    }

    pub(crate) fn node_ids(&self) -> BTreeSet<NodeId> {
        self.members.values().map(|(spec, _)| spec.node_id()).collect()
    }

    /// Returns every member's view.
    pub(crate) async fn views(&self) -> Result<Vec<View>> {
        self.views_of(None, Detail::KeyValues).await
    }

    async fn views_of(&self, among: Option<Kind>, detail: Detail) -> Result<Vec<View>> {
        let mut views = Vec::new();
        for (spec, member) in self.members.values() {
            if among.is_none_or(|kind| kind == spec.kind) {
                views.push(member.view(detail).await?);
            }
        }
        Ok(views)
    }

    /// Waits until every member sees exactly the running members as live.
    pub(crate) async fn everyone_is_live(&self) -> Result<()> {
        let everyone = self.node_ids();
        self.until("all members see each other as live", Duration::from_secs(30), |view| view.live == everyone).await
    }

    /// Waits until the condition holds of every member's view.
    pub(crate) async fn until(&self, what: &str, within: Duration, condition: impl Fn(&View) -> bool) -> Result<()> {
        self.wait(what, within).until(condition).await
    }

    /// Returns a [`Wait`] with the description `what` and the timeout `within`.
    pub(crate) fn wait(&self, what: impl Into<String>, within: Duration) -> Wait<'_> {
        Wait { cluster: self, what: what.into(), within, among: None, detail: Detail::KeyValues }
    }

    /// Stops an aiocluster node gracefully and returns its settings.
    pub(crate) async fn stop_python(&mut self, name: &str) -> Result<Spec> {
        let (spec, member) = self.members.remove(name).with_context(|| format!("{name} is not a member"))?;
        match member {
            Member::Python(peer) => peer.stop().await?,
            Member::Ours(_) => bail!("{name} is not an aiocluster node"),
        }
        Ok(spec)
    }

    /// Removes a tidings node from the member list and returns it, still running, so that it can leave.
    pub(crate) fn take_ours(&mut self, name: &str) -> Result<OurPeer> {
        match self.members.remove(name) {
            Some((_, Member::Ours(peer))) => Ok(peer),
            _ => bail!("{name} is not a tidings node"),
        }
    }

    /// Prints a step of the scenario.
    pub(crate) fn tell(&self, step: impl std::fmt::Display) {
        let _ = writeln!(std::io::stdout(), "    {step}");
    }
}

/// A wait for a condition to hold of the views of all members, or of those of one kind, at the same time.
#[derive(Debug)]
pub(crate) struct Wait<'a> {
    cluster: &'a MixedCluster,
    what: String,
    within: Duration,
    among: Option<Kind>,
    detail: Detail,
}

impl Wait<'_> {
    /// Checks only the members of this kind.
    pub(crate) const fn among(mut self, kind: Kind) -> Self {
        self.among = Some(kind);
        self
    }

    /// Fetches key counts instead of keys, which is far cheaper for an aiocluster node with thousands of them.
    pub(crate) const fn counting_keys(mut self) -> Self {
        self.detail = Detail::KeyCounts;
        self
    }

    /// Waits until `condition` holds, and prints how long that took. On timeout, the error shows each member's view.
    pub(crate) async fn until(self, condition: impl Fn(&View) -> bool) -> Result<()> {
        let start = Instant::now();
        loop {
            let views = self.cluster.views_of(self.among, self.detail).await?;
            if views.iter().all(&condition) {
                self.cluster.tell(format_args!("{} ({:.1} s)", self.what, start.elapsed().as_secs_f64()));
                return Ok(());
            }
            if start.elapsed() > self.within {
                let mut held = String::new();
                for view in &views {
                    let verdict = if condition(view) { "holds at" } else { "FAILS AT" };
                    let _ = write!(held, "\n  {verdict} {view}");
                }
                bail!("not within {:?}: {}{held}", self.within, self.what);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

const fn prefix(kind: Kind) -> &'static str {
    match kind {
        Kind::Python => "py",
        Kind::Ours => "ours",
    }
}

fn new_spec(kind: Kind, name: &str) -> Result<Spec> {
    Ok(Spec {
        kind,
        name: name.to_owned(),
        generation_id: 1,
        address: Address::new("127.0.0.1", free_port()?),
        seeds: Vec::new(),
        cluster_id: "interop".to_owned(),
        gossip_interval: Duration::from_millis(200),
        grace_period: Duration::from_secs(7200),
        max_payload_bytes: 65_507,
        security: None,
    })
}
