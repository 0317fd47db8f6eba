//! Real nodes, and what really listens beside each. A member's number stands for its service's address.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use tidings_driver::network::{MemoryNetwork, Network};
use tidings_driver::{Group, Runtime};

use super::plan::{Action, Layout};
use crate::campaigns::users::members_files::MembersFiles;
use crate::campaigns::users::secs;
use crate::campaigns::users::settings::host_name;
use crate::runtime::{Cluster, Sim, Simulated};

const KEY: &str = "service";
const CLIENT: usize = 0;
const HOUR: Duration = secs(3_600);

/// One address, and what runs there.
#[derive(Default)]
struct Slot {
    host: String,
    node: Option<Cluster>,
    publishes: bool,
    is_serving: bool,
    /// Another service has the address.
    is_foreign: bool,
    is_off: bool,
    loses_gossip: bool,
    loses_requests: bool,
}

pub(super) struct Fleet {
    layout: Layout,
    slots: Vec<Slot>,
    /// The client's groups without and with a hold, and the addresses that it takes from each.
    groups: Vec<Group>,
    lists: [BTreeSet<usize>; 2],
    files: MembersFiles,
    network: MemoryNetwork,
    sim: Sim,
}

impl Fleet {
    pub(super) fn start(seed: u64, layout: Layout) -> Fleet {
        let mut fleet = Fleet {
            layout,
            slots: Vec::new(),
            groups: Vec::new(),
            lists: Default::default(),
            files: MembersFiles::new(),
            network: MemoryNetwork::new(),
            sim: Sim::new(seed),
        };

        fleet.add(layout.local > 0);
        (1..layout.local.max(1) + layout.remote).for_each(|_| fleet.add(true));
        (0..layout.bystanders).for_each(|_| fleet.add(false));
        fleet.sim.run_for(secs(15));
        fleet
    }

    /// Returns the addresses at which a request reaches the service, and those at which it reaches another.
    pub(super) fn truth(&self) -> (BTreeSet<usize>, BTreeSet<usize>) {
        let reachable = || (0..self.slots.len()).filter(|number| !self.slots[*number].loses_requests);
        (
            reachable().filter(|number| self.slots[*number].is_serving).collect(),
            reachable().filter(|number| self.slots[*number].is_foreign).collect(),
        )
    }

    pub(super) fn lists_after_a_second(&mut self) -> [BTreeSet<usize>; 2] {
        self.sim.run_for(secs(1));
        let is_synced = self.slots[CLIENT].node.as_ref().is_some_and(Cluster::is_synced);

        for (group, addresses) in self.groups.iter().zip(&mut self.lists) {
            let list = group.load();
            if (is_synced && !list.is_inconclusive()) || !self.layout.keeps_last_list {
                *addresses = list.iter().filter_map(|member| member.get(KEY)?.parse().ok()).collect();
            }
        }
        self.lists.clone()
    }

    pub(super) fn apply(&mut self, action: Action) {
        match action {
            Action::StopNode(number) | Action::Retire(number) if !self.slots[number].is_foreign => {
                let slot = &mut self.slots[number];
                slot.is_serving &= matches!(action, Action::StopNode(_)) && !self.layout.is_embedded;
                if let Some(node) = slot.node.take() {
                    self.sim.block_on(HOUR, async { Simulated::spawn(async move { _ = node.leave().await }) });
                }
            }
            Action::KillNode(number) | Action::Crash(number) | Action::PowerOff(number)
                if !self.slots[number].is_foreign =>
            {
                let slot = &mut self.slots[number];
                slot.is_serving &= matches!(action, Action::KillNode(_)) && !self.layout.is_embedded;
                slot.is_off |= matches!(action, Action::PowerOff(_));
                self.kill(number);
            }
            Action::Start(number) if !self.slots[number].is_foreign => {
                self.kill(number);
                self.start_node(number);
            }
            Action::Reuse(number) | Action::Squat(number) if self.slots[number].node.is_none() => {
                self.kill(number);
                let slot = &mut self.slots[number];
                (slot.is_foreign, slot.publishes, slot.is_serving) = (true, false, false);
                if matches!(action, Action::Reuse(_)) {
                    self.start_node(number);
                }
            }
            Action::Drain(number) => {
                let slot = &mut self.slots[number];
                if let Some(node) = &slot.node {
                    node.delete(KEY).expect("the node runs");
                    (slot.publishes, slot.is_serving) = (false, false);
                }
            }
            Action::Add => self.add(true),
            Action::CutGossip(number) | Action::CutAllTraffic(number) => {
                self.slots[number].loses_gossip = true;
                self.slots[number].loses_requests = matches!(action, Action::CutAllTraffic(_));
            }
            Action::Heal => {
                self.slots.iter_mut().for_each(|slot| (slot.loses_gossip, slot.loses_requests) = (false, false));
            }
            Action::RestartClient { keeps_files } => {
                let node = self.slots[CLIENT].node.take().expect("the client runs");
                self.sim.block_on(HOUR, async move { node.leave().await });
                if !keeps_files {
                    self.files = MembersFiles::new();
                }
                self.start_node(CLIENT);
            }
            // An earlier incident has made the action pointless.
            _ => {}
        }
        self.cut_links();
    }

    fn add(&mut self, publishes: bool) {
        let number = self.slots.len();
        let host = host_name(if number < self.layout.local { CLIENT } else { number });
        self.slots.push(Slot { host, publishes, ..Slot::default() });
        self.start_node(number);
    }

    fn gossip_address(&self, number: usize) -> SocketAddr {
        let port = 7_000 + u16::try_from(number).expect("the fleet is small");
        SocketAddr::new(self.network.host(&self.slots[number].host).local_addr().ip(), port)
    }

    fn start_node(&mut self, number: usize) {
        let slot = &mut self.slots[number];
        (slot.is_serving, slot.is_off) = (slot.publishes, false);

        let slot = &self.slots[number];
        let name = format!("{}{number}", if slot.is_foreign { "other" } else { "n" });
        let mut builder = Cluster::builder(name)
            .network(self.network.host(&slot.host))
            .listen(self.gossip_address(number))
            .seeds((0..self.slots.len()).map(|seed| self.gossip_address(seed)).collect::<Vec<_>>());
        if slot.publishes {
            builder = builder.key_value(KEY, number.to_string());
        }
        if number == CLIENT {
            builder = builder.remember_members(self.files.path(CLIENT));
        }

        self.cut_links();
        let node = self.sim.block_on(HOUR, builder.start()).expect("the address is free");
        if number == CLIENT {
            let plain = node.group(|member| member.get(KEY).is_some()).keys([KEY]);
            self.groups = vec![plain.clone(), plain.hold(HOUR)];
        }
        self.slots[number].node = Some(node);
    }

    fn kill(&mut self, number: usize) {
        self.network.crash(&self.slots[number].host);
        self.slots[number].node = None;
    }

    fn cut_links(&self) {
        let hosts = |is_wanted: fn(&Slot) -> bool| self.slots.iter().filter(move |it| is_wanted(it)).map(|it| &it.host);
        self.network.heal();
        self.network.partition(hosts(|slot| slot.loses_gossip), hosts(|slot| !slot.loses_gossip));
        self.network.partition(hosts(|slot| slot.is_off), hosts(|slot| !slot.is_off));
    }
}
