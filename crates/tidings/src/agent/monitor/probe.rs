//! Asks a service whether it works, and tells its failures from the agent's own.

use std::io::{self, ErrorKind};
use std::net::{Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use tidings_services::internal::format_duration;
use tidings_services::internal::keys::TIMED_OUT;
use tokio::io::{AsyncRead, AsyncWrite, BufReader};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::addresses::Resolved;
use super::health::Outcome;
use super::host_ip::Found;
use super::impairment::{Cause, Impairment};
use super::{Prepared, http};
use crate::agent::checks::{Check, Request};
use crate::agent::resolver::Resolver;

/// The head start of each address of a name over the next, as in RFC 8305.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

pub(super) struct Report {
    pub(super) outcome: Outcome,
    /// A probe can be hindered and still be made, as with the last known address of a name.
    pub(super) impairment: Option<Impairment>,
}

/// Whose fault it is that a probe did not pass.
enum Fault {
    Service(String),
    Agent(Impairment),
}

/// Makes the probes of one check.
pub(super) struct Prober<'a> {
    prepared: &'a Prepared,
    resolver: &'a Resolver,
    host_ip: Option<watch::Receiver<Found>>,
    impairment: Option<Impairment>,
    /// Reads the rest of the last response.
    draining: JoinSet<()>,
}

impl<'a> Prober<'a> {
    pub(super) fn new(prepared: &'a Prepared, resolver: &'a Resolver, host_ip: Option<watch::Receiver<Found>>) -> Self {
        Prober { prepared, resolver, host_ip, impairment: None, draining: JoinSet::new() }
    }

    /// `is_down` says whether earlier probes have made the check fail.
    pub(super) async fn probe(&mut self, is_down: bool) -> Report {
        self.draining.shutdown().await;
        let outcome = match self.value_if_healthy(is_down).await {
            Ok(value) => Outcome::Passed(value),
            Err(Fault::Service(reason)) => Outcome::Failed(reason),
            Err(Fault::Agent(impairment)) => Outcome::NotMade(self.impairment.insert(impairment).reason.clone()),
        };
        Report { outcome, impairment: self.impairment.take() }
    }

    /// Waits until the address for which `{ip}` stands differs from that of the last probe.
    pub(super) async fn host_moved(&mut self) {
        if let Some(host_ip) = &mut self.host_ip
            && host_ip.changed().await.is_ok()
        {
            return;
        }
        std::future::pending().await
    }

    async fn value_if_healthy(&mut self, is_down: bool) -> Result<String, Fault> {
        let check = self.check_on_this_host().await?;
        let resolved = self.resolve(&check, is_down).await?;

        tokio::select! {
            biased;
            answer = self.ask(&check, &resolved) => answer?,
            () = sleep_while_running(check.timeout) => {
                return Err(Fault::Service(format!("{TIMED_OUT}{}", format_duration(check.timeout))));
            }
        }
        Ok(check.value)
    }

    async fn check_on_this_host(&mut self) -> Result<Check, Fault> {
        loop {
            let Some(host_ip) = &mut self.host_ip else { return Ok(self.prepared.check.clone()) };
            let found = host_ip.borrow_and_update().clone();
            match found {
                Found { ip: Some(ip), impairment, .. } => {
                    self.impairment = impairment;
                    return Ok(self.prepared.check.on_host(ip));
                }
                Found { impairment: Some(impairment), .. } => return Err(Fault::Agent(impairment)),
                _ => self.host_moved().await,
            }
        }
    }

    async fn resolve(&mut self, check: &Check, is_down: bool) -> Result<Resolved, Fault> {
        let address = &check.probe.address;
        if address.to_socket_addr().is_some() {
            return Ok(Resolved::default());
        }

        let resolved = Resolved::new(&self.resolver.resolve(address.host()).await, is_down);
        match resolved.impairment.clone() {
            Some(impairment) if resolved.addresses.is_empty() => return Err(Fault::Agent(impairment)),
            Some(impairment) => self.impairment = Some(impairment),
            None => {}
        }
        Ok(resolved)
    }

    async fn ask(&mut self, check: &Check, resolved: &Resolved) -> Result<(), Fault> {
        let address = &check.probe.address;
        let addresses = resolved.all().map(|ip| SocketAddr::new(ip, address.port())).chain(address.to_socket_addr());
        let addresses = Vec::from_iter(addresses);
        let stream = connect_to_any(&addresses, check.timeout).await?;
        if let Some(impairment) = stream.peer_addr().ok().and_then(|peer| resolved.impairment_at(peer.ip())) {
            self.impairment = Some(impairment);
        }

        let Some(request) = &check.probe.request else { return Ok(()) };
        let Some(tls) = &self.prepared.tls else { return self.get(stream, request).await };

        let stream = match tls.connect(address.host(), stream).await {
            Ok(stream) => Ok(stream),
            Err(reason) => match tls.renew().await {
                Ok(true) => tls.connect(address.host(), connect_to_any(&addresses, check.timeout).await?).await,
                Ok(false) => Err(reason),
                Err(cause) => Err(format!("{reason}; cannot read ca_file again: {cause}")),
            },
        };
        self.get(stream.map_err(Fault::Service)?, request).await
    }

    async fn get(
        &mut self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        request: &Request,
    ) -> Result<(), Fault> {
        let mut stream = BufReader::new(stream);
        let status = http::status(&mut stream, request).await.map_err(Fault::Service)?;

        let drained = timeout(self.prepared.check.timeout, http::drain(stream));
        self.draining.spawn(async { drained.await.unwrap_or_default() });

        if (200..300).contains(&status) { Ok(()) } else { Err(Fault::Service(format!("status {status}"))) }
    }
}

/// Sleeps in steps, so that a pause of the agent, however long, takes only one step from the service's time.
async fn sleep_while_running(time: Duration) {
    const STEPS: u32 = 10;
    for _ in 0..STEPS {
        sleep(time / STEPS).await;
    }
}

/// Returns the first connection to one of the addresses. One that is silent does not use up the time of the others.
async fn connect_to_any(addresses: &[SocketAddr], time_limit: Duration) -> Result<TcpStream, Fault> {
    let delay = ATTEMPT_DELAY.min(time_limit.div_f64(addresses.len() as f64 + 1.0));
    let mut untried = addresses.iter();
    let mut attempts = JoinSet::new();
    let mut fault = Fault::Service("no connection: the host name has no address".to_owned());

    loop {
        if let Some(address) = untried.next() {
            attempts.spawn(connect(*address));
        }
        tokio::select! {
            ended = attempts.join_next() => match ended {
                Some(Ok(Ok(stream))) => return Ok(stream),
                // The service may well listen at an address that the agent could not try.
                Some(Ok(Err(new))) if matches!(fault, Fault::Service(_)) => fault = new,
                Some(_) => {}
                None => return Err(fault),
            },
            () = sleep(delay), if untried.len() > 0 => {}
        }
    }
}

async fn connect(address: SocketAddr) -> Result<TcpStream, Fault> {
    TcpStream::connect(address).await.map_err(|error| match error.kind() {
        ErrorKind::ConnectionRefused => Fault::Service("connection refused".to_owned()),
        _ if lacks_resources(&error, address) => Fault::Agent(Impairment::new(Cause::Resources, error.to_string())),
        _ => Fault::Service(format!("no connection: {error}")),
    })
}

/// Returns whether a connection failed for lack of descriptors, memory or ports on this host.
fn lacks_resources(error: &io::Error, address: SocketAddr) -> bool {
    #[cfg(unix)]
    {
        use rustix::io::Errno;
        if matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS)) {
            return true;
        }
    }
    match error.kind() {
        ErrorKind::OutOfMemory | ErrorKind::AddrInUse => true,
        // A host without IPv6 has the same error for ::1 as one without free ports.
        ErrorKind::AddrNotAvailable => {
            address.is_ipv4()
                || UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).and_then(|udp| udp.connect(address)).is_ok()
        }
        _ => false,
    }
}
