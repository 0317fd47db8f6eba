//! Keeps TCP packets within the 1,280 bytes that every IPv6 path carries.
//!
//! A path may drop longer ones without an ICMP error. The kernel then retransmits the same segment until the exchange
//! has timed out.
//!
//! Linux takes the limit only before the handshake, and announces it, so one end limits both directions. macOS and the
//! BSDs take it only afterwards, for what they send.
//!
//! Protocol: `segment-size`.

use crate::runtime::Runtime;

/// Limits the segments of a listener's connections, or of a socket that has yet to connect.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub fn announce_segment_size(socket: &impl std::os::fd::AsFd) {
    set_segment_size(socket);
}

/// Does nothing, since only Linux takes the limit before the handshake.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub fn announce_segment_size<S>(_: &S) {}

/// Limits the segments that an established connection sends.
#[cfg(unix)]
pub(crate) fn limit_sent_segments<R: Runtime>(stream: &R::Stream) {
    if cfg!(not(any(target_os = "linux", target_os = "android")))
        && let Some(socket) = R::stream_fd(stream)
    {
        set_segment_size(&socket);
    }
}

/// Does nothing, since Windows cannot set `TCP_MAXSEG`.
#[cfg(not(unix))]
pub(crate) fn limit_sent_segments<R: Runtime>(_: &R::Stream) {}

#[cfg(unix)]
fn set_segment_size(socket: &impl std::os::fd::AsFd) {
    // macOS also refuses if the segments are smaller already.
    if let Err(error) = socket2::SockRef::from(socket).set_tcp_mss(tidings_core::EndpointConfig::MAX_SEGMENT_BYTES) {
        tracing::debug!(error = %error, "cannot set TCP_MAXSEG");
    }
}
