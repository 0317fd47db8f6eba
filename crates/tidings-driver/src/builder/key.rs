//! The builder's settings for the encryption key.

use std::path::PathBuf;

use super::Builder;
use crate::encryption::key::{ClusterKeys, KeySource};
use crate::runtime::Runtime;

impl<R: Runtime> Builder<R> {
    /// Encrypts all connections with the encryption key in the file at `path`, and rejects peers that lack it. Default:
    /// [the user's key](Builder::allow_plaintext), with which the node stays on loopback.
    ///
    /// The file has the text format of [`ClusterKeys`]: one key per line, as `openssl rand -hex 32` or
    /// `openssl rand -base64 32` prints it. On Unix, the file must not be world-readable, unless
    /// [`allow_world_readable_key`](Builder::allow_world_readable_key) is set.
    ///
    /// To change the encryption key of a running cluster, change the file on all nodes in three steps, and have each
    /// node read it with [`Cluster::reload_key`](crate::Cluster::reload_key): add the new key as the last line, move it
    /// to the first, then remove the old key. To give a cluster its first key, use the line `plaintext` in place of the
    /// old key; it stands for connections without encryption. `reload_key` refuses a step that comes too early.
    ///
    /// Each node publishes short ids of its keys under `cluster.key`. aiocluster nodes cannot join a cluster with a
    /// key, and a key cannot be combined with TLS. Any peer that has the key is trusted as a member.
    pub fn key_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.keys = Some(KeySource::File(path.into()));
        self
    }

    /// Like [`key_file`](Builder::key_file), with keys in memory, for example from a vault. If you call both, the last
    /// call wins. [`Cluster::set_keys`](crate::Cluster::set_keys) changes the keys of a running node.
    ///
    /// ```
    /// # use tidings_driver::{Cluster, KeyError, Runtime};
    /// # fn example<R: Runtime>(secret: &str) -> Result<(), KeyError> {
    /// let builder = Cluster::<R>::builder("web-1").keys(secret.parse()?);
    /// # Ok(())
    /// # }
    /// ```
    pub fn keys(mut self, keys: ClusterKeys) -> Self {
        self.keys = Some(KeySource::Memory(keys));
        self
    }
}
