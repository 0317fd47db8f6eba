//! What the other members see of an offer.

use tidings_driver::WriteError;
use tidings_services::internal::{Catalogue, survey};
use tidings_services::{Offer, ServiceError, Services};
use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated};

use crate::{MINUTE, SECOND, described, simulate, synced, until};

/// Returns whether the drain was heard, and how many whole seconds it took.
async fn timed_drain(offer: &Offer) -> (bool, u64) {
    let began = Simulated::now();
    (offer.drain("deploy").await, (Simulated::now() - began).as_secs())
}

fn own_keys(node: &Cluster) -> Vec<String> {
    node.member(node.name()).unwrap().state.iter().map(|(key, _)| key.to_owned()).collect()
}

#[test]
fn failure_and_drain_are_independent_and_an_agent_shows_their_reasons() {
    for id in ["default", "blue"] {
        simulate(async move |site| {
            let (client, services) = site.start("seed").await;
            let (server, offers) = site.start("a").await;
            let (orders, agent) =
                (services.find("orders").unwrap(), Catalogue::start::<Simulated>(&client.to_any(), MINUTE));
            let is = async |expected: &str| {
                Simulated::sleep(2 * SECOND).await;
                let instance = survey(&agent, Some("orders")).remove(0).instances.remove(0);
                assert_eq!(format!("{:?} {}", instance.state, instance.why.unwrap_or_default()).trim(), expected);
                assert_eq!(orders.load().len(), usize::from(expected == "Serving"), "{id}: {expected}");
            };

            let offer = offers.offer_instance("orders", id, "a:1").unwrap();
            is("Serving").await;
            offer.fail(&"ü".repeat(100_000));
            is(&format!("Failing {}", "ü".repeat(200))).await;
            assert!(offer.drain("deploy").await);
            offer.recover().unwrap();
            is("Drained deploy").await;
            offer.fail("no database");
            offer.undrain().unwrap();
            is("Failing no database").await;
            offer.recover().unwrap();
            is("Serving").await;

            // The next offer inherits nothing.
            offer.fail("again");
            offer.drain("again").await;
            offer.withdraw();
            assert_eq!(own_keys(&server), [""; 0]);
            let _next = offers.offer_instance("orders", id, "a:1").unwrap();
            is("Serving").await;
        });
    }
}

#[test]
fn all_services_of_a_node_share_its_list_and_other_nodes_do_not() {
    simulate(async |site| {
        let (seed, services) = site.start("seed").await;
        let (server, _) = site.start("a").await;
        let blue = Services::new(&server).offer_instance("orders", "blue", "a:1").unwrap();
        let _green = Services::new(&server).offer_instance("orders", "green", "a:2").unwrap();
        let _other = Services::new(&seed).offer_instance("orders", "blue", "seed:1").unwrap();

        let orders = services.find("orders").unwrap();
        until(&orders, "a/blue a:1, a/green a:2, seed/blue seed:1").await;
        drop(blue);
        until(&orders, "a/green a:2, seed/blue seed:1").await;
        assert_eq!(server.get("service.orders").as_deref(), Some("a:2"), "for readers that know no lists");
    });
}

#[test]
fn node_stops_with_its_last_offer_and_service() {
    simulate(async |site| {
        let (seed, _) = site.start("seed").await;
        let (_, services) = site.start("a").await;
        let kept = (services.offer("orders", "a:1").unwrap(), services.find("orders").unwrap());
        drop(services);
        Simulated::sleep(MINUTE).await;
        assert_eq!(seed.live_nodes().len(), 2);

        drop(kept);
        Simulated::sleep(MINUTE).await;
        assert_eq!(seed.live_nodes().len(), 1);
    });
}

#[test]
fn unspecified_address_follows_the_node_and_keeps_its_state() {
    Sim::new(1).block_on(MINUTE, async {
        let (node, services) = synced(Cluster::builder("one").listen("0.0.0.0:7000").advertise("10.9.0.1:7000")).await;
        let [_any, failing, _fixed] = [("any", "0.0.0.0:1"), ("failing", "[::]:2"), ("fixed", "10.9.0.1:3")]
            .map(|(id, address)| services.offer_instance("orders", id, address).unwrap());
        let orders = services.find("orders").unwrap();
        assert_eq!(described(&orders.load()), "one/any 10.9.0.1:1, one/failing 10.9.0.1:2, one/fixed 10.9.0.1:3");

        failing.fail("no database");
        node.set_advertise_addr("one.example:7000").unwrap();
        until(&orders, "one/any one.example:1, one/fixed 10.9.0.1:3").await;
        failing.recover().unwrap();
        assert_eq!(failing.address().to_string(), "one.example:2");
        assert_eq!(orders.load()[1].address(), &failing.address());

        node.set_advertise_addr("[fd00::1]:7000").unwrap();
        assert!(services.offer("mail", "0.0.0.0:25").unwrap_err().to_string().contains("listen on [::]"));
        assert_eq!(services.offer("mail", "[::]:25").unwrap().address().to_string(), "[fd00::1]:25");
    });
}

#[test]
fn drain_is_bounded_and_says_whether_anybody_heard() {
    simulate(async |site| {
        let (seed, services) = site.start("seed").await;
        let offer = services.offer("orders", "seed:1").unwrap();
        assert_eq!(timed_drain(&offer).await, (false, 0), "alone");

        let _others = [site.start("a").await, site.start("b").await];
        for (cut_off, expected) in [(&[][..], (true, 3)), (&["a"], (true, 6)), (&["a", "b"], (false, 6))] {
            site.0.heal();
            offer.undrain().unwrap();
            Simulated::sleep(MINUTE).await;
            site.0.partition(["seed", "b"].into_iter().filter(|it| !cut_off.contains(it)), cut_off.iter().copied());
            assert_eq!(timed_drain(&offer).await, expected, "without {cut_off:?}");
        }

        seed.shutdown().await;
        assert_eq!(timed_drain(&offer).await, (false, 0), "stopped");
        assert_eq!(offer.undrain(), Err(ServiceError::Write(WriteError::Stopped)));
    });
}

#[test]
fn drained_server_is_not_held_after_it_leaves() {
    simulate(async |site| {
        let (_client, services) = site.start("seed").await;
        let (server, offers) = site.start("a").await;
        let (orders, offer) = (services.find("orders").unwrap(), offers.offer("orders", "a:1").unwrap());
        until(&orders, "a/default a:1").await;

        drop(offer.drain("stopping"));
        server.leave().await;
        Simulated::sleep(MINUTE).await;
        assert_eq!(described(&orders.load()), "");
    });
}

#[test]
fn bad_offers_name_the_way_out_and_change_nothing() {
    simulate(async |site| {
        let (node, services) = site.start("seed").await;
        node.set("service.Mail", "seed:25").unwrap();
        let _blue = services.offer_instance("orders", "blue", "seed:1").unwrap();
        let before = node.version();

        for (name, id, address, kind, advice) in [
            ("Orders", "a", "h:1", "Name", "a-z"),
            ("orders/a", "a", "h:1", "Name", "a-z"),
            ("orders..eu", "a", "h:1", "Name", "dots between"),
            ("service.orders", "a", "h:1", "Name", r#"write "orders""#),
            ("orders", "", "h:1", "Id", "1 to 63"),
            ("orders", "*", "h:1", "Id", "a-z"),
            ("orders", "a", "8080", "Address", "8080"),
            ("orders", "a", "0.0.0.0:0", "Address", "the listener's local address"),
            ("orders", "a", "224.0.0.1:1", "Address", "the one that callers use"),
            ("orders", "a", "010.0.0.5:1", "Address", "leading zeros"),
            ("orders", "blue", "h:1", "Taken", "another id"),
            ("mail", "a", "h:1", "Taken", r#""service.Mail" itself; delete it"#),
        ] {
            let error = services.offer_instance(name, id, address).unwrap_err();
            assert!(format!("{error:?}").starts_with(kind) && error.to_string().contains(advice), "{error:?}");
        }
        assert_eq!(node.version(), before);

        let offer = |number: usize| services.offer_instance("orders", &number.to_string(), "h:1");
        let _offers = Vec::from_iter((1..64).map(|number| offer(number).unwrap()));
        assert!(matches!(offer(64), Err(ServiceError::TooMany(text)) if text.contains("64 are allowed")));
        assert_eq!(services.find("orders").unwrap().load().len(), 64);
    });
}

#[test]
fn full_node_refuses_offers_but_no_failure_or_drain() {
    simulate(async |site| {
        let (node, services) = synced(site.builder("seed").config(|config| config.limits.max_keys_per_node = 8)).await;
        let (orders, offer) = (services.find("orders").unwrap(), services.offer("orders", "seed:1").unwrap());
        let fill = || (0..).take_while(|number| node.set(format!("own-{number}"), "x").is_ok()).count();
        assert!(fill() < 8);
        assert!(services.offer_instance("orders", "blue", "seed:2").is_err());

        drop(offer.drain(&"x".repeat(200)));
        assert_eq!(described(&orders.load()), "");
        offer.recover().unwrap();
        assert_eq!(described(&orders.load()), "", "a recovery has ended the drain");
        offer.undrain().unwrap();
        assert_eq!(described(&orders.load()), "seed/default seed:1");

        offer.fail("no database");
        assert_eq!(described(&orders.load()), "");
    });
}
