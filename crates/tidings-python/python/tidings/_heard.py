"""Remembers the values that a key callback has heard of. After lost events, they show what it has missed."""

from typing import TypeAlias

from tidings._types import Event, NodeId, Snapshot

KeyChange: TypeAlias = tuple[NodeId, str, str | None, str | None]
"""A node, its key, and the old and new values."""


class HeardKeys:
    """The last value of each key that starts with a prefix. The node's own state bounds its size."""

    def __init__(self, prefix: str, snapshot: Snapshot) -> None:
        self._prefix = prefix
        self._values = self._values_in(snapshot)

    def _values_in(self, snapshot: Snapshot) -> dict[NodeId, dict[str, str]]:
        return {
            member.id: {key: value for key, value in member.key_values().items() if key.startswith(self._prefix)}
            for member in snapshot.members
        }

    def after(self, event: Event) -> list[KeyChange]:
        match event:
            case Event(node=NodeId() as node, key=str() as key) if key.startswith(self._prefix):
                values = self._values.setdefault(node, {})
                if event.value is None:
                    values.pop(key, None)
                else:
                    values[key] = event.value
                old = None if event.old is None or event.old.is_deleted() else event.old.value
                return [(node, key, old, event.value)]
            case Event(kind="member-forgotten", node=NodeId() as node):
                self._values.pop(node, None)
            case Event(kind="member-restarted", other=NodeId() as former):
                self._values.pop(former, None)
            case Event(kind="member-moved", node=NodeId() as node, other=NodeId() as former):
                self._values[node] = self._values.pop(former, {})
        return []

    def compare(self, snapshot: Snapshot) -> list[KeyChange]:
        """Resynchronizes with `snapshot`, and returns the differences.

        Deletions come first, so that those of a former process cannot undo its successor's values in a dict by name.
        """
        heard, self._values = self._values, self._values_in(snapshot)
        changes: list[KeyChange] = []
        for node, values in heard.items():
            present = self._values.get(node, {})
            changes += ((node, key, old, None) for key, old in values.items() if key not in present)
        for node, present in self._values.items():
            values = heard.get(node, {})
            changes += ((node, key, values.get(key), new) for key, new in present.items() if values.get(key) != new)
        return changes
