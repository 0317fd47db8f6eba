//! Callbacks for membership and key changes.

use tidings_core::NodeId;

use super::Builder;
use crate::cluster::weak::WeakCluster;
use crate::events::death::Death;
use crate::runtime::Runtime;

impl<R: Runtime> Builder<R> {
    /// Calls `hook` when a node joins, that is, becomes live. Every join is followed by a leave or a death before the
    /// node joins again. The node's key-values may arrive later: use [`on_key_change`](Builder::on_key_change) for
    /// work that depends on them.
    ///
    /// A separate thread calls the hooks one at a time, in the order of events, so they never delay gossip, even if they
    /// block. Hooks should return quickly: if they fall more than [`event_buffer`](Builder::event_buffer) events behind, they
    /// skip to the present state. A hook that panics is called again for the next event. Skipped events and panics are
    /// logged and counted in [`HookStats`](crate::HookStats). The node also warns of a hook that has not
    /// returned after 5 s. For work that has to wait, call [`subscribe`](crate::Cluster::subscribe) and read events in
    /// your own task. A hook reaches its own node through [`weak_handle`](Builder::weak_handle).
    ///
    /// After a skip, the hooks receive the changes in the set of live members since their last event, and then the
    /// present value or the deletion of each key that differs. Values in between are not reported, nor is a node that
    /// both joined and went in the meantime. A node that now has another id counts as dead, even if it has moved, or
    /// left before it restarted. The keys of an id that is no longer listed count as deleted.
    ///
    /// ```
    /// # use tidings_driver::{Cluster, Runtime};
    /// # fn example<R: Runtime>() {
    /// let builder = Cluster::<R>::builder("node1")
    ///     .on_join(|node| println!("{node} is here"))
    ///     .on_leave(|node| println!("{node} said goodbye"))
    ///     .on_died(|death| println!("{} is gone: {death}", death.node))
    ///     .on_key_change("config/", |node, key, old, new| println!("{node} changed {key} from {old:?} to {new:?}"));
    /// # }
    /// ```
    pub fn on_join(mut self, hook: impl FnMut(&NodeId) + Send + 'static) -> Self {
        self.hooks.join.push(Box::new(hook));
        self
    }

    /// Calls `hook` when a node leaves gracefully. A node that moves to another address also leaves, and joins again
    /// at once. See [`on_join`](Builder::on_join).
    pub fn on_leave(mut self, hook: impl FnMut(&NodeId) + Send + 'static) -> Self {
        self.hooks.leave.push(Box::new(hook));
        self
    }

    /// Calls `hook` when a node dies, that is, falls silent or restarts. The [`Death`] holds the cause and the node's
    /// last key-values. See [`on_join`](Builder::on_join).
    pub fn on_died(mut self, hook: impl FnMut(&Death) + Send + 'static) -> Self {
        self.hooks.death.push(Box::new(hook));
        self
    }

    /// Calls `hook` when a key that begins with `prefix` changes on any node, including this one. The arguments are
    /// the node, the key, the old value and the new value. `None` means that the key does not exist or is deleted.
    ///
    /// A hook that falls behind may miss a key's intermediate values, but never its last one. A hook that keeps up is not
    /// called for the keys that vanish with a forgotten or restarted node. See [`on_join`](Builder::on_join).
    pub fn on_key_change(
        mut self,
        prefix: impl Into<String>,
        hook: impl FnMut(&NodeId, &str, Option<&str>, Option<&str>) + Send + 'static,
    ) -> Self {
        self.hooks.key_change.push((prefix.into(), Box::new(hook)));
        self
    }

    /// Returns a handle through which a hook or a group's condition can use the node that this builder starts. A
    /// captured [`Cluster`](crate::Cluster) would keep that node running for ever.
    ///
    /// ```
    /// # use tidings_driver::{Cluster, Runtime};
    /// # fn example<R: Runtime>() {
    /// let builder = Cluster::<R>::builder("node1");
    /// let node = builder.weak_handle();
    /// let builder = builder.on_died(move |death| {
    ///     if let Some(node) = node.upgrade() {
    ///         println!("{} is gone, and {} members remain", death.node, node.live_nodes().len());
    ///     }
    /// });
    /// # }
    /// ```
    #[must_use]
    pub fn weak_handle(&self) -> WeakCluster<R> {
        self.weak_handle.clone()
    }
}
