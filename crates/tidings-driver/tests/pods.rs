//! Simulated hosts that run one node each.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;

use tidings_sim::runtime::{Builder, Cluster, Sim};

/// The handle of the latest node of each name.
#[derive(Clone, Default)]
pub(super) struct Pods(Rc<RefCell<BTreeMap<String, Cluster>>>);

impl Pods {
    /// Adds a host whose node listens on port 7000, with the further settings of `configure`.
    pub(super) fn start(&self, sim: &mut Sim, name: &str, configure: impl Fn(Builder) -> Builder + 'static) {
        self.start_on(sim, name, name, configure);
    }

    /// Like [`Pods::start`], on a host whose name is not the node's.
    pub(super) fn start_on(
        &self,
        sim: &mut Sim,
        host: &str,
        name: &str,
        configure: impl Fn(Builder) -> Builder + 'static,
    ) {
        let (pods, name, address) = (self.clone(), name.to_owned(), format!("{host}:7000"));
        sim.host(host, move || pods.clone().run(configure(Cluster::builder(&name).listen(address.clone()))));
    }

    async fn run(self, builder: Builder) {
        let node = builder.start().await.expect("the node starts");
        self.0.borrow_mut().insert(node.id().name().to_owned(), node);
        pending().await
    }

    /// Kills a host's node, and drops its handle.
    pub(super) fn crash(&self, sim: &mut Sim, name: &str) {
        sim.crash(name);
        self.0.borrow_mut().remove(name);
    }

    pub(super) fn node(&self, name: &str) -> Cluster {
        self.0.borrow()[name].clone()
    }

    pub(super) fn has_started(&self, name: &str) -> bool {
        self.0.borrow().contains_key(name)
    }

    pub(super) fn is_synced(&self, name: &str) -> bool {
        self.0.borrow().get(name).is_some_and(Cluster::is_synced)
    }

    /// Returns how many keys `reader` holds of the members whose names begin with `owners`.
    pub(super) fn keys(&self, reader: &str, owners: &str) -> usize {
        let Some(snapshot) = self.0.borrow().get(reader).map(Cluster::snapshot) else { return 0 };
        snapshot.members.iter().filter(|member| member.name().starts_with(owners)).map(|it| it.state.len()).sum()
    }
}

/// Returns `count` host names that begin with `prefix`.
pub(super) fn names(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{prefix}-{number}")).collect()
}
