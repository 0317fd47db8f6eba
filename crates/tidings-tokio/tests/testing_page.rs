//! The test of a service in `docs/testing.md`. A test in `xtask` checks that both copies match.

use std::error::Error;
use std::time::Duration;

use tidings_driver::Runtime;
use tidings_services::Services;
use tidings_sim::runtime::{Cluster, Sim, Simulated, is_running, stop_requested};

async fn server(name: &str) -> Result<(), Box<dyn Error>> {
    let node = Cluster::builder(name).listen(format!("{name}:7000")).seed("test:7000").start().await?;
    node.wait_until_synced(Duration::from_secs(30)).await?;
    let listener = Simulated::bind("0.0.0.0:8080".parse()?).await?;
    let offer = Services::new(&node).offer("orders", Simulated::local_addr(&listener)?)?;

    stop_requested().await;
    offer.drain("stopping").await;
    node.leave().await;
    Ok(())
}

#[test]
fn server_is_unlisted_before_it_stops() -> Result<(), Box<dyn Error>> {
    let minute = Duration::from_secs(60);
    let mut sim = Sim::new(1);
    for name in ["web-1", "web-2"] {
        sim.host(name, move || server(name));
    }

    let client = sim.block_on(minute, Cluster::builder("client").listen("test:7000").start())?;
    let orders = Services::new(&client).find("orders")?;
    sim.run_until(minute, || orders.load().len() == 2);

    sim.request_stop("web-1");
    sim.run_until(minute, || orders.load().len() == 1);
    sim.run_for(Duration::from_secs(2));
    assert!(is_running("web-1"), "calls under way need time to finish");

    let address = orders.load()[0].address().clone();
    sim.block_on(minute, async move {
        let resolved = Simulated::resolve(address.host(), address.port()).await?;
        Simulated::connect(resolved[0]).await
    })?;
    Ok(())
}
