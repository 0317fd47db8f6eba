//! chitchat, with its own server and transport.

use std::convert::Infallible;

use anyhow::{Result, bail};
use chitchat::transport::UdpTransport;
use chitchat::{ProtocolVersion, spawn_chitchat};

use super::bulk::{Bulk, CHUNK_PERIOD, LAST_KEY, await_states};
use super::writer::{KEY, Step, Writer};
use super::{Member, beside};
use crate::system::chitchat::{config, index_of_id};
use crate::wire::report::Report;

pub(super) async fn run(member: &Member, version: ProtocolVersion) -> Result<Infallible> {
    let config = config(member.index, member.role.interval, version);
    let node = spawn_chitchat(config, member.key_values(), &UdpTransport).await?;
    let mut watcher = node.chitchat().lock().await.live_nodes_watcher();
    if let Some(mut writer) = Writer::of(member) {
        let node = node.chitchat();
        beside(async move {
            loop {
                let step = writer.next().await?;
                let mut node = node.lock().await;
                if let Step::Write(value) = step {
                    node.self_node_state().set(KEY, value);
                    continue;
                }
                let others = node.node_states().iter().filter(|(id, _)| *id != node.self_chitchat_id());
                others.for_each(|(_, state)| writer.look_at(|key| state.get(key)));
            }
        });
    }
    let states = node.chitchat();
    beside(await_states(member.role.awaited_states, move || {
        let states = states.clone();
        async move {
            let node = states.lock().await;
            let others = node.node_states().iter().filter(|(id, _)| *id != node.self_chitchat_id());
            others.filter(|(_, state)| state.get(LAST_KEY).is_some()).count()
        }
    }));
    if member.role.greed.is_some() {
        let (node, member) = (node.chitchat(), member.clone());
        beside(async move {
            let (mut bulk, mut ticks) = (Bulk::new(member.index), tokio::time::interval(CHUNK_PERIOD));
            loop {
                ticks.tick().await;
                let mut node = node.lock().await;
                bulk.chunk()?.into_iter().for_each(|(key, value)| node.self_node_state().set(key, value));
                member.count_chunk()?;
            }
        });
    }
    let mut report = Report::ready(member.index, [])?;
    loop {
        let live = watcher.borrow_and_update().keys().filter_map(index_of_id).collect();
        report.tell_live(&live)?;
        if watcher.changed().await.is_err() {
            bail!("chitchat has stopped")
        }
    }
}
