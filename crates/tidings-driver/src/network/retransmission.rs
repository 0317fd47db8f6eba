//! Limits how late the opening packet of an exchange can arrive.
//!
//! After packet loss, the dialler's kernel retransmits for minutes, even if the exchange has failed or the process has
//! ended. The acceptor then reads the packet on a connection that is new to it, or that it has kept open.
//!
//! Protocol: `retransmission-limit`.

use std::time::Duration;

use crate::runtime::Runtime;

/// Makes the kernel drop the connection once it has retransmitted a segment in vain for `limit`.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) fn limit_retransmission<R: Runtime>(stream: &R::Stream, limit: Duration) {
    if let Some(socket) = R::stream_fd(stream)
        && let Err(error) = socket2::SockRef::from(&socket).set_tcp_user_timeout(Some(limit))
    {
        tracing::debug!(
            error = %error,
            "cannot set TCP_USER_TIMEOUT"
        );
    }
}

/// Does nothing, since only Linux has `TCP_USER_TIMEOUT`.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(crate) fn limit_retransmission<R: Runtime>(_: &R::Stream, _: Duration) {}
