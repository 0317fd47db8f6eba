//! An executor that sleeps with the instruction `wfi`. embassy's own uses `wfe`, at which qemu keeps a host's core busy.

use core::ptr;
use core::sync::atomic::{AtomicBool, Ordering};

use embassy_executor::{Spawner, raw};

static IS_WOKEN: AtomicBool = AtomicBool::new(false);

/// embassy calls this when a task is woken.
#[unsafe(export_name = "__pender")]
fn wake(_: *mut ()) {
    IS_WOKEN.store(true, Ordering::Relaxed);
}

pub(crate) struct Executor(raw::Executor);

impl Executor {
    pub(crate) fn new() -> Executor {
        Executor(raw::Executor::new(ptr::null_mut()))
    }

    pub(crate) fn run(&'static self, start: impl FnOnce(Spawner)) -> ! {
        start(self.0.spawner());
        loop {
            // SAFETY: only this loop polls.
            unsafe { self.0.poll() };

            // An interrupt ends the sleep even though it is masked, so no wake-up is missed.
            critical_section::with(|_| {
                if !IS_WOKEN.swap(false, Ordering::Relaxed) {
                    cortex_m::asm::wfi();
                }
            });
        }
    }
}
