//! Tests of the simulated runtime: its time, its network and its failure messages.

mod ending;
mod network;
mod schedule;
mod tcp;

use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use tidings_sim::runtime::{Runtime, Sim, Simulated};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

#[test]
fn timer_keeps_only_the_last_task_that_awaited_it() {
    struct Task;

    impl Wake for Task {
        fn wake(self: Arc<Task>) {
            panic!("this task no longer awaits the timer");
        }
    }

    Sim::new(1).block_on(MINUTE, async {
        let (due, former) = (Simulated::now() + SECOND, Arc::new(Task));
        let mut timer = Simulated::timer()(due);
        assert!(timer.as_mut().poll(&mut Context::from_waker(&Waker::from(Arc::clone(&former)))).is_pending());

        timer.await;
        assert_eq!((Simulated::now(), Arc::strong_count(&former)), (due, 1));
    });
}

#[test]
fn wake_up_delays_respect_their_share_and_maximum() {
    let mut sim = Sim::new(1);
    sim.set_task_delay(0.25, SECOND);
    let late = sim.block_on(60 * MINUTE, async {
        let mut late = 0;
        for _ in 0..1_000 {
            let due = Simulated::now() + SECOND;
            Simulated::sleep_until(due).await;
            assert!(Simulated::now() <= due + SECOND);
            late += usize::from(Simulated::now() > due);
        }
        late
    });
    assert!((200..300).contains(&late), "{late}");
}
