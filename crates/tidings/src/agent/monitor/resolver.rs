//! Resolves the host names of checks, outside the time limit of their probes.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use dns_lookup::{AddrInfoHints, LookupErrorKind, SockType, getaddrinfo};
use tokio::net::TcpSocket;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::impairment::{Cause, Impairment};

/// After this time, the previous answer is used. The lookup goes on, and its answer serves the next caller.
const MAX_WAIT: Duration = Duration::from_millis(500);

/// The system's resolver with a memory of its last answers. Each name occupies at most one thread.
#[derive(Default)]
pub(super) struct Resolver(Mutex<BTreeMap<String, watch::Sender<Name>>>);

#[derive(Default)]
struct Name {
    last: Resolved,
    lookup_began: Option<Instant>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Resolved {
    /// The last answer. Empty if there has been none, or if the name does not exist.
    pub(super) addresses: Vec<IpAddr>,
    /// Why there is no newer answer.
    pub(super) impairment: Option<Impairment>,
}

impl Resolver {
    /// Looks up `host`. The lookup begins with this call, so several can run at the same time.
    pub(super) fn resolve(&self, host: &str) -> impl Future<Output = Resolved> + use<> {
        let mut name = self.begin(host);
        async move {
            let began = name.borrow().lookup_began;
            let is_late = match began {
                Some(at) => timeout_at(at + MAX_WAIT, name.wait_for(|name| name.lookup_began != began)).await.is_err(),
                None => false,
            };

            let mut resolved = name.borrow().last.clone();
            if is_late {
                resolved.impairment = Some(Impairment::new(Cause::Dns, "the name servers are slow or silent"));
            }
            resolved
        }
    }

    fn begin(&self, host: &str) -> watch::Receiver<Name> {
        let mut names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let name = names.entry(host.to_owned()).or_default().clone();
        let receiver = name.subscribe();
        if receiver.borrow().lookup_began.is_some() {
            return receiver;
        }

        name.send_modify(|name| name.lookup_began = Some(Instant::now()));
        let host = host.to_owned();
        tokio::task::spawn_blocking(move || {
            let answer = look_up(&host);
            name.send_modify(|name| {
                name.lookup_began = None;
                match answer {
                    Ok(addresses) => name.last = Resolved { addresses, impairment: None },
                    Err(impairment) => name.last.impairment = Some(impairment),
                }
            });
        });
        receiver
    }
}

/// The standard library cannot tell a name that does not exist from a name server that fails.
pub(crate) fn look_up(host: &str) -> Result<Vec<IpAddr>, Impairment> {
    let hints = AddrInfoHints { socktype: SockType::Stream.into(), ..AddrInfoHints::default() };
    let error = match getaddrinfo(Some(host), None, Some(hints)) {
        Ok(found) => return Ok(found.flatten().map(|info| info.sockaddr.ip()).collect()),
        Err(error) => error,
    };

    // Without a free descriptor, resolvers report all kinds of errors, including an unknown name.
    TcpSocket::new_v4().map_err(|error| Impairment::new(Cause::Resources, error.to_string()))?;
    match error.kind() {
        LookupErrorKind::NoName | LookupErrorKind::NoData => Ok(Vec::new()),
        _ => Err(Impairment::new(Cause::Dns, io::Error::from(error).to_string())),
    }
}
