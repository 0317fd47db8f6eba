"""Immutable types that describe the cluster's state and events."""

import json
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from enum import IntEnum, StrEnum
from typing import Any, Literal, TypeAlias

from tidings._native import Values, owners
from tidings._settings import Value, text

Address: TypeAlias = tuple[str, int]
"""A host name or an IP address without brackets, and a port."""


class ValueStatus(IntEnum):
    """The status of a versioned value."""

    SET = 0
    DELETED = 1
    """A tombstone, kept for a grace period so that every node learns of the deletion."""
    DELETE_AFTER_TTL = 2
    """Set, and deleted when the grace period ends."""


@dataclass(frozen=True, slots=True)
class VersionedValue:
    """The value of a key, at one version."""

    value: str
    version: int
    status: ValueStatus
    status_change_ts: datetime

    def is_deleted(self) -> bool:
        """Returns whether the key is deleted. A value with a TTL is not deleted until it expires."""
        return self.status is ValueStatus.DELETED


@dataclass(frozen=True, slots=True)
class NodeId:
    """One run of a node. After a restart, the same name has a higher generation."""

    name: str
    generation_id: int = field(default_factory=time.time_ns)
    gossip_advertise_addr: Address = ("localhost", 7001)
    tls_name: str | None = None

    def long_name(self) -> str:
        """Returns the id as `name-generation-host:port`."""
        host, port = self.gossip_advertise_addr
        return f"{self.name}-{self.generation_id}-{host}:{port}"


class KeyValues(Mapping[str, VersionedValue]):
    """A node's keys, converted lazily on access. Copying or pickling it gives a `dict`."""

    __slots__ = ("_values",)

    def __init__(self, values: Values) -> None:
        self._values = values

    def __getitem__(self, key: str) -> VersionedValue:
        value = self._values.get(key)
        if value is None:
            raise KeyError(key)
        return value

    def __iter__(self) -> Iterator[str]:
        return iter(self._values.keys())

    def __len__(self) -> int:
        return self._values.count()

    def __reduce__(self) -> tuple[type, tuple[dict[str, VersionedValue]]]:
        return dict, (dict(self),)

    def __repr__(self) -> str:
        return repr(dict(self))


@dataclass(frozen=True, slots=True)
class NodeState:
    """A node's key-values with their versions, including the tombstones of recently deleted keys."""

    node: NodeId
    heartbeat: int = 0
    key_values: Mapping[str, VersionedValue] = field(default_factory=dict)
    max_version: int = 0
    last_gc_version: int = 0

    def get(self, key: str) -> VersionedValue | None:
        """Returns the key's value, or `None` if it is not set."""
        value = self.key_values.get(key)
        return None if value is None or value.is_deleted() else value

    def get_versioned(self, key: str) -> VersionedValue | None:
        """Like `get`, but also returns the tombstone of a deleted key."""
        return self.key_values.get(key)

    def get_json(self, key: str) -> Any:
        """Returns the key's value decoded from JSON, or `None` if unset. Raises `ValueError` for invalid JSON."""
        held = self.get(key)
        return None if held is None else decoded(self.node.name, key, held.value)


def decoded(name: str, key: str, value: str) -> Any:
    try:
        return json.loads(value)
    except ValueError as error:
        raise ValueError(f"the value of {key!r} at {name!r} is not valid JSON: {error}; read it with get") from None


_RESERVED = "tidings."


class Liveness(StrEnum):
    """A member's state as the local node sees it."""

    LIVE = "live"
    SUSPECT = "suspect"
    """The member is not answering. It counts as live until it is declared dead."""
    DEAD = "dead"
    LEFT = "left"


@dataclass(frozen=True, slots=True)
class Evidence:
    """The reason why a member is suspected or dead. `str()` gives a short summary."""

    text: str
    silent_for: timedelta
    detected_by: NodeId
    strength: float | None
    port_refuses: bool

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True, slots=True)
class Member:
    """A node of the cluster at one moment. `member["key"]` and `member.get("key")` read what it has published."""

    id: NodeId
    liveness: Liveness
    state: NodeState
    unchanged_for: timedelta
    """The time since the member's liveness last changed."""
    silent_for: timedelta | None
    """The time since any node last heard from the member. `None` for the local node."""
    phi: float | None
    """The failure detector's suspicion level for the member."""
    evidence: Evidence | None
    failure: str | None
    """The reason why the local node's last dial of the member failed."""
    busy_for: timedelta | None = None
    """How long the member has been CPU-starved, as it reports. `None` if it is not."""
    is_out_of_reach: bool = False
    """Whether the member is live although the local node's last three dials to it failed."""

    @property
    def name(self) -> str:
        return self.id.name

    @property
    def address(self) -> Address:
        """The member's advertised gossip address."""
        return self.id.gossip_advertise_addr

    @property
    def is_live(self) -> bool:
        return self.liveness in (Liveness.LIVE, Liveness.SUSPECT)

    def key_values(self) -> dict[str, str]:
        """Returns the member's keys and values, except those that the library reserves."""
        held = self.state.key_values.items()
        return {key: at.value for key, at in held if not (at.is_deleted() or key.startswith(_RESERVED))}

    def get(self, key: str) -> str | None:
        held = self.state.get(key)
        return None if held is None else held.value

    def get_json(self, key: str) -> Any:
        """Returns the key's value decoded from JSON, or `None` if unset. Raises `ValueError` for invalid JSON."""
        return self.state.get_json(key)

    def __getitem__(self, key: str) -> str:
        held = self.state.get(key)
        if held is None:
            raise KeyError(key)
        return held.value

    def __contains__(self, key: object) -> bool:
        return isinstance(key, str) and self.state.get(key) is not None

    def __iter__(self) -> Iterator[str]:
        return iter(self.key_values())


@dataclass(frozen=True, slots=True)
class Snapshot:
    """All known members at one moment, in order of name, this node included."""

    cluster_id: str
    self_id: NodeId
    members: tuple[Member, ...]
    sequence: int
    """The sequence number of the last event that this snapshot reflects."""

    def member(self, name: str) -> Member | None:
        return next((member for member in self.members if member.name == name), None)

    def get(self, node: NodeId) -> Member | None:
        """Returns the member with exactly this id, or `None`."""
        return next((member for member in self.members if member.id == node), None)

    def live(self) -> tuple[Member, ...]:
        return tuple(member for member in self.members if member.is_live)

    def with_key(self, key: str) -> tuple[Member, ...]:
        """Returns the live members that have `key`."""
        return tuple(member for member in self.live() if key in member)

    def with_value(self, key: str, value: Value) -> tuple[Member, ...]:
        """Returns the live members whose `key` has this value."""
        wanted = text(key, value)
        return tuple(member for member in self.live() if member.get(key) == wanted)

    def owners(
        self,
        key: str | bytes,
        count: int = 1,
        *,
        where: Callable[[Member], object] | None = None,
        weight: Callable[[Member], int] | None = None,
        distinct: str | None = None,
    ) -> tuple[Member, ...]:
        """Returns the `count` live members that own an application key, primary owner first.

        The Rust library and the agent compute the same placement. Only members that satisfy `where` are considered.
        With `weight`, each member owns a share of the keys in proportion to its weight. With `distinct`, no two
        owners have the same value in that key, such as `"zone"`, and a member without the key owns nothing.
        """
        check_placement(key, count, distinct)

        live = self.live() if distinct is None else self.with_key(distinct)
        members = {member.name: member for member in live if where is None or where(member)}
        weights = [(name, 1 if weight is None else checked_weight(members[name], weight)) for name in sorted(members)]

        encoded = key.encode() if isinstance(key, str) else key
        if distinct is None:
            return tuple(members[name] for name in owners(encoded, min(count, len(members)), weights))
        best: dict[str, Member] = {}
        for name in owners(encoded, len(members), weights):
            best.setdefault(members[name][distinct], members[name])
        return tuple(best.values())[:count]


def check_placement(key: object, count: object, distinct: object) -> None:
    if not isinstance(key, str | bytes):
        raise TypeError(f"key is {key!r}; allowed: text or bytes")
    if not isinstance(count, int) or count < 0:
        raise ValueError(f"count is {count!r}; allowed: a whole number, 0 or more")
    if not isinstance(distinct, str | None):
        raise TypeError(f'distinct is {distinct!r}; allowed: a key, such as "zone"')


def checked_weight(member: Member, weight: Callable[[Member], int]) -> int:
    given = weight(member)
    if not isinstance(given, int) or not 0 <= given < 2**32:
        raise ValueError(f"the weight of {member.name!r} is {given!r}; allowed: a whole number from 0 to 4294967295")
    return given


@dataclass(frozen=True, slots=True)
class Change:
    """A member that was added, updated or removed. A restart is a removal and an addition."""

    kind: Literal["added", "updated", "removed"]
    member: Member
    """The member's current state, or its last state if it was removed."""
    old: Member | None
    """The member before an update."""


@dataclass(frozen=True, slots=True)
class SharedEntry:
    """A value of the shared map, or a deletion."""

    key: str
    value: str | None
    """`None` for a deletion."""
    stamp: int
    """The entry with the highest stamp wins."""


@dataclass(frozen=True, slots=True)
class SharedChange:
    """The latest state of a key in the shared map."""

    key: str
    value: str | None
    """`None` if the key was deleted."""
    stamp: int | None
    """`None` if the map no longer keeps the deletion."""


@dataclass(frozen=True, slots=True)
class Death:
    """A member that was declared dead or restarted. `str()` gives the reason."""

    node: NodeId
    evidence: Evidence | None = None
    restarted_as: NodeId | None = None

    def __str__(self) -> str:
        return "restarted" if self.restarted_as else str(self.evidence or "silent")


EventKind: TypeAlias = Literal[
    "member-live",
    "member-left",
    "member-dead",
    "member-suspected",
    "member-recovered",
    "member-forgotten",
    "member-restarted",
    "member-moved",
    "name-conflict",
    "name-refused",
    "isolated",
    "reconnected",
    "other-cluster",
    "key-changed",
    "key-deleted",
    "version-refused",
    "digest-truncated",
    "dialect-changed",
    "leave-finished",
]


@dataclass(frozen=True, slots=True)
class Event:
    """Something that happened in the cluster. `str()` describes it in a sentence."""

    sequence: int
    kind: EventKind
    text: str
    node: NodeId | None
    """The node that the event concerns."""
    other: NodeId | None
    """The previous id of a node that restarted or moved, or the other party of a name conflict."""
    evidence: Evidence | None
    key: str | None
    old: VersionedValue | None
    new: VersionedValue | None

    @property
    def value(self) -> str | None:
        """The key's new value. `None` if the key was deleted, or if this is not a key event."""
        return None if self.new is None or self.new.is_deleted() else self.new.value

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True, slots=True)
class Message:
    """A message to this node."""

    sender: NodeId
    body: bytes
    kind: Literal["direct", "broadcast", "query"]
    received: object = field(repr=False, compare=False)

    @property
    def text(self) -> str:
        return self.body.decode()


@dataclass(frozen=True, slots=True)
class Answer:
    """A member's answer to a query."""

    sender: NodeId
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode()


@dataclass(frozen=True, slots=True)
class Seed:
    """A seed, with the result of the last attempt to reach it."""

    address: str
    state: Literal["untried", "reachable", "this-node", "unreachable"]
    reason: str | None


@dataclass(frozen=True, slots=True)
class LeaveReport:
    """The number of members that were notified of the departure, and whether notifying the rest timed out."""

    notified: int
    timed_out: bool


@dataclass(frozen=True, slots=True)
class ShutdownReport:
    """The result of a shutdown."""

    handed_over: bool
    """Whether another member has confirmed all of this node's writes. `False` if the node had already stopped."""


@dataclass(frozen=True, slots=True)
class Conflict:
    """Two running processes with one name. The keys of `other` are ignored."""

    node: NodeId
    other: NodeId
    active_for: timedelta


@dataclass(frozen=True, slots=True)
class KeptOut:
    """A live member whose keys exceed a limit of this node. `limit` is its name, such as `limits.max_state_bytes`."""

    owner: NodeId
    limit: str
    kept_out_for: timedelta


@dataclass(frozen=True, slots=True)
class Exchange:
    """A finished exchange with another node."""

    direction: Literal["dialled", "accepted"]
    address: Address
    peer: NodeId | None
    outcome: str
    """How the exchange ended, such as `completed` or `timed-out`."""
    failure: str | None
    duration: timedelta
    bytes_sent: int
    bytes_received: int
