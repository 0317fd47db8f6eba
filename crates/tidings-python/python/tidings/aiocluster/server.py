"""A node that other aiocluster nodes take for one of theirs."""

import asyncio
import logging
import sys
from collections.abc import Callable
from dataclasses import dataclass
from random import Random
from types import TracebackType
from typing import Any, Self

from tidings import _lifetime
from tidings._errors import LaggedError, SettingError, StoppedError
from tidings._feeds import is_ready
from tidings._native import Draft, Feed, Running
from tidings._settings import text
from tidings._types import Event, Liveness, Member, NodeId, NodeState, Snapshot, VersionedValue
from tidings.aiocluster.entities import Config, member_settings, protocol_settings, rename
from tidings.aiocluster.hooks import HookQueue, HookStats, KeyChangeCallback, NodeEventCallback

__all__ = ("Cluster", "ClusterSnapshot", "HookStats")

_logger = logging.getLogger("tidings")


@dataclass(frozen=True, slots=True)
class ClusterSnapshot:
    """What a node knows of the cluster at one moment. `live_nodes` are the others."""

    cluster_id: str
    self_node_id: NodeId
    node_states: dict[NodeId, NodeState]
    live_nodes: list[NodeId]
    dead_nodes: list[NodeId]


class Cluster:
    """A node of a cluster, from `start` to `close`. It can be read and written before, too.

    `rng` is accepted and not used: the node draws its own random numbers.
    """

    def __init__(
        self, config: Config, initial_key_values: dict[str, str] | None = None, rng: Random | None = None
    ) -> None:
        if config.hook_queue_maxsize <= 0:
            raise SettingError(f"hook_queue_maxsize is {config.hook_queue_maxsize}; allowed: 1 or more")
        self._config = config
        self._settings = member_settings(config, initial_key_values)
        self._protocol = protocol_settings(config)
        self._hooks = HookQueue(config.hook_queue_maxsize)
        self._join_hooks: list[NodeEventCallback] = []
        self._leave_hooks: list[NodeEventCallback] = []
        self._key_hooks: list[KeyChangeCallback] = []
        try:
            draft = Draft(self._settings, "lan", self._protocol)
        except SettingError as error:
            rename(error)
            raise
        for key, value in self._settings["key_values"]:
            draft.set(key, value)
        while draft.take():
            pass
        self._member: Draft | Running = draft
        self._events: Draft | Feed[Event] = draft
        self._early_writes: list[Callable[[Draft | Running], object]] = []
        self._live: set[NodeId] = set()
        self._known_until = 0
        self._listener: asyncio.Task[None] | None = None
        self._loop_end: object = None
        self._started = False
        self._closing = False

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(
        self,
        et: type[BaseException] | None = None,
        exc: BaseException | None = None,
        tb: TracebackType | None = None,
    ) -> bool | None:
        await self.close()
        return None

    async def start(self) -> None:
        """Listens, and begins to gossip."""
        if self._started:
            return
        self._started = True
        try:
            running, self._loop_end = await _lifetime.start(self._settings, "lan", self._protocol)
        except BaseException as error:
            self._started = False
            rename(error)
            raise
        self._hear()
        for write in self._early_writes:
            write(running)
        self._early_writes.clear()
        snapshot, feed = running.subscribe("")
        self._member, self._events = running, feed
        self._compare(snapshot)
        self._hooks.start()
        self._listener = asyncio.create_task(self._listen(feed), name="tidings-events")

    async def close(self) -> None:
        """Stops gossiping, and ends the hooks as configured. The others notice some seconds later."""
        if self._closing or not isinstance(self._member, Running):
            return
        self._closing = True
        try:
            await _lifetime.shut_down(self._member)
            self._hear()
        finally:
            if self._listener is not None:
                self._listener.cancel()
                self._listener = None
            await self._hooks.stop(self._config.drain_hooks_on_shutdown, self._config.hook_shutdown_timeout)

    async def shutdown(self) -> None:
        """The same as `close`."""
        await self.close()

    # Hooks.

    def on_node_join(self, callback: NodeEventCallback) -> None:
        """Has `callback` called when another node is live."""
        self._join_hooks.append(callback)

    def on_node_leave(self, callback: NodeEventCallback) -> None:
        """Has `callback` called when a live node no longer is."""
        self._leave_hooks.append(callback)

    def on_key_change(self, callback: KeyChangeCallback) -> None:
        """Has `callback` called when any node sets or deletes a key, this one included."""
        self._key_hooks.append(callback)

    def hook_stats(self) -> HookStats:
        return self._hooks.stats()

    async def _listen(self, feed: Feed[Event]) -> None:
        while await is_ready(feed):
            # Others have their turn, however much has happened.
            self._hear(most=100)

    def _hear(self, most: int = sys.maxsize) -> None:
        """Passes on the events that are there."""
        for _ in range(most):
            try:
                event = self._events.take()
            except LaggedError as error:
                _logger.warning("%s", error)
                self._hooks.lost(error.lost)
                if isinstance(self._member, Running):
                    self._compare(self._member.snapshot())
                continue
            if event is None:
                return
            self._pass_on(event)

    def _pass_on(self, event: Event) -> None:
        match event:
            case Event(node=NodeId() as node, key=str(key), old=old, new=VersionedValue() as new):
                self._hooks.put(tuple(self._key_hooks), node, key, old, new)
            case Event(sequence=sequence) if sequence <= self._known_until:
                pass
            case Event(kind="member-live", node=NodeId() as node):
                self._joined(node)
            case Event(kind="member-dead" | "member-left", node=NodeId() as node):
                self._left(node)
            case Event(kind="member-restarted", other=NodeId() as former):
                self._left(former)
            case Event(kind="member-moved", node=NodeId() as node, other=NodeId() as former) if former in self._live:
                self._left(former)
                self._joined(node)

    def _compare(self, snapshot: Snapshot) -> None:
        """Finds out who came and went from the members themselves."""
        self._known_until = snapshot.sequence
        live = {member.id for member in snapshot.live() if member.id != snapshot.self_id}
        for node in self._live - live:
            self._left(node)
        for node in live - self._live:
            self._joined(node)

    def _joined(self, node: NodeId) -> None:
        if node not in self._live:
            self._live.add(node)
            self._hooks.put(tuple(self._join_hooks), node)

    def _left(self, node: NodeId) -> None:
        if node in self._live:
            self._live.remove(node)
            self._hooks.put(tuple(self._leave_hooks), node)

    # This node's keys.

    def get(self, key: str) -> str | None:
        held = self.get_versioned(key)
        return None if held is None or held.is_deleted() else held.value

    def get_versioned(self, key: str) -> VersionedValue | None:
        return self._member.get_versioned(key)

    def set(self, key: str, value: str) -> None:
        self._write(lambda member: member.set(key, text(key, value)))

    def set_with_ttl(self, key: str, value: str) -> None:
        """Sets a key until `marked_for_deletion_grace_period` is over. Setting it again starts that anew."""
        self._write(lambda member: member.set_for_grace_period(key, text(key, value)))

    def delete(self, key: str) -> None:
        self._write(lambda member: member.delete(key))

    def delete_after_ttl(self, key: str) -> None:
        """Deletes a key when `marked_for_deletion_grace_period` is over."""
        self._write(lambda member: member.delete_after_ttl(key))

    def _write(self, write: Callable[[Any], object]) -> None:
        try:
            write(self._member)
        except StoppedError as error:
            _logger.warning("%s", error)
            return
        if isinstance(self._member, Draft):
            self._early_writes.append(write)
        self._hear()

    # The cluster.

    @property
    def self_node_id(self) -> NodeId:
        return self._member.id() if isinstance(self._member, Running) else self._config.node_id

    def self_node_state(self) -> NodeState:
        snapshot = self._member.snapshot()
        return next(member.state for member in snapshot.members if member.id == snapshot.self_id)

    def snapshot(self) -> ClusterSnapshot:
        """All nodes with their keys. It stays as it is."""
        snapshot = self._member.snapshot()
        others = [member for member in snapshot.members if member.id != snapshot.self_id]
        return ClusterSnapshot(
            cluster_id=snapshot.cluster_id,
            self_node_id=snapshot.self_id,
            node_states={member.id: member.state for member in snapshot.members},
            live_nodes=[member.id for member in others if member.is_live],
            dead_nodes=[member.id for member in others if _is_gone(member)],
        )

    def live_nodes(self) -> list[NodeId]:
        """The live nodes, this one first."""
        return self._member.live_nodes() if isinstance(self._member, Running) else [self.self_node_id]

    def dead_nodes(self) -> list[NodeId]:
        """The nodes that are silent, and those of which too little was heard."""
        return self._member.dead_nodes() + self._member.left_nodes() if isinstance(self._member, Running) else []


def _is_gone(member: Member) -> bool:
    return member.liveness in (Liveness.DEAD, Liveness.LEFT)
