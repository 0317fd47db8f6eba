//! Opening and accepting streams between members.

use tidings_core::NodeId;

use super::Cluster;
use crate::error::stream::StreamError;
use crate::streams::{self, MemberStream, StreamListener};

/// # Streams
///
/// A stream carries any number of bytes between the programs of two members. It is a TCP connection of its own to the gossip
/// port, under the cluster's key or certificates. Nothing is multiplexed, pooled or retried, so keep a stream for many
/// requests, or run hyper or tonic over it.
///
/// ```
/// use futures_lite::{AsyncReadExt, AsyncWriteExt};
/// # use tidings_driver::{Cluster, NodeId, Runtime};
/// # async fn example<R: Runtime>(cluster: Cluster<R>, member: NodeId) -> std::io::Result<()> {
/// let mut stream = cluster.connect(&member, "store").await?;
/// stream.write_all(b"a snapshot").await?;
/// stream.close().await?;
///
/// // On that member:
/// let mut listener = cluster.listen("store")?;
/// while let Some(stream) = listener.accept().await {
///     println!("{} sends a snapshot", stream.peer().name());
///     let mut snapshot = Vec::new();
///     stream.take(1 << 20).read_to_end(&mut snapshot).await?;
/// }
/// # Ok(())
/// # }
/// ```
impl<R> Cluster<R> {
    /// Accepts the streams that members open for `name`, until the listener is dropped. Call this before you publish the key by
    /// which members find the service.
    ///
    /// # Errors
    ///
    /// Returns an error if the name is in use or does not have 1 to 255 bytes, or if the node has stopped.
    pub fn listen(&self, name: &str) -> Result<StreamListener, StreamError> {
        streams::listen(self.shared(), name)
    }

    /// Opens a stream to the listener `name` of a live member, which may be this one. It reaches only that process, never a
    /// successor at its address. The call returns when the stream is in the listener's backlog.
    ///
    /// A node opens up to 8 streams to one member at a time, and further calls wait for their turn. The whole call takes at most
    /// the timeout of an exchange, 10 s by default. Dropping the future cancels it.
    ///
    /// # Errors
    ///
    /// Returns an error if the member refuses the stream or cannot be reached, or if this node has too many. See [`StreamError`].
    pub async fn connect(&self, to: &NodeId, name: &str) -> Result<MemberStream, StreamError> {
        streams::connect(self.shared(), to, name).await
    }
}
