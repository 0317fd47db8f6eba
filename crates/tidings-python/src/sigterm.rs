//! Holds back the first SIGTERM while some work is done, and then passes it to the program's handler.
//!
//! A handler in Python cannot do that: the interpreter also writes each signal to its wakeup descriptor, so the
//! callbacks of an event loop's `add_signal_handler` would run at once. signal-hook calls the former handler at once, too.

#![expect(unsafe_code, reason = "the standard library has no signal handlers")]

use std::io::{self, PipeWriter, Read, Write};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicPtr, AtomicU8};
use std::{mem, process, ptr, thread};

use libc::{SIGTERM, c_int, sighandler_t};

const WAITING: u8 = 0;
const HELD: u8 = 1;
const PASSED: u8 = 2;

/// Null, or a leaked hold. None is ever freed, because a handler may be reading it.
static HOLD: AtomicPtr<Hold> = AtomicPtr::new(ptr::null_mut());

struct Hold {
    /// A forked child inherits the handler, and must not wake its parent's thread.
    process: u32,
    former: libc::sigaction,
    wake: PipeWriter,
    stage: AtomicU8,
}

impl Hold {
    fn current() -> Option<&'static Hold> {
        // SAFETY: a hold is never freed, and only its atomic field changes.
        unsafe { HOLD.load(SeqCst).as_ref() }
    }

    fn advance(&self, from: u8, to: u8) -> bool {
        self.stage.compare_exchange(from, to, SeqCst, SeqCst).is_ok()
    }
}

/// Makes the next SIGTERM wait for `work`, which gets a thread of its own. Does nothing if that is arranged already, or
/// if the program ignores the signal.
pub(crate) fn hold_during(work: fn()) -> io::Result<()> {
    let handler = handle as extern "C" fn(c_int) as sighandler_t;
    let mut former = swap_action(None)?;
    if former.sa_sigaction == libc::SIG_IGN {
        return Ok(());
    }
    if former.sa_sigaction == handler
        && let Some(hold) = Hold::current()
    {
        if hold.process == process::id() {
            return Ok(());
        }
        former = hold.former;
    }

    let (mut woken, wake) = io::pipe()?;
    let hold = &*Box::leak(Box::new(Hold { process: process::id(), former, wake, stage: AtomicU8::new(WAITING) }));
    thread::Builder::new().name("tidings-sigterm".into()).spawn(move || {
        if woken.read_exact(&mut [0]).is_ok() {
            work();
        }
        if hold.advance(HELD, PASSED) {
            // SAFETY: neither call touches memory.
            unsafe { libc::kill(libc::getpid(), SIGTERM) };
        }
    })?;
    HOLD.store(ptr::from_ref(hold).cast_mut(), SeqCst);

    // The other flags stay, so that the signal interrupts the same system calls as before.
    let mut action = former;
    action.sa_sigaction = handler;
    action.sa_flags &= !(libc::SA_SIGINFO | libc::SA_RESETHAND);
    swap_action(Some(&action)).map(drop)
}

/// Returns whether a SIGTERM has arrived, and the program has not got it yet.
pub(crate) fn is_held() -> bool {
    Hold::current().is_some_and(|hold| hold.stage.load(SeqCst) == HELD)
}

/// The signal handler. It must neither lock nor allocate.
extern "C" fn handle(_: c_int) {
    let Some(hold) = Hold::current() else { return };
    if hold.process == process::id() && hold.advance(WAITING, HELD) && (&hold.wake).write(&[0]).is_ok() {
        return;
    }

    hold.stage.store(PASSED, SeqCst);
    if swap_action(Some(&hold.former)).is_ok() {
        // SAFETY: the call touches no memory, and is allowed in a signal handler.
        unsafe { libc::raise(SIGTERM) };
    }
}

/// Returns the action for SIGTERM, and replaces it if `new` is given.
fn swap_action(new: Option<&libc::sigaction>) -> io::Result<libc::sigaction> {
    // SAFETY: all zeros are a valid `sigaction`.
    let mut old = unsafe { mem::zeroed() };
    // SAFETY: the pointers are valid or null. The handler was installed before, or is `handle`, which is never unloaded.
    match unsafe { libc::sigaction(SIGTERM, new.map_or(ptr::null(), ptr::from_ref), &raw mut old) } {
        0 => Ok(old),
        _ => Err(io::Error::last_os_error()),
    }
}
