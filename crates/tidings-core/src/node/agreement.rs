//! Switches between the two dialects, and handles packets in the one that the cluster does not currently speak.

use alloc::boxed::Box;
use core::time::Duration;

use bytes::Bytes;

use super::Node;
use super::packet::Incoming;
use super::tidings::introduced;
use crate::basics::id::{Address, NodeId};
use crate::basics::identity::Proof;
use crate::basics::time::{Instant, Moment};
use crate::config::Dialect;
use crate::dialect::aiocluster;
use crate::dialect::tidings::Tidings;
use crate::exchange::{Purpose, Rejected, Reply, Stage};
use crate::knowledge::agreement::ClaimEffect;
use crate::pacer::Dial;
use crate::status::event::EventKind;
use crate::status::snapshot::Liveness;
use crate::suspicion::DigestCoverage;
use crate::wire::claim::DialectClaim;
use crate::wire::tidings::{Kind, Message, Versions};

/// The sender of a claim about the dialect. The claim was written at `written`, or up to `transit` earlier.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClaimSender<'a> {
    pub(super) id: &'a NodeId,
    pub(super) proof: Proof,
    pub(super) written: Instant,
    pub(super) transit: Duration,
}

impl Node {
    /// The dialect that this node currently speaks; see [`Config::dialect`](crate::Config::dialect).
    #[must_use]
    pub fn dialect(&self) -> Dialect {
        self.knowledge.dialect()
    }

    /// Handles a peer's claim about the cluster's dialect. `claim` is `None` if the peer speaks only aiocluster's.
    /// Returns whether this node changed its dialect.
    ///
    /// Protocol: `proved-switch`.
    pub(super) fn hear_claim(&mut self, at: Moment, from: ClaimSender<'_>, claim: Option<DialectClaim>) -> bool {
        if self.config().dialect.is_some() {
            return false;
        }

        let ClaimSender { id, proof, written, transit } = from;
        let is_proved = matches!(proof, Proof::Address | Proof::Certificate);
        let agreement = &mut self.knowledge.agreement;
        let heard = match claim {
            Some(claim) => agreement.hear(at.now, claim, written, transit, is_proved),
            None if is_proved => agreement.hear_aiocluster(at.now),
            // An unproven peer that looks like an aiocluster node changes nothing. Dial its advertised address to check.
            None if agreement.dialect() == Dialect::Tidings => ClaimEffect::Doubtful,
            None => ClaimEffect::Nothing,
        };

        match heard {
            ClaimEffect::Nothing => {}
            ClaimEffect::Changed => self.change_dialect(at),
            ClaimEffect::Doubtful => {
                let to = id.gossip_advertise_addr().clone();
                self.call_back(at, to);
            }
        }
        heard == ClaimEffect::Changed
    }

    /// Switches this node to the dialect that the cluster now speaks. Live members stay live.
    ///
    /// Protocol: `live-through-switch`.
    pub(super) fn change_dialect(&mut self, at: Moment) {
        let dialect = self.dialect();
        self.knowledge.health.reset_for_dialect();
        let (members, mut env) = self.knowledge.members(at);
        match dialect {
            Dialect::Aiocluster => {
                members.go_by_heartbeats(&mut env);
                // Every live member has answered some node's probe or exchange, so its address counts as proven.
                let live = members.with_liveness(Liveness::Live);
                for (id, _) in live {
                    self.backoff.answered(id.gossip_advertise_addr());
                }
                members.set_change_tracking(false);
                self.tidings = None;
                self.knowledge.pacer.clear();
                self.exchanges.forget_pending();
                self.knowledge.messages.end();
            }
            Dialect::Tidings => {
                members.go_by_verdicts(&mut env);
                members.set_change_tracking(true);
                // Only digests update it, and this dialect has none.
                self.knowledge.coverage = DigestCoverage::default();
                self.tidings = Some(Box::new(Tidings::resume(&mut self.knowledge, at)));
            }
        }

        self.knowledge.emit(EventKind::DialectChanged { dialect });
        // Start a round now, so that peers learn of the change at once.
        self.next_round = self.next_round.min(at.now);
    }

    /// Returns to the tidings dialect when no aiocluster node needs aiocluster's any more. Called once per round.
    pub(super) fn return_if_quiet(&mut self, at: Moment) {
        if self.config().dialect.is_some() {
            return;
        }
        if aiocluster::unmarked::has_unmarked(&self.knowledge.members) {
            self.knowledge.agreement.hear_aiocluster(at.now);
        } else if self.knowledge.agreement.return_if_quiet(at.now) == ClaimEffect::Changed {
            self.change_dialect(at);
        }
    }

    /// Dials `to`, so that the node there can prove itself and its claims count, such as one about the dialect.
    /// Rate-limited, because any peer can supply the address.
    pub(super) fn call_back(&mut self, at: Moment, to: Address) {
        let is_proven =
            self.backoff.is_proven(&to) || self.peer_at(&to).is_some_and(|(_, peer)| peer.has_proved_itself());
        let may_dial = (is_proven || self.backoff.allowance() > 0) && !self.backoff.is_held_back(at.now, &to, false);
        if !may_dial || !self.knowledge.agreement.take_turn_to_ask(at.now) {
            return;
        }
        self.want(Dial::new(to, Purpose::Try));
    }

    /// Builds the opening packet for a peer whose dialect is unknown: a Syn followed by `message`. An aiocluster node reads
    /// the Syn, and a tidings node reads `message`.
    ///
    /// Protocol: `greeting`.
    pub(super) fn greet(&mut self, at: Moment, to: &Address, message: &Bytes) -> Bytes {
        let syn = self.aiocluster.syn(&mut self.knowledge, at, to, false);
        [&syn[..], message].concat().into()
    }

    /// Handles a tidings message that arrives while this node speaks aiocluster's dialect. Either the sender learns of
    /// the change from the answer, or this node learns of a later change from the sender.
    pub(super) fn take_stray_tidings(
        &mut self,
        at: Moment,
        incoming: Incoming<'_>,
        message: &Message,
    ) -> Result<Reply, Rejected> {
        let Incoming { via, dialled, peer, .. } = incoming;

        let id = introduced(message).filter(|id| self.knowledge.hash_of(id) == message.sender && *id != self.id());
        let claim = DialectClaim { changes: message.dialect_changes, aiocluster_heard_ms: None };
        if let Some(id) = id {
            let is_certified = self.identify(at, id, peer)?;
            let proof = self.admit(dialled, id, is_certified)?;
            self.exchanges.introduce(via, id);
            let from = ClaimSender { id, proof, written: at.now, transit: Duration::ZERO };
            self.hear_claim(at, from, Some(claim));
        }

        if dialled.is_some() || message.kind == Kind::More {
            return Ok(self.exchanges.complete(via, None, None));
        }

        // If the sender gave only its hash and claims a later change of dialect, ask for its full id.
        let asks = id.is_none() && self.knowledge.agreement.is_later(claim.changes);
        let mut tidings = Tidings::new(&self.knowledge);
        let mut answer = tidings.who_are_you(&mut self.knowledge, Kind::Answer);
        answer.who = asks;
        let answer = tidings.packet(&mut self.knowledge, at, answer, &Versions::NONE, false);
        Ok(if asks {
            self.exchanges.wait_for(via, Stage::unintroduced(at.now), Some(answer))
        } else {
            self.exchanges.complete(via, None, Some(answer))
        })
    }
}
