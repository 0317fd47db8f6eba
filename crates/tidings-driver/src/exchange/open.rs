//! The bookkeeping of one exchange: what the node, the counters and the log learn of its end.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use tidings_core::internal::{Abort, Deadline, NodeIo};
use tidings_core::{Address, ExchangeId, Member, Outcome, Rejected};
use tracing::{debug, info, warn};

use crate::error::failure::{Failure, describe_failure};
use crate::node::Shared;
use crate::node::control::Control;
use crate::node::seeds::DialResult;
use crate::runtime::tally::Counted;
use crate::stats::history::{Direction, ExchangeOutcome, RecentExchange};
use crate::transport::connection::Traffic;

/// How an exchange has ended.
pub(super) enum End {
    Completed,
    /// The node has rejected the peer's last packet.
    Rejected(Rejected),
    Failed(Failure),
    /// The node has cancelled all its exchanges.
    Cancelled,
}

/// An exchange that the node counts as open. It reports its end to the node exactly once, even if its task is
/// dropped.
pub(super) struct OpenExchange {
    pub(super) shared: Arc<Shared>,
    pub(super) exchange: ExchangeId,
    pub(super) control: Arc<Control>,
    /// The dial waits for the addresses of a host name.
    pub(super) is_resolving: AtomicBool,
    /// The connection to the dialled peer is established.
    pub(super) is_connected: AtomicBool,
    /// The connection outlives the exchange, so its end is reported later.
    pub(super) is_kept: AtomicBool,
    pub(super) direction: Direction,
    /// The address that was dialled, or from which the peer connected.
    pub(super) address: Address,
    opened: Instant,
    pub(super) traffic: Traffic,
    /// The result for the driver's counters.
    counted_as: ExchangeOutcome,
    /// The result for the core.
    outcome: Outcome,
    /// The reason for a failure, as text.
    reason: String,
    _counted: (Counted, Option<Counted>),
}

impl OpenExchange {
    pub(super) fn new(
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
            counted_as: ExchangeOutcome::Cancelled,
            outcome: Outcome::Cancelled,
            reason: "this node was shut down".to_owned(),
            _counted: shared.lifecycle.count_exchange(),
        }
    }

    pub(super) fn aborted(&self, abort: &Abort) -> Failure {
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
    pub(super) fn should_log(&self, reason: &impl Display) -> bool {
        self.shared.log_limiter.should_log(self.shared.clock.system_now(), self.peer(), reason.to_string())
    }

    /// Returns the key that identifies the peer in the log limiter. It omits the port of an accepted connection, which
    /// differs each time.
    pub(super) fn peer(&self) -> String {
        match self.direction {
            Direction::Dialled => self.address.to_string(),
            Direction::Accepted => self.address.host().to_string(),
        }
    }

    /// Records and logs the result.
    pub(super) fn close(mut self, end: End) {
        (self.counted_as, self.outcome) = match &end {
            End::Completed => (ExchangeOutcome::Completed, Outcome::Done),
            End::Rejected(_) => (ExchangeOutcome::Rejected, Outcome::Rejected),
            End::Failed(failure) => (failure.outcome(), failure.reason()),
            End::Cancelled => (ExchangeOutcome::Cancelled, Outcome::Cancelled),
        };

        if self.direction == Direction::Dialled {
            self.note_dial(&end);
        }

        let peer = &self.address;
        match end {
            End::Completed | End::Rejected(_) => debug!("exchange done"),
            End::Failed(reason) if reason.reason() == Outcome::Rejected => {
                self.shared.counters.frames_rejected.increment();
                if self.should_log(&reason) {
                    warn!(%peer, %reason, "packet rejected");
                } else {
                    debug!(%peer, %reason, "packet rejected");
                }
            }
            End::Failed(reason @ (Failure::Tls(_) | Failure::Identity(_))) if self.should_log(&reason) => {
                warn!(%peer, %reason, "TLS refused")
            }
            End::Failed(reason) if reason.concerns_key() && self.should_log(&reason) => {
                warn!(%peer, reason = %self.shared.protection.explain(&reason), "key refused")
            }
            End::Failed(reason @ Failure::Withdrawn) => info!(%peer, %reason, "connection cut"),
            End::Failed(reason @ (Failure::Superseded | Failure::Abandoned)) => {
                debug!(%peer, %reason, "exchange cancelled");
            }
            End::Failed(reason) => debug!(%peer, %reason, "exchange failed"),
            End::Cancelled => debug!(%peer, "exchange cancelled"),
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
            info!(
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

    /// Keeps the reason for whoever waits for this dial. Records whether a seed answered, and logs it if it did not.
    fn note_dial(&mut self, end: &End) {
        self.reason = match end {
            End::Completed => "the peer did not identify itself".to_owned(),
            End::Rejected(rejected) => describe_failure(Outcome::Rejected, rejected),
            End::Failed(failure) => describe_failure(failure.reason(), &self.shared.protection.explain(failure)),
            End::Cancelled => return,
        };

        let dialled = match end {
            End::Completed => DialResult::Answered,
            End::Rejected(Rejected::OwnPacket) | End::Failed(Failure::OnlyItself) => DialResult::ThisNode,
            End::Failed(Failure::Unreached(_)) if self.shared.missed_itself(&self.address) => DialResult::ThisNode,
            End::Failed(Failure::Superseded | Failure::Withdrawn) => return,
            _ => DialResult::Failed { outcome: self.outcome, reason: &self.reason },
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
        let outcome = self.counted_as;
        let reason = self.outcome;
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
