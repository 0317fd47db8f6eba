//! A balancer whose service prefers a zone.

use std::rc::Rc;

use tidings_sim::runtime::{Runtime, Sim, Simulated, each_seed};

use crate::site::{Mode, Site, in_zones};
use crate::{MINUTE, SECOND, WORK};

/// The calls a second that each server gets in the table of `docs/benchmarks.md`.
const RATE: u32 = 33;

fn load<const N: usize>(sim: &mut Sim, site: &Rc<Site<N>>, calls: usize, rate: u32) -> usize {
    let site = Rc::clone(site);
    sim.block_on(10 * MINUTE, async move { site.load(calls, rate, WORK).await })
}

#[test]
fn near_servers_share_the_calls_even_in_a_burst() {
    let mut sim = Sim::new(1);
    let site = Rc::new(in_zones(&mut sim, ["far", "near", "near", "far"]));
    assert_eq!(load(&mut sim, &site, 200, 10), 0);
    assert_eq!(site.take_shares(), [0, 100, 100, 0]);
    assert_eq!(load(&mut sim, &site, 200, 10_000), 0);
    assert_eq!(site.take_shares(), [0, 100, 100, 0]);

    // Only the calls before the first answer can find the near servers silent.
    assert_eq!(load(&mut sim, &site, 3_000, 100), 0);
    let shares = site.take_shares();
    assert!(shares[0] + shares[3] <= 12, "{shares:?}");

    site.node.set("zone", "far").unwrap();
    sim.block_on(MINUTE, Simulated::sleep(SECOND));
    assert_eq!(load(&mut sim, &site, 200, 10), 0);
    assert_eq!((site.take_shares(), site.connects()), ([100, 0, 0, 100], [1; 4]));
}

#[test]
fn crowded_near_server_yields_to_another_near_one() {
    let mut sim = Sim::new(1);
    // If these idle servers counted for the mean, the healthy near one would look crowded too.
    let mut zones = ["far"; 12];
    zones[..2].fill("near");
    let site = Rc::new(in_zones(&mut sim, zones));
    site.servers[0].lock().mode = Mode::Busy { workers: 1, errors: 0 };
    assert_eq!(load(&mut sim, &site, 3_000, 100), 0);
    let shares = site.take_shares();
    assert!(shares[1] > 2_700, "{shares:?}");
}

#[test]
fn broken_near_server_costs_no_more_calls_than_any_other() {
    for (mode, most) in [(Mode::Failing, 3), (Mode::HangingUp, 3), (Mode::Refusing, 1), (Mode::Congested, 0)] {
        let mut sim = Sim::new(1);
        let site = Rc::new(in_zones(&mut sim, ["near", "far", "far"]));
        site.servers[0].lock().mode = mode;
        let failures = load(&mut sim, &site, 165, RATE);
        assert!(failures <= most, "{mode:?}: {failures}");
    }
}

/// The limits are those of that table.
#[test]
fn loss_of_the_last_near_server_costs_no_more_calls_than_any_other() {
    type Fault = fn(&mut Sim, &Site<3>);
    let faults: [(&str, usize, Fault); 3] = [
        ("stops", 0, |sim, _| sim.request_stop("server-0")),
        ("is killed", 8, |sim, site| {
            site.servers[0].lock().mode = Mode::Refusing;
            sim.crash("server-0");
        }),
        ("vanishes", 10, |sim, site| {
            site.servers[0].lock().mode = Mode::Vanished;
            sim.partition(["server-0"], ["server-1", "server-2", "test"]);
            sim.crash("server-0");
        }),
    ];

    for (name, most, fault) in faults {
        each_seed(0..3, |sim| {
            let site = Rc::new(in_zones(sim, ["near", "far", "far"]));
            let (delay, at) = (sim.random().duration(SECOND, 2 * SECOND), Rc::clone(&site));
            sim.schedule(delay, move |sim| fault(sim, &at));
            let failures = load(sim, &site, 165, RATE);
            assert!(failures <= most, "the server {name}, and {failures} calls fail");

            sim.heal();
            sim.restart("server-0");
            sim.run_for(20 * SECOND);
            site.take_shares();
            assert_eq!((load(sim, &site, 50, 10), site.take_shares()), (0, [50, 0, 0]), "{name}");
        });
    }
}
