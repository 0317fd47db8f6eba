//! What a found service lists, and when it says so.

use std::time::Duration;

use tidings_services::internal::{Catalogue, Lookup};
use tidings_services::{ServiceError, Services};
use tidings_sim::runtime::{Runtime, Simulated};

use crate::{MINUTE, SECOND, described, simulate, synced, until};

#[test]
fn list_is_inconclusive_until_the_node_is_synced_and_complete_from_then_on() {
    simulate(async |site| {
        let client = site.builder("client").start().await.unwrap();
        let services = Services::new(&client);
        let [orders, mail] = ["orders", "mail"].map(|name| services.find(name).unwrap());
        let none_yet = mail.load();
        assert!(Simulated::timeout(5 * SECOND, mail.changed(&none_yet)).await.is_none());
        assert_eq!([described(&orders.load()), described(&none_yet)], ["inconclusive"; 2]);

        let _seed = site.builder("seed").key_value("service.orders", "seed:80").start().await.unwrap();
        until(&mail, "").await;
        assert_eq!(described(&orders.load()), "seed/default seed:80");

        let late = site.builder("late").start().await.unwrap();
        let early = Services::new(&late).find("orders").unwrap();
        late.wait_until_synced(MINUTE).await.unwrap();
        assert_eq!(described(&early.load()), "seed/default seed:80");
        assert_eq!(described(&Services::new(&late).find("orders").unwrap().load()), "seed/default seed:80");
    });
}

#[test]
fn keys_of_other_implementations_give_the_answers_of_an_agent() {
    simulate(async |site| {
        let (client, services) = site.start("seed").await;
        let (orders, agent) =
            (services.find("ORDERS").unwrap(), Catalogue::start::<Simulated>(&client.to_any(), MINUTE));
        let [(a, _), (b, _)] = [site.start("a").await, site.start("b").await];

        for (node, key, value, expected) in [
            (&a, "service.orders", "a:1", "a/default a:1"),
            (&b, "service.Orders", "b:1", "a/default a:1, b/default b:1"),
            (
                &a,
                "agent.service.orders",
                "x=serving,a:1 y=drained,a:2 z=serving,a:3",
                "a/x a:1, a/z a:3, b/default b:1",
            ),
            (&b, "service.Orders", "127.0.0.1:1", "a/x a:1, a/z a:3"),
            (&a, "mode", "maintenance", ""),
        ] {
            node.set(key, value).unwrap();
            until(&orders, expected).await;
            Simulated::sleep(SECOND).await;
            assert_eq!(agent.service("orders"), Lookup::Found(orders.load().to_vec().into()), "{key}={value}");
        }
    });
}

#[test]
fn list_stays_the_same_through_other_writes_and_sweeps() {
    simulate(async |site| {
        let (_client, services) = site.start("seed").await;
        let (server, offers) = site.start("a").await;
        let orders = services.find("orders").unwrap();
        let _blue = offers.offer_instance("orders", "blue", "a:1").unwrap();
        let green = offers.offer_instance("orders", "green", "a:2").unwrap();
        green.fail("no database");
        until(&orders, "a/blue a:1").await;

        let seen = orders.load();
        server.set("mode", "busy").unwrap();
        let _mail = offers.offer("mail", "a:25").unwrap();
        green.drain("deploy").await;
        assert!(Simulated::timeout(2 * MINUTE, orders.changed(&seen)).await.is_none());
        assert!(orders.load().is_same(&seen));
    });
}

/// Nothing waits for a change here, so `load` alone has to notice it.
#[test]
fn load_shows_own_offers_at_once_and_others_when_they_arrive() {
    simulate(async |site| {
        let (_client, services) = site.start("seed").await;
        let (server, _) = site.start("a").await;
        let orders = services.find("orders").unwrap();
        let _own = services.offer("orders", "seed:1").unwrap();
        assert_eq!(described(&orders.load()), "seed/default seed:1");

        for (key, expected) in [("service.orders", "a:1"), ("service.ORDERS", "a:2")] {
            // The second call takes the quick path.
            assert!(orders.load().is_same(&orders.load()));
            server.set(key, expected).unwrap();
            Simulated::sleep(2 * SECOND).await;
            assert_eq!(described(&orders.load()), format!("a/default {expected}, seed/default seed:1"));
        }
    });
}

#[test]
fn cut_off_client_holds_its_instances_for_the_chosen_time() {
    simulate(async |site| {
        let (_seed, offers) = site.start("seed").await;
        let (client, services) = site.start("client").await;
        let _offer = offers.offer("orders", "seed:1").unwrap();
        let [hour, brief, unheld] =
            [services, Services::with_hold(&client, MINUTE), Services::with_hold(&client, Duration::ZERO)]
                .map(|services| services.find("orders").unwrap());
        until(&hour, "seed/default seed:1").await;

        site.0.partition(["seed"], ["client"]);
        until(&brief, "seed/default seed:1 held").await;
        until(&unheld, "").await;
        until(&brief, "").await;
        assert_eq!(described(&hour.load()), "seed/default seed:1 held");

        site.0.heal();
        until(&hour, "seed/default seed:1").await;
    });
}

#[test]
fn sole_server_that_restarts_is_listed_until_its_new_keys_rule_it_out() {
    for (key, value, expected) in [
        ("mode", "maintenance", ""),
        ("agent.service.orders", "default=drained,a:2", ""),
        ("mode", "ready", "a/default a:1 held"),
    ] {
        simulate(async move |site| {
            let (_client, services) = site.start("seed").await;
            let orders = services.find("orders").unwrap();
            let (server, _) = synced(site.builder("a").key_value("service.orders", "a:1")).await;
            until(&orders, "a/default a:1").await;

            drop(server);
            let _server = site.builder("a").key_value(key, value).start().await.unwrap();
            Simulated::sleep(2 * SECOND).await;
            assert_eq!(described(&orders.load()), expected, "{key}={value}");
        });
    }
}

#[test]
fn client_that_restarts_while_cut_off_takes_no_empty_list_for_an_answer() {
    simulate(async |site| {
        let folder = tempfile::tempdir().unwrap();
        let remembering = || site.builder("client").remember_members(folder.path().join("members"));
        let _nodes = [site.start("seed").await, site.start("a").await, site.start("b").await, site.start("c").await];
        let (client, _) = synced(remembering()).await;
        Simulated::sleep(MINUTE).await;
        client.leave().await;

        site.0.partition(["a", "b", "c"], ["seed", "client"]);
        Simulated::sleep(2 * MINUTE).await;
        let orders = synced(remembering()).await.1.find("orders").unwrap();
        assert_eq!(described(&orders.load()), "inconclusive");
        site.0.heal();
        until(&orders, "").await;
    });
}

#[test]
fn stopped_node_keeps_its_last_list_and_ends_the_wait() {
    simulate(async |site| {
        let _seed = synced(site.builder("seed").key_value("service.orders", "seed:1")).await;
        let (client, services) = site.start("client").await;
        let orders = services.find("orders").unwrap();
        let seen = orders.load();

        let (changed, _) = futures_lite::future::zip(orders.changed(&seen), client.leave()).await;
        assert!(changed.is_none());
        assert_eq!(described(&orders.load()), "seed/default seed:1");
        assert_eq!(described(&services.find("mail").unwrap().load()), "inconclusive");
    });
}

/// Only a service that is followed holds its members.
#[test]
fn service_is_followed_only_while_somebody_has_found_it() {
    simulate(async |site| {
        let (client, services) = site.start("seed").await;
        for name in ["orders", "mail"] {
            let (server, _) = synced(site.builder(name).key_value(format!("service.{name}"), "h:1")).await;
            Simulated::sleep(5 * SECOND).await;
            drop(server);
        }
        let [first, second] = ["orders", "Orders"].map(|name| services.find(name).unwrap());
        let held_later = async || {
            Simulated::sleep(MINUTE).await;
            Vec::from_iter(client.held_members().iter().map(|id| id.name().to_owned()))
        };

        drop(first);
        assert_eq!(held_later().await, ["orders"]);
        drop(second);
        assert_eq!(held_later().await, [""; 0]);
    });
}

#[test]
fn name_that_no_service_can_have_is_refused() {
    simulate(async |site| {
        let (_node, services) = site.start("seed").await;
        let long = "x".repeat(254);
        let malformed = ["", &long, "Bad name!", "a\n", "orders/blue", "orders.", "orders:80", "bücher"];
        let keys = ["service.orders", "Service.orders"].map(|name| (name, r#"write "orders""#));
        for (name, advice) in malformed.map(|name| (name, "a-z, 0-9, _ and -")).into_iter().chain(keys) {
            let error = services.find(name).unwrap_err();
            assert!(matches!(&error, ServiceError::Name(text) if text.contains(advice)), "{error}");
        }
    });
}

#[test]
fn service_beyond_the_limit_is_logged_once_and_followed_when_there_is_room() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let _logging =
        tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish());

    simulate(async |site| {
        let client = site.builder("client").start().await.unwrap();
        let services = Services::new(&client);
        let mut found = Vec::from_iter((0..1_024).map(|number| services.find(&format!("s{number}")).unwrap()));
        let _seed = site.start("seed").await;
        until(&found[0], "").await;

        let surplus = services.find("surplus").unwrap();
        assert_eq!([described(&surplus.load()), described(&found[1].load())], ["inconclusive", ""]);
        found.clear();
        until(&surplus, "").await;
    });

    let log = std::fs::read_to_string(log).unwrap();
    let warnings = Vec::from_iter(log.lines().filter(|line| line.contains("more than 1024 services")));
    assert!(matches!(warnings[..], [only] if only.contains("surplus")), "{log}");
}
