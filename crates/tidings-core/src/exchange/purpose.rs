//! Why an exchange was opened.

use crate::time::Instant;
use crate::wire::tidings::NodeHash;

/// What an exchange was opened for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Purpose {
    /// A round's, with a node that is taken for live. If it fails, that node becomes a case.
    Round(NodeHash),
    /// To pass news on.
    News(NodeHash),
    /// In case somebody is there: a seed, or one that was dead. Or to ask somebody else for key-values that are lacking. In
    /// aiocluster's dialect, every exchange but a farewell.
    Try,
    /// To say goodbye, which this node did at this version.
    Farewell { version: u64 },
    /// To find out whether a case lives.
    Probe(NodeHash),
    /// The same for somebody else.
    Relay { target: NodeHash, asked_by: NodeHash },
    /// To ask another, who is dialled, to find out whether a case lives.
    Ask { helper: NodeHash, target: NodeHash },
    /// To keep a connection to the member that this node watches.
    Keep(NodeHash),
    /// To bring what the user sends to this node.
    Deliver(NodeHash),
    /// To ask a node itself for its short key-values, for longer messages do not arrive here.
    Fetch(NodeHash),
    /// To say what came of a probe: when the node lived, or when what it did not answer was sent.
    Report { to: NodeHash, target: NodeHash, is_alive: bool, at: Instant },
}

impl Purpose {
    /// Whether both sides find out what the other lacks. Who leaves passes on what it has heard before it goes.
    pub(crate) fn reconciles(self) -> bool {
        matches!(self, Purpose::Round(_) | Purpose::Try | Purpose::Farewell { .. })
    }

    /// Whether it asks for key-values that this node lacks. Who leaves needs none.
    pub(crate) fn asks_for_lacking(self) -> bool {
        matches!(self, Purpose::Round(_) | Purpose::Try)
    }

    /// The node that is dialled, where it was chosen and not its address.
    pub(crate) fn dialled(self) -> Option<NodeHash> {
        match self {
            Purpose::Round(hash)
            | Purpose::News(hash)
            | Purpose::Probe(hash)
            | Purpose::Fetch(hash)
            | Purpose::Keep(hash) => Some(hash),
            Purpose::Relay { target, .. } => Some(target),
            Purpose::Ask { helper, .. } => Some(helper),
            _ => None,
        }
    }

    /// Whether both sides say so little, nearly always, that datagrams can carry it.
    pub(crate) fn is_brief(self) -> bool {
        matches!(
            self,
            Purpose::Round(_) | Purpose::News(_) | Purpose::Probe(_) | Purpose::Ask { .. } | Purpose::Report { .. }
        )
    }

    /// Whether a late answer is taken all the same.
    pub(crate) fn is_patient(self) -> bool {
        matches!(self, Purpose::Round(_) | Purpose::Try | Purpose::Deliver(_))
    }

    /// Whether it finds out if a node lives, or delivers, and does not gossip. These have places of their own: many are open
    /// while nodes do not answer, and the rounds have to go on.
    pub(crate) fn is_probe(self) -> bool {
        !matches!(self, Purpose::Round(_) | Purpose::News(_) | Purpose::Try | Purpose::Farewell { .. })
    }
}
