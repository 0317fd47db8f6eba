"""Remembers the values that key hooks were told of. After dropped events, they show what the hooks have missed."""

from datetime import UTC, datetime
from typing import TypeAlias

from tidings._types import Event, NodeId, Snapshot, ValueStatus
from tidings.aiocluster.entities import VersionedValue, versioned

KeyChange: TypeAlias = tuple[NodeId, str, VersionedValue | None, VersionedValue]
"""A node, its key, and the old and new values."""


class HeardValues:
    """The last value of each key that is not deleted. The node's own state bounds its size."""

    def __init__(self, snapshot: Snapshot) -> None:
        self._values: dict[NodeId, dict[str, VersionedValue]] = {}
        self.compare(snapshot)

    def note(self, event: Event) -> None:
        match event:
            case Event(node=NodeId() as node, key=str() as key, new=new) if new is not None:
                values = self._values.setdefault(node, {})
                values[key] = versioned(new)
                if new.is_deleted():
                    del values[key]
            case Event(kind="member-forgotten", node=NodeId() as node):
                self._values.pop(node, None)
            case Event(kind="member-restarted", other=NodeId() as former):
                self._values.pop(former, None)
            case Event(kind="member-moved", node=NodeId() as node, other=NodeId() as former):
                self.move(former, node)

    def move(self, former: NodeId, node: NodeId) -> None:
        self._values[node] = self._values.pop(former, {})

    def compare(self, snapshot: Snapshot) -> list[KeyChange]:
        """Resynchronizes with `snapshot`, and returns the differences. As with events, a node that is gone has none."""
        heard, self._values = self._values, {}
        changes: list[KeyChange] = []
        for member in snapshot.members:
            before = heard.get(member.id, {})
            held = {key: versioned(value) for key, value in member.state.key_values.items()}
            present = {key: value for key, value in held.items() if value.status is not ValueStatus.DELETED}
            self._values[member.id] = present

            for key, old in before.items():
                if key not in present:
                    tombstone = held.get(key) or VersionedValue("", old.version, ValueStatus.DELETED, datetime.now(UTC))
                    changes.append((member.id, key, old, tombstone))
            for key, new in present.items():
                known = before.get(key)
                if known is None or (known.value, known.status) != (new.value, new.status):
                    changes.append((member.id, key, known, new))
        return changes
