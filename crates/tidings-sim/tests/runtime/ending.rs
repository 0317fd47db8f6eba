//! The failure messages of a simulation, and its fingerprint.

use std::future::{pending, poll_fn};
use std::task::Poll;

use futures_lite::future::yield_now;
use tidings_sim::runtime::{Runtime, Sim, Simulated};

use super::{MINUTE, SECOND};

#[test]
#[should_panic(expected = "host \"web-1\", after 2s of the simulation with seed 7: the disk is full")]
fn a_panic_names_the_host_the_time_and_the_seed() {
    let mut sim = Sim::new(7);
    sim.host("web-1", || async {
        Simulated::sleep(2 * SECOND).await;
        panic!("the disk is full");
    });
    sim.run_for(MINUTE);
}

#[test]
#[should_panic(expected = "host \"web-1\", after 0ns of the simulation with seed 7: its software ended with an error")]
fn so_does_an_error() {
    let mut sim = Sim::new(7);
    sim.host("web-1", || async { Err::<(), _>("no port") });
    sim.run_for(MINUTE);
}

#[test]
#[should_panic(expected = "a deadlock: no events are left, but [\"test\", \"web-1\"] are still waiting, after 3s")]
fn a_deadlock_says_who_waits() {
    let mut sim = Sim::new(7);
    sim.host("web-1", pending::<()>);
    sim.host("web-2", || Simulated::sleep(3 * SECOND));
    sim.block_on(MINUTE, pending::<()>());
}

#[test]
#[should_panic(expected = "was not met within 60s, after 60s of the simulation with seed 7")]
fn what_takes_too_long_says_so() {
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
fn a_wrong_name_says_which_there_are() {
    let mut sim = Sim::new(7);
    sim.host("web-1", || async {});
    sim.crash("web-2");
}

#[test]
#[should_panic(expected = "there is another Sim on this thread")]
fn there_is_one_simulation_a_thread() {
    let _first = Sim::new(7);
    let _second = Sim::new(8);
}

#[test]
fn a_seed_gives_one_run_and_another_one_another() {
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
fn what_depends_on_more_than_the_seed_shows() {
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
