//! tidings, as a program on tokio runs it.

use std::convert::Infallible;

use anyhow::{Result, bail};
use tidings_tokio::{Cluster, EventKind, Transport};

use super::{Member, secrets};
use crate::system::{Change, index_of_id, socket_address};
use crate::wire::Setup;
use crate::wire::report::Report;

pub(super) async fn run(member: &Member) -> Result<Infallible> {
    let name = member.name();
    let mut builder = Cluster::builder(&*name).listen(member.address()).seed(socket_address(0));
    for (key, value) in member.key_values() {
        builder = builder.key_value(key, value);
    }
    builder = match member.setup {
        Setup::TidingsKey => builder.key_file(secrets::key_file(&member.secrets)),
        Setup::TidingsTls => {
            let (tls, tls_name) = secrets::tls(&member.secrets, &name);
            builder.tls(tls).tls_name(tls_name)
        }
        Setup::TidingsTcp => builder.transport(Transport::Tcp),
        _ => builder,
    };
    let cluster = builder.start().await?;

    let mut events = cluster.subscribe();
    let live = cluster.live_nodes();
    let mut report = Report::ready(member.index, live.iter().filter_map(index_of_id))?;
    while let Some(event) = events.next().await {
        let (node, change) = match event?.kind {
            EventKind::NodeJoined { node } => (node, Change::Joined),
            EventKind::NodeDied { node, .. } => (node, Change::Died),
            _ => continue,
        };
        if let Some(subject) = index_of_id(&node) {
            report.tell(subject, change)?;
        }
    }
    bail!("tidings has stopped")
}
