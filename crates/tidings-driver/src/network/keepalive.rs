//! Keeps an idle stream known to the firewalls and NATs on its path, and breaks one that they have dropped.

use crate::runtime::Runtime;

/// Makes the kernel probe the connection after each idle minute.
#[cfg(unix)]
pub(super) fn keep_alive<R: Runtime>(stream: &R::Stream) {
    let keepalive = socket2::TcpKeepalive::new().with_time(std::time::Duration::from_secs(60));
    if let Some(socket) = R::stream_fd(stream)
        && let Err(error) = socket2::SockRef::from(&socket).set_tcp_keepalive(&keepalive)
    {
        tracing::debug!(error = %error, "cannot set SO_KEEPALIVE");
    }
}

/// Does nothing, since a runtime shows its sockets only on Unix.
#[cfg(not(unix))]
pub(super) fn keep_alive<R: Runtime>(_: &R::Stream) {}
