"""The handle to a member of a cluster, for asyncio."""

import asyncio
import inspect
import time
from collections.abc import AsyncIterator, Callable, Iterable
from concurrent.futures import Future
from contextlib import suppress
from types import TracebackType
from typing import Self, TypeVar

from tidings._callbacks import Calls, logged
from tidings._errors import StoppedError
from tidings._feeds import Events, Items, awaited
from tidings._group import Group
from tidings._handle import AnyNode, Handle
from tidings._lifetime import Lease, end
from tidings._map import SharedMap
from tidings._native import Running
from tidings._services import Services
from tidings._settings import AnyAddress, Seconds, Selection, address, seconds
from tidings._types import Answer, Change, LeaveReport, Member, Message, NodeId, ShutdownReport, Snapshot

T = TypeVar("T")


class Cluster(Handle):
    """A member of a cluster, from `start` to `leave`.

    ```python
    async with Cluster("web-1", seeds=["127.0.0.1:7000"], key_values={"role": "web"}) as cluster:
        await cluster.wait_for_members(3, timeout=30)
    ```

    The node gossips on its own thread, so a busy program does not delay it. Calls that are not async read and write
    this node's memory, and return at once. Times are seconds or `timedelta`s, addresses `"host:port"` or pairs.
    Callbacks run in a task of the event loop that started the node, and may be async.
    """

    _HOW_TO_START = "use `async with`, or `await cluster.start()` first"

    def _prepare(self) -> None:
        self._starting = asyncio.Lock()
        self._caller: Future[None] | None = None

    async def start(self) -> Self:
        """Starts the node, or restarts it after it has left. `async with` calls this on entry, and `leave` on exit."""
        async with self._starting:
            if not self.is_running:
                running, snapshot, events = await awaited(self._start())
                self._loop = asyncio.get_running_loop()
                self._started(await Lease(running).end_with_loop(), snapshot, events)
        return self

    async def __aenter__(self) -> Self:
        return await self.start()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.leave()

    async def leave(self) -> LeaveReport:
        """Notifies the other members and stops the node. They see it as left, not as dead."""
        left = await self._end(Running.leave)
        return LeaveReport(0, timed_out=False) if left is None else LeaveReport(*left)

    async def shutdown(self) -> ShutdownReport:
        """Stops the node without a farewell, so peers declare it dead a few seconds later.

        If another member is live, the node first hands its pending writes over, for at most a second.
        """
        return ShutdownReport(handed_over=bool(await self._end(Running.shutdown)))

    async def _end(self, how: Callable[[Running], Future[T]]) -> T | None:
        """Stops the node, then waits a limited time for the callbacks to handle the remaining events."""
        calls, caller = self._current.calls, self._caller if self.is_running else None
        result = await end(self._running, how)
        if (
            calls is not None
            and caller is not None
            and not caller.done()
            and calls.caller is not asyncio.current_task()
        ):
            with suppress(TimeoutError):
                await asyncio.wait_for(awaited(caller), self._callback_timeout)
        return result

    def _call_back(self, calls: Calls) -> None:
        self._caller = asyncio.run_coroutine_threadsafe(_call(calls), self._loop)

    def group(
        self,
        condition: Callable[[Member], object] | None = None,
        *,
        keys: Iterable[str] | None = None,
        key_prefix: str | None = None,
        ignore_other_keys: bool = False,
        hold: Seconds | None = None,
    ) -> Group:
        """Returns the live members that satisfy `condition`, including this node and suspects, and keeps them current.

        Create it once after each start, and call its `load` for each request. With `keys` or `key_prefix`, only those
        keys wake `changed`. If `condition` reads no others, set `ignore_other_keys` to skip calling it for them.

        With `hold`, members stay listed when all of them seem to have ended, each for at most that time: perhaps only
        gossip has failed. `condition` then also sees ended members, and must not reject them for their liveness.

        `condition` runs on any thread, and must not block. If it raises an exception, the member is left out until its
        next change. The first exception is logged.
        """
        return Group(self._running, condition, Selection(keys, key_prefix, ignore_other_keys), hold)

    def services(self, *, hold: Seconds = 3600) -> Services:
        """Returns the calls that offer and find services. Call it once after each start.

        If all instances of a service seem to have ended, they stay listed for at most `hold`: perhaps only gossip has
        failed.
        """
        return Services(self._running, seconds(hold))

    def shared_map(self) -> SharedMap:
        """Returns the keys that any member may write. Call it after each start.

        Raises `SettingError` unless the node has the argument `shared_map=True`.
        """
        return SharedMap(self._running)

    # Iterators. They end when the node stops.

    def events(self, prefix: str = "") -> Events:
        """Returns a snapshot and an iterator over all later events. Key changes are filtered by `prefix`."""
        return Events(*self._running.subscribe(prefix))

    def changes(
        self,
        condition: Callable[[Member], object] | None = None,
        *,
        keys: Iterable[str] | None = None,
        key_prefix: str | None = None,
        ignore_other_keys: bool = False,
        hold: Seconds | None = None,
    ) -> AsyncIterator[Change]:
        """Yields additions, updates and removals among the live members that satisfy `condition`.

        The iterator starts with the current members, including this node, and cannot lag. With `keys` or `key_prefix`,
        only the matching keys cause updates. If `condition` reads no other keys, set `ignore_other_keys` to skip
        calling it when they change. An exception from `condition` propagates and ends the iterator.

        With `hold`, members are held and `condition` runs as for a `group`.
        """
        return Items(self._changes(condition, Selection(keys, key_prefix, ignore_other_keys), hold))

    def watch_live_nodes(self) -> AsyncIterator[tuple[NodeId, ...]]:
        """Yields the ids of the live members, first at once and then on every change."""
        return Items(self._running.watch_live_nodes())

    def watch_key(self, key: str) -> AsyncIterator[dict[NodeId, str]]:
        """Yields each live member's value for `key`, first at once and then on every change."""
        return Items(self._running.watch_key(key))

    def query(self, body: str | bytes, timeout: Seconds = 2.0) -> AsyncIterator[Answer]:
        """Sends a query to all other live members, and yields their answers until `timeout`."""
        return Items(self._query(body, timeout))

    def messages(self) -> AsyncIterator[Message]:
        """Yields the messages sent to this node. Each message is delivered to only one reader."""
        return Items(self._current.messages)

    # Waiting.

    async def join(self, *addresses: AnyAddress) -> NodeId:
        """Dials these addresses once, and returns the first member that answers."""
        return await awaited(self._running.join([address("addresses", given) for given in addresses]))

    async def wait_for_members(self, count: int, timeout: Seconds = float("inf")) -> list[NodeId]:
        """Waits until at least `count` members are live, including this node, and returns their ids."""
        return await awaited(self._running.wait_for_members(count, seconds(timeout)))

    async def wait_for_key(
        self, key: str, name: str | None = None, timeout: Seconds = float("inf")
    ) -> tuple[NodeId, str]:
        """Waits until any live member, or the member `name`, has `key`. Returns its id and the value."""
        return await awaited(self._running.wait_for_key(key, name, seconds(timeout)))

    async def wait_for(self, condition: Callable[[Snapshot], bool], timeout: Seconds = float("inf")) -> Snapshot:
        """Waits for a snapshot that satisfies `condition`, which is checked after events, not on a timer."""
        running, began = self._running, time.monotonic()
        snapshot = running.snapshot()
        while not condition(snapshot):
            snapshot = await awaited(
                running.snapshot_after(snapshot.sequence, seconds(timeout), time.monotonic() - began)
            )
        return snapshot

    async def wait_until_synced(self, timeout: Seconds = float("inf")) -> None:
        """Waits until this node holds the keys that the live members had when it joined.

        A node without seeds counts as synced.
        """
        await awaited(self._running.wait_until_synced(seconds(timeout)))

    async def wait_for_ended_members(self, timeout: Seconds = float("inf")) -> None:
        """Waits until this node is synced and has the members that `fetch_ended_within` asks for, with their keys.

        The node asks up to 16 members, one in each round.
        """
        await awaited(self._running.wait_for_ended_members(seconds(timeout)))

    async def wait_until_stopped(self) -> None:
        """Waits until the node has stopped, without stopping it. Returns at once if it does not run."""
        with suppress(StoppedError):
            await awaited(self._running.wait_until_stopped())

    async def wait_until_replicated(self, version: int, timeout: Seconds = float("inf")) -> None:
        """Waits until three other live members, or all if there are fewer, hold this version of this node's keys.

        It also waits while this node is not synced, is isolated, or is alone. Only a node that has no seed but itself
        succeeds alone. To require a number of copies, use `wait_for_copies`.
        """
        await awaited(self._wait_until_replicated(version, timeout))

    async def wait_for_copies(self, version: int, count: int, timeout: Seconds = float("inf")) -> None:
        """Waits until `count` other live members, 1 to 6, hold this version of this node's keys.

        The count is never lowered. Raises `SettingError` if it is out of range, and `WaitError` after `timeout`. The
        write stands in both cases. A restart under the same name erases the copies.
        """
        await awaited(self._wait_for_copies(version, count, timeout))

    async def send(self, to: AnyNode, body: str | bytes) -> None:
        """Sends a message to one live member and waits for its acknowledgement. `to` is a name, member or id."""
        await awaited(self._send(to, body))

    async def reload_tls(self) -> None:
        """Reloads the certificate files. If they are invalid, the node keeps its current certificates."""
        await awaited(self._running.reload_tls(False))

    async def force_reload_tls(self) -> list[str]:
        """Reloads the TLS files even if that cuts off live members, and returns their names."""
        return await awaited(self._running.reload_tls(True))

    async def reload_key(self) -> None:
        """Reloads `key_file`. Rejects keys that would cut this node off from live members."""
        await awaited(self._running.reload_key(False))

    async def force_reload_key(self) -> list[str]:
        """Reloads `key_file` even if that cuts off live members, and returns their names."""
        return await awaited(self._running.reload_key(True))


async def _call(calls: Calls) -> None:
    task = calls.caller = asyncio.current_task()
    async for due in Items(calls):
        for function, arguments in due:
            with logged(function, task):
                if inspect.isawaitable(result := function(*arguments)):
                    await result
