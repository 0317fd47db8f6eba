//! Which endings of an offer leave a mark, and which get a warning.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use tidings_services::{Offer, Services};
use tidings_sim::runtime::{Runtime, Simulated};

use crate::{SECOND, Site, simulate};

fn panic_with<T>(held: T) {
    let task = AssertUnwindSafe(move || {
        let _held = held;
        resume_unwind(Box::new("a bug"));
    });
    catch_unwind(task).unwrap_err();
}

/// Runs a test, and returns its warnings.
fn warnings(test: impl AsyncFnOnce(Site) + 'static) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    let log = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(file.reopen().unwrap());
    // With a single subscriber, tracing lets the thread of another test disable a log line for all threads.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    tracing::subscriber::with_default(log.finish(), || simulate(test));
    std::fs::read_to_string(file).unwrap()
}

#[test]
fn only_a_panic_or_a_drop_in_failure_leaves_a_mark() {
    simulate(async |site| {
        let (node, services) = site.start("seed").await;
        let marks = |is_failing, is_drained, end: fn(Offer)| {
            let offer = services.offer("orders", "seed:1").unwrap();
            if is_failing {
                offer.fail("no database");
            }
            if is_drained {
                drop(offer.drain("deploy"));
            }
            end(offer);
            assert_eq!(node.get("service.orders"), None);
            node.get("agent.absent").is_some()
        };

        for is_failing in [false, true] {
            for is_drained in [false, true] {
                assert_eq!(marks(is_failing, is_drained, panic_with), !is_drained);
                assert_eq!(marks(is_failing, is_drained, drop), is_failing && !is_drained);
                assert!(!marks(is_failing, is_drained, Offer::withdraw));
            }
        }
    });
}

#[test]
fn marks_outlive_the_services_but_do_not_keep_the_node_running() {
    simulate(async |site| {
        let (seed, _) = site.start("seed").await;
        let (node, _) = site.start("a").await;
        for name in ["mail", "orders"] {
            panic_with(Services::new(&node).offer(name, "a:1").unwrap());
        }
        assert_eq!(node.get("agent.absent").unwrap().matches("/default=lapsed").count(), 2);

        drop(Services::new(&node).offer_instance("mail", "next", "a:1").unwrap());
        assert_eq!(node.get("agent.absent").as_deref(), Some("orders/default=lapsed,a%20panic"));

        drop(node);
        Simulated::sleep(60 * SECOND).await;
        assert_eq!(seed.live_nodes().len(), 1);
    });
}

#[test]
fn panic_of_a_tokio_task_leaves_a_mark_and_its_cancellation_does_not() {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let node = tidings_tokio::Cluster::builder("one").start().await.unwrap();
        for is_cancelled in [true, false] {
            let offer = Services::new(&node).offer("orders", "127.0.0.1:1").unwrap();
            let task = tokio::spawn(async move {
                tokio::task::yield_now().await;
                panic!("a bug at {}", offer.address());
            });
            if is_cancelled {
                task.abort();
            }
            task.await.unwrap_err();
            assert_eq!(node.get("agent.absent").is_none(), is_cancelled);
        }
    });
}

#[test]
fn stop_with_an_open_offer_gets_one_warning() {
    for (steps, expected) in [
        ("leave", 1),
        ("leave drop", 1),
        ("shutdown drop", 1),
        ("drop", 1),
        ("drop leave", 0),
        ("drop wait", 0),
        ("drain leave drop", 0),
        ("drain drop", 0),
    ] {
        let log = warnings(async move |site| {
            let _seed = site.start("seed").await;
            let (node, services) = site.start("a").await;
            let mut offer = Some(services.offer("orders", "a:1").unwrap());
            drop(services);
            Simulated::sleep(5 * SECOND).await;
            for step in steps.split(' ') {
                match step {
                    "leave" => _ = node.leave().await,
                    "shutdown" => _ = node.shutdown().await,
                    "drain" => _ = offer.as_ref().unwrap().drain("").await,
                    "drop" => offer = None,
                    _ => Simulated::sleep(2 * SECOND).await,
                }
            }
            // As `process::exit` would.
            std::mem::forget(offer);
        });
        let advice = log.lines().filter(|line| line.contains("`drain`") && line.contains("`withdraw`"));
        assert_eq!(advice.count(), expected, "{steps}: {log}");
    }
}

#[test]
fn each_spelling_of_loopback_gets_a_warning() {
    for (host, expected) in [("LOCALHOST", true), ("app.localhost", true), ("[::1]", true), ("localhost.eu", false)] {
        let log = warnings(async move |site| {
            let (_node, services) = site.start("seed").await;
            services.offer("orders", (host, 80)).unwrap().withdraw();
        });
        assert_eq!(log.contains("other hosts do not list it"), expected, "{host}");
    }
}
