//! The simulator runs the node that users deploy.

use tidings_core::{Address, Config, Endpoint, EndpointConfig, Instant, NodeId, TestNetwork};
use tidings_sim::runtime::{Cluster, Sim};
use tidings_sim::{Hosts, LinkConfig, Scenario, World};

/// Returns the settings as a file would have them, without the node's id and seeds.
fn settings(config: &Config) -> toml::Table {
    let mut table = toml::Table::try_from(config).expect("settings fit into TOML");
    table.retain(|key, _| !["node_id", "seeds"].contains(&key));
    table
}

#[test]
fn cluster_endpoint_world_and_scenario_start_with_equal_settings() {
    let config = Config::new(NodeId::new("a", 1, Address::new("127.0.0.1", 7000)));

    let cluster = Sim::new(1).block_on(super::MINUTE, async {
        settings(&Cluster::builder("a").generation(1).start().await.expect("a free port").config())
    });
    for switch in ["detect_refusals", "detect_lateness", "reuse_connections"] {
        assert_eq!(cluster[switch].as_bool(), Some(true), "{switch}");
    }

    let endpoint = Endpoint::new(EndpointConfig::new(config.clone()), Instant::ZERO, TestNetwork::new(1).random());
    let endpoint = endpoint.expect("valid settings");
    assert_eq!(settings(endpoint.node().config()), cluster);

    let mut world = World::new(1, LinkConfig::default());
    world.add(config).expect("valid settings");
    let node = world.node(0).expect("it runs");
    assert_eq!(settings(node.config()), cluster);
    assert!(node.uses_datagrams() && endpoint.node().uses_datagrams());

    assert_eq!(settings(&Scenario::default().config(0, 1)), cluster);
    assert!(Hosts::default().reuse_connections);
}
