//! Simulated hosts that run one node each.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;

use tidings_sim::runtime::{Builder, Cluster, Sim};

/// The handle of each host's latest node.
#[derive(Clone, Default)]
pub(super) struct Pods(Rc<RefCell<BTreeMap<String, Cluster>>>);

impl Pods {
    /// Adds a host whose node listens on port 7000, with the further settings of `configure`.
    pub(super) fn start(&self, sim: &mut Sim, name: &str, configure: impl Fn(Builder) -> Builder + 'static) {
        let pods = self.clone();
        let host = name.to_owned();
        sim.host(name, move || {
            let builder = configure(Cluster::builder(&host).listen(format!("{host}:7000")));
            pods.clone().run(builder)
        });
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
