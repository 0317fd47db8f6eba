"""A drop-in replacement for aiocluster's `Cluster` that interoperates with real aiocluster nodes."""

import asyncio
import logging
import sys
from dataclasses import dataclass
from functools import partial
from random import Random
from types import TracebackType
from typing import Self

from tidings._errors import LaggedError, SettingError, StoppedError
from tidings._feeds import awaited, ready
from tidings._lifetime import Lease, end
from tidings._native import Draft, Feed, Running
from tidings._presence import Presence, Step
from tidings._settings import log_level, text
from tidings._types import Death, Event, Liveness, Member, NodeId, Snapshot
from tidings.aiocluster._heard import HeardValues
from tidings.aiocluster._own import OwnState
from tidings.aiocluster.entities import (
    Config,
    VersionedValue,
    member_settings,
    protocol_settings,
    rename,
    versioned,
)
from tidings.aiocluster.hooks import HookQueue, HookStats, KeyChangeCallback, NodeEventCallback
from tidings.aiocluster.state import NodeState, copy_of

__all__ = ("Cluster", "ClusterSnapshot", "HookStats")

_logger = logging.getLogger("tidings")


@dataclass(frozen=True, slots=True)
class ClusterSnapshot:
    """A node's view of the cluster at one moment. `live_nodes` excludes the node itself."""

    cluster_id: str
    self_node_id: NodeId
    node_states: dict[NodeId, NodeState]
    live_nodes: list[NodeId]
    dead_nodes: list[NodeId]


class Cluster:
    """A cluster node that runs from `start` to `close`. Its keys can be read and written before `start` too.

    `rng` is accepted but ignored: the node generates its own random numbers.
    """

    def __init__(
        self, config: Config, initial_key_values: dict[str, str] | None = None, rng: Random | None = None
    ) -> None:
        if config.hook_queue_maxsize <= 0:
            raise SettingError(f"hook_queue_maxsize is {config.hook_queue_maxsize}; allowed: 1 or more")
        self._config = config
        self._settings = member_settings(config, initial_key_values)
        self._protocol = protocol_settings(config)
        self._hooks = HookQueue(config.hook_queue_maxsize, self._catch_up)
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
        self._early_writes: list[tuple[str, ...]] = []
        self._actual_id = draft.snapshot().self_id
        self._presence = Presence()
        self._heard: HeardValues | None = None
        self._skips_until = -1
        self._listener: asyncio.Task[None] | None = None
        self._lease: Lease | None = None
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
        """Opens the gossip port and starts gossiping."""
        if self._started:
            return
        self._started = True
        try:
            running, _, feed = await self._start()
        except BaseException as error:
            self._started = False
            rename(error)
            raise
        self._lease = await Lease(running).end_with_loop()
        self._hear()
        if self._heard is not None:
            self._heard.move(self._actual_id, running.id())
        self._member, self._events, self._actual_id = running, feed, running.id()
        for write in self._early_writes:
            self._write(*write, is_heard=False)
        self._early_writes.clear()
        self._hooks.start()
        self._listener = asyncio.create_task(self._listen(feed), name="tidings-events")

    async def _start(self) -> tuple[Running, Snapshot, Feed[Event]]:
        try:
            return await awaited(Running.start(self._settings, "lan", self._protocol, log_level()))
        except SettingError as error:
            if self._settings["advertise"] != "auto" or not str(error).startswith("advertise"):
                raise
            # aiocluster would advertise the wildcard, which only reaches the same host, so loopback is equivalent.
            _logger.warning("%s; this node advertises 127.0.0.1", error)
        settings = {**self._settings, "advertise": "127.0.0.1:0"}
        return await awaited(Running.start(settings, "lan", self._protocol, log_level()))

    async def close(self) -> None:
        """Stops gossiping and ends the hooks as configured. Peers declare the node dead a few seconds later."""
        if self._closing or not isinstance(self._member, Running):
            return
        self._closing = True
        try:
            await end(self._member, Running.shutdown)
            self._hear()
        finally:
            if self._listener is not None:
                self._listener.cancel()
                self._listener = None
            await self._hooks.stop(self._config.drain_hooks_on_shutdown, self._config.hook_shutdown_timeout)

    async def shutdown(self) -> None:
        """An alias of `close`."""
        await self.close()

    # Hooks.

    def on_node_join(self, callback: NodeEventCallback) -> None:
        """Registers `callback` for when another node becomes live."""
        self._join_hooks.append(callback)

    def on_node_leave(self, callback: NodeEventCallback) -> None:
        """Registers `callback` for when a live node dies or leaves."""
        self._leave_hooks.append(callback)

    def on_key_change(self, callback: KeyChangeCallback) -> None:
        """Registers `callback` for when any node, including this one, sets or deletes a key."""
        self._key_hooks.append(callback)
        self._heard = self._heard or HeardValues(self._member.snapshot())

    def hook_stats(self) -> HookStats:
        return self._hooks.stats()

    async def _listen(self, feed: Feed[Event]) -> None:
        while not feed.has_ended():
            # Work in batches, so that a backlog does not starve other tasks.
            if self._hear(most=100):
                await ready(feed)
            else:
                await asyncio.sleep(0)

    def _hear(self, most: int = sys.maxsize, own_keys: bool = True) -> bool:
        """Queues up to `most` pending events for the hooks. Returns whether no events remain."""
        for _ in range(most):
            try:
                event = self._events.take()
            except LaggedError as error:
                self._hooks.lost(error.lost)
                continue
            if event is None:
                return True
            is_silent = event.key is not None and event.node == self._actual_id and not own_keys
            if event.sequence <= self._skips_until or not (is_silent or self._hooks.admits(self._has_hooks(event))):
                continue
            if self._heard is not None:
                self._heard.note(event)
            if event.key is None or event.node is None:
                self._pass_on(self._presence.after(event))
            elif not is_silent:
                change = (self._shown(event.node), event.key, versioned(event.old), versioned(event.new))
                self._hooks.put(tuple(self._key_hooks), *change)
        return False

    def _has_hooks(self, event: Event) -> bool:
        if event.key is not None:
            return bool(self._key_hooks)
        kinds = ("member-live", "member-left", "member-dead", "member-restarted", "member-moved")
        return event.kind in kinds and bool(self._join_hooks or self._leave_hooks)

    def _catch_up(self) -> None:
        """Skips to the present state, and queues how it differs from what the hooks have heard."""
        snapshot = self._member.snapshot()
        self._skips_until = snapshot.sequence
        self._pass_on(self._presence.compare(snapshot))
        for node, *change in self._heard.compare(snapshot) if self._heard is not None else []:
            self._hooks.put(tuple(self._key_hooks), self._shown(node), *change)

    def _pass_on(self, steps: list[Step]) -> None:
        for kind, about in steps:
            hooks = self._join_hooks if kind == "join" else self._leave_hooks
            self._hooks.put(tuple(hooks), about.node if isinstance(about, Death) else about)

    # This node's keys.

    def get(self, key: str) -> str | None:
        held = self.get_versioned(key)
        return None if held is None or held.is_deleted() else held.value

    def get_versioned(self, key: str) -> VersionedValue | None:
        return versioned(self._member.get_versioned(key))

    def set(self, key: str, value: str) -> None:
        self._write("set", key, value)

    def set_with_ttl(self, key: str, value: str) -> None:
        """Sets a key that expires after `marked_for_deletion_grace_period`. Setting it again restarts the period.

        As in aiocluster, only `get_versioned` returns it, because on the wire it looks like `delete_after_ttl`.
        """
        self._write("set_with_ttl", key, value)

    def delete(self, key: str) -> None:
        self._write("delete", key)

    def delete_after_ttl(self, key: str) -> None:
        """Hides a key from `get`. `get_versioned` finds it until `marked_for_deletion_grace_period` is over."""
        self._write("delete_after_ttl", key)

    def _write(self, method: str, key: str, value: str = "", *, is_heard: bool = True) -> None:
        member, value = self._member, text(key, value)
        try:
            self._hear()
            if method == "set":
                member.set(key, value)
            elif method == "delete":
                member.delete(key)
            elif method == "delete_after_ttl":
                member.delete_after_ttl(key)
            else:
                member.set_for_grace_period(key, value)
        except StoppedError as error:
            _logger.warning("%s", error)
            return
        if isinstance(member, Draft):
            self._early_writes.append((method, key, value))
        self._hear(own_keys=is_heard)

    # The cluster.

    @property
    def self_node_id(self) -> NodeId:
        """The configured node id or, if its port is 0, the id with the assigned port."""
        has_chosen_port = isinstance(self._member, Running) and self._settings["listen"].endswith(":0")
        return self._actual_id if has_chosen_port else self._config.node_id

    def _shown(self, node: NodeId) -> NodeId:
        """Maps the local node's actual id to the configured one, which may have a wildcard host or a string port."""
        return self.self_node_id if node == self._actual_id else node

    def self_node_state(self) -> NodeState:
        """Returns a live view of this node's state. As in aiocluster, writes through it do not trigger hooks."""
        return OwnState.of(self._own_copy, partial(self._write, is_heard=False))

    def _own_copy(self) -> NodeState:
        name = self._actual_id.name
        own = self._member.member(name) if isinstance(self._member, Running) else self._member.snapshot().member(name)
        assert own is not None
        return copy_of(self.self_node_id, own.state)

    def snapshot(self) -> ClusterSnapshot:
        """Returns a copy of all nodes' states. Only the local node's entry changes, when you write through it."""
        snapshot = self._member.snapshot()
        others = [member for member in snapshot.members if member.id != snapshot.self_id]
        own = next(copy_of(self.self_node_id, each.state) for each in snapshot.members if each.id == snapshot.self_id)

        def write(*arguments: str) -> None:
            nonlocal own
            self._write(*arguments, is_heard=False)
            own = self._own_copy()

        states = {member.id: copy_of(member.id, member.state) for member in others}
        return ClusterSnapshot(
            cluster_id=snapshot.cluster_id,
            self_node_id=self.self_node_id,
            node_states={self.self_node_id: OwnState.of(lambda: own, write), **states},
            live_nodes=[member.id for member in others if member.is_live],
            dead_nodes=[member.id for member in others if _is_gone(member)],
        )

    def live_nodes(self) -> list[NodeId]:
        """Returns the ids of the live nodes, starting with this one."""
        return [self.self_node_id, *(self._member.live_nodes()[1:] if isinstance(self._member, Running) else [])]

    def dead_nodes(self) -> list[NodeId]:
        """Returns the ids of the nodes that are dead, have left, or are not yet confirmed as live."""
        return self._member.dead_nodes() + self._member.left_nodes() if isinstance(self._member, Running) else []


def _is_gone(member: Member) -> bool:
    return member.liveness in (Liveness.DEAD, Liveness.LEFT)
