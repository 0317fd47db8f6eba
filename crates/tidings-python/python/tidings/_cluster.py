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
from tidings._feeds import Events, Items, awaited
from tidings._handle import AnyNode, Handle
from tidings._lifetime import Lease, end
from tidings._native import Running
from tidings._settings import AnyAddress, Seconds, address, seconds
from tidings._types import Answer, Change, LeaveReport, Member, Message, NodeId, Snapshot

T = TypeVar("T")


class Cluster(Handle):
    """A member of a cluster, from `start` to `leave`.

    ```python
    async with Cluster("web-1", seeds=["10.0.0.7:7000"], key_values={"role": "web"}) as cluster:
        await cluster.wait_for_members(3, timeout=30)
    ```

    It gossips on a thread of its own, which the program's work does not delay. Calls that are not async read and write
    this node's memory, and return at once. Times are seconds or `timedelta`s, addresses `"host:port"` or pairs.
    Callbacks run in a task of the event loop that started the node, and may be async.
    """

    _HOW_TO_START = "use `async with`, or `await cluster.start()` first"

    def _prepare(self) -> None:
        self._starting = asyncio.Lock()
        self._caller: Future[None] | None = None

    async def start(self) -> Self:
        """Starts the node, also after it has left. `async with` does the same, and leaves at the end."""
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
        """Tells the others, and stops. They see at once that this node has left."""
        left = await self._end(Running.leave)
        return LeaveReport(0, timed_out=False) if left is None else LeaveReport(*left)

    async def shutdown(self) -> None:
        """Stops without a word, as a crash would. The others notice it some seconds later."""
        await self._end(Running.shutdown)

    async def _end(self, how: Callable[[Running], Future[T]]) -> T | None:
        """Ends the node, and gives the callbacks time for the remaining events."""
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

    # Iterators. They end when the node does.

    def events(self, prefix: str = "") -> Events:
        """The state now, and all events after it. Of key changes, only those whose key begins with `prefix`."""
        return Events(*self._running.subscribe(prefix))

    def changes(
        self,
        condition: Callable[[Member], object] | None = None,
        *,
        keys: Iterable[str] | None = None,
        key_prefix: str | None = None,
        ignore_other_keys: bool = False,
    ) -> AsyncIterator[Change]:
        """The live members that are added, updated and removed, of those for which `condition` is true.

        It begins with those that are there, this node included, and cannot lag. With `keys` or `key_prefix`, only these
        keys cause updates. If `condition` reads no others, set `ignore_other_keys`, and they do not even cause a call
        of it. An exception of `condition` is passed on, and ends the iterator.
        """
        return Items(self._changes(condition, keys, key_prefix, ignore_other_keys))

    def watch_live_nodes(self) -> AsyncIterator[tuple[NodeId, ...]]:
        """The ids of the live members, now and whenever they change."""
        return Items(self._watch_live_nodes())

    def watch_members(self, wanted: Callable[[Member], bool] = lambda _: True) -> AsyncIterator[tuple[Member, ...]]:
        """The live members that are wanted, with their keys, now and whenever they change."""
        return Items(self._watch_members(wanted))

    def watch_key(self, key: str) -> AsyncIterator[dict[NodeId, str]]:
        """The values of a key at the live members that have it, now and whenever they change."""
        return Items(self._running.watch_key(key))

    def query(self, body: str | bytes, timeout: Seconds = 2.0) -> AsyncIterator[Answer]:
        """Asks all other live members, and yields their answers until the time is over."""
        return Items(self._query(body, timeout))

    def messages(self) -> AsyncIterator[Message]:
        """The messages to this node. Each goes to one reader."""
        return Items(self._current.messages)

    # Waiting.

    async def join(self, *addresses: AnyAddress) -> NodeId:
        """Dials these addresses once, and returns the first member that answers."""
        return await awaited(self._running.join([address("addresses", given) for given in addresses]))

    async def wait_for_members(self, count: int, timeout: Seconds = float("inf")) -> list[NodeId]:
        """Waits until so many members are live, this one included."""
        return await awaited(self._running.wait_for_members(count, seconds(timeout)))

    async def wait_for_key(
        self, key: str, name: str | None = None, timeout: Seconds = float("inf")
    ) -> tuple[NodeId, str]:
        """Waits until a live member, or the one with this name, has the key."""
        return await awaited(self._running.wait_for_key(key, name, seconds(timeout)))

    async def wait_for(self, condition: Callable[[Snapshot], bool], timeout: Seconds = float("inf")) -> Snapshot:
        """Waits until the condition holds. It is checked again after events, and not because time passes."""
        running, began = self._running, time.monotonic()
        snapshot = running.snapshot()
        while not condition(snapshot):
            snapshot = await awaited(
                running.snapshot_after(snapshot.sequence, seconds(timeout), time.monotonic() - began)
            )
        return snapshot

    async def wait_until_synced(self, timeout: Seconds = float("inf")) -> None:
        """Waits until this node holds the keys that the live members had when it joined. Without seeds, it does."""
        await awaited(self._running.wait_until_synced(seconds(timeout)))

    async def wait_until_replicated(self, version: int, timeout: Seconds = float("inf")) -> None:
        """Waits until three other members, or all if there are fewer, hold this version of this node's keys."""
        await awaited(self._wait_until_replicated(version, timeout))

    async def send(self, to: AnyNode, body: str | bytes) -> None:
        """Sends a message to one live member, and waits until it is there. `to` is a name, a member or its id."""
        await awaited(self._send(to, body))

    async def reload_tls(self) -> None:
        """Reads the certificates again. If they are invalid, the node keeps those it has."""
        await awaited(self._running.reload_tls())

    async def reload_key(self) -> None:
        """Reads `key_file` again. It refuses a step that cuts this node off from live members."""
        await awaited(self._running.reload_key(False))

    async def force_reload_key(self) -> list[str]:
        """Takes such a step too, and returns the names of those members."""
        return await awaited(self._running.reload_key(True))


async def _call(calls: Calls) -> None:
    task = calls.caller = asyncio.current_task()
    async for due in Items(calls):
        for function, arguments in due:
            with logged(function, task):
                if inspect.isawaitable(result := function(*arguments)):
                    await result
