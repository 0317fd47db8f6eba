"""The common base of the async and blocking handles: the settings, and all methods that do not wait."""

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
from tidings._map import plain_entry
from tidings._native import Feed, Running, check
from tidings._settings import (
    AnyAddress,
    AnyKeys,
    AnyPath,
    Seconds,
    Selection,
    Tls,
    Value,
    address,
    addresses,
    checked_copies,
    entries,
    key_text,
    log_level,
    pairs,
    plain,
    seconds,
    text,
    tls_files,
)
from tidings._sources import Conditioned, Source
from tidings._types import (
    Answer,
    Change,
    Conflict,
    Death,
    Event,
    Exchange,
    KeptOut,
    Member,
    Message,
    NodeId,
    Seed,
    SharedEntry,
    Snapshot,
    VersionedValue,
    decoded,
)

AnyNode: TypeAlias = NodeId | Member | str
OnNode = TypeVar("OnNode", bound=Callable[[NodeId], object])
OnDeath = TypeVar("OnDeath", bound=Callable[[Death], object])
OnKey = TypeVar("OnKey", bound=Callable[[NodeId, str, str | None, str | None], object])

# Matches the library's default `shutdown_timeout`.
_CALLBACK_TIMEOUT = 5.0

_adding = threading.Lock()


@dataclass(slots=True)
class Run:
    """The state of one run of the node, replaced at each start."""

    lease: Lease
    messages: Feed[Message]
    calls: Calls | None = None


class Handle(ABC):
    """The base class of both `Cluster` types, with the methods that do not wait."""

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
        allow_plaintext: bool = False,
        transport: Literal["auto", "tcp", "udp"] | None = None,
        max_datagram_bytes: int | None = None,
        dial_from_listen: bool | None = None,
        detect_refusals: bool | None = None,
        reuse_connections: bool | None = None,
        replication_interval: Seconds | None = None,
        transfer_rate: int | None = None,
        fetch_ended_within: Seconds | None = None,
        remember_members: AnyPath | None = None,
        generation: int | None = None,
        dialect: Literal["tidings", "aiocluster"] | None = None,
        leave_timeout: Seconds | None = None,
        shutdown_timeout: Seconds | None = None,
        resolve_interval: Seconds | None = None,
        event_buffer: int | None = None,
        shared_map: bool | None = None,
        restore_shared_map: Iterable[SharedEntry] | None = None,
        protocol: Mapping[str, Any] | None = None,
    ) -> None:
        """Configures a node. Only `name` is required, and it must be unique in the cluster.

        Arguments that are `None` keep the library's defaults. If `name` is a function, it is called at each start, so
        that forked processes can have distinct names. `keys` replaces `key_file`, and takes the text of a key file, the
        32 bytes of a key, or a list of keys. `protocol` takes any other field of the library's `Config` by name, such
        as `{"gossip_count": 5, "detection": {"suspicion_time": 8}}`.

        Without a key or `tls`, the node stays on loopback, and admits only the programs of the same user, which share a
        key in `~/.local/state/tidings`. With `allow_plaintext`, anybody who reaches the node can join, read and write.
        With a `cluster_id` too, it may leave loopback.
        """
        if keys is not None and key_file is not None:
            raise SettingError("keys and key_file are both set; leave out one of them")
        restored = None
        if restore_shared_map is not None:
            restored = [plain_entry("restore_shared_map", entry) for entry in restore_shared_map]

        self._name = name
        self.name = self._next_name()
        """The node's name. If `name` is a function, this is its result at the latest start."""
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
                "allow_plaintext": allow_plaintext,
                "transport": transport,
                "max_datagram_bytes": max_datagram_bytes,
                "dial_from_listen": dial_from_listen,
                "detect_refusals": detect_refusals,
                "reuse_connections": reuse_connections,
                "replication_interval": replication_interval,
                "transfer_rate": transfer_rate,
                "fetch_ended_within": fetch_ended_within,
                "remember_members": remember_members,
                "generation": generation,
                "leave_timeout": leave_timeout,
                "shutdown_timeout": shutdown_timeout,
                "resolve_interval": resolve_interval,
                "event_buffer": event_buffer,
                "shared_map": shared_map,
                "restore_shared_map": restored,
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
        """Initializes the subclass's own state, at the end of `__init__`."""

    @abstractmethod
    def _call_back(self, calls: Calls) -> None:
        """Starts the thread or task that runs the callbacks in `calls`."""

    def _start_settings(self) -> tuple[dict[str, Any], str, dict[str, Any]]:
        return {**self._settings, "name": self._next_name()}, self._preset, self._protocol

    def _next_name(self) -> str:
        return self._name() if callable(self._name) else self._name

    def check(self) -> None:
        """Validates the settings, keys and certificates without opening a port. Raises `SettingError` on failure."""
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
        """Whether the node is running in this process. After it stops, reads return its last state."""
        return self._run is not None and self._running.is_running()

    @property
    def id(self) -> NodeId:
        """The id by which other members know this run of the node."""
        return self._running.id()

    @property
    def address(self) -> tuple[str, int]:
        """The host and actual port on which the node listens."""
        return self._running.local_addr()

    # This node's keys.

    def set(self, key: str, value: Value, lifetime: Seconds | None = None) -> int:
        """Publishes a key and returns its version. If `lifetime` is given, the key is deleted after that time."""
        if lifetime is None:
            return self._running.set(key, text(key, value))
        return self._running.set_for(key, text(key, value), seconds(lifetime))

    def set_json(self, key: str, value: object, lifetime: Seconds | None = None) -> int:
        """Like `set`, but encodes `value` with `json.dumps`."""
        return self.set(key, json.dumps(value, ensure_ascii=False, separators=(",", ":")), lifetime)

    def write(self, changes: Mapping[str, Value | None], expected: Mapping[str, int | None] | None = None) -> int:
        """Applies all changes, or none. A value of `None` deletes the key.

        Other members see them together only while no member lacks more than about 400 bytes of this node's changes.
        Put facts that must never be seen apart into one value, for example with `set_json`.

        Raises `VersionError` unless each key in `expected` has the given version, where `None` means absent.
        """
        texts = [(key, None if value is None else text(key, value)) for key, value in entries("changes", changes)]
        return self._running.write(texts, entries("expected", expected or {}))

    def compare_and_set(self, key: str, expected: int | None, value: Value) -> int:
        """Sets `key` if its version is `expected` (`None` means absent), and raises `VersionError` otherwise."""
        return self.write({key: text(key, value)}, {key: expected})

    def delete(self, key: str) -> int | None:
        """Deletes a key and returns the version of the deletion, or `None` if the key is not set."""
        return self._running.delete(key)

    def get(self, key: str) -> str | None:
        """Returns the value of one of this node's own keys, or `None` if unset."""
        return self._running.get(key)

    def get_json(self, key: str) -> Any:
        """Returns the key's value decoded from JSON, or `None` if unset. Raises `ValueError` for invalid JSON."""
        value = self.get(key)
        return None if value is None else decoded(self.name, key, value)

    def get_versioned(self, key: str) -> VersionedValue | None:
        """Returns one of this node's own keys with its version and status, even if it is deleted."""
        return self._running.get_versioned(key)

    def republish(self) -> int:
        """Sends all keys again, for aiocluster nodes that joined late. The values do not change."""
        return self._running.republish()

    # Replication.

    @property
    def is_synced(self) -> bool:
        """Whether `wait_until_synced` would return at once."""
        return self._running.is_synced()

    def version(self) -> int:
        """Returns the version of the latest change to this node's keys."""
        return self._running.version()

    def replicated_version(self) -> int:
        """Returns the highest version for which `wait_until_replicated` would return at once."""
        return self._running.replicated_version()

    def copies(self, version: int) -> int:
        """Returns the highest count for which `wait_for_copies` would return at once, or 0."""
        return self._running.copies(_checked_version(version))

    def kept_out(self) -> list[KeptOut]:
        """Returns the live members whose keys are incomplete here because they exceed a limit of this node."""
        return self._running.kept_out()

    def versions_behind(self) -> int:
        """Returns the number of versions that live members have reportedly written but this node lacks."""
        return self._running.versions_behind()

    def _wait_until_replicated(self, version: int, timeout: Seconds) -> Future[None]:
        return self._running.wait_until_replicated(_checked_version(version), seconds(timeout))

    def _wait_for_copies(self, version: int, count: int, timeout: Seconds) -> Future[None]:
        return self._running.wait_for_copies(_checked_version(version), checked_copies(count), seconds(timeout))

    # The members.

    def snapshot(self) -> Snapshot:
        """Copies all members. To look up members for each request, use a `group`."""
        return self._running.snapshot()

    def member(self, name: str) -> Member | None:
        """Returns the member with this name, or `None` if it is unknown."""
        return self._running.member(name)

    def live_nodes(self) -> list[NodeId]:
        """Returns the ids of the live members, starting with this node."""
        return self._running.live_nodes()

    def dead_nodes(self) -> list[NodeId]:
        """Returns the ids of the members that have fallen silent, or are not yet known to be live."""
        return self._running.dead_nodes()

    def left_nodes(self) -> list[NodeId]:
        """Returns the ids of the members that left the cluster gracefully."""
        return self._running.left_nodes()

    def held_members(self) -> list[NodeId]:
        """Returns the ids of the ended members that any group or `changes` of this node holds."""
        return self._running.held_members()

    @property
    def dialect(self) -> str:
        """The protocol dialect in use: `tidings`, or `aiocluster` while an aiocluster node is live."""
        return self._running.dialect()

    def reachable_ratio(self) -> float:
        """Returns the fraction of known members that are live. Below 0.5, this node is probably cut off."""
        return self._running.reachable_ratio()

    def busy_for(self) -> timedelta | None:
        """Returns how long this node has been CPU-starved, or `None` if it is not."""
        return self._running.busy_for()

    def throttled_for(self) -> timedelta | None:
        """Returns how long this node has been gossiping less to spare a link, or `None` if it is not."""
        return self._running.throttled_for()

    def congested_for(self) -> timedelta | None:
        """Returns how long a link to other members has seemed full, or `None` if none does."""
        return self._running.congested_for()

    def is_live(self, node: AnyNode) -> bool:
        """Returns whether a member is live. A name matches its current run; an id or `Member` matches only that run."""
        if isinstance(node, str):
            return (member := self.member(node)) is not None and member.is_live
        return self._running.is_live(self._id_of(node, TidingsError))

    def forget(self, node: AnyNode) -> None:
        """Removes a dead node from this node's view before its grace period ends."""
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

    # Sources for the iterators.

    def _changes(
        self, condition: Callable[[Member], object] | None, selection: Selection, hold: Seconds | None
    ) -> Source[Change]:
        return Conditioned(condition, lambda matches: self._running.changes(matches, selection, seconds(hold or 0)))

    # Callbacks.

    def on_join(self, callback: OnNode) -> OnNode:
        """Registers `callback(node)` for each other node that is or becomes live. Its keys often arrive later.

        Callbacks run one at a time, in event order. An exception is logged and does not stop later calls. Each join is
        followed by a leave or a death before the node joins again. All four `on_*` methods work as decorators.
        """
        self._add(Callback("join", callback))
        return callback

    def on_leave(self, callback: OnNode) -> OnNode:
        """Registers `callback(node)` for graceful departures. An address change counts as a leave and a join."""
        self._add(Callback("leave", callback))
        return callback

    def on_died(self, callback: OnDeath) -> OnDeath:
        """Registers `callback(death)` for nodes that are declared dead or restart."""
        self._add(Callback("death", callback))
        return callback

    def on_key_change(self, callback: OnKey, prefix: str = "") -> OnKey:
        """Registers `callback(node, key, old, new)` for changes to keys that start with `prefix`, on any node.

        `None` means that the key is not set. To receive the other nodes' existing keys too, register before `start`.

        Callbacks that fall more than `event_buffer` events behind skip to the present state. This one then gets the
        present value, or the deletion, of each key that it has missed.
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
            # Another thread may have created the `Calls` in the meantime.
            with _adding:
                run.calls = run.calls or calls
            if run.calls is calls:
                self._call_back(calls)
        run.calls.wake()

    # Messages. They are refused while an aiocluster node is live.

    def _send(self, to: AnyNode, body: str | bytes) -> Future[None]:
        return self._running.send(self._id_of(to, MessageError), _encoded(body))

    def _query(self, body: str | bytes, timeout: Seconds) -> Source[Answer]:
        return self._running.query(_encoded(body), seconds(timeout))

    def broadcast(self, body: str | bytes) -> None:
        """Sends a message of at most 1,200 bytes to all other live members. Delivery is not guaranteed."""
        self._running.broadcast(_encoded(body))

    def answer(self, query: Message, body: str | bytes) -> None:
        """Answers a query from `messages`."""
        if not isinstance(query, Message):
            raise TypeError(f"query is {query!r}; allowed: a Message that messages() has given")
        self._running.answer(query.received, _encoded(body))

    # Operation.

    def stats(self) -> dict[str, Any]:
        """Returns all counters since the start, as in an agent's `GET /v1/stats`."""
        return self._running.stats()

    def seeds(self) -> list[Seed]:
        """Returns the seeds, and the outcome of the last attempt to reach each."""
        return [Seed(*seed) for seed in self._running.seeds()]

    def set_seeds(self, seeds: Iterable[AnyAddress] | None) -> None:
        """Replaces the seeds from the next round on. If an address is invalid, the seeds stay as they were."""
        self._running.set_seeds(addresses("seeds", seeds))

    def set_advertise_addr(self, advertise: AnyAddress) -> NodeId:
        """Changes the address at which peers dial this node, and returns the node's new id."""
        return self._running.set_advertise_addr(address("advertise", advertise))

    @property
    def encryption(self) -> str:
        """The encryption of connections: `tls`, `key` or `none`."""
        return self._running.encryption()

    @property
    def certificate_expiry(self) -> datetime | None:
        """The time at which this node's certificate expires, or `None` without TLS."""
        return self._running.certificate_expiry()

    @property
    def is_open(self) -> bool:
        """Whether anybody who reaches this node's port can take part in the cluster."""
        return self._running.is_open()

    def set_keys(self, keys: AnyKeys, *, force: bool = False) -> list[str]:
        """Replaces this node's encryption keys. Rejects keys that would cut it off from live members.

        With `force`, it accepts such keys and returns the names of the members that are cut off.
        """
        return self._running.set_keys(key_text(keys), force)

    def config(self) -> dict[str, Any]:
        """Returns the effective protocol settings, with times in seconds."""
        return self._running.config()

    def conflicts(self) -> list[Conflict]:
        """Returns the conflicts in which two running processes use the same name."""
        return self._running.conflicts()

    def recent_exchanges(self) -> list[Exchange]:
        """Returns up to 256 of the most recently finished exchanges, oldest first."""
        return self._running.recent_exchanges()

    def unconfirmed_for(self) -> timedelta | None:
        """Returns the age of this node's oldest write that no peer has confirmed, or `None` if there is none."""
        return self._running.unconfirmed_for()

    def missing_key_values(self) -> tuple[NodeId, timedelta] | None:
        """Returns the live member whose newer keys this node has lacked the longest, and for how long."""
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


def _checked_version(version: int) -> int:
    if not isinstance(version, int) or not 0 <= version < 2**64:
        raise SettingError(f"version is {version!r}; allowed: a number that set, write or version has returned")
    return version
