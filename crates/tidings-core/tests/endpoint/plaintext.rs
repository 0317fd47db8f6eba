//! Without keys, secured streams or `allow_plaintext`, an endpoint stays on loopback.

use std::error::Error;
use std::net::SocketAddr;

use tidings_core::{
    Address, Channels, Config, ConfigError, DialError, Endpoint, EndpointConfig, Instant, NodeId, Output, Warning,
};

use crate::common::{SECOND, keys, live, network, random};

const OFF_LOOPBACK: [&str; 5] =
    ["10.0.0.1:7000", "192.0.2.1:7000", "[fd00::1]:7000", "[::ffff:10.0.0.1]:7000", "node1.example:7000"];

fn address(text: &str) -> Address {
    text.parse().expect("an address")
}

fn config(own: &str, seeds: &[&str]) -> EndpointConfig {
    let mut config = EndpointConfig::new(Config::new(NodeId::new(own, 1, address(own))));
    config.node.seeds = seeds.iter().map(|seed| address(seed)).collect();
    config
}

fn start(config: EndpointConfig) -> Result<Endpoint, ConfigError> {
    Endpoint::new(config, Instant::ZERO, random(1))
}

/// Runs the endpoint's timers for a few rounds, and returns its outputs.
fn run(endpoint: &mut Endpoint) -> Vec<Output> {
    let mut outputs = Vec::new();
    while let now = endpoint.poll_timeout()
        && now < Instant::from_secs(5)
    {
        endpoint.handle_timeout(now);
        outputs.extend(std::iter::from_fn(|| endpoint.poll_output(now)));
    }
    outputs
}

#[test]
fn endpoint_without_protection_starts_only_on_loopback() {
    for elsewhere in OFF_LOOPBACK {
        let error = start(config(elsewhere, &[])).unwrap_err();
        assert_eq!((error.field, &*error.value), ("node_id.gossip_advertise_addr", elsewhere));
        let error = start(config("127.0.0.1:7000", &["127.0.0.1:7001", elsewhere])).unwrap_err();
        assert_eq!((error.field, &*error.value), ("seeds", elsewhere));
    }
    for here in ["127.0.0.1:7000", "127.1.2.3:7000", "[::1]:7000", "[::ffff:127.0.0.1]:7000", "localhost:7000"] {
        let mut endpoint = start(config("127.0.0.1:7001", &[here])).unwrap();
        assert!(run(&mut endpoint).iter().any(|output| matches!(output, Output::Connect { .. })), "{here}");
        start(config(here, &[])).unwrap();
    }
}

#[test]
fn each_way_out_works_as_printed() -> Result<(), Box<dyn Error>> {
    let open = || config("192.0.2.1:7000", &["node2.example:7000"]);
    let message = start(open()).unwrap_err().to_string();
    let lines = Vec::from_iter(message.split('`').skip(1).step_by(2));
    assert_eq!(lines.len(), 3, "{message}");
    for line in lines {
        assert!(include_str!("plaintext.rs").contains(line), "{line} is not tried below");
    }

    let key_text = format!("{:0>64}", 1);
    for way in 1..=3 {
        let mut config = open();
        if way == 1 {
            config.keys = Some(key_text.parse()?);
        } else if way == 2 {
            config.channels = Channels::SecuredStreams;
        } else {
            config.allow_plaintext = true;
        }
        assert!(run(&mut start(config)?).iter().any(|output| matches!(output, Output::Connect { .. })), "{way}");
    }
    Ok(())
}

#[test]
fn later_addresses_off_loopback_are_refused_until_the_endpoint_has_a_key() {
    let now = Instant::ZERO;
    let mut endpoint = start(config("127.0.0.1:7000", &[])).unwrap();
    let resolved = SocketAddr::from(([192, 0, 2, 1], 7000));
    assert!(!endpoint.node().config().allows_dial_to(resolved));
    for elsewhere in OFF_LOOPBACK.map(address) {
        let node = endpoint.node_mut();
        assert_eq!(node.dial(now, &elsewhere), Err(DialError::OffLoopback));
        assert!(node.set_seeds(vec![elsewhere.clone()]).unwrap_err().allowed.contains("allow_plaintext"));
        assert!(node.set_advertise_addr(now, elsewhere).unwrap_err().allowed.contains("allow_plaintext"));
    }
    assert!(
        !run(&mut endpoint).iter().any(|output| matches!(output, Output::Connect { .. } | Output::Datagram { .. }))
    );

    let now = Instant::from_secs(5);
    endpoint.node_mut().set_advertise_addr(now, address("127.0.0.2:7000")).unwrap();
    assert!(!endpoint.node().config().allows_dial_to(resolved), "a move must not lift the rule");
    endpoint.set_keys(now, keys("1")).unwrap();
    assert!(endpoint.node_mut().dial(now, &resolved.into()).is_ok());
}

#[test]
fn what_comes_from_off_loopback_is_dropped_and_reported_once() {
    for (source, is_heard) in
        [("192.0.2.1:7001", false), ("[::ffff:10.0.0.1]:1", false), ("[::ffff:127.0.0.1]:7001", true)]
    {
        let mut endpoint = start(config("127.0.0.1:7000", &[])).unwrap();
        let source = source.parse().unwrap();
        endpoint.handle_datagram(Instant::ZERO, source, &mut [0xff; 40]);
        assert_eq!(endpoint.accept(Instant::ZERO, source).is_some(), is_heard, "{source}");

        let outputs = run(&mut endpoint);
        let warnings = outputs.iter().filter(|it| matches!(it, Output::Warning { reason: Warning::OffLoopback, .. }));
        assert_eq!(warnings.count(), usize::from(!is_heard), "{source}");
        assert_eq!(endpoint.node().stats().rejected.malformed, u64::from(is_heard), "{source}");
    }
}

#[test]
fn test_network_is_exempt_but_its_generator_alone_is_not() {
    let mut net = network(1);
    let mut create = |own| Endpoint::new(config(own, &["one:7000"]), net.now(), net.random()).unwrap();
    let (one, two, mut outside) = (create("one:7000"), create("192.0.2.2:7000"), create("192.0.2.3:7000"));
    net.add(one);
    net.add(two);
    net.run_until(SECOND * 30, |net| live(net) == [2, 2]);

    assert!(!run(&mut outside).iter().any(|output| matches!(output, Output::Connect { .. } | Output::Datagram { .. })));
    assert_eq!(outside.accept(Instant::from_secs(5), ([192, 0, 2, 2], 7000).into()), None);
}
