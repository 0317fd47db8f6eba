//! tidings, as a program on tokio runs it.

use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use anyhow::{Result, bail};
use tidings_core::wire::tidings::hash_of;
use tidings_tokio::{Batch, EventKind, Transport};

use super::bulk::{Bulk, CHUNK_PERIOD, Greed, LAST_KEY, await_states};
use super::counting::{Counting, tell_connections};
use super::writer::{KEY, Step, Writer};
use super::{Member, Role, beside, secrets};
use crate::system::{Change, index_of_id, socket_address};
use crate::wire::Setup;
use crate::wire::report::{Note, Report};

pub(super) type Cluster = tidings_driver::Cluster<Counting>;

pub(super) async fn run(member: &Member) -> Result<Infallible> {
    if let Some(window) = member.window {
        beside(tell_connections(window));
    }
    let cluster = start(member).await?;
    if let Some(writer) = Writer::of(member) {
        beside(write(cluster.clone(), writer));
    }
    let reader = cluster.clone();
    beside(await_states(member.role.awaited_states, move || {
        let others = reader.live_nodes().into_iter().skip(1).filter_map(|id| reader.node_state(&id));
        ready(others.filter(|state| state.get(LAST_KEY).is_some()).count())
    }));
    if let Some(greed) = member.role.greed {
        beside(write_chunks(cluster.clone(), member.clone(), greed));
    }
    beside(read_messages(cluster.clone()));
    beside(send_messages(cluster.clone(), member.role));

    let mut events = cluster.subscribe_prefix("no key begins so");
    let live = cluster.live_nodes();
    let mut report = Report::ready(member.index, live.iter().filter_map(index_of_id))?;
    Note::Place(hash_of(&cluster.config().cluster_id, &cluster.id()).0).tell()?;
    while let Some(event) = events.next().await {
        let (node, change) = match event?.kind {
            EventKind::NodeJoined { node } => (node, Change::Joined),
            EventKind::NodeDied { node, .. } => (node, Change::Died),
            EventKind::NodeSuspected { .. } => {
                Note::Suspicion.tell()?;
                continue;
            }
            _ => continue,
        };
        if let Some(subject) = index_of_id(&node) {
            report.tell(subject, change)?;
        }
    }
    bail!("tidings has stopped")
}

pub(super) async fn start(member: &Member) -> Result<Cluster> {
    let (name, setup) = (member.name(), member.setup);
    let mut builder = Cluster::builder(&*name).listen(member.address()).gossip_interval(member.role.interval);
    builder = builder.reuse_connections(member.role.reuses_connections);
    // Nobody else can reach the nodes' network namespace. The default id keeps the packets at their usual size.
    builder = builder.allow_plaintext(true).cluster_id("default-cluster");
    if let Some(interval) = member.role.replication_interval {
        builder = builder.replication_interval(interval);
    }
    if let Some(seed) = member.role.seed {
        builder = builder.seed(socket_address(seed));
    }
    for (key, value) in member.key_values() {
        builder = builder.key_value(key, value);
    }
    if setup == Setup::TidingsKeyAuto {
        builder = builder.advertise("auto");
    }
    if matches!(setup, Setup::TidingsKey | Setup::TidingsKeyAuto | Setup::TidingsTcpKey) {
        builder = builder.key_file(secrets::key_file(&member.secrets));
    }
    if matches!(setup, Setup::TidingsTcp | Setup::TidingsTcpKey) {
        builder = builder.transport(Transport::Tcp);
    }
    if matches!(setup, Setup::TidingsTls | Setup::TidingsTlsFull) {
        let (tls, tls_name) = secrets::tls(&member.secrets, &name, setup == Setup::TidingsTls)?;
        builder = builder.tls(tls).tls_name(tls_name);
    }
    Ok(builder.start().await?)
}

async fn write(cluster: Cluster, mut writer: Writer) -> Result<()> {
    let (own, mut others) = (cluster.id(), Vec::new());
    loop {
        if let Step::Write(value) = writer.next().await? {
            cluster.set(KEY, value)?;
            continue;
        }
        // Cache the list, so that it still includes members that are later declared dead.
        if others.len() < writer.others() {
            others = cluster.live_nodes().into_iter().filter(|id| *id != own).collect();
        }
        others.iter().filter_map(|id| cluster.node_state(id)).for_each(|state| writer.look_at(|key| state.get(key)));
    }
}

async fn write_chunks(cluster: Cluster, member: Member, greed: Greed) -> Result<()> {
    const PATIENCE: Duration = Duration::from_secs(60);
    cluster.wait_for_members(member.nodes, PATIENCE).await?;
    let (mut bulk, mut ticks) = (Bulk::new(member.index), tokio::time::interval(CHUNK_PERIOD));
    loop {
        let batch = bulk.chunk()?.into_iter().fold(Batch::new(), |batch, (key, value)| batch.set(key, value));
        let version = cluster.write(batch)?;
        member.count_chunk()?;
        match greed {
            Greed::Steady => drop(ticks.tick().await),
            Greed::Patient => cluster.wait_until_replicated(version, PATIENCE).await?,
        }
    }
}

async fn read_messages(cluster: Cluster) -> Result<()> {
    while cluster.receive().await.is_some() {}
    Ok(())
}

async fn send_messages(cluster: Cluster, role: Role) -> Result<()> {
    let Some(bytes) = role.message_bytes else { return Ok(()) };
    let (own, body, mut rounds) = (cluster.id(), vec![0; bytes], tokio::time::interval(role.interval));
    loop {
        rounds.tick().await;
        for other in cluster.live_nodes().iter().filter(|id| **id != own) {
            cluster.send(other, &body).await?;
        }
    }
}
