//! Closes the nodes' sockets in a forked child.
//!
//! A child that kept them would keep the gossip port: its parent could not start again, and peers would not see the parent's
//! connections end when it is killed. The child only closes the descriptors. It shares the epoll set and the connections with
//! its parent, so to deregister or shut down a socket would take it from the parent, too.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::ops::{Deref, DerefMut};
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, OnceLock};

use crate::background::locked;

/// The descriptors of all nodes. It is locked while a socket is opened or closed, and during a fork, so that a child finds
/// the list true. Whoever holds the lock never waits for the interpreter.
static OPEN: Mutex<Vec<RawFd>> = Mutex::new(Vec::new());

thread_local! {
    /// The lock, in the thread that forks.
    static FORKING: Cell<Option<MutexGuard<'static, Vec<RawFd>>>> = const { Cell::new(None) };
}

/// A socket that a forked child closes. The child must neither use nor drop this; see [`Owned`](crate::owned::Owned).
pub(crate) struct Listed<T: AsFd>(Option<T>);

/// Lists the socket that `opening` gives, together with whatever else it gives.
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

/// Installs the handlers, once. Those of `os.register_at_fork` would not do: other Python threads run between them and the
/// fork, and servers that fork in C skip them.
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
