//! Runs tonic over streams between members.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_core::Stream;
use futures_lite::StreamExt;
use http::Uri;
use hyper_util::rt::TokioIo;
use tidings_driver::{Cluster, MemberStream, NodeId, StreamListener};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;
use tower::{Service, service_fn};

/// Returns a connector for tonic's `Endpoint::connect_with_connector`. Each connection is a [stream](Cluster::connect) to the
/// listener `name` of the member with the name `member`, whatever the endpoint's URI is.
///
/// It looks the member up for each connection, so a channel follows it through a restart. It fails if the member is unknown, or
/// with the [`StreamError`](tidings_driver::StreamError) inside an [`io::Error`]. Like a clone of `node`, the connector and its
/// channel keep the node running.
pub fn stream_connector<R>(
    node: &Cluster<R>,
    member: &str,
    name: &str,
) -> impl Service<Uri, Response = TokioIo<MemberStream>, Error = io::Error, Future: Send> + Clone + Send + use<R> {
    let target = (node.to_any(), member.to_owned(), name.to_owned());
    service_fn(move |_| {
        let (node, member, name) = target.clone();
        async move {
            let unknown = || io::Error::new(io::ErrorKind::NotFound, format!("there is no member {member:?}"));
            let id = node.member(&member).ok_or_else(unknown)?.id;
            Ok(TokioIo::new(node.connect(&id, &name).await?))
        }
    })
}

/// Turns a listener into the connections for tonic's `Server::serve_with_incoming`. They end when the node stops.
///
/// A handler finds its [caller](MemberStream::peer) with `request.extensions().get::<NodeId>()`.
pub fn stream_incoming(
    listener: StreamListener,
) -> impl Stream<Item = io::Result<impl AsyncRead + AsyncWrite + Connected<ConnectInfo = NodeId> + Send + Unpin>> + Send
{
    listener.map(|stream| Ok(Accepted(stream)))
}

/// Gives a stream tonic's trait, which the driver does not know.
struct Accepted(MemberStream);

impl Connected for Accepted {
    type ConnectInfo = NodeId;

    fn connect_info(&self) -> NodeId {
        self.0.peer().clone()
    }
}

impl AsyncRead for Accepted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for Accepted {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
