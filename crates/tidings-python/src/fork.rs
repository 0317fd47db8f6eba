//! Closes the nodes' sockets in a forked child.
//!
//! Otherwise the child would hold the gossip port: the parent could not restart, and peers would not see its
//! connections close when it is killed. The child only closes the descriptors. It shares the epoll set and the
//! connections with its parent, so deregistering or shutting down a socket would affect the parent too.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::ops::{Deref, DerefMut};
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, OnceLock};

use crate::background::locked;

/// The socket descriptors of all nodes. The lock is held while a socket opens or closes, and across a fork, so that the
/// child sees an accurate list. Never wait for the GIL while holding it.
static OPEN: Mutex<Vec<RawFd>> = Mutex::new(Vec::new());

thread_local! {
    /// Holds the guard of `OPEN` in the forking thread, from before the fork until after it.
    static FORKING: Cell<Option<MutexGuard<'static, Vec<RawFd>>>> = const { Cell::new(None) };
}

/// A socket that is closed in a forked child. The child must not use or drop it; see [`Owned`](crate::owned::Owned).
pub(crate) struct Listed<T: AsFd>(Option<T>);

/// Awaits `opening` and registers its socket in `OPEN`. The second value of the result passes through.
pub(crate) async fn listed<T: AsFd, More>(
    opening: impl Future<Output = io::Result<(T, More)>>,
) -> io::Result<(Listed<T>, More)> {
    watch_forks()?;
    let mut opening = pin!(opening);
    poll_fn(|context| {
        let mut open = locked(&OPEN);
        opening.as_mut().poll(context).map_ok(|(socket, more)| {
            open.push(socket.as_fd().as_raw_fd());
            (Listed(Some(socket)), more)
        })
    })
    .await
}

impl<T: AsFd> Drop for Listed<T> {
    fn drop(&mut self) {
        let mut open = locked(&OPEN);
        if let Some(socket) = self.0.take() {
            open.retain(|descriptor| *descriptor != socket.as_fd().as_raw_fd());
        }
    }
}

impl<T: AsFd> Deref for Listed<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_ref().expect("only a drop takes the socket")
    }
}

impl<T: AsFd> DerefMut for Listed<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.as_mut().expect("only a drop takes the socket")
    }
}

/// Installs the fork handlers once. `os.register_at_fork` is not enough: other Python threads can run between its
/// handlers and the fork, and servers that fork in C bypass it.
#[expect(unsafe_code, reason = "the standard library has no fork handlers")]
fn watch_forks() -> io::Result<()> {
    static STATUS: OnceLock<i32> = OnceLock::new();
    // SAFETY: the handlers do not unwind, and stay loaded, since Python never unloads an extension.
    match *STATUS.get_or_init(|| unsafe { libc::pthread_atfork(Some(before), Some(in_parent), Some(in_child)) }) {
        0 => Ok(()),
        errno => Err(io::Error::from_raw_os_error(errno)),
    }
}

extern "C" fn before() {
    let _ = FORKING.try_with(|forking| forking.set(Some(locked(&OPEN))));
}

extern "C" fn in_parent() {
    drop(FORKING.try_with(Cell::take));
}

#[expect(unsafe_code, reason = "the sockets belong to threads that the child does not have")]
extern "C" fn in_child() {
    let Ok(Some(mut open)) = FORKING.try_with(Cell::take) else { return };
    for descriptor in open.drain(..) {
        // SAFETY: the descriptor is open, and its `Listed` is never used or dropped in this process.
        unsafe { libc::close(descriptor) };
    }
}
