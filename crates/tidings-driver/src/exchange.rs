//! The task of one connection: it carries the packets of its exchanges between the connection and the node.

pub(crate) mod control;
pub(crate) mod kept;
pub(crate) mod log_limiter;
pub(crate) mod unconnected;

use std::fmt::Display;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_lite::{AsyncReadExt, AsyncWriteExt, future};
use tidings_core::{
    Abort, Address, Deadline, ExchangeId, Handshake, Link, LinkError, LinkPhase, Member, Node, Outcome, Rejected,
    Transmit, Via,
};
use tracing::{Instrument, debug, debug_span, warn};

use crate::encryption::Established;
use crate::exchange::control::Control;
use crate::exchange::kept::{IdleEvent, Secured, next_idle_event};
use crate::network::{Destination, NetworkStream};
use crate::node::{Dial, Shared};
use crate::runtime::Runtime;
use crate::runtime::deadline::{by, next, within};
use crate::runtime::tally::Counted;
use crate::seeds::DialResult;
use crate::stats::history::{Direction, ExchangeOutcome, RecentExchange};
use crate::transport::connection::{Connection, Failure, Stream, Traffic, describe_failure};
use crate::transport::read_ahead::ReadAhead;

/// The time that a closing connection stays open for the peer to read a refusal and close its side.
const LINGER: Duration = Duration::from_secs(1);
/// How long a CPU-starved node delays a handshake, so that datagrams are answered first. A connection often repeats the
/// request of an unanswered datagram, and the dialler closes it as soon as the answer arrives.
const STARVED_HANDSHAKE_DELAY: Duration = Duration::from_millis(5);

/// What remains of the connection after an exchange.
#[derive(Default)]
enum Leftover {
    #[default]
    Nothing,
    /// The stream must linger, because the peer still has to read a refusal or send its close notification.
    Closing(Stream),
    /// A connection that the node keeps.
    Kept(Box<Secured>),
}

/// Opens an exchange for the node, in its own task.
pub(crate) fn dial<R: Runtime>(shared: &Arc<Shared>, Dial { transmit, control }: Dial) {
    let open = OpenExchange::new(shared, transmit.exchange, control, Direction::Dialled, transmit.to.clone());
    let span = debug_span!(parent: &shared.span, "exchange", direction = "outbound", peer = %transmit.to);
    let counted = shared.connections.add();

    let task = async move {
        let _counted = counted;
        let mut leftover = Leftover::Nothing;
        let end = unless_aborted(&open, run_dialled::<R>(&open, &transmit, &mut leftover)).await;

        if matches!(&end, Some(Err(failure)) if failure.concerns_peer()) {
            open.shared.names.distrust(&transmit.to);
        }
        if open.is_connected.load(Ordering::Relaxed) {
            open.shared.unconnected.remove(&transmit.to);
        } else if matches!(end, Some(Err(Failure::LookupTimedOut | Failure::ConnectTimedOut | Failure::Superseded))) {
            // The core supersedes a transfer's dial as soon as it is late, so that dial never times out.
            open.shared.unconnected.insert(&transmit.to);
        }

        run_connection::<R>(open, end, leftover).await;
    };
    R::spawn(task.instrument(span));
}

/// Answers `peer` on `stream` in its own task, or closes the stream at once if the node is at a limit.
pub(crate) fn accept<R: Runtime>(shared: &Arc<Shared>, stream: NetworkStream, peer: SocketAddr) {
    let span = debug_span!(parent: &shared.span, "exchange", direction = "inbound", %peer);
    // On a socket of both IP versions an IPv4 peer has a mapped address; the limit for each peer means the real one.
    let from = peer.ip().to_canonical();
    let Some((exchange, control)) = shared.accept(from) else {
        shared.counters.accept_refused.increment();
        warn!(parent: &span, %peer, "connection refused: the limit on accepted exchanges is reached");
        return;
    };

    let open =
        OpenExchange::new(shared, exchange, control, Direction::Accepted, Address::new(from.to_string(), peer.port()));
    let counted = shared.connections.add();
    let task = async move {
        let _counted = counted;
        let mut leftover = Leftover::Nothing;
        let end = unless_aborted(&open, run_accepted::<R>(&open, stream, &mut leftover)).await;
        run_connection::<R>(open, end, leftover).await;
    };
    R::spawn(task.instrument(span));
}

/// Records the end of an exchange, then runs further exchanges on a kept connection until the connection closes.
async fn run_connection<R: Runtime>(
    mut open: OpenExchange,
    mut end: Option<Result<Option<Rejected>, Failure>>,
    mut leftover: Leftover,
) {
    let shared = Arc::clone(&open.shared);
    let control = Arc::clone(&open.control);
    let exchange = open.exchange;
    let direction = open.direction;
    let address = open.address.clone();

    let last = loop {
        let mut secured = match std::mem::take(&mut leftover) {
            Leftover::Kept(secured) => secured,
            Leftover::Closing(stream) if direction == Direction::Accepted => {
                // Stop lingering when the core aborts the exchange, because the connection then no longer counts
                // against the limit.
                let ended = async {
                    control.wait().await;
                };
                future::or(shared.cancelled.wait(), future::or(ended, linger::<R>(stream))).await;
                return open.close(end);
            }
            Leftover::Closing(stream) => {
                // Report the end before lingering, so that a slow close does not count against the peer's health.
                open.close(end);
                break stream;
            }
            Leftover::Nothing => return open.close(end),
        };
        open.close(end);

        let cancelled = async {
            shared.cancelled.wait().await;
            IdleEvent::Close(Outcome::Cancelled)
        };
        let event = future::or(cancelled, next_idle_event::<R>(&shared, &mut secured, &control)).await;
        let next = || OpenExchange::new(&shared, exchange, Arc::clone(&control), direction, address.clone());

        match event {
            IdleEvent::Outbound(transmit) => {
                open = next();
                open.is_connected.store(true, Ordering::Relaxed);
                end = unless_aborted(&open, send_request(&open, *secured, &transmit, &mut leftover)).await;
                // The core repeats an unanswered request on a new connection, and only that attempt counts for the
                // peer's health.
                if matches!(end, Some(Err(_))) && open.traffic.received.get() == 0 {
                    end = Some(Err(Failure::Superseded));
                }
            }
            IdleEvent::Inbound(packet, traffic) => {
                open = next();
                open.traffic = traffic;
                end = unless_aborted(&open, run_exchange(&open, *secured, Some(packet), &mut leftover)).await;
            }
            IdleEvent::Close(outcome) => {
                shared.close(exchange, outcome);
                if !shared.protection.has_close_notify() {
                    return;
                }
                break secured.connection.into_stream();
            }
        }
    };
    future::or(shared.cancelled.wait(), linger::<R>(last)).await;
}

/// Connects to the peer, performs the handshake, and runs the exchange.
async fn run_dialled<R: Runtime>(
    open: &OpenExchange,
    transmit: &Transmit,
    leftover: &mut Leftover,
) -> Result<Option<Rejected>, Failure> {
    let shared = &*open.shared;
    let (stream, address) = connect::<R>(open, transmit).await?;
    open.is_connected.store(true, Ordering::Relaxed);
    if shared.protection.handshake() != Handshake::None {
        shared.with_node(|node, now| node.handle_established(now, transmit.exchange));
    }

    let secured =
        secure::<R>(shared, shared.protection.connect(stream, transmit), Link::dialled(shared.max_frame), leftover)
            .await?;
    let rejected = send_request(open, secured, transmit, leftover).await?;

    match rejected {
        Some(Rejected::OwnPacket) => shared.reached_itself::<R>(&transmit.to, address),
        Some(_) => shared.names.distrust(&transmit.to),
        None => {
            shared.names.reached_another(address);
            shared.log_limiter.forget(&open.peer());
        }
    }
    Ok(rejected)
}

/// Sends the packet that opens an exchange, unless it is out of date, and runs the exchange.
async fn send_request(
    open: &OpenExchange,
    mut secured: Secured,
    transmit: &Transmit,
    leftover: &mut Leftover,
) -> Result<Option<Rejected>, Failure> {
    if !open.shared.with_node(|node, now| node.handle_connected(now, transmit.exchange)) {
        return Err(open.control.abort().map_or(Failure::Stale, |abort| open.aborted(abort)));
    }
    secured.connection.open(&open.shared, &open.traffic, &transmit.packet).await?;
    run_exchange(open, secured, None, leftover).await
}

/// Performs the handshake on an accepted connection, and runs the exchange.
async fn run_accepted<R: Runtime>(
    open: &OpenExchange,
    mut stream: NetworkStream,
    leftover: &mut Leftover,
) -> Result<Option<Rejected>, Failure> {
    let shared = &*open.shared;
    if shared.protection.handshake() != Handshake::None && shared.read(Node::busy_since).is_some() {
        if shared.protection.datagram_overhead().is_some() {
            R::sleep(STARVED_HANDSHAKE_DELAY).await;
        }
        let mut ahead = ReadAhead::new(stream.0.stream);
        if ahead.is_abandoned().await {
            return Err(Failure::Abandoned);
        }
        stream.0.stream = Box::new(ahead);
    }

    let secured =
        secure::<R>(shared, shared.protection.accept(stream), Link::accepted(shared.max_frame), leftover).await?;
    run_exchange(open, secured, None, leftover).await
}

/// Runs `handshake`, then that of `link`. If TLS or the encryption key refuses the peer, its stream is put in
/// `leftover`.
async fn secure<R: Runtime>(
    shared: &Shared,
    handshake: impl Future<Output = Result<Established, (Failure, Option<Stream>)>>,
    mut link: Link,
    leftover: &mut Leftover,
) -> Result<Secured, Failure> {
    let lease = shared.leases.grant();
    let Established { stream, identity, valid_for } = match handshake.await {
        Ok(established) => established,
        Err((failure, stream)) => {
            if let (Failure::Tls(_), Some(stream)) = (&failure, stream) {
                *leftover = Leftover::Closing(stream);
            }
            return Err(failure);
        }
    };

    shared.protection.protect(&mut link).map_err(Failure::Broken)?;
    let mut connection = Connection::new(stream, link);
    if let Err(failure) = connection.handshake().await {
        if matches!(failure, Failure::Link(LinkError::KeyUnknown)) {
            *leftover = Leftover::Closing(connection.into_stream());
        }
        return Err(failure);
    }

    Ok(Secured { connection, identity, lease: lease.within::<R>(valid_for) })
}

/// Closes the sending side, and waits up to [`LINGER`] for the peer to close too. Dropping a connection with unread
/// incoming data would make the system reset it, which discards data that the peer has not read yet.
async fn linger<R: Runtime>(mut stream: Stream) {
    let drain = async {
        let mut rest = [0; 512];
        // The sending side may be closed already, which some streams, such as QUIC's, report as an error.
        let _ = stream.close().await;
        while let Ok(1..) = stream.read(&mut rest).await {}
    };
    by::<R, _>(R::now() + LINGER, drain).await;
}

/// Passes each packet to the node and sends its replies, until the node ends the exchange. `opening` is the first packet,
/// if it has been read. Returns the reason if the last packet was rejected.
async fn run_exchange(
    open: &OpenExchange,
    mut secured: Secured,
    mut opening: Option<Bytes>,
    leftover: &mut Leftover,
) -> Result<Option<Rejected>, Failure> {
    let shared = &*open.shared;
    let peer = &open.address;
    let exchange = open.exchange;
    let via = if open.direction == Direction::Dialled { Via::Dialled(exchange) } else { Via::Accepted(exchange) };

    loop {
        let packet = match opening.take() {
            Some(packet) => packet,
            None => secured.connection.receive(shared, &open.traffic).await?,
        };

        let (reply, keeping) = shared.with_node(|node, now| {
            // The core may have aborted the exchange since this task last looked, and would then reject a valid packet.
            if let Some(abort) = open.control.abort() {
                return Err(open.aborted(abort));
            }
            let reply = node.handle_packet(now, via, &packet, &secured.identity);
            Ok((reply, node.keeping(exchange)))
        })?;

        if let Some(reason) = &reply.rejected {
            shared.counters.packets_rejected.increment();
            match reason {
                // Reaching itself is normal for a node whose seed name resolves to all members.
                Rejected::OwnPacket => debug!(%peer, %reason, "packet rejected"),
                _ if open.should_log(reason) => warn!(%peer, %reason, "packet rejected"),
                _ => debug!(%peer, %reason, "packet rejected"),
            }
        }

        secured.connection.reply(shared, &open.traffic, &reply, keeping).await?;

        let phase = secured.connection.link().phase();
        if phase == LinkPhase::Finished {
            *leftover = secured.connection.finish(shared).await.map_or(Leftover::Nothing, Leftover::Closing);
            return Ok(reply.rejected);
        }
        if phase == LinkPhase::Idle {
            open.is_kept.store(true, Ordering::Relaxed);
            *leftover = Leftover::Kept(Box::new(secured));
            return Ok(None);
        }
    }
}

/// The maximum wait for one address of a host before the next one is dialled in parallel.
const MAX_NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(150);

/// Connects to one of the host's addresses, and returns the stream and that address. The next address is dialled when
/// an attempt fails or exceeds its share of the timeout; slow attempts continue in parallel.
async fn connect<R: Runtime>(
    exchange: &OpenExchange,
    transmit: &Transmit,
) -> Result<(NetworkStream, SocketAddr), Failure> {
    let shared = &*exchange.shared;
    exchange.is_resolving.store(true, Ordering::Relaxed);
    let addresses = shared.names.addresses::<R>(&transmit.to, R::now() + transmit.connect_timeout).await?;
    exchange.is_resolving.store(false, Ordering::Relaxed);

    let share = transmit.connect_timeout / u32::try_from(addresses.len()).unwrap_or(u32::MAX).max(1);
    let share = share.min(MAX_NEXT_ADDRESS_DELAY);

    let mut waiting = addresses.into_iter();
    let mut open = Vec::new();
    let mut failure = Failure::ConnectTimedOut;
    loop {
        if let Some(address) = waiting.next() {
            open.push(Box::pin(connect_to(shared, transmit, address)));
        }

        let ended = match waiting.len() {
            0 => next(&mut open).await,
            _ => match within::<R, _>(share, next(&mut open)).await {
                Some(ended) => ended,
                None => continue,
            },
        };

        match ended {
            Some(Ok(connected)) => return Ok(connected),
            Some(Err(last)) => failure = last,
            None => return Err(failure),
        }
    }
}

async fn connect_to(
    shared: &Shared,
    transmit: &Transmit,
    address: SocketAddr,
) -> Result<(NetworkStream, SocketAddr), Failure> {
    let to = Destination {
        address,
        tls_name: transmit.tls_name.clone(),
        connect_timeout: transmit.connect_timeout,
        delivery_timeout: shared.read(|node, _| node.config().exchange_timeouts.packet),
        source: shared.source,
    };
    Ok((shared.network.connect(to).await.map_err(Failure::of_dial)?, address))
}

/// Runs `exchange` until it ends or the core aborts it. Returns `None` if all exchanges are cancelled.
async fn unless_aborted<T>(
    open: &OpenExchange,
    exchange: impl Future<Output = Result<T, Failure>>,
) -> Option<Result<T, Failure>> {
    let cancelled = async {
        open.shared.cancelled.wait().await;
        None
    };
    let aborted = async {
        let abort = open.control.wait().await;
        Some(Err(open.aborted(abort)))
    };
    future::or(cancelled, future::or(aborted, async { Some(exchange.await) })).await
}

/// An exchange that the node counts as open. It reports its end to the node exactly once, even if its task is
/// dropped.
struct OpenExchange {
    shared: Arc<Shared>,
    exchange: ExchangeId,
    control: Arc<Control>,
    /// The dial waits for the addresses of a host name.
    is_resolving: AtomicBool,
    /// The connection to the dialled peer is established.
    is_connected: AtomicBool,
    /// The connection outlives the exchange, so its end is reported later.
    is_kept: AtomicBool,
    direction: Direction,
    /// The address that was dialled, or from which the peer connected.
    address: Address,
    opened: Instant,
    traffic: Traffic,
    /// The result, for the counters and for the node.
    outcome: (ExchangeOutcome, Outcome),
    /// The reason for a failure, as text.
    reason: String,
    _counted: Counted,
}

impl OpenExchange {
    fn new(
        shared: &Arc<Shared>,
        exchange: ExchangeId,
        control: Arc<Control>,
        direction: Direction,
        address: Address,
    ) -> OpenExchange {
        match direction {
            Direction::Dialled => shared.counters.dialled.increment(),
            Direction::Accepted => shared.counters.accepted.increment(),
        }
        OpenExchange {
            shared: Arc::clone(shared),
            exchange,
            control,
            is_resolving: AtomicBool::new(false),
            is_connected: AtomicBool::new(direction == Direction::Accepted),
            is_kept: AtomicBool::new(false),
            direction,
            address,
            opened: shared.clock.system_now(),
            traffic: Traffic::default(),
            outcome: (ExchangeOutcome::Cancelled, Outcome::Cancelled),
            reason: "this node was shut down".to_owned(),
            _counted: shared.exchanges.add(),
        }
    }

    fn aborted(&self, abort: &Abort) -> Failure {
        if abort.deadline == Deadline::Superseded {
            return Failure::Superseded;
        }
        if self.is_resolving.load(Ordering::Relaxed) {
            return Failure::LookupTimedOut;
        }
        if !self.is_connected.load(Ordering::Relaxed) {
            return Failure::ConnectTimedOut;
        }
        Failure::TimedOut { deadline: abort.deadline, after: abort.after }
    }

    /// Returns whether to log a warning, which is the case unless this peer and reason were logged recently.
    fn should_log(&self, reason: &impl Display) -> bool {
        self.shared.log_limiter.should_log(self.shared.clock.system_now(), self.peer(), reason.to_string())
    }

    /// Returns the key that identifies the peer in the log limiter. It omits the port of an accepted connection, which
    /// differs each time.
    fn peer(&self) -> String {
        match self.direction {
            Direction::Dialled => self.address.to_string(),
            Direction::Accepted => self.address.host().to_string(),
        }
    }

    /// Records and logs the result. `None` means that the exchange was cancelled.
    fn close(mut self, end: Option<Result<Option<Rejected>, Failure>>) {
        self.outcome = match &end {
            Some(Ok(None)) => (ExchangeOutcome::Completed, Outcome::Done),
            Some(Ok(Some(_))) => (ExchangeOutcome::Rejected, Outcome::Rejected),
            Some(Err(failure)) => (failure.outcome(), failure.reason()),
            None => (ExchangeOutcome::Cancelled, Outcome::Cancelled),
        };

        if self.direction == Direction::Dialled
            && let Some(end) = &end
        {
            self.reason = match end {
                Ok(None) => "the peer did not identify itself".to_owned(),
                Ok(Some(rejected)) => describe_failure(Outcome::Rejected, rejected),
                Err(failure) => describe_failure(failure.reason(), failure),
            };
            self.note_seed(end);
        }

        let peer = &self.address;
        match end {
            Some(Ok(_)) => debug!("exchange done"),
            Some(Err(reason)) if reason.reason() == Outcome::Rejected => {
                self.shared.counters.frames_rejected.increment();
                if self.should_log(&reason) {
                    warn!(%peer, %reason, "packet rejected");
                } else {
                    debug!(%peer, %reason, "packet rejected");
                }
            }
            Some(Err(reason @ (Failure::Tls(_) | Failure::Identity(_)))) if self.should_log(&reason) => {
                warn!(%peer, %reason, "TLS refused")
            }
            Some(Err(reason)) if reason.concerns_key() && self.should_log(&reason) => {
                warn!(%peer, %reason, "key refused")
            }
            Some(Err(reason @ (Failure::Superseded | Failure::Abandoned))) => {
                debug!(%peer, %reason, "exchange cancelled");
            }
            Some(Err(reason)) => debug!(%peer, %reason, "exchange failed"),
            None => debug!(%peer, "exchange cancelled"),
        }
    }

    /// Warns about a live member whose dials have failed for three suspicion times. A crashed member is declared dead
    /// sooner, so it causes no warning.
    fn note_member(&self) {
        let (member, suspicion) =
            self.shared.read(|node, now| (node.member_at(now, &self.address), node.config().detection.suspicion_time));
        let now = self.shared.clock.system_now();
        if let Some(member) = member.filter(Member::is_out_of_reach)
            && self.shared.log_limiter.has_failed_for(now, self.peer(), suspicion * 3)
            && let Some(failure) = member.contact.failure
            && self.should_log(&failure.outcome)
        {
            let name = member.name();
            let address = &self.address;
            let outcome = failure.outcome;
            let is_cut_off = matches!(outcome, Outcome::Refused | Outcome::TimedOut | Outcome::Unreachable);
            let advice = if is_cut_off { "; check its firewall" } else { "" };
            warn!(parent: &self.shared.span, "{name} is live, but cannot be reached at {address}: {outcome}{advice}");
        }
    }

    /// Logs that a member answers over TCP but not over UDP.
    fn note_failing_datagrams(&self) {
        let member =
            self.shared.read(|node, now| if node.uses_datagrams() { node.member_at(now, &self.address) } else { None });
        if let Some(member) = member.filter(|member| member.contact.datagrams_fail)
            && self.shared.log_limiter.should_log(
                self.shared.clock.system_now(),
                member.name().to_owned(),
                "no UDP".to_owned(),
            )
        {
            let name = member.name();
            let address = &self.address;
            tracing::info!(
                parent: &self.shared.span,
                "{name} answers at {address} over TCP only: it uses no UDP, or datagrams are dropped or reach another node"
            );
        }
    }

    /// Warns about a member whose key-values have been missing for three suspicion times, probably for the same reason
    /// that this exchange failed.
    fn note_missing_values(&self) {
        let (missing, suspicion) =
            self.shared.read(|node, now| (node.missing_key_values(now), node.config().detection.suspicion_time));
        if let Some((owner, missing_for)) = missing
            && missing_for >= suspicion * 3
            && self.shared.log_limiter.should_log(
                self.shared.clock.system_now(),
                owner.name().to_owned(),
                "its key-values are missing".to_owned(),
            )
        {
            let name = owner.name();
            let cause = match self.shared.tcp_failure(name) {
                Some(outcome) => format!("TCP to it fails ({outcome}); check its firewall and this host's"),
                None => "large messages may not get through; check the MTU of the path".to_owned(),
            };
            warn!(parent: &self.shared.span, "key-values of {name} do not arrive: {cause}");
        }
    }

    /// Records whether a seed answered, and logs it if it did not.
    fn note_seed(&self, end: &Result<Option<Rejected>, Failure>) {
        let dialled = match end {
            Ok(None) => DialResult::Answered,
            Ok(Some(Rejected::OwnPacket)) | Err(Failure::OnlyItself) => DialResult::ThisNode,
            Err(Failure::Superseded) => return,
            _ => DialResult::Failed { outcome: self.outcome.1, reason: &self.reason },
        };
        let seed = &self.address;
        if !self.shared.read(|node, _| node.seeds().contains(seed)) {
            return;
        }
        self.shared.note_seed(seed, dialled);
    }
}

impl Drop for OpenExchange {
    fn drop(&mut self) {
        let (outcome, reason) = self.outcome;
        let peer = if self.is_kept.load(Ordering::Relaxed) {
            self.shared.read(|node, _| node.exchange_peer(self.exchange).cloned())
        } else {
            self.shared.close(self.exchange, reason)
        };

        if self.direction == Direction::Dialled && !matches!(reason, Outcome::Done | Outcome::Cancelled) {
            self.note_member();
        }
        if self.direction == Direction::Dialled && reason == Outcome::Done {
            self.note_failing_datagrams();
        }

        let has_connected = self.is_connected.load(Ordering::Relaxed);
        let was_cut_while_connecting = reason == Outcome::Cancelled && !has_connected;
        if was_cut_while_connecting || matches!(reason, Outcome::TimedOut | Outcome::Refused | Outcome::Unreachable) {
            self.note_missing_values();
        }

        let peer = peer.or_else(|| self.control.abort()?.peer.clone());
        let end = match &peer {
            Some(peer) if outcome == ExchangeOutcome::Completed => Ok(peer.clone()),
            _ => Err((reason, std::mem::take(&mut self.reason))),
        };
        self.control.end(end);

        let ended = self.shared.clock.system_now();
        self.shared.history.push(RecentExchange {
            sequence: 0,
            direction: self.direction,
            address: self.address.clone(),
            peer,
            outcome,
            failure: if reason == Outcome::Done { None } else { Some(reason) },
            ended,
            duration: ended.saturating_duration_since(self.opened),
            bytes_sent: self.traffic.sent.get(),
            bytes_received: self.traffic.received.get(),
        });
    }
}
