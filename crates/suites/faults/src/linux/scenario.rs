//! The fault scenarios. Each is a function that drives a cluster of several hosts.

mod addresses;
mod arrival;
mod backup;
mod balancer;
mod certificates;
mod checks;
mod cuts;
mod deaf;
mod diagnosis;
mod forming;
mod leaving;
mod lost_openings;
mod morning;
mod moving;
mod name_servers;
mod narrow_links;
mod poor_links;
mod reports;
mod restarts;
mod shared_keys;
mod simulated;
mod slow;
mod small_mtu;
mod stalls;
mod syncing;
mod thin_link;

use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_harness::scenarios::{self, Outcome};
use tidings_harness::{Program, interrupt};

use crate::linux::cluster::{Cluster, Setup};
use crate::linux::encryption::Encryption;
use crate::linux::network::Addressing;
use crate::linux::report;

/// How many lines of each agent's log are printed after a failure.
const LOG_LINES: usize = 12;

pub(crate) struct Scenario {
    name: &'static str,
    about: &'static str,
    setup: fn() -> Setup,
    play: fn(&mut Cluster<'_>) -> Result<()>,
}

impl scenarios::Scenario for Scenario {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }
}

/// All scenarios, in the order in which they are played.
pub(crate) const ALL: &[Scenario] = &[
    Scenario {
        name: "forming",
        about: "5 hosts form a cluster from one seed; setting, changing and deleting a key on one reaches all",
        setup: Setup::default,
        play: forming::five_hosts,
    },
    Scenario {
        name: "late-seed",
        about: "4 hosts wait for their seed, which comes up last",
        setup: || Setup { seed_is_up: false, ..Setup::default() },
        play: forming::late_seed,
    },
    Scenario {
        name: "scale-up",
        about: "9 agents start beside 3 behind one seed name, ten times: all are synced within 3 s, and none early",
        setup: || syncing::setup(12),
        play: syncing::scale_up,
    },
    Scenario {
        name: "cold-start",
        about: "12 agents start behind one seed name: all are synced within 5 s, or 10 s if an address hangs",
        setup: || syncing::setup(13),
        play: syncing::cold_start,
    },
    Scenario {
        name: "balancer-random",
        about: "the seed is a load balancer: no start is ready alone, nor is a wrong key, and rollouts keep the shared keys",
        setup: balancer::setup,
        play: |cluster| balancer::play(cluster, "random"),
    },
    Scenario {
        name: "balancer-round-robin",
        about: "the same if the balancer takes the pods in turn",
        setup: balancer::setup,
        play: |cluster| balancer::play(cluster, "inc"),
    },
    Scenario {
        name: "silent-member",
        about: "one of 6 agents has just gone silent: another still stops within 2 s, and exits with 0",
        setup: || Setup { hosts: 6, gossip_interval: Duration::from_secs(1), ..Setup::default() },
        play: leaving::beside_a_silent_member,
    },
    Scenario {
        name: "twenty-hosts",
        about: "20 hosts form a cluster from one seed; a key set on one is seen on all; one leaves",
        setup: || Setup { hosts: 20, ..Setup::default() },
        play: forming::twenty_hosts,
    },
    Scenario {
        name: "host-names",
        about: "hosts know each other by name alone; one moves to another address under its name",
        setup: || Setup { addressing: Addressing::Names, ..Setup::default() },
        play: addresses::by_name,
    },
    Scenario {
        name: "one-file",
        about: "hosts with two interfaces and firewalls by source form a cluster from one settings file, with auto and SRV records",
        setup: || Setup { hosts: 4, addressing: Addressing::Chosen, ..Setup::default() },
        play: addresses::one_file,
    },
    Scenario {
        name: "moving",
        about: "agents that choose their address follow a new lease and a late network, and ignore floating addresses",
        setup: || Setup { hosts: 3, addressing: Addressing::Chosen, ..with_key() },
        play: moving::ipv4,
    },
    Scenario {
        name: "tunnel",
        about: "an agent whose tunnel vanishes keeps its address, and moves only to one from which members answer",
        setup: || Setup { hosts: 3, addressing: Addressing::Chosen, ..with_key() },
        play: moving::tunnel,
    },
    Scenario {
        name: "moving-ipv6",
        about: "agents that choose their address ignore temporary and floating ones, and leave one that is withdrawn",
        setup: || Setup { hosts: 3, addressing: Addressing::Ipv6, ..Setup::default() },
        play: moving::ipv6,
    },
    Scenario {
        name: "name-servers",
        about: "with certificates, an agent joins by SRV records and by name through silent and partial name servers",
        setup: || Setup { hosts: 3, addressing: Addressing::Chosen, encryption: Encryption::Tls, ..Setup::default() },
        play: name_servers::silent_and_partial,
    },
    Scenario {
        name: "check-name-server",
        about: "a checked service stays listed while the first name server is silent, and is withdrawn when it stops",
        setup: || Setup { hosts: 2, ..Setup::default() },
        play: checks::silent_name_server,
    },
    Scenario {
        name: "check-addresses",
        about: "a check passes although the first address of its name is silent; {ip} is the address of a named host",
        setup: || Setup { hosts: 2, addressing: Addressing::Names, ..Setup::default() },
        play: checks::addresses,
    },
    Scenario {
        name: "check-ip-version",
        about: "a check's host name stops resolving for IPv4 alone: its service stays listed",
        setup: || Setup { hosts: 2, addressing: Addressing::Names, ..Setup::default() },
        play: checks::missing_ip_version,
    },
    Scenario {
        name: "check-stale-name",
        about: "the advertised name leads to another host: a notice says that {ip} does too",
        setup: || Setup { hosts: 2, addressing: Addressing::Names, ..Setup::default() },
        play: checks::stale_name,
    },
    Scenario {
        name: "ipv6",
        about: "hosts without any IPv4 address form a cluster",
        setup: || Setup { addressing: Addressing::Ipv6, ..Setup::default() },
        play: addresses::ipv6_only,
    },
    Scenario {
        name: "narrow-path",
        about: "with a key, over IPv6 with an MTU of 1,280 bytes: values of any length arrive, and no datagram is fragmented",
        setup: || Setup { hosts: 3, addressing: Addressing::Ipv6, ..with_key() },
        play: poor_links::narrow_path,
    },
    Scenario {
        name: "small-mtu",
        about: "with a key, packets over 1,280 bytes vanish silently: an agent joins within 5 s, and 50 kB arrive within 10 s",
        setup: || small_mtu::two_hosts(Addressing::Ipv4, Encryption::Key),
        play: small_mtu::join_and_transfer,
    },
    Scenario {
        name: "small-mtu-ipv6",
        about: "the same over IPv6",
        setup: || small_mtu::two_hosts(Addressing::Ipv6, Encryption::Key),
        play: small_mtu::join_and_transfer,
    },
    Scenario {
        name: "small-mtu-rsa",
        about: "the same with RSA certificates, over IPv4",
        setup: || small_mtu::two_hosts(Addressing::Ipv4, Encryption::Rsa),
        play: small_mtu::join_and_transfer,
    },
    Scenario {
        name: "small-mtu-rsa-ipv6",
        about: "the same with RSA certificates, over IPv6",
        setup: || small_mtu::two_hosts(Addressing::Ipv6, Encryption::Rsa),
        play: small_mtu::join_and_transfer,
    },
    Scenario {
        name: "leaving",
        about: "an agent that is sent SIGTERM is seen as left on all hosts, never as dead, and comes back",
        setup: Setup::default,
        play: leaving::and_coming_back,
    },
    Scenario {
        name: "deploy-8",
        about: "8 agents stop in turn, and start again after 0 or 100 ms: each of 250 reports is of a leave",
        setup: || timed(8),
        play: restarts::after_leaves,
    },
    Scenario { name: "deploy-30", about: "the same among 30", setup: || timed(30), play: restarts::after_leaves },
    Scenario {
        name: "deploy-long-values",
        about: "16 agents write up to 4 kB, stop and restart at once: each of 300 reports is of a leave, but none of a kill",
        setup: || timed(16),
        play: restarts::after_long_writes,
    },
    Scenario {
        name: "kill-restart",
        about: "one of 30 agents is killed and started again at once: all have its new key within 1 s",
        setup: || timed(30),
        play: restarts::after_kills,
    },
    Scenario {
        name: "link-down",
        about: "one host's link goes down: the others declare it dead in time, and it rejoins when the link is back",
        setup: Setup::default,
        play: cuts::link_down,
    },
    Scenario {
        name: "partition",
        about: "2 hosts are cut off from 3: each side keeps working; once healed, all have both sides' writes",
        setup: Setup::default,
        play: cuts::partition,
    },
    Scenario {
        name: "shared-partition",
        about: "both sides of a partition write and delete shared keys: all tables agree within 15 s of its end",
        setup: || Setup { gossip_interval: Duration::from_secs(1), ..Setup::default() },
        play: shared_keys::partition,
    },
    Scenario {
        name: "shared-kill-all",
        about: "all agents are killed after writes of shared keys, and again in a partition: no acknowledged one is lost",
        setup: || Setup { gossip_interval: Duration::from_secs(1), ..Setup::default() },
        play: shared_keys::kill_all,
    },
    Scenario {
        name: "shared-undialable",
        about: "one participant cannot be dialled: the others still restart within 8 s",
        setup: || Setup { hosts: 3, ..diagnosis::shipped() },
        play: shared_keys::undialable,
    },
    Scenario {
        name: "one-way",
        about: "one host's packets to another are dropped: both stay live through the rest; then all of one host's \
             packets are dropped",
        setup: Setup::default,
        play: cuts::one_way,
    },
    Scenario {
        name: "packet-loss",
        about: "with a key, 30 % of all packets are lost for 60 s: nobody is declared dead, and updates arrive",
        setup: with_key,
        play: poor_links::packet_loss,
    },
    Scenario {
        name: "long-packets",
        about: "even full TCP segments of a host are dropped: short values arrive, and the host's agent warns about \
             the rest",
        setup: || Setup { hosts: 3, ..slow::usual_interval() },
        play: poor_links::long_packets,
    },
    Scenario {
        name: "only-udp",
        about: "all TCP of a host is dropped: agents on both sides blame a firewall, and not the MTU",
        setup: || Setup { hosts: 3, ..slow::usual_interval() },
        play: poor_links::only_udp,
    },
    Scenario {
        name: "256-kbit",
        about: "with a key, values of 60 kB cross a link of 256 kbit/s nearly as fast as a plain connection, and only once",
        setup: || Setup { hosts: 2, encryption: Encryption::Key, ..slow::usual_interval() },
        play: narrow_links::long_values::<256>,
    },
    Scenario {
        name: "512-kbit",
        about: "the same among five hosts with 512 kbit/s each, which pass the values on",
        setup: || Setup { encryption: Encryption::Key, ..slow::usual_interval() },
        play: narrow_links::long_values::<512>,
    },
    Scenario {
        name: "collection",
        about: "a joiner fetches 180 kB at 400 kbit/s; it takes at most twice as long if the owner collects a tombstone a second",
        setup: || Setup { hosts: 2, ..slow::usual_interval() },
        play: narrow_links::transfer_during_collection,
    },
    Scenario {
        name: "after-faults",
        about: "after blocked TCP, a cut and a pause of 23 s each, a value of 5 kB is everywhere within 5 s of its owner being live",
        setup: arrival::four_hosts,
        play: arrival::after_faults::<23>,
    },
    Scenario {
        name: "after-long-faults",
        about: "the same with faults of two minutes",
        setup: arrival::four_hosts,
        play: arrival::after_faults::<120>,
    },
    Scenario {
        name: "only-tcp",
        about: "with a key, UDP is dropped between 2 and 3 hosts: nobody is suspected for it, updates arrive, and a \
             crash is seen in time",
        setup: with_key,
        play: poor_links::only_tcp,
    },
    Scenario {
        name: "certificates",
        about: "with certificates, connections are kept; where they are not, sessions are resumed, and connections end without a reset",
        setup: || Setup { hosts: 3, encryption: Encryption::Tls, ..Setup::default() },
        play: certificates::in_order,
    },
    Scenario {
        name: "blackhole",
        about: "a host whose packets vanish, with no refusal, does not slow the rounds of the others",
        setup: Setup::default,
        play: poor_links::blackhole,
    },
    Scenario {
        name: "lost-openings",
        about: "an agent is killed while its packets are lost; its kernel soon stops retransmitting them",
        setup: Setup::default,
        play: lost_openings::lost_openings,
    },
    Scenario {
        name: "stopped",
        about: "an agent is stopped by SIGSTOP: first for 2.5 s, which causes no death, then until it is declared \
             dead; it rejoins by itself",
        setup: slow::usual_interval,
        play: slow::stopped,
    },
    Scenario {
        name: "stalls",
        about: "a host vanishes while both survivors stall for 2 s in every 6: it is dead within 40 s",
        setup: || timed(3),
        play: stalls::short,
    },
    Scenario {
        name: "long-stalls",
        about: "the same with stalls of up to 10 s, and survivors that run a third of the time: within 60 s",
        setup: || timed(3),
        play: stalls::long,
    },
    Scenario {
        name: "deaf",
        about: "one of 20 hosts hears nothing: it dies once, within 8 s, and is back 3 s after it hears again",
        setup: || timed(20),
        play: deaf::dies_once,
    },
    Scenario {
        name: "thin-link",
        about: "two sites of 15 share 64 kbit/s: after a cut of 5 s, lists are right within 30 s, and traffic is calm within 50 s",
        setup: || timed(30),
        play: thin_link::short_cut::<200>,
    },
    Scenario {
        name: "thin-link-long-queue",
        about: "the same on a link that queues packets for 500 ms",
        setup: || timed(30),
        play: thin_link::short_cut::<500>,
    },
    Scenario {
        name: "backup",
        about: "a transfer fills the link between two sites: agents are as quick as new ones that never knew it empty",
        setup: || timed(10),
        play: backup::leaves_no_trace,
    },
    Scenario {
        name: "starved",
        about: "an agent has 5 % of a core for 60 s while its API is read all the time: the others do not suffer",
        setup: slow::usual_interval,
        play: slow::starved,
    },
    Scenario {
        name: "trace-one-way",
        about: "`tidings members` on a third host names the two ends and the direction of a one-way cut",
        setup: diagnosis::shipped,
        play: diagnosis::one_way,
    },
    Scenario {
        name: "trace-udp",
        about: "it names the host whose UDP is blocked",
        setup: diagnosis::shipped,
        play: diagnosis::blocked_udp,
    },
    Scenario {
        name: "trace-key",
        about: "it names the member that has restarted with a wrong key",
        setup: diagnosis::shipped,
        play: diagnosis::wrong_key,
    },
    Scenario {
        name: "trace-clone",
        about: "it gives the IP addresses of a host and its clone",
        setup: || Setup { hosts: 3, addressing: Addressing::Names, ..diagnosis::shipped() },
        play: diagnosis::clone,
    },
    Scenario {
        name: "trace-settings",
        about: "it names the member whose settings differ",
        setup: diagnosis::shipped,
        play: diagnosis::settings,
    },
    Scenario {
        name: "trace-starved",
        about: "it names the member that is CPU-starved",
        setup: diagnosis::shipped,
        play: diagnosis::starved,
    },
    Scenario {
        name: "trace-flap",
        about: "it names the host whose link has flapped, even on an agent that has started since",
        setup: diagnosis::shipped,
        play: diagnosis::flap,
    },
    Scenario {
        name: "trace-pause",
        about: "it names the member that was paused, and does not blame its link",
        setup: diagnosis::shipped,
        play: diagnosis::pause,
    },
    Scenario {
        name: "trace-morning",
        about: "`tidings history` names eight kinds of incident, after the grace period, 10,000 writes and a restart",
        setup: morning::setup,
        play: morning::morning,
    },
    Scenario {
        name: "reports-deploy",
        about: "agents leave or are killed, and restart: there is no warning, and each writes its report once",
        setup: diagnosis::shipped,
        play: reports::deploy,
    },
    Scenario {
        name: "reports-join",
        about: "short key-values travel with a join; the agent's report follows, without an event",
        setup: diagnosis::shipped,
        play: reports::join,
    },
    Scenario {
        name: "reports-two-hosts",
        about: "a report yields to the user's keys at a limit; a crash of the only peer is not blamed on the network",
        setup: || Setup { hosts: 2, ..diagnosis::shipped() },
        play: reports::two_hosts,
    },
    Scenario {
        name: "reports-partition",
        about: "4 hosts are cut off from 5: nobody writes meanwhile, and each of the 4 at most once afterwards",
        setup: || Setup { hosts: 9, ..diagnosis::shipped() },
        play: reports::partition,
    },
    Scenario {
        name: "as-simulated",
        about: "20 hosts, without loss and with 30 %, send about as many bytes and see a crash about as soon as simulated \
             ones; they see it within 30 s if ARP is lost too",
        setup: simulated::twenty_hosts,
        play: simulated::as_simulated,
    },
];

fn with_key() -> Setup {
    Setup { encryption: Encryption::Key, ..Setup::default() }
}

/// Returns a setup with a key and the default settings, for scenarios that bound a time.
fn timed(hosts: u8) -> Setup {
    Setup { hosts, encryption: Encryption::Key, has_priority: true, ..slow::usual_interval() }
}

impl Scenario {
    /// Plays the scenario in a new cluster.
    pub(crate) fn run(&self, program: &Program) -> Outcome {
        match Cluster::start(program, (self.setup)()) {
            Ok(mut cluster) => self.play_in(&mut cluster),
            Err(error) => Outcome::from(Err(error.context("the cluster did not start"))),
        }
    }

    fn play_in(&self, cluster: &mut Cluster<'_>) -> Outcome {
        let mut result = (self.play)(cluster).and_then(|()| {
            ensure!(!cluster.has_fault(), "the scenario ended with the network broken");
            Ok(())
        });
        let views = match cluster.views() {
            Ok(views) => views,
            Err(error) => {
                result = result.and(Err(error));
                Vec::new()
            }
        };
        if result.is_err() && !interrupt::is_raised() {
            cluster.tell(format_args!("the end of each log:\n{}", cluster.log_tails(LOG_LINES)));
        }
        Outcome { result, details: views.iter().map(report::line).collect() }
    }
}
