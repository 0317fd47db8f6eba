//! The interop scenarios. Each is a function that drives a mixed cluster.

mod collection;
mod cost;
mod crash;
mod faults;
mod key_values;
mod large;
mod late;
mod leaving;
mod lifetimes;
mod membership;
mod replacement;
mod tls;

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_harness::scenarios::{self, Outcome};

use crate::environment::Environment;
use crate::mixed_cluster::{MixedCluster, Setup};
use crate::report;

/// The longest that a scenario may take; each wait in it has a shorter limit of its own.
const SCENARIO_TIMEOUT: Duration = Duration::from_secs(180);

type Story<'a> = Pin<Box<dyn Future<Output = Result<()>> + Send + 'a>>;

pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    about: &'static str,
    /// How many times the scenario runs, each time in a new cluster.
    runs: u32,
    setup: fn() -> Setup,
    play: for<'a> fn(&'a mut MixedCluster) -> Story<'a>,
}

impl scenarios::Scenario for Scenario {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn runs(&self) -> u32 {
        self.runs
    }
}

/// All scenarios, in the order in which they are played.
pub(crate) const ALL: &[Scenario] = &[
    Scenario {
        name: "everyone-live",
        about: "2 aiocluster nodes and 2 of ours: all see each other as live, and keep doing so",
        runs: 1,
        setup: Setup::default,
        play: |cluster| Box::pin(membership::everyone_live(cluster)),
    },
    Scenario {
        name: "python-keys",
        about: "what an aiocluster node sets, changes and deletes is seen by ours",
        runs: 1,
        setup: Setup::default,
        play: |cluster| Box::pin(key_values::of_python(cluster)),
    },
    Scenario {
        name: "our-keys",
        about: "what a node of ours sets, changes and deletes is seen by aiocluster nodes",
        runs: 1,
        setup: Setup::default,
        play: |cluster| Box::pin(key_values::of_ours(cluster)),
    },
    Scenario {
        name: "python-lifetimes",
        about: "set_with_ttl and delete_after_ttl of an aiocluster node are seen by ours, and end",
        runs: 1,
        setup: lifetimes::setup,
        play: |cluster| Box::pin(lifetimes::of_python(cluster)),
    },
    Scenario {
        name: "our-lifetimes",
        about: "our values for the grace period, and for a time of their own, are seen by aiocluster nodes, and end",
        runs: 1,
        setup: lifetimes::setup,
        play: |cluster| Box::pin(lifetimes::of_ours(cluster)),
    },
    Scenario {
        name: "python-crash",
        about: "an aiocluster node is killed and comes back with a new generation",
        runs: 1,
        setup: Setup::default,
        play: |cluster| Box::pin(crash::of_python(cluster)),
    },
    Scenario {
        name: "our-crash",
        about: "a node of ours is dropped and comes back with a new generation",
        runs: 1,
        setup: Setup::default,
        play: |cluster| Box::pin(crash::of_ours(cluster)),
    },
    Scenario {
        name: "other-cluster",
        about: "an aiocluster node and one of ours with another cluster id stay apart, and are counted",
        runs: 1,
        setup: Setup::default,
        play: |cluster| Box::pin(membership::other_cluster(cluster)),
    },
    Scenario {
        name: "five-and-five",
        about: "5 aiocluster nodes and 5 of ours: all see each other as live, with each other's key",
        runs: 1,
        setup: large::ten_members,
        play: |cluster| Box::pin(membership::everyone_live(cluster)),
    },
    Scenario {
        name: "python-5000-keys",
        about: "5,000 keys of an aiocluster node that goes on writing reach each of ours, though Python relays with holes",
        runs: 1,
        setup: large::relays,
        play: |cluster| Box::pin(large::python_owner(cluster)),
    },
    Scenario {
        name: "our-5000-keys",
        about: "5,000 keys of a node of ours, set at once, reach every aiocluster node",
        runs: 5,
        setup: Setup::default,
        play: |cluster| Box::pin(large::our_owner(cluster)),
    },
    Scenario {
        name: "our-5000-keys-at-ten",
        about: "the same among 5 aiocluster nodes and 5 of ours",
        runs: 2,
        setup: large::ten_members,
        play: |cluster| Box::pin(large::our_owner(cluster)),
    },
    Scenario {
        name: "late-python",
        about: "an aiocluster node that joins through another misses keys of ours, and none once they are published again",
        runs: 1,
        setup: Setup::default,
        play: |cluster| Box::pin(late::python(cluster)),
    },
    Scenario {
        name: "python-collection",
        about: "tombstones of an aiocluster node are collected: no live key of it is lost at ours",
        runs: 1,
        setup: collection::setup,
        play: |cluster| Box::pin(collection::of_python(cluster)),
    },
    Scenario {
        name: "our-collection",
        about: "tombstones of ours are collected: no live key is lost anywhere",
        runs: 1,
        setup: collection::setup,
        play: |cluster| Box::pin(collection::of_ours(cluster)),
    },
    Scenario {
        name: "python-newest-gone",
        about: "the newest version of an aiocluster node was collected: one of ours joins, and hears from aiocluster nodes alone",
        runs: 1,
        setup: collection::python_nodes,
        play: |cluster| Box::pin(collection::newest_of_python(cluster)),
    },
    Scenario {
        name: "our-newest-gone",
        about: "the newest version of a node of ours was collected: an aiocluster node and one of ours join",
        runs: 1,
        setup: collection::setup,
        play: |cluster| Box::pin(collection::newest_of_ours(cluster)),
    },
    Scenario {
        name: "oversized-packets",
        about: "an aiocluster node sends packets over 65,507 bytes: ours take them",
        runs: 1,
        setup: Setup::default,
        play: |cluster| Box::pin(faults::oversized_packets(cluster)),
    },
    Scenario {
        name: "lower-generation",
        about: "an aiocluster node comes back with a lower generation, as after a reboot",
        runs: 1,
        setup: Setup::default,
        play: |cluster| Box::pin(faults::lower_generation(cluster)),
    },
    Scenario {
        name: "leaving",
        about: "a node of ours leaves, and one of ours who meets only aiocluster nodes knows it as left",
        runs: 1,
        setup: leaving::setup,
        play: |cluster| Box::pin(leaving::through_a_python_relay(cluster)),
    },
    Scenario {
        name: "silence",
        about: "an aiocluster node falls silent in mid-exchange: ours go on, and take it back",
        runs: 1,
        setup: Setup::default,
        play: |cluster| Box::pin(faults::silence_in_mid_exchange(cluster)),
    },
    Scenario {
        name: "rolling-replacement",
        about: "5 aiocluster nodes are replaced by ours one after the other under a writer, nothing is lost, and ours change over",
        runs: 1,
        setup: replacement::setup,
        play: |cluster| Box::pin(replacement::rolling(cluster)),
    },
    Scenario {
        name: "mtls",
        about: "2 aiocluster nodes and 2 of ours over mutual TLS: all see each other as live",
        runs: 1,
        setup: tls::mutual,
        play: |cluster| Box::pin(tls::everyone_live(cluster)),
    },
    Scenario {
        name: "server-auth-only-tls",
        about: "the same where only the dialled side shows a certificate, as all share one name",
        runs: 1,
        setup: tls::server_auth_only,
        play: |cluster| Box::pin(tls::everyone_live(cluster)),
    },
    Scenario {
        name: "mtls-strangers",
        about: "aiocluster nodes without TLS, with another authority's certificate, or with another's name: ours take none",
        runs: 1,
        setup: tls::mutual,
        play: |cluster| Box::pin(tls::strangers(cluster)),
    },
    Scenario {
        name: "cost",
        about: "the load on 5 aiocluster nodes beside 5 of ours, compared with 5 more aiocluster nodes",
        runs: 1,
        setup: cost::setup,
        play: |cluster| Box::pin(cost::steady(cluster)),
    },
    Scenario {
        name: "cost-dead-owner",
        about: "the same when an owner has died whose keys all aiocluster nodes hold with holes",
        runs: 1,
        setup: cost::setup,
        play: |cluster| Box::pin(cost::dead_owner(cluster)),
    },
];

impl Scenario {
    /// Plays the scenario once, in a new cluster.
    pub(crate) async fn run(&self, environment: &Environment) -> Outcome {
        let mut cluster = match MixedCluster::start(environment, &(self.setup)()).await {
            Ok(cluster) => cluster,
            Err(error) => return Outcome::from(Err(error.context("the cluster did not start"))),
        };
        let played = match tokio::time::timeout(SCENARIO_TIMEOUT, (self.play)(&mut cluster)).await {
            Ok(result) => result,
            Err(_) => Err(anyhow::anyhow!("the scenario took longer than {SCENARIO_TIMEOUT:?}")),
        };
        let views = cluster.views().await;
        let result = match (&views, played) {
            (_, Err(error)) => {
                tell_last_words(&cluster);
                Err(error)
            }
            (Err(error), Ok(())) => Err(anyhow::anyhow!("at the end: {error:#}")),
            (Ok(_), Ok(())) => no_python_node_is_at_a_loss(&cluster).await,
        };
        Outcome { result, details: views.unwrap_or_default().iter().map(report::line).collect() }
    }
}

/// Prints the standard error of each aiocluster node, to help explain a failure.
fn tell_last_words(cluster: &MixedCluster) {
    for peer in cluster.python_peers() {
        if let Some(text) = peer.last_words() {
            cluster.tell(format_args!("{} wrote to its standard error:{text}", peer.node_id()));
        }
    }
}

/// Fails if an aiocluster node logged an unexpected error, which no tidings node may cause.
async fn no_python_node_is_at_a_loss(cluster: &MixedCluster) -> Result<()> {
    for peer in cluster.python_peers() {
        let errors = peer.stats().await?.errors;
        ensure!(errors == 0, "{}", peer.explain(anyhow::anyhow!("the node logged {errors} unexpected errors")));
    }
    Ok(())
}
