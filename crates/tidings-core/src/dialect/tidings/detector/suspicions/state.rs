//! The states of a member that this node does not trust, and all transitions between them.
//!
//! ```text
//!           a call fails             enough probes fail              the verdict is due
//! trusted ---------------> Probing ----------------------> Suspect ----------------------> Dead
//!    |                                                        ^
//!    +----------------- a peer's accusation ------------------+
//!
//! A sign of life from after the failure leads from each state back to trusted.
//! ```

use crate::basics::time::{Instant, LastSeen};
use crate::config::Config;
use crate::health::AfterPause;

use super::constants::MAX_WAIT_MULTIPLIER;
use super::series::{ProbeSeries, Step};

/// What this node holds against a member. A member without one is trusted.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum State {
    /// The member has not answered, and this node collects evidence.
    Probing(ProbeSeries),
    /// An accusation stands, of this node or another.
    Suspect(Suspicion),
    /// This node has made its verdict. One without a `basis` breaks an invariant.
    Dead { suspicion: Suspicion, at: Instant, basis: Option<Basis> },
}

/// The facts of a standing accusation.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Suspicion {
    /// When this node heard of the accusation, or made it.
    pub(super) heard_at: Instant,
    /// The start of the member's silence, as the first accusation stated it. Later accusations move it only if the
    /// first was lone; otherwise each new accuser would delay the verdict.
    pub(super) silent_since: LastSeen,
    /// The last failure that other nodes were told of.
    pub(super) failed_at: LastSeen,
    /// Whether only this node accuses the member, while no peer answers this node.
    pub(super) is_lone: bool,
    /// Whether the first failed exchange has stopped counting as packet loss. It counts again if the member is alive.
    pub(super) has_taken_back_loss: bool,
    pub(super) own_probe: OwnProbe,
    pub(super) role: Option<Role>,
}

/// How far this node has verified an accusation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum OwnProbe {
    /// No probe by this node has failed yet. While the accusation is *withheld*, peers are not told of it, and probes
    /// from before `withheld_since` do not count.
    Pending { deadline: Instant, withheld_since: Option<Instant> },
    /// A probe by this node has failed. Neither a waiver nor the deadline leads to this state.
    Failed { at: Instant, was_withheld: bool },
    /// The verdict was made under a waiver.
    Skipped,
}

/// What entitles this node to a verdict: its own failed probe, or a waiver of that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Basis {
    FailedProbe,
    /// No probe could refute the accusation: `dial_allowed` excludes the member.
    CannotProbe,
    /// No probe of this node's has had a result for `MAX_WAIT_MULTIPLIER` times `suspicion_time`.
    Deadline,
    /// This node is busy, the member is said to refuse connections or to be replaced, and another port has just refused
    /// this node. When many processes are killed, a busy node cannot afford to probe them all.
    OtherRefusal,
    /// This node has stalled for half a grace period.
    Stalled,
    /// The member was listed as dead before the accusation arrived.
    AlreadyDead,
}

/// This node's part in the [early verdict](super::early_verdict) on a suspect.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Role {
    /// A refused dial from `due` on decides the verdict. A process that is back by then has restarted, not died.
    Watcher {
        due: Instant,
    },
    Witness {
        heard_at: Instant,
    },
    Bystander {
        heard_at: Instant,
    },
}

/// What can happen to a member.
pub(super) enum Input {
    /// The member has not answered a regular exchange.
    Missed(ProbeSeries),
    /// Something has happened while it is probed.
    Probing(Step),
    /// Its probing has ended without an accusation.
    ProbingEnded,
    /// It is accused, for the first time or again.
    Accused(Suspicion),
    /// This node's own probe has failed, is needed again, or is not needed any more.
    OwnProbe(OwnProbe),
    Role(Option<Role>),
    Verdict {
        at: Instant,
        basis: Option<Basis>,
    },
    /// It has proved to be alive, has left, or is forgotten.
    Cleared,
    /// This process was paused.
    Paused(AfterPause),
}

impl State {
    /// Returns a member's state after an input. Nothing else changes a state.
    pub(super) fn after(mut state: Option<State>, input: Input) -> Option<State> {
        use State::{Dead, Probing, Suspect};

        match (&mut state, input) {
            (_, Input::Cleared) => return None,
            (None, Input::Missed(series)) => return Some(Probing(series)),
            (Some(Probing(series)), Input::Probing(step)) => series.take(step),
            (Some(Probing(_)), Input::ProbingEnded | Input::Paused(AfterPause::DropEvidence)) => return None,
            (None | Some(Probing(_)), Input::Accused(suspicion)) => return Some(Suspect(suspicion)),
            (None | Some(Probing(_)), _) => {}
            (Some(Suspect(suspicion) | Dead { suspicion, .. }), input) => match input {
                Input::Verdict { at, basis } => return Some(Dead { suspicion: *suspicion, at, basis }),
                Input::Accused(again) => *suspicion = again,
                Input::OwnProbe(own_probe) => suspicion.own_probe = own_probe,
                Input::Role(role) => suspicion.role = role,
                Input::Paused(_) => suspicion.role = None,
                Input::Missed(_) | Input::Probing(_) | Input::ProbingEnded | Input::Cleared => {}
            },
        }
        state
    }

    pub(super) fn suspicion(&self) -> Option<&Suspicion> {
        match self {
            State::Probing(_) => None,
            State::Suspect(suspicion) | State::Dead { suspicion, .. } => Some(suspicion),
        }
    }
}

impl OwnProbe {
    pub(super) fn pending(now: Instant, withheld_since: Option<Instant>, config: &Config) -> OwnProbe {
        OwnProbe::Pending { deadline: now + config.detection.suspicion_time * MAX_WAIT_MULTIPLIER, withheld_since }
    }
}

impl Suspicion {
    pub(super) fn is_unverified(&self) -> bool {
        matches!(self.own_probe, OwnProbe::Pending { .. })
    }

    pub(super) fn is_withheld(&self) -> bool {
        matches!(self.own_probe, OwnProbe::Pending { withheld_since: Some(_), .. })
    }
}
