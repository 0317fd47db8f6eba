//! A scenario with name servers that are silent, lack the zone, or drop some queries.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tidings_harness::Zone;

use crate::linux::cluster::Cluster;
use crate::linux::network::{DOMAIN, GOSSIP_PORT};

const JOINER: &str = "host-3";
const DROPS_AAAA: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);
const SILENT: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 2);
const LACKS_THE_ZONE: Ipv4Addr = Ipv4Addr::LOCALHOST;
/// The time limit of a query. No join may wait for it.
const QUERY_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) fn silent_and_partial(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let service = format!("_gossip._tcp.{DOMAIN}");
    let srv = format!("dnssrv+{service}");
    let name = format!("{DOMAIN}:{GOSSIP_PORT}");
    let targets = vec![(DOMAIN.to_owned(), DROPS_AAAA, GOSSIP_PORT)];
    let partial = Zone { service, targets, drops_aaaa: true };
    let _partial = cluster.host("host-1")?.namespace().serve_names(DROPS_AAAA, partial)?;
    let _silent = cluster.host("host-2")?.namespace().enter(|| Ok(UdpSocket::bind((SILENT, 53))?))?;
    let empty = Zone { service: String::new(), targets: Vec::new(), drops_aaaa: false };
    let _empty = cluster.host(JOINER)?.namespace().serve_names(LACKS_THE_ZONE, empty)?;

    for (seed, [first, second]) in
        [(&*srv, [DROPS_AAAA, LACKS_THE_ZONE]), (&*srv, [SILENT, DROPS_AAAA]), (&*name, [DROPS_AAAA, SILENT])]
    {
        cluster.leave(JOINER)?;
        // Its remembered members would hide a failure of the seed.
        cluster.host(JOINER)?.wipe()?;
        let settings =
            format!("nameserver {first}\nnameserver {second}\noptions timeout:{}\n", QUERY_TIMEOUT.as_secs());
        cluster.host(JOINER)?.namespace().write_file("resolv.conf", &settings)?;
        let start = Instant::now();
        // At another port, the others cannot find the agent by dialling its former address.
        cluster.start_agent_with(JOINER, &["--listen", "0.0.0.0:0", "--seed", seed])?;
        cluster.everyone_is_live()?;
        let took = start.elapsed();
        cluster.tell(format_args!("with the name servers {first} and {second}, {seed} was joined in {took:.1?}"));
        ensure!(took < QUERY_TIMEOUT, "the join waited for a query that is never answered");
    }
    Ok(())
}
