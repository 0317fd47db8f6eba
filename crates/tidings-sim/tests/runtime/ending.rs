//! The failure messages of a simulation, and its fingerprint.

use std::future::{pending, poll_fn};
use std::task::Poll;

use futures_lite::future::yield_now;
use tidings_sim::runtime::{Runtime, Sim, Simulated, is_running, stop_requested};

use super::{MINUTE, SECOND};

#[test]
#[should_panic(expected = "host \"web-1\", after 2s of the simulation with seed 7: the disk is full")]
fn panic_report_names_host_time_and_seed() {
    let mut sim = Sim::new(7);
    sim.host("web-1", || async {
        Simulated::sleep(2 * SECOND).await;
        panic!("the disk is full");
    });
    sim.run_for(MINUTE);
}

#[test]
#[should_panic(expected = "host \"web-1\", after 0ns of the simulation with seed 7: its software ended with an error")]
fn host_error_fails_the_simulation_with_context() {
    let mut sim = Sim::new(7);
    sim.host("web-1", || async { Err::<(), _>("no port") });
    sim.run_for(MINUTE);
}

#[test]
#[should_panic(expected = "a deadlock: no events are left, but [\"test\", \"web-1\"] are still waiting, after 3s")]
fn deadlock_report_names_the_waiting_hosts() {
    let mut sim = Sim::new(7);
    sim.host("web-1", pending::<()>);
    sim.host("web-2", || Simulated::sleep(3 * SECOND));
    sim.block_on(MINUTE, pending::<()>());
}

#[test]
#[should_panic(expected = "was not met within 60s, after 60s of the simulation with seed 7")]
fn exceeded_time_limit_is_reported() {
    let mut sim = Sim::new(7);
    sim.host("web-1", || async {
        loop {
            Simulated::sleep(SECOND).await;
        }
    });
    sim.run_until(MINUTE, || false);
}

#[test]
#[should_panic(expected = "run for ever without waiting")]
fn a_task_that_never_waits_does_not_hang_the_test() {
    let mut sim = Sim::new(7);
    sim.host("web-1", || async {
        loop {
            yield_now().await;
        }
    });
    sim.run_for(SECOND);
}

#[test]
#[should_panic(expected = "there is no host \"web-2\"; the hosts are [\"test\", \"web-1\"]")]
fn unknown_host_error_lists_the_known_hosts() {
    let mut sim = Sim::new(7);
    sim.host("web-1", || async {});
    sim.crash("web-2");
}

#[test]
#[should_panic(expected = "there is another Sim on this thread")]
fn second_simulation_on_one_thread_is_refused() {
    let _first = Sim::new(7);
    let _second = Sim::new(8);
}

#[test]
fn seed_determines_the_simulated_run() {
    let run = |seed| {
        let mut sim = Sim::new(seed);
        for host in ["a", "b", "c"] {
            sim.host(host, || async {
                for _ in 0..10 {
                    Simulated::sleep(SECOND).await;
                }
            });
        }
        sim.run_for(MINUTE);
        sim.fingerprint()
    };
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2), "the tasks that are due at once run in another order");
}

#[test]
fn run_fingerprint_exposes_nondeterminism() {
    let run = |waits: u32| {
        let mut sim = Sim::new(1);
        sim.host("a", move || {
            let mut waits = waits;
            poll_fn(move |context| {
                context.waker().wake_by_ref();
                waits -= 1;
                if waits == 0 { Poll::Ready(()) } else { Poll::Pending }
            })
        });
        sim.run_for(SECOND);
        sim.fingerprint()
    };
    assert_ne!(run(2), run(3));
}

#[test]
fn condition_sees_when_a_host_ends() {
    let mut sim = Sim::new(7);
    sim.host("web-1", || async {
        Simulated::spawn(pending());
        stop_requested().await;
        Simulated::sleep(3 * SECOND).await;
    });
    for _ in 0..2 {
        sim.run_for(SECOND);
        sim.request_stop("web-1");
        assert_eq!(sim.run_until(MINUTE, || !is_running("web-1")), 3 * SECOND);
        sim.restart("web-1");
    }
    sim.pause("web-1");
    assert!(is_running("web-1"));
}
