//! kinship, with its own driver.

use std::convert::Infallible;

use anyhow::{Result, bail};
use kinship::{Cluster, Config, Event, Key};

use super::Member;
use super::secrets::KEY;
use crate::system::{Change, index_of, socket_address};
use crate::wire::report::Report;

pub(super) async fn start(member: &Member) -> Result<Cluster> {
    let seeds = member.role.seed.map(socket_address);
    let config = Config::lan().with_name(member.name()).with_bind(member.address()).with_seeds(seeds);
    Ok(Cluster::start(config.with_keys([Key::from_bytes(KEY)])).await?)
}

pub(super) async fn run(member: &Member) -> Result<Infallible> {
    let cluster = start(member).await?;
    let mut events = cluster.events();
    let live = cluster.members();
    let mut report = Report::ready(member.index, live.iter().filter_map(|other| index_of(other.addr)))?;
    while let Some(event) = events.recv().await {
        let (other, change) = match event {
            Event::MemberJoined(other) => (other, Change::Joined),
            Event::MemberDead(other) => (other, Change::Died),
            Event::EventsLost(count) => bail!("{count} events are lost"),
            _ => continue,
        };
        if let Some(subject) = index_of(other.addr) {
            report.tell(subject, change)?;
        }
    }
    bail!("kinship has stopped")
}
