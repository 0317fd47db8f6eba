//! Looks up SRV records with hickory-resolver. The system's resolver has no portable call for them.

#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ResolverConfig, ResolverOpts};
use hickory_resolver::lookup::Lookup;
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::debug;

/// The maximum number of targets that are resolved. A node needs only one that answers.
const MAX_TARGETS: usize = 32;
/// Once one address is known, the maximum wait for each further answer.
const FURTHER_ANSWER_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a name server may be silent before the next one is asked too.
const NEXT_SERVER_DELAY: Duration = Duration::from_secs(1);

/// Resolves the SRV records of `name` with the system's name servers, blocking the thread. The resolver configuration
/// is read again for each lookup.
pub(crate) fn resolve(name: &str) -> io::Result<Vec<SocketAddr>> {
    let (config, options) = read_system_conf().map_err(io::Error::other)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(addresses(&config, &options, name))
}

/// Resolves the targets of the SRV records of `name`. Priority and weight are ignored, because any target leads into
/// the cluster.
async fn addresses(config: &ResolverConfig, options: &ResolverOpts, name: &str) -> io::Result<Vec<SocketAddr>> {
    let no_records = io::Error::new(io::ErrorKind::NotFound, format!("{name} has no SRV records with a target"));
    let mut servers = resolvers(config, options).map_err(io::Error::other)?;
    let service = Name::from_utf8(name).map_err(io::Error::other)?;
    let (answered, lookup) = match ask_in_order(&servers, &service, RecordType::SRV).await {
        Ok(found) => found,
        Err(error) if error.is_no_records_found() => return Err(no_records),
        Err(error) => return Err(io::Error::other(error)),
    };
    servers.rotate_left(answered);

    let targets = lookup.answers().iter().filter_map(|record| match &record.data {
        // The target "." says that there is no such service.
        RData::SRV(srv) if !srv.target.is_root() && srv.port != 0 => Some(srv),
        _ => None,
    });

    let mut lookups = JoinSet::new();
    for srv in targets.take(MAX_TARGETS) {
        // The lookups of IPv4 and IPv6 addresses do not wait for each other, since some networks drop the queries of
        // one kind.
        for kind in [RecordType::A, RecordType::AAAA] {
            lookups.spawn(addresses_of_target(servers.clone(), srv.target.clone(), srv.port, kind));
        }
    }

    let mut found = Vec::new();
    let mut failure = no_records;
    loop {
        let patience = if found.is_empty() { Duration::MAX } else { FURTHER_ANSWER_TIMEOUT };
        let Ok(Some(resolved)) = timeout(patience, lookups.join_next()).await else { break };
        match resolved? {
            Ok(addresses) => found.extend(addresses),
            Err(reason) => {
                debug!("{reason}");
                failure = io::Error::new(io::ErrorKind::NotFound, reason);
            }
        }
    }
    if found.is_empty() { Err(failure) } else { Ok(found) }
}

/// Returns a resolver for each name server. A single one for all would either race them, or spend its whole time limit
/// on a silent first server.
fn resolvers(config: &ResolverConfig, options: &ResolverOpts) -> Result<Vec<TokioResolver>, NetError> {
    let mut resolvers = Vec::new();
    for server in config.name_servers() {
        let alone =
            ResolverConfig::from_parts(config.domain().cloned(), config.search().to_vec(), vec![server.clone()]);
        let builder = TokioResolver::builder_with_config(alone, TokioRuntimeProvider::default());
        resolvers.push(builder.with_options(options.clone()).build()?);
    }
    Ok(resolvers)
}

async fn addresses_of_target(
    servers: Vec<TokioResolver>,
    target: Name,
    port: u16,
    kind: RecordType,
) -> Result<Vec<SocketAddr>, String> {
    let answer = ask_in_order(&servers, &target, kind).await;
    let (_, lookup) = answer.map_err(|error| format!("the SRV target {target} has no address ({error})"))?;
    Ok(lookup.answers().iter().filter_map(|record| Some(SocketAddr::new(record.data.ip_addr()?, port))).collect())
}

/// Returns the first records that a server has, with that server's index. The next server is asked when one fails, lacks
/// the name or is silent. If none has records, the error is that of the first server.
async fn ask_in_order(servers: &[TokioResolver], name: &Name, kind: RecordType) -> Result<(usize, Lookup), NetError> {
    let mut waiting = servers.iter().cloned().enumerate();
    let mut asked = JoinSet::new();
    let mut failure = NetError::NoConnections;
    loop {
        if let Some((index, server)) = waiting.next() {
            let name = name.clone();
            asked.spawn(async move { (index, server.lookup(name, kind).await) });
        }

        match timeout(NEXT_SERVER_DELAY, asked.join_next()).await {
            Ok(Some(Ok((index, Ok(lookup))))) => return Ok((index, lookup)),
            // The server knows this host, which has no address of that IP version.
            Ok(Some(Ok((0, Err(error))))) if kind != RecordType::SRV && is_empty_answer(&error) => return Err(error),
            Ok(Some(Ok((0, Err(error))))) => failure = error,
            Ok(None) => return Err(failure),
            // The system would have stopped at the first server's answer, so the others get no more time.
            Err(_) if waiting.len() == 0 && failure.is_no_records_found() => return Err(failure),
            Ok(Some(_)) | Err(_) => {}
        }
    }
}

fn is_empty_answer(error: &NetError) -> bool {
    error.is_no_records_found() && !error.is_nx_domain()
}
