"""The handle to a member of a cluster."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from types import TracebackType
from typing import Any, Literal, Self

from tidings import _lifetime
from tidings._errors import LaggedError, SettingError, StoppedError, WaitError
from tidings._feeds import Changes, Events, Items
from tidings._native import Running
from tidings._settings import AnyAddress, AnyPath, Seconds, Tls, address, pairs, plain, seconds, text, tls_files
from tidings._types import Answer, LeaveReport, Member, Message, NodeId, Seed, Snapshot, VersionedValue


class Cluster:
    """A member of a cluster, from `start` to `leave`.

    ```python
    async with Cluster("web-1", seeds=["10.0.0.7:7000"], key_values={"role": "web"}) as cluster:
        await cluster.wait_for_members(3, timeout=30)
    ```

    It gossips on a thread of its own, which the program's work does not delay. Calls that are not async read and write
    this node's memory, and return at once. Times are seconds or `timedelta`s, addresses `"host:port"` or pairs.
    """

    def __init__(
        self,
        name: str,
        *,
        listen: AnyAddress = "127.0.0.1:0",
        advertise: AnyAddress | None = None,
        seeds: Iterable[AnyAddress] = (),
        cluster_id: str | None = None,
        key_values: Mapping[str, str] | None = None,
        preset: Literal["local", "lan", "wan"] = "lan",
        gossip_interval: Seconds | None = None,
        tls: Tls | None = None,
        tls_name: str | None = None,
        key_file: AnyPath | None = None,
        detect_refusals: bool = True,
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

        `protocol` takes any other setting of the library's `Config` by its name, such as
        `{"gossip_count": 5, "detection": {"suspicion_time": 8}}`.
        """
        if isinstance(seeds, str):
            raise SettingError(f"seeds is {seeds!r}; allowed: a list of addresses, such as [{seeds!r}]")
        self._name = name
        self._settings = plain(
            {
                "name": name,
                "listen": address("listen", listen),
                "advertise": None if advertise is None else address("advertise", advertise),
                "seeds": [address("seeds", seed) for seed in seeds],
                "key_values": pairs(key_values),
                "tls": None if tls is None else tls_files(tls),
                "tls_name": tls_name,
                "key_file": key_file,
                "detect_refusals": detect_refusals,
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
        self._starting = asyncio.Lock()
        self._member: Running | None = None
        self._loop_end: object = None
        self._messages: Items[Message] | None = None

    async def start(self) -> Self:
        """Starts the node, also after it has left. `async with` does the same, and leaves at the end."""
        async with self._starting:
            if not self.is_running:
                self._member, self._loop_end = await _lifetime.start(self._settings, self._preset, self._protocol)
                self._messages = Items(self._member.messages())
        return self

    async def __aenter__(self) -> Self:
        return await self.start()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.leave()

    @property
    def _running(self) -> Running:
        if self._member is None:
            raise self._not_started()
        return self._member

    def _not_started(self) -> StoppedError:
        return StoppedError(f"{self._name!r} is not started; use `async with`, or `await cluster.start()` first")

    async def leave(self) -> LeaveReport:
        """Tells the others, and stops. They see at once that this node has left."""
        running = self._running
        try:
            return LeaveReport(*await running.leave())
        except StoppedError:
            return LeaveReport(0, timed_out=False)
        finally:
            running.stop()

    async def shutdown(self) -> None:
        """Stops without a word, as a crash would. The others notice it some seconds later."""
        await _lifetime.shut_down(self._running)

    @property
    def is_running(self) -> bool:
        return self._member is not None and self._member.is_running()

    @property
    def id(self) -> NodeId:
        return self._running.id()

    @property
    def address(self) -> tuple[str, int]:
        """Where the node listens, with the actual port."""
        return self._running.local_addr()

    # This node's keys.

    def set(self, key: str, value: str, lifetime: Seconds | None = None) -> int:
        """Publishes a key, and returns its version. With a lifetime, the key is deleted when that is over."""
        if lifetime is None:
            return self._running.set(key, text(key, value))
        return self._running.set_for(key, text(key, value), seconds(lifetime))

    def set_json(self, key: str, value: object, lifetime: Seconds | None = None) -> int:
        """The same for anything that `json.dumps` takes."""
        return self.set(key, json.dumps(value, ensure_ascii=False, separators=(",", ":")), lifetime)

    def write(self, changes: Mapping[str, str | None], expected: Mapping[str, int | None] | None = None) -> int:
        """Makes all changes in one step, or none. `None` deletes a key.

        With `expected`, keys must still have these versions (`None`: be missing), or a `VersionError` is raised.
        """
        return self._running.write(list(changes.items()), list((expected or {}).items()))

    def delete(self, key: str) -> int | None:
        """Deletes a key. `None` if there is none."""
        return self._running.delete(key)

    def get(self, key: str) -> str | None:
        return self._running.get(key)

    def get_versioned(self, key: str) -> VersionedValue | None:
        return self._running.get_versioned(key)

    def republish(self) -> int:
        """Sends all keys again, for aiocluster nodes that joined late. Nobody sees a change."""
        return self._running.republish()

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

    def forget(self, node: NodeId) -> None:
        """Removes a dead node here before its time."""
        self._running.forget(node)

    def events(self, prefix: str = "") -> Events:
        """The state now, and all events after it. Of key changes, only those whose key begins with `prefix`."""
        return Events(*self._running.subscribe(prefix))

    def watch_live_nodes(self) -> AsyncIterator[tuple[NodeId, ...]]:
        """The ids of the live members, now and whenever they change."""
        return Changes(_ids(Items(self._running.watch_members())))

    def watch_members(self, wanted: Callable[[Member], bool] = lambda _: True) -> AsyncIterator[tuple[Member, ...]]:
        """The live members that are wanted, with their keys, now and whenever they change."""
        return Changes(_chosen(Items(self._running.watch_members()), wanted), _look)

    def watch_key(self, key: str) -> AsyncIterator[dict[NodeId, str]]:
        """The values of a key at the live members that have it, now and whenever they change."""
        return Items(self._running.watch_key(key))

    # Waiting.

    async def join(self, *addresses: AnyAddress) -> NodeId:
        """Dials these addresses once, and returns the first member that answers."""
        return await self._running.join([address("addresses", given) for given in addresses])

    async def wait_for_members(self, count: int, timeout: Seconds = float("inf")) -> list[NodeId]:
        """Waits until so many members are live, this one included."""
        return await self._running.wait_for_members(count, seconds(timeout))

    async def wait_for_key(
        self,
        key: str,
        name: str | None = None,
        timeout: Seconds = float("inf"),
    ) -> tuple[NodeId, str]:
        """Waits until a live member, or the one with this name, has the key."""
        return await self._running.wait_for_key(key, name, seconds(timeout))

    async def wait_for(
        self,
        condition: Callable[[Snapshot], bool],
        timeout: Seconds = float("inf"),
    ) -> Snapshot:
        """Waits until the condition holds. It is looked at after every event."""
        events = self.events()
        limit = seconds(timeout)
        try:
            async with asyncio.timeout(None if limit == float("inf") else limit):
                while not condition(snapshot := self.snapshot()):
                    with suppress(LaggedError):
                        await anext(events)
                return snapshot
        except TimeoutError:
            members = ", ".join(f"{member.name} ({member.liveness})" for member in self.snapshot().members)
            raise WaitError(f"timed out after {limit:g}s waiting for a condition; members: {members}") from None
        except StopAsyncIteration:
            raise StoppedError("the node stopped while waiting for a condition") from None

    # Messages. While a node of aiocluster is live, they are refused.

    async def send(self, to: NodeId, body: str | bytes) -> None:
        """Sends a message to one live member, and waits until it is there."""
        await self._running.send(to, _encoded(body))

    def broadcast(self, body: str | bytes) -> None:
        """Sends a short message, of 1,200 bytes at most, to all other live members. Some may miss it."""
        self._running.broadcast(_encoded(body))

    def query(self, body: str | bytes, timeout: Seconds = 2.0) -> AsyncIterator[Answer]:
        """Asks all other live members, and yields their answers until the time is over."""
        return Items(self._running.query(_encoded(body), seconds(timeout)))

    def messages(self) -> AsyncIterator[Message]:
        """The messages to this node. Each goes to one reader."""
        if self._messages is None:
            raise self._not_started()
        return self._messages

    def answer(self, query: Message, body: str | bytes) -> None:
        """Answers a query from `messages`."""
        self._running.answer(query.received, _encoded(body))

    # Operation.

    def stats(self) -> dict[str, Any]:
        """All counters since the start, as `GET /v1/stats` of an agent has them."""
        return self._running.stats()

    def seeds(self) -> list[Seed]:
        return [Seed(*seed) for seed in self._running.seeds()]

    def set_seeds(self, seeds: Iterable[AnyAddress]) -> None:
        self._running.set_seeds([address("seeds", seed) for seed in seeds])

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

    async def reload_tls(self) -> None:
        """Reads the certificates again. If they are invalid, the node keeps those it has."""
        await self._running.reload_tls()

    async def reload_key(self) -> None:
        """Reads the cluster's key again."""
        await self._running.reload_key()

    def __repr__(self) -> str:
        if self._member is None:
            return f"<Cluster {self._name!r}, not started>"
        state = f"{len(self.live_nodes())} live" if self.is_running else "stopped"
        return f"<Cluster {self.id.long_name()}, {state}>"


def _encoded(body: str | bytes) -> bytes:
    return body.encode() if isinstance(body, str) else body


def _look(members: tuple[Member, ...]) -> object:
    """What of members is a change to their user."""
    return [(member.id, member.liveness, member.state.max_version) for member in members]


async def _ids(members: AsyncIterator[tuple[Member, ...]]) -> AsyncIterator[tuple[NodeId, ...]]:
    async for live in members:
        yield tuple(member.id for member in live)


async def _chosen(
    members: AsyncIterator[tuple[Member, ...]], wanted: Callable[[Member], bool]
) -> AsyncIterator[tuple[Member, ...]]:
    async for live in members:
        yield tuple(member for member in live if wanted(member))
