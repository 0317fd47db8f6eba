//! A sensor that is a member of an encrypted cluster, on a Cortex-M4 with embassy and embassy-net.
//!
//! It publishes its uptime, and obeys two keys of any member: it copies `sensor.display` to its own key `display`, and
//! leaves the cluster when `sensor.power` is `off`.
//!
//! `.ci/run device` runs it under qemu, beside three agents. For a real board, replace the module `board`, and keep
//! `driver` and `limits`.
#![no_std]
#![no_main]

extern crate alloc;

mod board;
mod driver;
mod limits;

use alloc::string::ToString;
use core::net::{Ipv4Addr, SocketAddr};

use chacha20::ChaCha20Rng;
use embassy_executor::Spawner;
use embassy_net::{Ipv4Cidr, Runner, Stack, StackResources, StaticConfigV4};
use embassy_time::{Instant, Timer};
use static_cell::StaticCell;
use tidings_core::rand_core::{Rng, SeedableRng};
use tidings_core::{Config, Endpoint, EndpointConfig, EventKind, Lifetime, NodeId};

use board::say;
use driver::{Driver, PORT};

const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 9, 0, 2);
const SEED: Ipv4Addr = Ipv4Addr::new(10, 9, 0, 1);

#[embassy_executor::main(entry = "cortex_m_rt::entry", executor = "board::Executor")]
async fn main(spawner: Spawner) {
    let board = board::start();
    // The entropy must differ at each start. Otherwise nonces repeat, which breaks the encryption.
    let mut random = ChaCha20Rng::from_seed(board.entropy);
    let stack = start_network(spawner, board.ethernet, random.next_u64());

    // The generation must be higher at each start. Without a wall clock, count the starts in flash.
    let mut config = Config::new(NodeId::new("sensor", board.starts, SocketAddr::from((ADDRESS, PORT)).into()));
    config.seeds.push(SocketAddr::from((SEED, PORT)).into());
    limits::fit_small_device(&mut config);
    let mut config = EndpointConfig::new(config);
    config.keys = Some(board.key.parse().expect("the board has a valid key"));

    // Create the endpoint last. It takes a wait between now and its first timer for a lack of processor time.
    let endpoint = Endpoint::new(config, driver::now(), random).expect("the settings are valid");
    static DRIVER: StaticCell<Driver> = StaticCell::new();
    let driver = &*DRIVER.init(Driver::new(endpoint));

    spawner.spawn(report(driver).expect("the task is not running yet"));
    driver.run(spawner, stack, |event| react(driver, event.kind)).await
}

fn start_network(spawner: Spawner, ethernet: board::Ethernet, seed: u64) -> Stack<'static> {
    static SOCKETS: StaticCell<StackResources<{ driver::SOCKETS }>> = StaticCell::new();
    let address = Ipv4Cidr::new(ADDRESS, 24);
    let config = StaticConfigV4 { address, gateway: None, dns_servers: Default::default() };
    let config = embassy_net::Config::ipv4_static(config);

    let (stack, runner) = embassy_net::new(ethernet, config, SOCKETS.init(StackResources::new()), seed);
    spawner.spawn(network(runner).expect("the task is not running yet"));
    stack
}

#[embassy_executor::task]
async fn network(mut runner: Runner<'static, board::Ethernet>) {
    runner.run().await
}

/// Publishes the uptime every five seconds, and prints the sensor's state.
#[embassy_executor::task]
async fn report(driver: &'static Driver) {
    loop {
        Timer::after_secs(5).await;
        publish(driver, "uptime", &Instant::now().as_secs().to_string());

        let (live, is_synced) = driver.read(|node| (node.live_nodes().len(), node.is_synced()));
        say!("{live} live, {}; {}", if is_synced { "synced" } else { "not synced" }, board::memory_use());
    }
}

fn react(driver: &Driver, event: EventKind) {
    match &event {
        EventKind::KeyChanged { key, new, .. } => match (&**key, &*new.value) {
            ("sensor.display", text) => publish(driver, "display", text),
            ("sensor.power", "off") => driver.call(|endpoint, now| endpoint.node_mut().leave(now)),
            _ => {}
        },
        EventKind::LeaveFinished { .. } => {
            say!("{event}; {}", board::memory_use());
            board::power_off()
        }
        _ => say!("{event}"),
    }
}

fn publish(driver: &Driver, key: &str, value: &str) {
    if let Err(error) = driver.call(|endpoint, now| endpoint.node_mut().set(now, key, value, Lifetime::Forever)) {
        say!("{key} is not published: {error}");
    }
}
