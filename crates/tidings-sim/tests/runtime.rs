//! Tests of the simulated runtime: its time, its network and its failure messages.

mod ending;
mod network;
mod tcp;

use std::time::Duration;

use tidings_sim::runtime::{Runtime, Sim, Simulated};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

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
