//! Ends the waits of a node's handles on time, even if the node's runtime hangs.
//!
//! A handle can be used on any thread. But tokio's timers fire only while somebody drives their runtime, so they stop if
//! it is idle, or if all its workers are blocked. A thread therefore watches the same deadlines, for as long as there are
//! any.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::runtime::clock::Clock;
use crate::runtime::signal::Signal;

/// How much later than the runtime's timer the thread acts, so that it seldom has to.
const LAG: Duration = Duration::from_millis(10);
/// The longest sleep of the thread. So it need not be woken for a later deadline, or to end.
const LONGEST_SLEEP: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Backstop {
    state: Mutex<State>,
    earlier_alarm: Condvar,
}

#[derive(Default)]
struct State {
    alarms: BTreeMap<Key, Arc<Signal>>,
    alarms_set: u64,
    /// When the thread looks at the alarms next. `None`: there is no thread.
    next_look: Option<Instant>,
}

/// When an alarm is due by the system's clock, and its number.
type Key = (Instant, u64);

impl Backstop {
    /// Completes soon after `clock` has reached `deadline`.
    pub(crate) async fn sleep_until(self: &Arc<Self>, clock: Clock, deadline: Instant) {
        loop {
            self.set(deadline.saturating_duration_since(clock.system_now()) + LAG).rung.wait().await;
            // A test may have paused the runtime's clock.
            if clock.system_now() >= deadline {
                return;
            }
        }
    }

    fn set(self: &Arc<Self>, after: Duration) -> Alarm<'_> {
        let mut state = self.lock();
        state.alarms_set += 1;
        let alarm = Alarm { backstop: self, key: (real_now() + after, state.alarms_set), rung: Arc::default() };
        state.alarms.insert(alarm.key, Arc::clone(&alarm.rung));

        match state.next_look {
            Some(look) if look <= alarm.key.0 => {}
            Some(_) => self.earlier_alarm.notify_one(),
            None => {
                // Without a thread, the runtime's timer remains.
                let this = Arc::clone(self);
                let spawned = thread::Builder::new().name("tidings-backstop".into()).spawn(move || this.watch());
                state.next_look = spawned.ok().map(|_| real_now());
            }
        }
        alarm
    }

    fn watch(&self) {
        let mut state = self.lock();
        while let Some(first) = state.alarms.first_entry() {
            let (now, due) = (real_now(), first.key().0);
            if due <= now {
                // A waker may run any code, also some that sets an alarm.
                let rung = first.remove();
                drop(state);
                rung.raise();
                state = self.lock();
            } else {
                let sleep = (due - now).min(LONGEST_SLEEP);
                state.next_look = Some(now + sleep);
                state = self.earlier_alarm.wait_timeout(state, sleep).unwrap_or_else(PoisonError::into_inner).0;
            }
        }
        state.next_look = None;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Dropping it cancels the alarm.
struct Alarm<'a> {
    backstop: &'a Backstop,
    key: Key,
    rung: Arc<Signal>,
}

impl Drop for Alarm<'_> {
    fn drop(&mut self) {
        self.backstop.lock().alarms.remove(&self.key);
    }
}

#[expect(clippy::disallowed_methods, reason = "the thread sleeps in real time")]
fn real_now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::LazyLock;

    use futures_lite::future::{block_on, or, poll_once};

    use super::*;

    #[test]
    fn sleep_lasts_while_the_clock_is_paused_and_leaves_no_alarm() {
        static PAUSED_AT: LazyLock<Instant> = LazyLock::new(real_now);
        let [paused, running] = [|| *PAUSED_AT, real_now].map(|read| Clock::start(read, || Duration::ZERO));
        let backstop = Arc::<Backstop>::default();
        {
            let mut endless = pin!(backstop.sleep_until(paused, paused.after(LAG)));
            let deadline = running.after(5 * LAG);
            block_on(or(backstop.sleep_until(running, deadline), &mut endless));
            assert!(real_now() >= deadline && block_on(poll_once(endless)).is_none());
        }
        assert!(backstop.lock().alarms.is_empty());
    }
}
