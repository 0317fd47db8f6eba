//! embassy's clock, from a counter of microseconds and a periodic interrupt.

use core::cell::{Cell, RefCell};
use core::task::Waker;

use cortex_m::peripheral::SYST;
use cortex_m::peripheral::syst::SystClkSource;
use critical_section::{Mutex, with};
use embassy_time_driver::{Driver, time_driver_impl};
use embassy_time_queue_utils::Queue;

use super::{Register, ethernet};

const COUNTER: Register = Register(0x4002_8018);
const PRESCALER: Register = Register(0x4002_801c);

const CORE_HZ: u32 = 25_000_000;
const INTERRUPT_HZ: u32 = 400;

struct Clock {
    /// The last reading. The counter has only its low 32 bits, and wraps after 71 minutes.
    micros: Mutex<Cell<u64>>,
    timers: Mutex<RefCell<Queue>>,
}

time_driver_impl!(static CLOCK: Clock = Clock {
    micros: Mutex::new(Cell::new(0)),
    timers: Mutex::new(RefCell::new(Queue::new())),
});

pub(super) fn start(mut tick: SYST) {
    PRESCALER.write(CORE_HZ / 1_000_000 - 1);
    COUNTER.write(0);

    tick.set_clock_source(SystClkSource::Core);
    tick.set_reload(CORE_HZ / INTERRUPT_HZ);
    tick.clear_current();
    tick.enable_interrupt();
    tick.enable_counter();
}

impl Driver for Clock {
    fn now(&self) -> u64 {
        with(|cs| {
            let micros = self.micros.borrow(cs);
            micros.update(|last| last + u64::from(COUNTER.read().wrapping_sub(last as u32)));
            micros.get()
        })
    }

    fn schedule_wake(&self, at: u64, waker: &Waker) {
        with(|cs| self.timers.borrow_ref_mut(cs).schedule_wake(at, waker));
    }
}

#[cortex_m_rt::exception]
fn SysTick() {
    with(|cs| CLOCK.timers.borrow_ref_mut(cs).next_expiration(CLOCK.now()));
    ethernet::poll();
}
