//! Violations of the rules.

use std::fmt;

use serde::Serialize;
use tidings_core::Instant;

/// The rule that was violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Rule {
    /// An invariant of [`tidings_core::invariants`], by number.
    Invariant(u8),
    /// A node shows a key-value that its owner never set.
    NeverWritten,
    /// A node shows a key-value again after it was overwritten or deleted.
    Resurrection,
    /// A node's own key-values differ from what its user set.
    OwnKeys,
    /// A node's events contradict each other or its snapshot.
    Events,
    /// A node is considered dead although there is no fault.
    FalseAlarm,
    /// The nodes do not agree within the time limit after all faults have ended.
    Agreement,
    /// The same seed produced two different runs.
    Determinism,
    /// A node still knows a run that ended more than a grace period ago.
    Age,
    /// An event about a run follows an event about a later run of the same node.
    RunOrder,
    /// While a single stranger lies, more than three running nodes are missing from some node's live set, or a running
    /// node is declared dead. Or the cluster does not recover soon after the stranger is gone.
    Word,
    /// A running node is missing or dead on another node, although no fault affects either. The cause is other nodes
    /// that ended, came and went, or never existed.
    Precedence,
    /// A node is reported dead although the only events are graceful leaves.
    Farewell,
    /// The traffic grows from day to day.
    Growth,
    /// A message is read twice, or by a member that it was not sent to. Or a message is lost although its delivery was
    /// confirmed, or although there is no fault.
    Messages,
    /// The code panicked. Only [`swarm::run`](crate::swarm::run) reports this; elsewhere the panic propagates.
    Panic,
    /// Two thirds of the nodes are healthy, and yet one of them declares another dead, reports isolation, or takes over
    /// 30 s to find a crash. Or a node that reaches under a quarter does not know that after 15 s.
    Containment,
    /// A node lists a member long after it has stopped or gone deaf.
    Departure,
    /// Traffic is over twice the quiet level long after the last fault.
    Calm,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Rule::Invariant(number) => write!(f, "invariant {number}"),
            Rule::NeverWritten => f.write_str("never written"),
            Rule::Resurrection => f.write_str("resurrection"),
            Rule::OwnKeys => f.write_str("own keys"),
            Rule::Events => f.write_str("events"),
            Rule::FalseAlarm => f.write_str("false alarm"),
            Rule::Agreement => f.write_str("agreement"),
            Rule::Determinism => f.write_str("determinism"),
            Rule::Age => f.write_str("age"),
            Rule::RunOrder => f.write_str("order of runs"),
            Rule::Word => f.write_str("word"),
            Rule::Precedence => f.write_str("precedence"),
            Rule::Farewell => f.write_str("farewell"),
            Rule::Growth => f.write_str("growth"),
            Rule::Messages => f.write_str("messages"),
            Rule::Containment => f.write_str("containment"),
            Rule::Departure => f.write_str("the dead go"),
            Rule::Calm => f.write_str("calm returns"),
            Rule::Panic => f.write_str("panic"),
        }
    }
}

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The time in the simulated world.
    pub at: Instant,
    /// The rule.
    pub rule: Rule,
    /// A description of the violation, with the nodes involved.
    pub message: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}: {}", self.at, self.rule, self.message)
    }
}

impl std::error::Error for Violation {}
