"""What the handles with and without asyncio share: the settings, and all calls that return at once."""

import json
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal, TypeAlias, TypeVar

from tidings._callbacks import Callback, Calls
from tidings._errors import ForgetError, MessageError, SettingError, StoppedError, TidingsError
from tidings._lifetime import Lease
from tidings._native import Feed, Running, check
from tidings._settings import (
    AnyAddress,
    AnyKeys,
    AnyPath,
    Seconds,
    Tls,
    Value,
    address,
    addresses,
    key_text,
    log_level,
    pairs,
    plain,
    seconds,
    several,
    text,
    tls_files,
)
from tidings._sources import Conditioned, Distinct, Source
from tidings._types import (
    Answer,
    Change,
    Conflict,
    Death,
    Event,
    Exchange,
    Member,
    Message,
    NodeId,
    Seed,
    Snapshot,
    VersionedValue,
    decoded,
)

AnyNode: TypeAlias = NodeId | Member | str
OnNode = TypeVar("OnNode", bound=Callable[[NodeId], object])
OnDeath = TypeVar("OnDeath", bound=Callable[[Death], object])
OnKey = TypeVar("OnKey", bound=Callable[[NodeId, str, str | None, str | None], object])

# As the library's `shutdown_timeout`.
_CALLBACK_TIMEOUT = 5.0

_adding = threading.Lock()


@dataclass(slots=True)
class Run:
    """What a handle holds from one start to the next."""

    lease: Lease
    messages: Feed[Message]
    calls: Calls | None = None


class Handle(ABC):
    """A member of a cluster, without the calls that wait."""

    _HOW_TO_START: str

    def __init__(
        self,
        name: str | Callable[[], str],
        *,
        listen: AnyAddress = "127.0.0.1:0",
        advertise: AnyAddress | None = None,
        seeds: Iterable[AnyAddress] | None = (),
        cluster_id: str | None = None,
        key_values: Mapping[str, Value] | None = None,
        preset: Literal["local", "lan", "wan"] = "lan",
        gossip_interval: Seconds | None = None,
        tls: Tls | None = None,
        tls_name: str | None = None,
        key_file: AnyPath | None = None,
        keys: AnyKeys | None = None,
        allow_world_readable_key: bool | None = None,
        transport: Literal["auto", "tcp", "udp"] | None = None,
        max_datagram_bytes: int | None = None,
        dial_from_listen: bool | None = None,
        detect_refusals: bool = True,
        reuse_connections: bool | None = None,
        replication_interval: Seconds | None = None,
        transfer_rate: int | None = None,
        remember_members: AnyPath | None = None,
        generation: int | None = None,
        dialect: Literal["tidings", "aiocluster"] | None = None,
        leave_timeout: Seconds | None = None,
        shutdown_timeout: Seconds | None = None,
        resolve_interval: Seconds | None = None,
        event_buffer: int | None = None,
        protocol: Mapping[str, Any] | None = None,
    ) -> None:
        """Only `name` is needed, and it has to be unique in the cluster. What is `None` keeps the library's default.

        If `name` is a function, each start calls it again, so that forks of one process can have names of their own.
        `keys` takes the place of `key_file`: the text of such a file, the 32 bytes of a key, or a list of keys.
        `protocol` takes any other setting of the library's `Config` by its name, such as
        `{"gossip_count": 5, "detection": {"suspicion_time": 8}}`.
        """
        if keys is not None and key_file is not None:
            raise SettingError("keys and key_file are both set; leave out one of them")
        self._name = name
        self.name = self._next_name()
        """The node's name. If a function gives it, the name at the latest start."""
        self._settings = plain(
            {
                "listen": address("listen", listen),
                "advertise": None if advertise is None else address("advertise", advertise),
                "seeds": addresses("seeds", seeds),
                "key_values": pairs(key_values),
                "tls": None if tls is None else tls_files(tls),
                "tls_name": tls_name,
                "key_file": key_file,
                "keys": None if keys is None else key_text(keys),
                "allow_world_readable_key": allow_world_readable_key,
                "transport": transport,
                "max_datagram_bytes": max_datagram_bytes,
                "dial_from_listen": dial_from_listen,
                "detect_refusals": detect_refusals,
                "reuse_connections": reuse_connections,
                "replication_interval": replication_interval,
                "transfer_rate": transfer_rate,
                "remember_members": remember_members,
                "generation": generation,
                "leave_timeout": leave_timeout,
                "shutdown_timeout": shutdown_timeout,
                "resolve_interval": resolve_interval,
                "event_buffer": event_buffer,
            }
        )
        named = {"cluster_id": cluster_id, "gossip_interval": gossip_interval, "dialect": dialect}
        self._protocol = plain({**(protocol or {}), **plain(named)})
        self._preset = preset
        self._callbacks: list[Callback] = []
        self._run: Run | None = None
        self._prepare()

    @abstractmethod
    def _prepare(self) -> None:
        """Completes the constructor."""

    @abstractmethod
    def _call_back(self, calls: Calls) -> None:
        """Begins to make these calls in the background."""

    def _start_settings(self) -> tuple[dict[str, Any], str, dict[str, Any]]:
        return {**self._settings, "name": self._next_name()}, self._preset, self._protocol

    def _next_name(self) -> str:
        return self._name() if callable(self._name) else self._name

    def check(self) -> None:
        """Raises the `SettingError` that a start would. It reads keys and certificates, and opens no port."""
        check(*self._start_settings())

    def _start(self) -> Future[tuple[Running, Snapshot, Feed[Event]]]:
        return Running.start(*self._start_settings(), log_level())

    def _started(self, lease: Lease, snapshot: Snapshot, events: Feed[Event]) -> None:
        calls = Calls(self._callbacks, lease.running, snapshot, events) if self._callbacks else None
        if callable(self._name):
            self.name = snapshot.self_id.name
        self._run = Run(lease, lease.running.messages(), calls)
        if calls is not None:
            self._call_back(calls)

    @property
    def _current(self) -> Run:
        if self._run is None:
            raise StoppedError(f"{self.name!r} is not started; {self._HOW_TO_START}")
        return self._run

    @property
    def _running(self) -> Running:
        return self._current.lease.running

    @property
    def _callback_timeout(self) -> float:
        return float(self._settings.get("shutdown_timeout", _CALLBACK_TIMEOUT))

    @property
    def is_running(self) -> bool:
        """Whether the node gossips in this process. A node that has stopped answers from its last state."""
        return self._run is not None and self._running.is_running()

    @property
    def id(self) -> NodeId:
        return self._running.id()

    @property
    def address(self) -> tuple[str, int]:
        """Where the node listens, with the actual port."""
        return self._running.local_addr()

    # This node's keys.

    def set(self, key: str, value: Value, lifetime: Seconds | None = None) -> int:
        """Publishes a key, and returns its version. With a lifetime, the key is deleted when that is over."""
        if lifetime is None:
            return self._running.set(key, text(key, value))
        return self._running.set_for(key, text(key, value), seconds(lifetime))

    def set_json(self, key: str, value: object, lifetime: Seconds | None = None) -> int:
        """The same for anything that `json.dumps` takes."""
        return self.set(key, json.dumps(value, ensure_ascii=False, separators=(",", ":")), lifetime)

    def write(self, changes: Mapping[str, Value | None], expected: Mapping[str, int | None] | None = None) -> int:
        """Makes all changes in one step, or none. `None` deletes a key.

        With `expected`, keys must still have these versions (`None`: be missing), or a `VersionError` is raised.
        """
        texts = [(key, None if value is None else text(key, value)) for key, value in changes.items()]
        return self._running.write(texts, list((expected or {}).items()))

    def compare_and_set(self, key: str, expected: int | None, value: Value) -> int:
        """Sets a key if it has this version (`None`: is missing), and raises a `VersionError` otherwise."""
        return self.write({key: text(key, value)}, {key: expected})

    def delete(self, key: str) -> int | None:
        """Deletes a key. `None` if there is none."""
        return self._running.delete(key)

    def get(self, key: str) -> str | None:
        return self._running.get(key)

    def get_json(self, key: str) -> Any:
        """The key's value, decoded from JSON. `None` if it is not set, and a `ValueError` if it is no JSON."""
        value = self.get(key)
        return None if value is None else decoded(self.name, key, value)

    def get_versioned(self, key: str) -> VersionedValue | None:
        return self._running.get_versioned(key)

    def republish(self) -> int:
        """Sends all keys again, for aiocluster nodes that joined late. Nobody sees a change."""
        return self._running.republish()

    # Replication.

    @property
    def is_synced(self) -> bool:
        """Whether `wait_until_synced` would return at once."""
        return self._running.is_synced()

    def version(self) -> int:
        """The version of the latest change of this node's keys."""
        return self._running.version()

    def replicated_version(self) -> int:
        """The highest version for which `wait_until_replicated` would return at once."""
        return self._running.replicated_version()

    def versions_behind(self) -> int:
        """How many versions live members have reportedly written that this node does not hold yet."""
        return self._running.versions_behind()

    def _wait_until_replicated(self, version: int, timeout: Seconds) -> Future[None]:
        if not isinstance(version, int) or not 0 <= version < 2**64:
            raise SettingError(f"version is {version!r}; allowed: a number that set, write or version has returned")
        return self._running.wait_until_replicated(version, seconds(timeout))

    # The members.

    def snapshot(self) -> Snapshot:
        return self._running.snapshot()

    def member(self, name: str) -> Member | None:
        """What is known of one member."""
        return self._running.member(name)

    def live_nodes(self) -> list[NodeId]:
        """The live members, this one first."""
        return self._running.live_nodes()

    def dead_nodes(self) -> list[NodeId]:
        return self._running.dead_nodes()

    def left_nodes(self) -> list[NodeId]:
        """Those that said goodbye."""
        return self._running.left_nodes()

    @property
    def dialect(self) -> str:
        """What the nodes speak: `tidings`, or `aiocluster` while a node of aiocluster is live."""
        return self._running.dialect()

    def reachable_ratio(self) -> float:
        """The part of the known members that is live. Below 0.5, this node is probably cut off."""
        return self._running.reachable_ratio()

    def busy_for(self) -> timedelta | None:
        """For how long this node has been short of processor time. `None` if it is not."""
        return self._running.busy_for()

    def is_live(self, node: AnyNode) -> bool:
        """Whether the member with this name is live. An id or a `Member` stands for one run of it."""
        if isinstance(node, str):
            return (member := self.member(node)) is not None and member.is_live
        return self._running.is_live(self._id_of(node, TidingsError))

    def forget(self, node: AnyNode) -> None:
        """Removes a dead node here before its time."""
        self._running.forget(self._id_of(node, ForgetError))

    def _id_of(self, node: AnyNode, unknown: type[TidingsError]) -> NodeId:
        if isinstance(node, NodeId):
            return node
        if isinstance(node, Member):
            return node.id
        if not isinstance(node, str):
            raise TypeError(f"the node is {node!r}; allowed: a name, a Member or a NodeId")
        if (member := self.member(node)) is None:
            raise unknown(f"no member has the name {node!r}; snapshot() lists those that are known")
        return member.id

    # What the iterators read.

    def _changes(
        self,
        condition: Callable[[Member], object] | None,
        keys: Iterable[str] | None,
        key_prefix: str | None,
        only: bool,
    ) -> Source[Change]:
        chosen = None if keys is None else several("keys", keys)
        prefixes = [] if key_prefix is None else [key_prefix]
        return Conditioned(condition, lambda holds: self._running.changes(holds, chosen, prefixes, only))

    def _watch_live_nodes(self) -> Source[tuple[NodeId, ...]]:
        return Distinct(self._running.watch_members(), lambda live: tuple(member.id for member in live))

    def _watch_members(self, wanted: Callable[[Member], object]) -> Source[tuple[Member, ...]]:
        return Distinct(self._running.watch_members(), lambda live: tuple(filter(wanted, live)), _look)

    # Callbacks.

    def on_join(self, callback: OnNode) -> OnNode:
        """Has `callback(node)` called for each other node that is live or becomes so. Its keys often arrive later.

        Callbacks are called one at a time, in the order of events. An exception is logged and stops nothing. Each join
        is followed by a leave or a death before the node joins again. All four methods can be used as decorators.
        """
        self._add(Callback("join", callback))
        return callback

    def on_leave(self, callback: OnNode) -> OnNode:
        """Has `callback(node)` called when a node says goodbye. One that moves also leaves, and joins at once."""
        self._add(Callback("leave", callback))
        return callback

    def on_died(self, callback: OnDeath) -> OnDeath:
        """Has `callback(death)` called when a node falls silent or restarts."""
        self._add(Callback("death", callback))
        return callback

    def on_key_change(self, callback: OnKey, prefix: str = "") -> OnKey:
        """Has `callback(node, key, old, new)` called when any node changes a key that begins with `prefix`.

        `None` stands for a key that is not set. To hear of all keys of the others, call this before the start.
        """
        self._add(Callback("key", callback, prefix))
        return callback

    def _add(self, callback: Callback) -> None:
        if not callable(callback.function):
            raise TypeError(f"callback is {callback.function!r}; allowed: a function")
        self._callbacks.append(callback)
        if not self.is_running:
            return
        run = self._current
        if run.calls is None:
            calls = Calls(self._callbacks, run.lease.running, *run.lease.running.subscribe(""))
            # Another thread may have been quicker.
            with _adding:
                run.calls = run.calls or calls
            if run.calls is calls:
                self._call_back(calls)
        run.calls.wake()

    # Messages. While a node of aiocluster is live, they are refused.

    def _send(self, to: AnyNode, body: str | bytes) -> Future[None]:
        return self._running.send(self._id_of(to, MessageError), _encoded(body))

    def _query(self, body: str | bytes, timeout: Seconds) -> Source[Answer]:
        return self._running.query(_encoded(body), seconds(timeout))

    def broadcast(self, body: str | bytes) -> None:
        """Sends a short message, of 1,200 bytes at most, to all other live members. Some may miss it."""
        self._running.broadcast(_encoded(body))

    def answer(self, query: Message, body: str | bytes) -> None:
        """Answers a query from `messages`."""
        if not isinstance(query, Message):
            raise TypeError(f"query is {query!r}; allowed: a Message that messages() has given")
        self._running.answer(query.received, _encoded(body))

    # Operation.

    def stats(self) -> dict[str, Any]:
        """All counters since the start, as `GET /v1/stats` of an agent has them."""
        return self._running.stats()

    def seeds(self) -> list[Seed]:
        return [Seed(*seed) for seed in self._running.seeds()]

    def set_seeds(self, seeds: Iterable[AnyAddress] | None) -> None:
        self._running.set_seeds(addresses("seeds", seeds))

    def set_advertise_addr(self, advertise: AnyAddress) -> NodeId:
        """Changes where others dial this node, and returns its new id."""
        return self._running.set_advertise_addr(address("advertise", advertise))

    @property
    def encryption(self) -> str:
        """What encrypts the connections: `tls`, `key` or `none`."""
        return self._running.encryption()

    @property
    def certificate_expiry(self) -> datetime | None:
        """When the others will refuse this node's certificate."""
        return self._running.certificate_expiry()

    @property
    def is_open(self) -> bool:
        """Whether anybody who reaches this node's port can take part in the cluster."""
        return self._running.is_open()

    def set_keys(self, keys: AnyKeys, *, force: bool = False) -> list[str]:
        """Changes the cluster's keys at this node. It refuses a step that cuts it off from live members.

        With `force`, it takes that step too, and returns the names of those members.
        """
        return self._running.set_keys(key_text(keys), force)

    def config(self) -> dict[str, Any]:
        """The protocol's settings that are in effect, with times in seconds."""
        return self._running.config()

    def conflicts(self) -> list[Conflict]:
        """The names that two running processes use."""
        return self._running.conflicts()

    def recent_exchanges(self) -> list[Exchange]:
        """The last exchanges that have ended, up to 256, the oldest first."""
        return self._running.recent_exchanges()

    def unconfirmed_for(self) -> timedelta | None:
        """For how long this node's oldest write has waited for another node to confirm it. `None` if none waits."""
        return self._running.unconfirmed_for()

    def missing_key_values(self) -> tuple[NodeId, timedelta] | None:
        """The live member whose newer keys have been missing here for longest, and for how long."""
        return self._running.missing_key_values()

    def __repr__(self) -> str:
        if self.is_running:
            return f"<Cluster {self.id.long_name()}, {len(self.live_nodes())} live>"
        return f"<Cluster {self.name!r}, {'not started' if self._run is None else 'stopped'}>"


def _encoded(body: str | bytes) -> bytes:
    if isinstance(body, str):
        return body.encode()
    if isinstance(body, bytes | bytearray | memoryview):
        return bytes(body)
    raise TypeError(f"body is {body!r}; allowed: text or bytes, such as json.dumps gives")


def _look(members: tuple[Member, ...]) -> object:
    """What of members is a change to their user."""
    return [(member.id, member.liveness, member.state.max_version) for member in members]
