//! Actions that run in the middle of a wait, and hosts that start later.

use std::cell::RefCell;
use std::future::pending;
use std::io::ErrorKind;
use std::rc::Rc;

use tidings_sim::runtime::{Runtime, Sim, Simulated, is_running};

use super::{MINUTE, SECOND};

#[test]
fn actions_run_at_their_times_and_in_order_during_any_wait() {
    let (mut sim, seen) = (Sim::new(1), Rc::new(RefCell::new(Vec::new())));
    let note = |name: &'static str| {
        let seen = Rc::clone(&seen);
        move |sim: &mut Sim| seen.borrow_mut().push((name, sim.elapsed().as_secs()))
    };
    for (name, seconds) in [("late", 30), ("first", 2), ("second", 2), ("at the end", 5), ("now", 0)] {
        sim.schedule(seconds * SECOND, note(name));
    }
    let nested = note("nested");
    sim.schedule(6 * SECOND, |sim| sim.schedule(SECOND, nested));

    sim.run_for(5 * SECOND);
    assert_eq!(seen.take(), [("now", 0), ("first", 2), ("second", 2), ("at the end", 5)]);
    sim.block_on(MINUTE, Simulated::sleep(10 * SECOND));
    assert_eq!((seen.take(), sim.elapsed()), (vec![("nested", 7)], 15 * SECOND));
    sim.run_until(MINUTE, || !seen.borrow().is_empty());
    assert_eq!(seen.take(), [("late", 30)]);
}

#[test]
#[should_panic(expected = "was not met within 60s, after 60s")]
fn action_does_not_extend_a_limit() {
    let mut sim = Sim::new(1);
    sim.host("web", pending::<()>);
    sim.schedule(2 * MINUTE, |sim| sim.crash("web"));
    sim.run_until(MINUTE, || !is_running("web"));
}

#[test]
fn time_never_goes_back_after_an_action_that_waits() {
    let mut sim = Sim::new(1);
    sim.host("web", || Simulated::sleep(10 * MINUTE));
    sim.schedule(SECOND, |sim| sim.run_for(MINUTE));
    sim.run_for(2 * SECOND);
    assert_eq!(sim.elapsed(), MINUTE + SECOND);
}

#[test]
fn stopped_host_refuses_connections_until_its_first_start() {
    let mut sim = Sim::new(1);
    sim.stopped_host("web", || async {
        let _listener = Simulated::bind(([0, 0, 0, 0], 80).into()).await.expect("the port is free");
        pending::<()>().await;
    });
    let connect = async || Simulated::connect(Simulated::resolve("web", 80).await?[0]).await.map(drop);

    sim.schedule(MINUTE, |sim| sim.restart("web"));
    assert_eq!(sim.block_on(MINUTE, connect()).map_err(|error| error.kind()), Err(ErrorKind::ConnectionRefused));
    sim.run_until(MINUTE, || is_running("web"));
    assert!(sim.block_on(MINUTE, connect()).is_ok());
}
