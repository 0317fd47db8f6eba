//! Tests the code for the core in the repository's README. A test in `xtask` checks that the README matches.

use tidings_core::rand_core::UnwrapErr;
use tidings_core::{Address, Config, ConfigError, EndpointConfig, Instant, NodeId, Output};

#[test]
fn readme_loop_dials_the_seed() -> Result<(), ConfigError> {
    let seed = Address::new("192.0.2.1", 7000);
    let mut config = EndpointConfig::new(Config::new(NodeId::new("web", 1, Address::new("192.0.2.2", 7000))));
    config.node.seeds = vec![seed.clone()];
    config.keys = Some(crate::common::keys("1"));
    let (start, random) = (Instant::ZERO, UnwrapErr(getrandom::SysRng));
    let wait_until = |deadline| (deadline < Instant::from_secs(1)).then_some(deadline);
    let mut outputs = Vec::new();
    let mut perform = |output| outputs.push(output);

    let mut endpoint = tidings_core::Endpoint::new(config, start, random)?;
    while let Some(now) = wait_until(endpoint.poll_timeout()) {
        endpoint.handle_timeout(now); // and handle_datagram or handle_read for what has arrived
        while let Some(output) = endpoint.poll_output(now) {
            perform(output); // send a datagram, connect, write, close, or report an event
        }
    }

    let dials_seed = |output: &Output| match output {
        Output::Connect { to, .. } => *to == seed,
        Output::Datagram { to, .. } => to.to_socket_addr() == seed.to_socket_addr(),
        _ => false,
    };
    assert!(outputs.iter().any(dials_seed), "{outputs:?}");
    Ok(())
}
