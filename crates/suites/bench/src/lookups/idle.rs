//! Measures what a node of tidings spends on readers of keys that nobody writes.

use std::future::pending;
use std::time::Duration;

use anyhow::Result;
use tidings_driver::{Changes, Group, Member, Watch};

use super::meter::Meter;
use super::tidings::{Cluster, Node};
use super::{Subject as _, Writers, check_size, virtual_time};

const READERS_PER_NODE: usize = 20;
/// Nodes are dialled unevenly, so each case is the mean of several.
const NODES_PER_CASE: usize = 5;
const SECONDS: u32 = 8;

/// Starts one reader of a key.
type Start = fn(&Node, &Meter, &str);

const CASES: [(&str, Start); 6] = [
    ("none", |_, _, _| ()),
    ("`watch_key`", |node, meter, key| watch(meter, node.watch_key(key))),
    ("`group` with `ignore_other_keys`", |node, _, key| keep(node.group(has(key)).keys([key]).ignore_other_keys())),
    ("`changes` with `ignore_other_keys`", |node, meter, key| {
        follow(meter, node.changes(has(key)).keys([key]).ignore_other_keys());
    }),
    ("`group`", |node, _, key| keep(node.group(has(key)).keys([key]))),
    ("`changes`", |node, meter, key| follow(meter, node.changes(has(key)).keys([key]))),
];

/// The cost of a node with 20 idle readers.
#[derive(Debug)]
pub struct Idle {
    /// The kind of the readers.
    pub readers: &'static str,
    /// The processor time of the node and its readers in a second of virtual time.
    pub cpu: Duration,
}

/// Measures nodes with each kind of reader, all in one cluster of `members` writers. The first result has no readers.
///
/// # Errors
/// Fails if the size is out of range, or the cluster does not form.
pub fn idle_readers(members: usize) -> Result<Vec<Idle>> {
    check_size(members, CASES.len() * NODES_PER_CASE + 1)?;

    virtual_time()?.block_on(async {
        let mut cluster = Cluster::start(members).await?;
        let mut writers = Writers::new(members);
        writers.run(&mut cluster, 3).await?;

        for (case, (_, start)) in CASES.iter().enumerate() {
            for (node, meter) in nodes_of(&cluster, case) {
                (0..READERS_PER_NODE).for_each(|number| start(node, meter, &format!("service.{number}")));
            }
        }
        writers.run(&mut cluster, 1).await?;

        for (_, meter) in &cluster.nodes {
            meter.take();
        }
        writers.run(&mut cluster, SECONDS).await?;

        let costs = CASES.iter().enumerate().map(|(case, (readers, _))| {
            let cpu: Duration = nodes_of(&cluster, case).map(|(_, meter)| meter.take().cpu).sum();
            Idle { readers, cpu: cpu.div_f64(NODES_PER_CASE as f64) / SECONDS }
        });
        Ok(costs.collect())
    })
}

/// Returns the nodes of one case. The seed, which has more to do, is in none.
fn nodes_of(cluster: &Cluster, case: usize) -> impl Iterator<Item = &(Node, Meter)> {
    cluster.nodes.iter().skip(1 + case).step_by(CASES.len()).take(NODES_PER_CASE)
}

fn has(key: &str) -> impl Fn(&Member) -> bool + use<> {
    let key = key.to_owned();
    move |member| member.get(&key).is_some()
}

fn watch<T: Clone + PartialEq + Send + Unpin + 'static>(meter: &Meter, mut watch: Watch<T>) {
    tokio::spawn(meter.clone().run(async move { while watch.changed().await.is_some() {} }));
}

fn follow(meter: &Meter, mut changes: Changes) {
    tokio::spawn(meter.clone().run(async move { while changes.next().await.is_some() {} }));
}

fn keep(group: Group) {
    tokio::spawn(async move {
        let _group = group;
        pending::<()>().await;
    });
}
