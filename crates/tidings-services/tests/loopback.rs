//! Who lists an instance with a loopback address, among hosts in virtual time.

use std::cell::OnceCell;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use tidings_services::internal::{Catalogue, Lookup, State, survey};
use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated};

const SECOND: Duration = Duration::from_secs(1);

/// Starts a host with a node for each name, and returns them. They advertise the host's name if `by_name`, or else its
/// address. The first node of the host `one` is the seed.
fn start(sim: &mut Sim, host: &'static str, names: &'static [&str], by_name: [bool; 2]) -> Vec<(Cluster, Catalogue)> {
    let nodes = Rc::new(OnceCell::new());
    let slot = Rc::clone(&nodes);
    sim.host(host, move || {
        let slot = Rc::clone(&slot);
        async move {
            let ip = Simulated::resolve(host, 0).await.expect("the host exists")[0].ip().to_string();
            let mut started = Vec::new();
            for ((name, by_name), port) in names.iter().zip(by_name).zip(7000..) {
                let advertised = format!("{}:{port}", if by_name { host } else { &ip });
                let builder =
                    Cluster::builder(*name).listen(format!("{ip}:{port}")).advertise(advertised).seed("one:7000");
                let cluster = builder.start().await.expect("the node starts");
                started.push((cluster.clone(), Catalogue::start::<Simulated>(&cluster.to_any(), 3_600 * SECOND)));
            }
            slot.get_or_init(|| started);
            pending::<()>().await;
        }
    });
    sim.run_until(10 * SECOND, || nodes.get().is_some());
    nodes.get().expect("the nodes have started").clone()
}

fn listed((_, catalogue): &(Cluster, Catalogue)) -> String {
    let Lookup::Found(instances) = catalogue.service("orders") else { panic!("no answer") };
    Vec::from_iter(instances.iter().map(|instance| instance.address().to_string())).join(" ")
}

#[test]
fn only_its_own_host_lists_a_loopback_address() {
    for by_name in [[false, true], [true, false]] {
        let mut sim = Sim::new(1);
        let one = start(&mut sim, "one", &["server", "neighbour"], by_name);
        let two = start(&mut sim, "two", &["client"], by_name);
        sim.run_for(10 * SECOND);

        for address in ["127.0.1.1:8080", "[::1]:8080", "localhost:8080", "App.LOCALHOST.:8080"] {
            one[0].0.set("service.orders", address).expect("the node runs");
            sim.run_for(3 * SECOND);
            assert_eq!([&one[0], &one[1], &two[0]].map(listed), [address, address, ""], "{by_name:?}");

            let seen = &survey(&two[0].1, Some("orders"))[0].instances[0];
            assert!(seen.state == State::Invalid && seen.why.as_ref().is_some_and(|why| why.contains("loopback")));
            assert_eq!([&one[0], &one[1]].map(|(_, it)| it.loopback_notice().is_some()), [true, false]);
        }

        one[0].0.set("agent.service.orders", "a=serving,localhost:1 b=serving,one:2").expect("the node runs");
        sim.run_for(3 * SECOND);
        assert_eq!([&one[1], &two[0]].map(listed), ["localhost:1 one:2", "one:2"]);
    }
}

#[test]
fn loopback_address_of_another_host_does_not_end_a_hold() {
    let mut sim = Sim::new(1);
    let hosts = [("one", &["client"]), ("two", &["server"]), ("three", &["careless"])];
    let [client, server, careless] = hosts.map(|(host, names)| start(&mut sim, host, names, [false; 2]).remove(0));
    server.0.set("service.orders", "two:80").expect("the node runs");
    careless.0.set("service.orders", "127.0.0.1:80").expect("the node runs");
    sim.run_for(10 * SECOND);

    sim.crash("two");
    sim.run_for(60 * SECOND);
    assert_eq!(listed(&client), "two:80");
}
