"""aiocluster's `NodeState`: the key-values that a node has published."""

from collections.abc import Iterator
from dataclasses import dataclass, field, fields
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

from tidings import _types
from tidings.aiocluster.entities import NodeDigest, NodeId, VersionedValue, VersionStatusEnum, versioned

__all__ = ("NodeState",)


@dataclass(eq=False)
class NodeState:
    """A node's keys with their versions. Only writes to a cluster's own state reach other nodes."""

    node: NodeId
    heartbeat: int = 0
    key_values: dict[str, VersionedValue] = field(default_factory=dict)
    max_version: int = 0
    last_gc_version: int = 0

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any:
            # Convert a copy's keys on first access, because most copies are never read.
            if name == "key_values" and "_held" in vars(self):
                self.key_values = converted(vars(self).pop("_held"))
            return object.__getattribute__(self, name)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, NodeState):
            return NotImplemented
        return all(getattr(self, each.name) == getattr(other, each.name) for each in fields(NodeState))

    __hash__ = None  # type: ignore[assignment]

    def get(self, key: str) -> VersionedValue | None:
        """Returns the key's value, or `None` if it is unset or scheduled for deletion."""
        held = self.get_versioned(key)
        return None if held is None or held.is_deleted() else held

    def get_versioned(self, key: str) -> VersionedValue | None:
        """Like `get`, but also returns deleted keys."""
        if "key_values" not in vars(self):
            state: _types.NodeState = vars(self)["_held"]
            held = state.get_versioned(key)
            return None if held is None else versioned(held)
        return self.key_values.get(key)

    def stale_key_values(self, floor_version: int) -> Iterator[tuple[str, VersionedValue]]:
        """Yields the key-values whose version is above `floor_version`."""
        return ((key, held) for key, held in self.key_values.items() if held.version > floor_version)

    def digest(self) -> NodeDigest:
        return NodeDigest(self.node, self.heartbeat, self.last_gc_version, self.max_version)

    def set(self, key: str, value: str) -> None:
        if not has(self.get_versioned(key), value, VersionStatusEnum.SET):
            self._write(key, value, VersionStatusEnum.SET)

    def set_with_ttl(self, key: str, value: str) -> None:
        if not has(self.get_versioned(key), value, VersionStatusEnum.DELETE_AFTER_TTL):
            self._write(key, value, VersionStatusEnum.DELETE_AFTER_TTL)

    def delete(self, key: str) -> None:
        if key in self.key_values:
            self._write(key, "", VersionStatusEnum.DELETED)

    def delete_after_ttl(self, key: str) -> None:
        if key in self.key_values:
            self._write(key, self.key_values[key].value, VersionStatusEnum.DELETE_AFTER_TTL)

    def _write(self, key: str, value: str, status: VersionStatusEnum) -> None:
        self.set_versioned(key, VersionedValue(value, self.max_version + 1, status, datetime.now(UTC)))

    def set_with_version(self, key: str, value: str, version: int) -> None:
        self.set_versioned(key, VersionedValue(value, version, VersionStatusEnum.SET, datetime.now(UTC)))

    def set_versioned(self, key: str, versioned_value: VersionedValue) -> None:
        """Stores a value, unless the key already has the same or a later version."""
        self.max_version = max(self.max_version, versioned_value.version)
        held = self.key_values.get(key)
        if held is None or held.version < versioned_value.version:
            self.key_values[key] = versioned_value

    def gc_marked_for_deletion(self, grace_period: timedelta, ts: datetime | None = None) -> None:
        """Removes the keys that were deleted `grace_period` before `ts`, or earlier."""
        latest = (ts or datetime.now(UTC)) - grace_period
        for key, held in list(self.key_values.items()):
            if held.is_deleted() and held.status_change_ts <= latest:
                self.last_gc_version = max(self.last_gc_version, self.key_values.pop(key).version)

    def inc_heartbeat(self) -> int:
        self.heartbeat += 1
        return self.heartbeat

    def apply_heartbeat(self, value: int) -> bool:
        """Stores a higher heartbeat. Returns whether it increased, which is false for the first heartbeat."""
        before, self.heartbeat = self.heartbeat, max(self.heartbeat, value)
        return 0 < before < value


def has(held: VersionedValue | None, value: str, status: VersionStatusEnum) -> bool:
    return held is not None and (held.value, held.status) == (value, status)


def converted(state: _types.NodeState) -> dict[str, VersionedValue]:
    """Converts a state's key-values to aiocluster's type, ordered by version."""
    held = sorted(state.key_values.items(), key=lambda pair: pair[1].version)
    return {key: versioned(value) for key, value in held}


def copy_of(node: NodeId, state: _types.NodeState) -> NodeState:
    copy = NodeState(node, state.heartbeat, {}, state.max_version, state.last_gc_version)
    del copy.key_values
    vars(copy)["_held"] = state
    return copy
