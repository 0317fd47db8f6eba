"""Turns events into arrivals and departures that always alternate, even if events were lost."""

from collections.abc import Iterator
from typing import Literal, TypeAlias

from tidings._types import Death, Event, Liveness, NodeId, Snapshot

Step: TypeAlias = tuple[Literal["join", "leave"], NodeId] | tuple[Literal["death"], Death]


class Presence:
    """Tracks the other nodes that are currently live."""

    def __init__(self) -> None:
        self.live: set[NodeId] = set()
        self._known_until = 0

    def after(self, event: Event) -> list[Step]:
        match event:
            case Event(sequence=sequence) if sequence <= self._known_until:
                pass
            case Event(kind="member-live", node=NodeId() as node):
                return [*self._joined(node)]
            case Event(kind="member-left", node=NodeId() as node):
                return [*self._gone(node, None)]
            case Event(kind="member-dead", node=NodeId() as node):
                return [*self._gone(node, Death(node, event.evidence))]
            case Event(kind="member-restarted", other=NodeId() as former):
                return [*self._gone(former, Death(former, restarted_as=event.node))]
            case Event(kind="member-moved", node=NodeId() as node, other=NodeId() as former) if former in self.live:
                return [*self._gone(former, None), *self._joined(node)]
        return []

    def compare(self, snapshot: Snapshot) -> list[Step]:
        """Resynchronizes with `snapshot`, and returns the departures and arrivals that the difference implies."""
        self._known_until = snapshot.sequence
        live = [member.id for member in snapshot.live() if member.id != snapshot.self_id]
        steps: list[Step] = []
        for node in self.live.difference(live):
            steps += self._gone(node, _death(node, snapshot))
        for node in live:
            steps += self._joined(node)
        return steps

    def _joined(self, node: NodeId) -> Iterator[Step]:
        if node not in self.live:
            self.live.add(node)
            yield "join", node

    def _gone(self, node: NodeId, death: Death | None) -> Iterator[Step]:
        if node in self.live:
            self.live.remove(node)
            yield ("leave", node) if death is None else ("death", death)


def _death(node: NodeId, snapshot: Snapshot) -> Death | None:
    """Returns the `Death` of a node that is no longer live, or `None` if it left gracefully."""
    member = snapshot.member(node.name)
    if member is None:
        return Death(node)
    if member.id != node:
        return Death(node, restarted_as=member.id)
    return None if member.liveness is Liveness.LEFT else Death(node, member.evidence)
