//! Which connection gets a call, when the balancer connects again, and what its errors say.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_lite::future::zip;
use tidings_services::Services;
use tidings_sim::runtime::{Cluster, Runtime, Simulated};
use tidings_tower::{Balancer, CallError};
use tower::Service;

use crate::site::Mode::{Broken, Congested, Full, HangingUp, Hasty, Healthy, Panicking, Refusing, Silent, Slow};
use crate::site::{Server, simulate};
use crate::{LONG_POLL, MINUTE, SECOND, TIMEOUT, WORK};

const _: () = {
    const fn is_shareable<T: Send + Sync>() {}
    is_shareable::<Balancer<std::cell::Cell<u8>>>();
    is_shareable::<CallError>();
};

#[test]
fn equal_servers_get_equal_shares_and_nothing_reconnects() {
    for (rate, work) in [(100, WORK), (2, WORK), (20, LONG_POLL), (2, LONG_POLL)] {
        simulate([Healthy; 3], async move |mut site| {
            for sees_failures in [false, true] {
                site.sees_failures = sees_failures;
                assert_eq!(site.load(300, rate, work).await, 0);
                let shares = site.take_shares();
                assert!(shares.iter().all(|share| share.abs_diff(100) <= 1), "{rate} of {work:?}: {shares:?}");
            }
            assert_eq!(site.connects(), [1; 3]);
        });
    }
}

#[test]
fn slow_or_hasty_server_keeps_about_its_share() {
    for mode in [Slow, Hasty] {
        simulate([mode, Healthy, Healthy], async move |site| {
            assert_eq!(site.load(3_000, 100, WORK).await, 0);
            let shares = site.take_shares();
            assert!((300..1_020).contains(&shares[0]), "{mode:?}: {shares:?}");
            assert_eq!(site.connects(), [1; 3]);
        });
    }
}

#[test]
fn unreachable_server_gets_no_call_until_it_is_back() {
    for mode in [Refusing, Silent, Broken, Panicking] {
        simulate([mode, Healthy, Healthy], async move |site| {
            assert_eq!(site.load(500, 100, WORK).await, 0);
            assert_eq!(site.take_shares()[0], 0);
            assert!(site.connects()[0] < 25, "{mode:?}: {:?}", site.connects());

            site.servers[0].lock().mode = Healthy;
            Simulated::sleep(7 * SECOND).await;
            assert_eq!(site.load(30, 10, WORK).await, 0);
            assert_eq!(site.take_shares(), [10; 3]);
        });
    }
}

#[test]
fn sudden_fault_costs_few_calls() {
    for (mode, rate, most) in
        [(Refusing, 100, 1), (Refusing, 2, 1), (Silent, 100, 8), (Silent, 2, 4), (HangingUp, 100, 9)]
    {
        simulate([Healthy; 3], async move |site| {
            site.servers[0].lock().mode = mode;
            let failures = site.load(500, rate, WORK).await;
            assert!((1..=most).contains(&failures), "{mode:?} at {rate} a second: {failures}");
        });
    }
}

#[test]
fn dropped_call_reconnects_only_if_nobody_was_answered_meanwhile() {
    simulate([Healthy, Refusing, Refusing], async |site| {
        let (_, answer) = zip(Simulated::timeout(SECOND, site.call(LONG_POLL)), site.call(WORK)).await;
        answer.unwrap();
        Simulated::sleep(MINUTE).await;
        assert_eq!(site.connects()[0], 1);

        let (_, answer) = zip(Simulated::timeout(SECOND, site.call(LONG_POLL)), site.call(LONG_POLL)).await;
        answer.expect("an open call survives the replacement of its connection");
        Simulated::sleep(MINUTE).await;
        assert_eq!(site.connects()[0], 2);
    });
}

#[test]
fn new_connection_attracts_no_long_polls_and_is_not_blamed_for_old_ones() {
    simulate([Healthy; 3], async |site| {
        let give_up = |seconds| Simulated::timeout(seconds * SECOND, site.call(LONG_POLL));
        // The first and the fourth call go to the same server.
        let first = zip(zip(give_up(4), give_up(9)), zip(give_up(9), give_up(6)));
        assert_eq!(zip(first, site.load(116, 20, LONG_POLL)).await.1, 0);

        let shares = site.take_shares();
        assert!(shares.iter().all(|share| share.abs_diff(40) <= 4), "{shares:?}");
        assert_eq!(site.connects().iter().sum::<usize>(), 4);
    });
}

#[test]
fn answer_restores_a_connection_although_connecting_fails() {
    simulate([Healthy, Refusing, Refusing], async |site| {
        site.servers[0].lock().mode = Full;
        Simulated::timeout(SECOND, site.call(LONG_POLL)).await;
        site.call(SECOND / 100).await.expect("a connection in doubt is still a choice");

        Simulated::sleep(MINUTE).await;
        site.call(WORK).await.unwrap();
        assert_eq!(site.connects()[0], 2);
    });
}

#[test]
fn unlisted_instance_finishes_its_calls_and_is_left_alone() {
    simulate([Healthy, Refusing, Refusing], async |mut site| {
        let open = site.call(LONG_POLL);
        let unlist = async {
            Simulated::sleep(SECOND).await;
            site.offers.clear();
        };
        zip(open, unlist).await.0.unwrap();

        let connects = site.connects();
        let error = site.call(WORK).await.unwrap_err();
        assert!(error.to_string().contains("nobody offers it"), "{error}");
        assert_eq!(site.connects(), connects);
    });
}

#[test]
fn waiting_call_moves_on_when_its_instance_is_unlisted() {
    simulate([Congested, Refusing, Refusing], async |site| {
        let unlist = async {
            Simulated::sleep(SECOND).await;
            site.offers[0].fail("overloaded");
            site.servers[1].lock().mode = Healthy;
        };
        zip(site.call(WORK), unlist).await.0.unwrap();
        assert_eq!(site.take_shares(), [0, 1, 0]);
    });
}

#[test]
fn one_deadline_covers_the_wait_and_the_answer() {
    simulate([Refusing; 3], async |site| {
        let began = Simulated::now();
        let recover = async {
            Simulated::sleep(5 * SECOND).await;
            site.servers[0].lock().mode = Healthy;
        };
        let error = zip(site.call(LONG_POLL), recover).await.0.unwrap_err();
        assert_eq!(Simulated::now() - began, TIMEOUT);
        assert_eq!(error.to_string(), r#"service "orders": one/1 at test:1 did not answer within 10s"#);
        assert!(error.was_sent() && error.is_timeout());

        let overdue = site.call(WORK);
        Simulated::sleep(MINUTE).await;
        assert!(!overdue.await.unwrap_err().was_sent());
    });
}

#[test]
fn call_expires_at_its_own_deadline_whenever_another_task_has_called_before() {
    for pause in [WORK, TIMEOUT / 2, TIMEOUT - WORK, TIMEOUT, MINUTE] {
        simulate([Healthy], async move |site| {
            let earlier = site.call(WORK / 2);
            Simulated::spawn(async { assert!(earlier.await.is_ok()) });
            Simulated::sleep(pause).await;

            // The second call follows one that has expired.
            for _ in 0..2 {
                let began = Simulated::now();
                assert!(site.call(MINUTE).await.unwrap_err().is_timeout());
                assert_eq!(Simulated::now() - began, TIMEOUT, "after {pause:?}");
            }
        });
    }
}

#[test]
fn error_says_why_nothing_was_sent() {
    let reasons = [
        (Refusing, "connection refused"),
        (Silent, "no answer within 5s"),
        (Broken, "broken pipe"),
        (Congested, "ready"),
        (Panicking, "`connect` panicked: no certificate"),
    ];
    for (mode, reason) in reasons {
        simulate([mode; 3], async move |site| {
            let error = site.call(WORK).await.unwrap_err();
            let text = error.to_string();
            assert!(text.starts_with(r#"service "orders": nothing was sent"#) && text.contains(reason), "{text}");
            assert!(!error.was_sent() && error.is_timeout());
            assert_eq!(site.take_shares(), [0; 3]);
        });
    }
}

#[test]
fn failed_call_is_not_repeated_and_keeps_its_error() {
    simulate([HangingUp; 3], async |site| {
        let error = site.call(WORK).await.unwrap_err();
        assert!(error.was_sent() && !error.is_timeout() && error.source().unwrap().is::<io::Error>());
        assert_eq!(site.take_shares().iter().sum::<usize>(), 1);
    });
}

#[test]
fn node_without_its_seed_says_so_and_any_timeout_works() {
    simulate([Healthy; 3], async |site| {
        let call = |node: &Cluster, timeout| {
            let orders = Services::new(node).find("orders").unwrap();
            Balancer::new(node, orders, timeout, async |_| io::Result::Ok(Server::default())).opaque().call(WORK)
        };
        call(&site.node, Duration::MAX).await.unwrap();
        assert!(!call(&site.node, Duration::ZERO).await.unwrap_err().was_sent());

        let lonely = Cluster::builder("lonely").listen("test:7001").seed("test:7002").start().await.unwrap();
        let error = call(&lonely, SECOND).await.unwrap_err();
        assert!(error.to_string().contains("check its seeds"), "{error}");
    });
}

#[test]
fn balancer_outlives_its_node_and_ends_with_its_last_clone() {
    simulate([Healthy, Refusing, Silent], async |site| {
        let mut clone = site.balancer.clone().opaque();
        drop(site.balancer);
        site.node.shutdown().await;
        Simulated::sleep(MINUTE).await;
        clone.call(WORK).await.unwrap();

        drop(clone);
        Simulated::sleep(SECOND / 100).await;
        assert_eq!(site.servers.each_ref().map(|server| Arc::strong_count(&server.0)), [1; 3]);
    });
}
