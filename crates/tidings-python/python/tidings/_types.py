"""What the cluster knows, as values that never change."""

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
    """Deleted; kept for a while, so that every node learns of it."""
    DELETE_AFTER_TTL = 2
    """Set until the grace period is over."""


@dataclass(frozen=True, slots=True)
class VersionedValue:
    """The value of a key, at one version."""

    value: str
    version: int
    status: ValueStatus
    status_change_ts: datetime

    def is_deleted(self) -> bool:
        """Whether the key is gone. A value with a lifetime is there until that is over."""
        return self.status is ValueStatus.DELETED


@dataclass(frozen=True, slots=True)
class NodeId:
    """One run of a node. After a restart, the same name has a higher generation."""

    name: str
    generation_id: int = field(default_factory=time.time_ns)
    gossip_advertise_addr: Address = ("localhost", 7001)
    tls_name: str | None = None

    def long_name(self) -> str:
        """Name, generation and address."""
        host, port = self.gossip_advertise_addr
        return f"{self.name}-{self.generation_id}-{host}:{port}"


class KeyValues(Mapping[str, VersionedValue]):
    """A node's keys, of which each is read only when it is asked for. A copy of it is a `dict`."""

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
    """What a node has published, with versions. Deleted keys are in it until all nodes have heard of that."""

    node: NodeId
    heartbeat: int = 0
    key_values: Mapping[str, VersionedValue] = field(default_factory=dict)
    max_version: int = 0
    last_gc_version: int = 0

    def get(self, key: str) -> VersionedValue | None:
        """The key's value, or `None` if it is not set."""
        value = self.key_values.get(key)
        return None if value is None or value.is_deleted() else value

    def get_versioned(self, key: str) -> VersionedValue | None:
        """The same, and deleted keys too."""
        return self.key_values.get(key)

    def get_json(self, key: str) -> Any:
        """The key's value, decoded from JSON. `None` if it is not set, and a `ValueError` if it is no JSON."""
        held = self.get(key)
        return None if held is None else decoded(self.node.name, key, held.value)


def decoded(name: str, key: str, value: str) -> Any:
    try:
        return json.loads(value)
    except ValueError as error:
        raise ValueError(f"the value of {key!r} at {name!r} is no JSON: {error}; read it with get") from None


_RESERVED = "tidings."


class Liveness(StrEnum):
    """What a node thinks of a member."""

    LIVE = "live"
    SUSPECT = "suspect"
    """Does not answer at the moment. It counts as live until it is declared dead."""
    DEAD = "dead"
    LEFT = "left"


@dataclass(frozen=True, slots=True)
class Evidence:
    """Why a member is suspected or dead. `str()` says it in a few words."""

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
    """For how long its liveness has been what it is."""
    silent_for: timedelta | None
    """For how long nobody has heard of it. `None` for this node itself."""
    phi: float | None
    """How strongly it is suspected of being dead."""
    evidence: Evidence | None
    failure: str | None
    """Why this node's last attempt to reach it failed."""
    busy_for: timedelta | None = None
    """For how long it has been short of processor time, by its own word. `None` if it is not."""
    is_out_of_reach: bool = False
    """Whether it is live, but this node's last three dials of it have failed."""

    @property
    def name(self) -> str:
        return self.id.name

    @property
    def address(self) -> Address:
        """Where it gossips."""
        return self.id.gossip_advertise_addr

    @property
    def is_live(self) -> bool:
        return self.liveness in (Liveness.LIVE, Liveness.SUSPECT)

    def key_values(self) -> dict[str, str]:
        """All its keys with their values, without those that the library reserves for itself."""
        held = self.state.key_values.items()
        return {key: at.value for key, at in held if not (at.is_deleted() or key.startswith(_RESERVED))}

    def get(self, key: str) -> str | None:
        held = self.state.get(key)
        return None if held is None else held.value

    def get_json(self, key: str) -> Any:
        """The key's value, decoded from JSON. `None` if it is not set, and a `ValueError` if it is no JSON."""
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
    """The number of the last event that has an effect here."""

    def member(self, name: str) -> Member | None:
        return next((member for member in self.members if member.name == name), None)

    def get(self, node: NodeId) -> Member | None:
        """The member with exactly this id."""
        return next((member for member in self.members if member.id == node), None)

    def live(self) -> tuple[Member, ...]:
        return tuple(member for member in self.members if member.is_live)

    def with_key(self, key: str) -> tuple[Member, ...]:
        """The live members that have the key."""
        return tuple(member for member in self.live() if key in member)

    def with_value(self, key: str, value: Value) -> tuple[Member, ...]:
        """The live members at which the key has this value."""
        wanted = text(key, value)
        return tuple(member for member in self.live() if member.get(key) == wanted)

    def owners(
        self,
        key: str | bytes,
        count: int = 1,
        *,
        where: Callable[[Member], object] | None = None,
        weight: Callable[[Member], int] | None = None,
    ) -> tuple[Member, ...]:
        """The `count` live members that own a key of yours, the primary owner first. Rust and agents find the same.

        Only members for which `where` is true count. With `weight`, each owns a share in proportion to it.
        """
        if not isinstance(key, str | bytes):
            raise TypeError(f"key is {key!r}; allowed: text or bytes")
        if not isinstance(count, int) or count < 0:
            raise ValueError(f"count is {count!r}; allowed: a whole number, 0 or more")
        members = {member.name: member for member in self.live() if where is None or where(member)}
        weights = [(name, 1 if weight is None else weight(members[name])) for name in sorted(members)]
        for name, given in weights:
            if not isinstance(given, int) or not 0 <= given < 2**32:
                raise ValueError(f"the weight of {name!r} is {given!r}; allowed: a whole number from 0 to 4294967295")
        names = owners(key.encode() if isinstance(key, str) else key, min(count, len(members)), weights)
        return tuple(members[name] for name in names)


@dataclass(frozen=True, slots=True)
class Change:
    """A member that was added, updated or removed. A restart is a removal and an addition."""

    kind: Literal["added", "updated", "removed"]
    member: Member
    """The member now, or the last state of one that was removed."""
    old: Member | None
    """The member before an update."""


@dataclass(frozen=True, slots=True)
class Death:
    """A member that fell silent or restarted. `str()` says why."""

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
    """Whom it is about."""
    other: NodeId | None
    """The former run of a node that was restarted or has moved; the other one of a conflict."""
    evidence: Evidence | None
    key: str | None
    old: VersionedValue | None
    new: VersionedValue | None

    @property
    def value(self) -> str | None:
        """What the key is now. `None` if it was deleted, or if the event is about no key."""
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
    """A seed, and what came of the last attempt to reach it."""

    address: str
    state: Literal["untried", "reachable", "this-node", "unreachable"]
    reason: str | None


@dataclass(frozen=True, slots=True)
class LeaveReport:
    """How many members were told that this node leaves, and whether it gave up on others."""

    notified: int
    timed_out: bool


@dataclass(frozen=True, slots=True)
class Conflict:
    """Two running processes with one name. The keys of `other` are ignored."""

    node: NodeId
    other: NodeId
    active_for: timedelta


@dataclass(frozen=True, slots=True)
class Exchange:
    """An exchange with another node that has ended."""

    direction: Literal["dialled", "accepted"]
    address: Address
    peer: NodeId | None
    outcome: str
    """Such as `completed` or `timed-out`."""
    failure: str | None
    duration: timedelta
    bytes_sent: int
    bytes_received: int
