//! Makes the first choice of an address, and moves the node when its host's addresses or routes change.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_lite::future::{or, zip};
use tidings_core::{Address, ConfigError, Member};
use tracing::{info, warn};

use super::Advertise;
use super::choose::{Basis, CHOICE_HINT, Choice, Host, is_link_local, is_virtual_bridge};
use crate::error::advertise::AdvertiseError;
use crate::error::failure::Failure;
use crate::exchange::join::dial_all;
use crate::names::lookups::Lookups;
use crate::node::Shared;
use crate::notices::Topic;
use crate::runtime::Runtime;
use crate::runtime::deadline::{after, by, next, within};

/// How long a choice waits for the addresses of the seeds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// While peers keep calling, the address works, and the pause between polls is this many times as long.
const PAUSES_WHILE_CALLED: u32 = 8;
/// Listing addresses takes time, so a host with thousands, such as a node of Kubernetes, is polled less often.
const POLL_DELAY_PER_ADDRESS: Duration = Duration::from_millis(10);
/// How long a new choice must hold before the node moves. Addresses and routes are configured in several steps.
const SETTLE_TIME: Duration = Duration::from_millis(500);
/// Seeds that do not resolve are looked up ever less often, and at last once in this many polls.
const MAX_POLLS_PER_LOOKUP: u64 = 16;
/// The maximum number of addresses of one seed whose routes count.
const MAX_ROUTES_PER_SEED: usize = 32;
/// About this many members are dialled at a time to find out whether a new address reaches the cluster.
const MAX_WITNESSES: usize = 8;
const WITNESS_TIMEOUT: Duration = Duration::from_secs(2);

const UNUSABLE: Topic = Topic {
    code: "address-unusable",
    advice: "check this host's network; a node that listens on all addresses moves as soon as a better one fits advertise",
};

impl Advertise {
    /// Returns the address to advertise for a node that is bound to `listening`. An automatic choice is logged, and
    /// comes with the follower that keeps it current. There is nothing to choose if the network has a `host_ip`.
    pub(crate) async fn choose<R: Runtime>(
        &self,
        listening: SocketAddr,
        host_ip: Option<IpAddr>,
        seeds: &[Address],
    ) -> Result<(Address, Option<Follower>), AdvertiseError> {
        if let Advertise::Address(address) = self {
            return Ok((address.clone(), None));
        }
        let ip = listening.ip().to_canonical();
        if let Some(host_ip) = host_ip {
            let chosen = if ip.is_unspecified() { host_ip } else { ip };
            return Ok((SocketAddr::new(chosen, listening.port()).into(), None));
        }

        let mut seeds = SeedAddresses::new(seeds);
        if *self != Advertise::Auto || !(ip.is_unspecified() || ip.is_loopback()) {
            // Routes decide at most a tie, which is not worth waiting for a name server.
            seeds.unresolved.clear();
        }
        for (seed, reason) in seeds.resolve::<R>().await {
            warn!("advertise: auto chooses without the seed {seed}, which is not resolved: {reason}");
        }

        let host = Host::read::<R>(self, listening)?;
        let current = host.choose::<R>(&seeds.addresses, None)?;
        let chosen = current.address;
        info!("advertise: {self} chose {chosen}, {}", current.basis.description());

        if let Some(warning) = self.chose_loopback(chosen.ip(), listening) {
            warn!("{warning}");
        }

        let passed_over = host.addresses();
        let follower =
            Follower { setting: self.clone(), listening, seeds, current, passed_over, pause: POLL_INTERVAL, turn: 0 };
        Ok((chosen.into(), Some(follower)))
    }

    /// Returns a warning if `auto` has chosen a loopback address.
    pub(crate) fn chose_loopback(&self, chosen: IpAddr, listening: SocketAddr) -> Option<String> {
        (*self == Advertise::Auto && chosen.is_loopback()).then(|| {
            let chosen = SocketAddr::new(chosen, listening.port());
            format!("advertise: other hosts cannot dial {chosen}; if they should, {}", way_off_loopback(listening))
        })
    }
}

/// Repeats the choice of an address while the node runs.
pub(crate) struct Follower {
    setting: Advertise,
    listening: SocketAddr,
    seeds: SeedAddresses,
    current: Choice,
    /// The host's addresses at the last poll that chose `current`.
    passed_over: Vec<IpAddr>,
    pause: Duration,
    /// The position, among the seeds and members, of the next one to dial from a new address.
    turn: usize,
}

/// The result of polling the host.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Stay,
    Move(Choice),
    /// The routes lead elsewhere now, as they also do while a tunnel is down. The node moves only if a member answers.
    Try(Choice),
    /// Peers probably cannot dial the address, for this reason, and there is no better one.
    Stranded(&'static str),
}

impl Follower {
    /// Runs until the user gives the node another address.
    pub(crate) async fn run<R: Runtime>(mut self, shared: Arc<Shared>) {
        for polls in 1_u64.. {
            let verdict = self.poll::<R>();
            let mut is_confirmed = false;
            if let Verdict::Move(choice) | Verdict::Try(choice) = &verdict {
                R::sleep(SETTLE_TIME).await;
                is_confirmed = matches!(verdict, Verdict::Move(_)) || self.reaches_member::<R>(&shared, choice).await;
                // An answer proves nothing if the former route has returned meanwhile.
                if self.poll::<R>() != verdict {
                    continue;
                }
            }

            let advertised = Address::from(self.current.address);
            if shared.read(|node, _| *node.id().gossip_advertise_addr() != advertised) {
                break;
            }

            let problem = match verdict {
                Verdict::Stay => None,
                Verdict::Stranded(reason) => Some(reason.to_owned()),
                Verdict::Try(choice) if !is_confirmed => Some(format!(
                    "its route to the members is gone, and none answers dials from {}",
                    choice.address.ip()
                )),
                Verdict::Move(choice) | Verdict::Try(choice) => {
                    self.take(&shared, choice).err().map(|error| error.to_string())
                }
            };
            let has_problem = problem.is_some();
            let problem = problem.map(|reason| format!("other hosts cannot dial this node at {advertised}: {reason}"));
            shared.notices.set(R::now(), UNUSABLE, problem);

            if self.seeds.lead_nowhere() && (polls.is_power_of_two() || polls.is_multiple_of(MAX_POLLS_PER_LOOKUP)) {
                zip(self.seeds.resolve::<R>(), R::sleep(self.pause)).await;
            } else {
                self.wait::<R>(&shared, has_problem).await;
            }
        }
        shared.notices.set(R::now(), UNUSABLE, None);
    }

    /// Waits until the next poll is due. Polling as often as a move needs would be a third of an idle node's work.
    async fn wait<R: Runtime>(&self, shared: &Shared, has_problem: bool) {
        let soonest = R::now() + self.pause;
        // With longer rounds, the missing calls would show a move later than polls do.
        if !has_problem && shared.read(|node, _| node.config().gossip_interval <= self.pause / 2) {
            or(shared.uncalled.listen(), R::sleep(self.pause * PAUSES_WHILE_CALLED)).await;
        }
        R::sleep_until(soonest).await;
    }

    pub(super) fn poll<R: Runtime>(&mut self) -> Verdict {
        let Ok(host) = Host::read::<R>(&self.setting, self.listening) else { return Verdict::Stay };
        self.pause = POLL_INTERVAL + POLL_DELAY_PER_ADDRESS * u32::try_from(host.address_count()).unwrap_or(u32::MAX);

        match host.choose::<R>(&self.seeds.addresses, Some(self.current.address.ip())) {
            Ok(choice) if choice.address == self.current.address => {
                self.current.basis = self.current.basis.max(choice.basis);
                self.passed_over = host.addresses();
            }
            Ok(choice) if is_better(&host, &self.current, &choice) => {
                return if self.needs_evidence(&choice) { Verdict::Try(choice) } else { Verdict::Move(choice) };
            }
            _ => {}
        }

        if host.has_lost(&self.current) {
            Verdict::Stranded("this host no longer has that address")
        } else if host.is_down(&self.current) {
            Verdict::Stranded("its interface is down, or another host has the same address")
        } else if self.current.basis == Basis::Guess && self.current.interface.as_deref().is_some_and(is_virtual_bridge)
        {
            Verdict::Stranded("it belongs to a bridge for containers, and this host has no other network yet")
        } else {
            Verdict::Stay
        }
    }

    /// Returns whether only a route speaks for `new`, and it is not a new address of the same interface.
    fn needs_evidence(&self, new: &Choice) -> bool {
        let is_renumbered = new.interface.is_some()
            && new.interface == self.current.interface
            && !self.passed_over.contains(&new.address.ip());
        self.setting == Advertise::Auto
            && self.current.basis != Basis::Guess
            && new.basis <= self.current.basis
            && !is_renumbered
    }

    /// Dials a few members and seeds to which the routes lead from `choice`, and returns whether one answers. A node that
    /// knows neither has nobody to lose.
    async fn reaches_member<R: Runtime>(&mut self, shared: &Shared, choice: &Choice) -> bool {
        let mut known = shared.read(|node, now| {
            let mut members = node.snapshot(now).members;
            members.retain(|member| member.id != *node.id());
            Vec::from_iter(node.seeds().iter().chain(members.iter().map(Member::address)).cloned())
        });
        if known.is_empty() {
            return true;
        }

        // Each attempt begins further on, since many of them may be gone for good.
        let first = self.turn % known.len();
        known.rotate_left(first);
        self.turn = first + MAX_WITNESSES;

        let Ok(host) = Host::read::<R>(&self.setting, self.listening) else { return false };
        let mut witnesses = Vec::new();
        for address in known {
            if witnesses.len() >= MAX_WITNESSES {
                break;
            }
            let mut resolved = address.to_socket_addr().map_or_else(|| shared.names.cached(&address), |it| vec![it]);
            resolved.retain(|to| host.dials_from::<R>(choice, *to));
            witnesses.extend(resolved.into_iter().take(MAX_WITNESSES / 2).map(Address::from));
        }
        within::<R, _>(WITNESS_TIMEOUT, dial_all(shared, witnesses)).await.is_some_and(|answer| answer.is_ok())
    }

    fn take(&mut self, shared: &Shared, choice: Choice) -> Result<(), ConfigError> {
        shared.move_to(choice.address.into())?;
        info!("advertise: {} chose {}, {}", self.setting, choice.address, choice.basis.description());
        self.current = choice;
        Ok(())
    }
}

/// Returns whether the node should move. An outage must not send it to whatever address is left.
fn is_better(host: &Host<'_>, current: &Choice, new: &Choice) -> bool {
    let ip = new.address.ip();
    if host.is_down(new) || ip.is_loopback() || (is_link_local(ip) && !is_link_local(current.address.ip())) {
        return false;
    }
    if host.has_lost(current) && new.interface == current.interface {
        return true;
    }
    if new.basis == Basis::Guess && new.interface.as_deref().is_some_and(is_virtual_bridge) {
        return false;
    }
    new.basis >= current.basis
}

/// The seeds of the node's start. Their addresses are kept, so that a failing name server moves no node.
struct SeedAddresses {
    addresses: Vec<SocketAddr>,
    unresolved: Vec<Address>,
    lookups: Arc<Lookups>,
}

impl SeedAddresses {
    fn new(given: &[Address]) -> SeedAddresses {
        let unresolved = given.iter().filter(|seed| seed.to_socket_addr().is_none()).cloned().collect();
        let mut seeds = SeedAddresses { addresses: Vec::new(), unresolved, lookups: Arc::default() };
        for address in given.iter().filter_map(Address::to_socket_addr) {
            seeds.add(vec![address]);
        }
        seeds
    }

    fn add(&mut self, addresses: Vec<SocketAddr>) {
        for mut address in addresses.into_iter().take(MAX_ROUTES_PER_SEED) {
            address.set_ip(address.ip().to_canonical());
            self.addresses.push(address);
        }
    }

    fn lead_nowhere(&self) -> bool {
        self.addresses.iter().all(|address| address.ip().is_loopback())
    }

    /// Looks up the unresolved seeds. Returns those that fail or exceed [`LOOKUP_TIMEOUT`], each with the reason.
    async fn resolve<R: Runtime>(&mut self) -> Vec<(Address, String)> {
        let deadline = after::<R>(LOOKUP_TIMEOUT);
        let mut open = Vec::new();
        for seed in self.unresolved.drain(..) {
            let lookups = Arc::clone(&self.lookups);
            open.push(Box::pin(async move {
                let lookup = lookups.resolve::<R, _>(&seed, |answer| answer.map_err(Failure::Unresolved));
                let answer = by::<R, _>(deadline, lookup).await;
                (seed, answer)
            }));
        }

        let mut failed = Vec::new();
        while let Some((seed, answer)) = next(&mut open).await {
            match answer {
                Some(Ok(addresses)) if addresses.is_empty() => failed.push((seed, "it has no address".to_owned())),
                Some(Ok(addresses)) => self.add(addresses),
                Some(Err(failure)) => failed.push((seed, failure.to_string())),
                None => failed.push((seed, format!("no answer within {LOOKUP_TIMEOUT:?}"))),
            }
        }

        self.unresolved = failed.iter().map(|(seed, _)| seed.clone()).collect();
        failed
    }
}

/// Returns advice for the case that `auto` chose a loopback address. If the node listens on all addresses, its seeds
/// caused that choice.
fn way_off_loopback(listening: SocketAddr) -> String {
    if listening.ip().to_canonical().is_unspecified() {
        format!("name a seed by an address other than loopback, or {CHOICE_HINT}")
    } else {
        format!("set listen to 0.0.0.0:{}", listening.port())
    }
}
