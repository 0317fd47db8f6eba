//! Converts between the library's types and those of `tidings._types`.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyModule, PyTuple};
use tidings_tokio::core::Instant;
use tidings_tokio::core::internal::{AGENT_KEY, AUTHORITIES_KEY};
use tidings_tokio::{
    Address, Change, Conflict, Event, EventKind, Evidence, KeptOut, Liveness, Member, Message, MessageKind, NodeId,
    NodeState, RecentExchange, Snapshot, ValueStatus, VersionedValue,
};

/// The wall-clock time at which a node's monotonic clock read zero.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Zero(SystemTime);

impl Zero {
    /// Derives the epoch from `now`, the current reading of the node's clock.
    pub(crate) fn new(now: Instant) -> Zero {
        Zero(SystemTime::now() - Duration::from_nanos(now.as_nanos()))
    }

    fn time(self, at: Instant) -> SystemTime {
        self.0 + Duration::from_nanos(at.as_nanos())
    }
}

/// Looks up a class in `tidings._types`.
pub(crate) fn class<'py>(py: Python<'py>, name: &str) -> PyResult<Bound<'py, PyAny>> {
    static TYPES: PyOnceLock<Py<PyModule>> = PyOnceLock::new();
    TYPES.get_or_try_init(py, || py.import("tidings._types").map(Bound::unbind))?.bind(py).getattr(name)
}

/// Looks up `member` of the enum `name` in `tidings._types`.
fn one_of<'py>(py: Python<'py>, name: &str, member: &str) -> PyResult<Bound<'py, PyAny>> {
    class(py, name)?.getattr(member)
}

pub(crate) fn node_id<'py>(py: Python<'py>, id: &NodeId) -> PyResult<Bound<'py, PyAny>> {
    let address = id.gossip_advertise_addr();
    class(py, "NodeId")?.call1((id.name(), id.generation_id(), (address.host(), address.port()), id.tls_name()))
}

pub(crate) fn node_ids<'py>(py: Python<'py>, ids: &[NodeId]) -> PyResult<Vec<Bound<'py, PyAny>>> {
    ids.iter().map(|id| node_id(py, id)).collect()
}

/// The fields of a `NodeId` argument from Python.
#[derive(FromPyObject)]
pub(crate) struct GivenId {
    name: String,
    generation_id: u64,
    gossip_advertise_addr: (String, u16),
    tls_name: Option<String>,
}

impl From<GivenId> for NodeId {
    fn from(given: GivenId) -> NodeId {
        NodeId::with_tls_name(
            given.name,
            given.generation_id,
            Address::from(given.gossip_advertise_addr),
            given.tls_name,
        )
    }
}

pub(crate) fn value<'py>(py: Python<'py>, zero: Zero, value: &VersionedValue) -> PyResult<Bound<'py, PyAny>> {
    let changed = zero.time(value.changed_at);
    let status = match value.status {
        ValueStatus::Set => "SET",
        ValueStatus::Deleted => "DELETED",
        ValueStatus::DeleteAfterTtl => "DELETE_AFTER_TTL",
    };
    let status = one_of(py, "ValueStatus", status)?;
    class(py, "VersionedValue")?.call1((&*value.value, value.version, status, changed))
}

/// A node's key-values, converted to Python objects on access because most are never read.
#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Values {
    state: Arc<NodeState>,
    zero: Zero,
}

/// The keys that TLS and agents add. Programs for aiocluster expect to find only their own.
const HIDDEN_KEYS: [&str; 2] = [AGENT_KEY, AUTHORITIES_KEY];

#[pymethods]
impl Values {
    fn get<'py>(&self, py: Python<'py>, key: &str) -> PyResult<Option<Bound<'py, PyAny>>> {
        self.state.get_versioned(key).map(|held| value(py, self.zero, held)).transpose()
    }

    fn keys(&self) -> Vec<&str> {
        self.state.iter_all().map(|(key, _)| key).filter(|key| !HIDDEN_KEYS.contains(key)).collect()
    }

    fn count(&self) -> usize {
        self.state.entries() - HIDDEN_KEYS.iter().filter(|key| self.state.get_versioned(key).is_some()).count()
    }
}

fn state<'py>(
    py: Python<'py>,
    zero: Zero,
    id: &Bound<'py, PyAny>,
    heartbeat: u64,
    state: &Arc<NodeState>,
) -> PyResult<Bound<'py, PyAny>> {
    let values = class(py, "KeyValues")?.call1((Values { state: Arc::clone(state), zero },))?;
    class(py, "NodeState")?.call1((id, heartbeat, values, state.max_version(), state.last_gc_version()))
}

pub(crate) fn member<'py>(py: Python<'py>, zero: Zero, member: &Member) -> PyResult<Bound<'py, PyAny>> {
    let id = node_id(py, &member.id)?;
    let evidence = member.evidence.as_ref().map(|found| evidence(py, found)).transpose()?;
    let state = state(py, zero, &id, member.heartbeat, &member.state)?;
    let liveness = match member.liveness {
        Liveness::Live => "LIVE",
        Liveness::Suspect => "SUSPECT",
        Liveness::Dead => "DEAD",
        Liveness::Left => "LEFT",
    };
    let liveness = one_of(py, "Liveness", liveness)?;
    class(py, "Member")?.call1((
        id,
        liveness,
        state,
        member.unchanged_for,
        member.silent_for,
        member.phi,
        evidence,
        member.contact.failure.map(|failure| failure.outcome.to_string()),
        member.busy_for,
        member.is_out_of_reach(),
    ))
}

fn members<'py>(py: Python<'py>, zero: Zero, all: &[Member]) -> PyResult<Bound<'py, PyTuple>> {
    PyTuple::new(py, all.iter().map(|one| member(py, zero, one)).collect::<PyResult<Vec<_>>>()?)
}

pub(crate) fn snapshot<'py>(py: Python<'py>, zero: Zero, snapshot: &Snapshot) -> PyResult<Bound<'py, PyAny>> {
    let members = members(py, zero, &snapshot.members)?;
    class(py, "Snapshot")?.call1((&*snapshot.cluster_id, node_id(py, &snapshot.self_id)?, members, snapshot.sequence))
}

fn evidence<'py>(py: Python<'py>, evidence: &Evidence) -> PyResult<Bound<'py, PyAny>> {
    let by = node_id(py, &evidence.detected_by)?;
    class(py, "Evidence")?.call1((
        evidence.to_string(),
        evidence.silent_for,
        by,
        evidence.strength,
        evidence.port_refuses,
    ))
}

pub(crate) fn event<'py>(py: Python<'py>, zero: Zero, event: &Event) -> PyResult<Bound<'py, PyAny>> {
    let kind = &event.kind;
    let id = |id: &NodeId| node_id(py, id);
    let other = match kind {
        EventKind::NodeRestarted { old: other, .. }
        | EventKind::NodeMoved { old: other, .. }
        | EventKind::NameRefused { other, .. }
        | EventKind::NodeConflict { other, .. } => Some(id(other)?),
        _ => None,
    };
    let because = match kind {
        EventKind::NodeDied { evidence: because, .. } | EventKind::NodeSuspected { evidence: because, .. } => {
            Some(evidence(py, because)?)
        }
        _ => None,
    };
    let (key, old, new_value) = match kind {
        EventKind::KeyChanged { key, old, new, .. } => {
            let old = old.as_ref().map(|old| value(py, zero, old)).transpose()?;
            (Some(&**key), old, Some(value(py, zero, new)?))
        }
        _ => (None, None, None),
    };
    let node = kind.node().map(id).transpose()?;
    class(py, "Event")?.call1((
        event.sequence,
        kind.code(),
        kind.to_string(),
        node,
        other,
        because,
        key,
        old,
        new_value,
    ))
}

/// Converts a message. `received` wraps the original, which is needed to answer a query.
pub(crate) fn message<'py>(
    py: Python<'py>,
    message: &Message,
    received: Bound<'py, PyAny>,
) -> PyResult<Bound<'py, PyAny>> {
    let kind = match message.kind {
        MessageKind::Broadcast => "broadcast",
        MessageKind::Query { .. } => "query",
        _ => "direct",
    };
    class(py, "Message")?.call1((node_id(py, &message.from)?, &message.body[..], kind, received))
}

pub(crate) fn answer<'py>(py: Python<'py>, from: &NodeId, body: &[u8]) -> PyResult<Bound<'py, PyAny>> {
    class(py, "Answer")?.call1((node_id(py, from)?, body))
}

pub(crate) fn change<'py>(py: Python<'py>, zero: Zero, change: &Change) -> PyResult<Bound<'py, PyAny>> {
    let (kind, old) = match change {
        Change::Added(_) => ("added", None),
        Change::Updated { old, .. } => ("updated", Some(member(py, zero, old)?)),
        Change::Removed(_) => ("removed", None),
    };
    class(py, "Change")?.call1((kind, member(py, zero, change.member())?, old))
}

pub(crate) fn conflict<'py>(py: Python<'py>, conflict: &Conflict) -> PyResult<Bound<'py, PyAny>> {
    class(py, "Conflict")?.call1((node_id(py, &conflict.node)?, node_id(py, &conflict.other)?, conflict.active_for))
}

pub(crate) fn kept_out<'py>(py: Python<'py>, kept_out: &KeptOut) -> PyResult<Bound<'py, PyAny>> {
    class(py, "KeptOut")?.call1((node_id(py, &kept_out.owner)?, kept_out.limit.to_string(), kept_out.kept_out_for))
}

pub(crate) fn exchange<'py>(py: Python<'py>, exchange: &RecentExchange) -> PyResult<Bound<'py, PyAny>> {
    class(py, "Exchange")?.call1((
        exchange.direction.to_string(),
        (exchange.address.host(), exchange.address.port()),
        exchange.peer.as_ref().map(|peer| node_id(py, peer)).transpose()?,
        exchange.outcome.to_string(),
        exchange.failure.map(|failure| failure.to_string()),
        exchange.duration,
        exchange.bytes_sent,
        exchange.bytes_received,
    ))
}
