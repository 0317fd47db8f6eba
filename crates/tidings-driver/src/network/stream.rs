//! A stream of a network, and what it proves about its peer.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use futures_io::{AsyncRead, AsyncWrite};
use tidings_core::{CertificateNames, PeerIdentity};

/// A reliable, ordered stream of bytes in both directions, with the identity of its peer.
pub struct NetworkStream(pub(crate) Established);

impl NetworkStream {
    /// Wraps a stream whose peer may be anybody. `tokio_util::compat` converts tokio's streams.
    ///
    /// Closing the stream must end only its sending side. On a network with certificates, the node then waits up to a
    /// second for the peer's end. On others it drops the stream at once, and what it has written must still arrive.
    pub fn new(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> NetworkStream {
        NetworkStream(Established { stream: Box::new(stream), identity: PeerIdentity::Plaintext, valid_for: None })
    }

    /// Declares the names in the peer's certificate, which you have verified. The peer may then speak only as a node
    /// whose `tls_name` is among them. If the certificate expires, `valid_for` is the time that it has left; no exchange
    /// begins on the stream afterwards, and an open one is cut within 20 s.
    ///
    /// With the feature `tls`, `with_certificates` reads both from the certificate.
    #[must_use]
    pub fn with_names(self, names: CertificateNames, valid_for: Option<Duration>) -> NetworkStream {
        NetworkStream(Established { identity: PeerIdentity::RequiredCertificate(Arc::new(names)), valid_for, ..self.0 })
    }
}

impl AsyncRead for NetworkStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for NetworkStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.stream).poll_close(cx)
    }
}

impl fmt::Debug for NetworkStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NetworkStream").field("identity", &self.0.identity).finish_non_exhaustive()
    }
}

/// The byte stream of a connection, with or without TLS.
pub(crate) type Stream = Box<dyn ReadWrite>;

pub(crate) trait ReadWrite: Any + AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: Any + AsyncRead + AsyncWrite + Send + Unpin> ReadWrite for S {}

/// The result of a handshake.
pub(crate) struct Established {
    pub(crate) stream: Stream,
    pub(crate) identity: PeerIdentity,
    /// The time from the start of the handshake until the first of the peer's certificates expires, if it has any.
    pub(crate) valid_for: Option<Duration>,
}
