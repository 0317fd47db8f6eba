//! The keys of an instance's member, and what a service does with them.

use tidings_driver::Member;
use tidings_services::{Instance, Service};
use tidings_sim::runtime::{Runtime, Simulated};

use crate::{MINUTE, SECOND, described, simulate, synced, until};

fn fallback(service: &Service) -> String {
    Vec::from_iter(service.load().fallback().iter().map(Instance::member)).join(" ")
}

#[test]
fn instance_shows_present_keys_without_a_new_list() {
    simulate(async |site| {
        let (_client, services) = site.start("seed").await;
        let (server, offers) = synced(site.builder("a").key_value("version", "1")).await;
        let (orders, offer) = (services.find("orders").unwrap(), offers.offer("orders", "a:1").unwrap());
        until(&orders, "a/default a:1").await;
        let seen = orders.load().clone();
        assert_eq!([seen[0].get("version"), seen[0].get("zone")], [Some("1".to_owned()), None]);

        server.set("version", "2").unwrap();
        assert!(Simulated::timeout(MINUTE, orders.changed(&seen)).await.is_none());
        assert_eq!(seen[0].get("version").as_deref(), Some("2"));
        assert!(orders.load().is_same(&seen));

        server.shutdown().await;
        until(&orders, "a/default a:1 held").await;
        assert_eq!(orders.load()[0].get("version").as_deref(), Some("2"));
        drop(offer);
    });
}

#[test]
fn near_instances_are_listed_while_one_serves() {
    simulate(async |site| {
        let (client, services) = synced(site.builder("seed").key_value("zone", "x")).await;
        let all = services.find("orders").unwrap();
        let near = all.clone().prefer("zone");
        let (a, at_a) = synced(site.builder("a").key_value("zone", "y")).await;
        let (b, at_b) = synced(site.builder("b").key_value("zone", "x")).await;
        let (_c, at_c) = site.start("c").await;
        let offers =
            [(at_a, "a:1"), (at_b, "b:1"), (at_c, "c:1")].map(|(at, address)| at.offer("orders", address).unwrap());
        let everyone = "a/default a:1, b/default b:1, c/default c:1";
        until(&all, everyone).await;
        let expect = async |listed: &str, others: &str| {
            until(&near, listed).await;
            assert_eq!([fallback(&near), fallback(&all)], [others, ""]);
        };
        expect("b/default b:1", "a c").await;

        offers[1].fail("no database");
        expect("a/default a:1, c/default c:1", "").await;
        offers[1].recover().unwrap();
        expect("b/default b:1", "a c").await;

        // Only the number of near instances changes, not the order.
        a.set("zone", "x").unwrap();
        expect("a/default a:1, b/default b:1", "c").await;
        b.set("zone", "z").unwrap();
        expect("a/default a:1", "b c").await;

        client.set("zone", "z").unwrap();
        assert_eq!(described(&near.load()), "b/default b:1");
        // Two members without a zone are not near each other.
        client.delete("zone").unwrap();
        expect(everyone, "").await;
    });
}

#[test]
fn service_places_keys_on_its_members_in_all_zones() {
    simulate(async |site| {
        let (client, services) = synced(site.builder("seed").key_value("zone", "x")).await;
        let stores = services.find("store").unwrap().prefer("zone");
        let mut servers = Vec::new();
        for (name, zone) in [("a", "x"), ("b", "x"), ("c", "x")] {
            let (node, services) = synced(site.builder(name).key_value("zone", zone)).await;
            servers.push((["1", "2"].map(|id| services.offer_instance("store", id, (name, 80)).unwrap()), node));
        }
        Simulated::sleep(5 * SECOND).await;
        servers[2].1.set("zone", "y").unwrap();
        Simulated::sleep(5 * SECOND).await;

        let group = client.group(|member| member.get("service.store").is_some());
        let [ours, expected] = [stores.placement(2), group.load().placement(2)].map(|it| it.spread("zone"));
        assert!(ours.has_same_owners(&expected));
        for key in (0..20).map(|key| key.to_string()) {
            assert!(ours.try_owners(&key).unwrap().into_iter().map(Member::name).any(|name| name == "c"), "{key}");
        }
    });
}

#[test]
fn no_key_has_an_owner_before_the_node_is_synced() {
    simulate(async |site| {
        let services = tidings_services::Services::new(&site.builder("a").start().await.unwrap());
        let _offer = services.offer("store", "a:1").unwrap();
        assert!(services.find("store").unwrap().placement(1).try_owners("key").is_err());
    });
}
