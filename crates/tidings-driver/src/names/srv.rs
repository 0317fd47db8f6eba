//! Looks up SRV records with hickory-resolver. The system's resolver has no portable call for them.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::proto::rr::RData;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::debug;

/// The maximum number of targets that are resolved. A node needs only one that answers.
const MOST_TARGETS: usize = 32;
/// Once one target has resolved, the maximum wait for each further target.
const PATIENCE: Duration = Duration::from_millis(250);

/// Resolves the SRV records of `name` with the system's name servers, blocking the thread. The resolver configuration
/// is read again for each lookup.
pub(crate) fn resolve(name: &str) -> io::Result<Vec<SocketAddr>> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let resolver = TokioResolver::builder_tokio().and_then(|builder| builder.build()).map_err(io::Error::other)?;
        addresses(&resolver, name).await
    })
}

/// Resolves the targets of the SRV records of `name`. Priority and weight are ignored, because any target leads into
/// the cluster.
async fn addresses(resolver: &TokioResolver, name: &str) -> io::Result<Vec<SocketAddr>> {
    let not_found = |what: String| io::Error::new(io::ErrorKind::NotFound, what);
    let no_records = || not_found(format!("{name} has no SRV records with a target"));
    let lookup = resolver.srv_lookup(name).await;
    let lookup =
        lookup.map_err(|error| if error.is_no_records_found() { no_records() } else { io::Error::other(error) })?;
    let targets = lookup.answers().iter().filter_map(|record| match &record.data {
        // The target "." says that there is no such service.
        RData::SRV(srv) if !srv.target.is_root() && srv.port != 0 => Some((srv.target.clone(), srv.port)),
        _ => None,
    });
    let mut lookups = JoinSet::new();
    for (target, port) in targets.take(MOST_TARGETS) {
        let resolver = resolver.clone();
        lookups.spawn(async move {
            match resolver.lookup_ip(target.clone()).await {
                Ok(ips) => Ok(ips.iter().map(|ip| SocketAddr::new(ip, port)).collect::<Vec<_>>()),
                Err(error) => Err(format!("the SRV target {target} has no address ({error})")),
            }
        });
    }
    let (mut found, mut failure) = (Vec::new(), no_records());
    loop {
        let patience = if found.is_empty() { Duration::MAX } else { PATIENCE };
        let Ok(Some(resolved)) = timeout(patience, lookups.join_next()).await else { break };
        match resolved? {
            Ok(addresses) => found.extend(addresses),
            Err(reason) => {
                debug!("{reason}");
                failure = not_found(reason);
            }
        }
    }
    if found.is_empty() { Err(failure) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use hickory_resolver::config::{NameServerConfig, ResolverConfig};
    use hickory_resolver::net::runtime::TokioRuntimeProvider;
    use hickory_resolver::proto::op::Message;
    use hickory_resolver::proto::rr::rdata::SRV;
    use hickory_resolver::proto::rr::{Name, Record, RecordType};
    use tokio::net::UdpSocket;

    use super::*;

    /// Serves SRV records with these targets. `one` and `two` have an address, and `mute` gets no answer.
    async fn serve(socket: UdpSocket, targets: &[(&str, u16)]) {
        let mut buffer = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
            let request = Message::from_vec(&buffer[..length]).unwrap();
            let query = request.queries[0].clone();
            let srv =
                |(target, port): &(&str, u16)| RData::SRV(SRV::new(*port, 1, *port, Name::from_ascii(target).unwrap()));
            let answers = match (query.query_type(), &*query.name().to_ascii()) {
                (RecordType::SRV, _) => targets.iter().map(srv).collect(),
                (RecordType::A, "one.example.") => vec![RData::A(Ipv4Addr::new(10, 0, 0, 1).into())],
                (RecordType::AAAA, "two.example.") => vec![RData::AAAA("fd00::2".parse().unwrap())],
                (_, "mute.example.") => continue,
                _ => Vec::new(),
            };
            let mut response = Message::response(request.id, request.op_code);
            response.add_answers(answers.into_iter().map(|data| Record::from_rdata(query.name().clone(), 5, data)));
            response.add_query(query);
            socket.send_to(&response.to_vec().unwrap(), from).await.unwrap();
        }
    }

    fn resolved(targets: &'static [(&str, u16)]) -> Result<Vec<String>, String> {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let mut server = NameServerConfig::udp(Ipv4Addr::LOCALHOST.into());
            server.connections[0].port = socket.local_addr().unwrap().port();
            tokio::spawn(serve(socket, targets));
            let config = ResolverConfig::from_name_servers(vec![server]);
            let resolver = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default()).build().unwrap();
            let found = addresses(&resolver, "_gossip._tcp.example.").await.map_err(|error| error.to_string())?;
            Ok(found.iter().map(SocketAddr::to_string).collect())
        })
    }

    #[test]
    fn a_target_is_found_with_its_port_beside_targets_that_fail() {
        let beside = &[("gone.example.", 1), ("mute.example.", 2), ("one.example.", 7001)];
        assert_eq!(resolved(beside).unwrap(), ["10.0.0.1:7001"]);
        assert_eq!(resolved(&[("two.example.", 7002)]).unwrap(), ["[fd00::2]:7002"]);
    }

    #[test]
    fn a_name_without_a_usable_target_says_what_is_missing() {
        for targets in [&[][..], &[(".", 7000)], &[("one.example.", 0)]] {
            assert_eq!(resolved(targets).unwrap_err(), "_gossip._tcp.example. has no SRV records with a target");
        }
        assert!(resolved(&[("gone.example.", 1)]).unwrap_err().contains("target gone.example. has no address"));
    }
}
