//! chitchat: one node, which gets the others' heartbeats in a digest and their keys through its call for catching up.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use anyhow::Result;
use chitchat::transport::{ChannelTransport, Socket, Transport as _, UdpTransport};
use chitchat::{
    ChitchatConfig, ChitchatEnvelope, ChitchatHandle, ChitchatId, DeletionStatus, NodeState, ProtocolVersion,
    VersionedValue, spawn_chitchat,
};
use tokio::sync::watch;

use super::readers::{Lookup, visit};
use super::{COUNTER, DATABASES, Subject, name, role};
use crate::operations::chitchat::{CLUSTER, encode_syn};
use crate::system::chitchat::config;
use crate::system::socket_address;

const INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Cluster {
    node: ChitchatHandle,
    live: watch::Receiver<BTreeMap<ChitchatId, NodeState>>,
    ids: Vec<ChitchatId>,
    peer: Box<dyn Socket>,
    heartbeat: u64,
}

impl Cluster {
    async fn send_heartbeats(&mut self) -> Result<()> {
        self.heartbeat += 1;
        let syn = encode_syn(CLUSTER, self.ids[1..].iter().cloned(), self.heartbeat);
        self.peer.send(socket_address(0), decode(&syn).await?).await?;
        Ok(())
    }
}

/// Decodes a packet. chitchat's decoder can only be reached through its socket.
async fn decode(packet: &[u8]) -> Result<ChitchatEnvelope> {
    let mut decoder = UdpTransport.open((Ipv4Addr::LOCALHOST, 0).into()).await?;
    UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?.send_to(packet, decoder.local_addr()?)?;
    Ok(decoder.recv().await?.envelope)
}

impl Subject for Cluster {
    async fn start(members: usize) -> Result<Cluster> {
        let ids: Vec<_> = (0..members).map(|index| ChitchatId::new(name(index), 1, socket_address(index))).collect();
        let config = ChitchatConfig { chitchat_id: ids[0].clone(), ..config(0, INTERVAL, ProtocolVersion::V0) };
        let network = ChannelTransport::default();
        let node = spawn_chitchat(config, vec![("role".into(), role(0).into())], &network).await?;
        let live = node.with_chitchat(|node| node.live_nodes_watcher()).await;

        // A member is live only after several heartbeats.
        let mut cluster = Cluster { node, live, ids, peer: network.open(socket_address(1)).await?, heartbeat: 0 };
        for _ in 0..4 {
            cluster.send_heartbeats().await?;
            tokio::time::sleep(INTERVAL).await;
        }
        Ok(cluster)
    }

    async fn write(&mut self, index: usize, counter: u64) -> Result<()> {
        if index == 0 {
            self.node.with_chitchat(|node| node.self_node_state().set(COUNTER, counter)).await;
            return self.send_heartbeats().await;
        }

        let version = counter + 1;
        let keys = [("role", role(index).to_owned(), 1), (COUNTER, counter.to_string(), version)].map(
            |(key, value, version)| (key.to_owned(), VersionedValue { value, version, status: DeletionStatus::Set }),
        );
        self.node.chitchat().lock().await.reset_node_state_if_update(&self.ids[index], keys.into_iter(), version, 0);
        Ok(())
    }

    fn writes_seen(&self) -> u64 {
        self.live.borrow().values().filter_map(|state| state.get(COUNTER)?.parse::<u64>().ok()).sum()
    }

    fn lookups(&self) -> Vec<Lookup> {
        vec![
            Lookup::new("the list", &self.live, &[()], self.ids.len(), |live, ()| live.borrow().len()),
            Lookup::new("the databases", &self.live, &[()], DATABASES, |live, ()| {
                visit(live.borrow().values().filter(|state| state.get("role") == Some("db")))
            }),
            // chitchat has no lookup by name, so it gets the whole id.
            Lookup::new("one member", &self.live, &self.ids, 1, |live, id| visit(live.borrow().get(id))),
        ]
    }
}
