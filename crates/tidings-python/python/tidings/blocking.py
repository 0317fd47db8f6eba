"""The handle to a member of a cluster, for programs without asyncio."""

import atexit
import inspect
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, wait
from contextlib import suppress
from types import TracebackType
from typing import Generic, Self, TypeVar
from weakref import WeakSet

from tidings._callbacks import Callback, Calls, logged
from tidings._errors import StoppedError, WaitError
from tidings._handle import AnyNode, Handle
from tidings._lifetime import Lease
from tidings._native import Running
from tidings._settings import AnyAddress, Seconds, address, seconds
from tidings._sources import Source
from tidings._types import Answer, Change, Event, LeaveReport, Member, Message, NodeId, Snapshot

__all__ = ["Cluster", "Events", "Items"]

T = TypeVar("T")

# On Windows, Ctrl-C does not end the wait for a lock.
_LONGEST_WAIT = 0.2 if sys.platform == "win32" else 3600.0


def _result(future: Future[T], deadline: float = float("inf")) -> T:
    """Waits for a future. If the wait ends early, by the deadline or by Ctrl-C, so does the work."""
    try:
        while not future.done() and (left := deadline - time.monotonic()) > 0:
            wait([future], min(left, _LONGEST_WAIT))
        return future.result(0)
    finally:
        future.cancel()


class Items(Iterator[T], Generic[T]):
    """Waits for each item, and ends when the node does. Several threads may read it; each item goes to one."""

    def __init__(self, source: Source[T]) -> None:
        self._source = source

    def __next__(self) -> T:
        return self.next()

    def next(self, timeout: Seconds = float("inf")) -> T:
        """The same as `next(items)`, with a `WaitError` after `timeout`. That loses no item."""
        deadline = time.monotonic() + seconds(timeout)
        while (item := self._source.take()) is None:
            if self._source.has_ended():
                raise StopIteration
            if time.monotonic() >= deadline:
                raise WaitError(f"timed out after {seconds(timeout):g}s waiting for the next item")
            with suppress(StoppedError, TimeoutError):
                _result(self._source.ready(), deadline)
        return item


class Events(Items[Event]):
    """All events after `snapshot`, without a gap.

    A slow reader loses the oldest, and gets a `LaggedError` that says how many. After it, the iterator goes on.
    """

    def __init__(self, snapshot: Snapshot, source: Source[Event]) -> None:
        super().__init__(source)
        self.snapshot = snapshot


class Cluster(Handle):
    """A member of a cluster, from `start` to `leave`, with the calls of `tidings.Cluster`.

    ```python
    with Cluster("web-1", seeds=["10.0.0.7:7000"], key_values={"role": "web"}) as cluster:
        cluster.wait_for_members(3, timeout=30)
    ```

    Any thread may use it, and Ctrl-C interrupts every wait. Callbacks run on a thread of their own. If the node still
    runs when the interpreter exits, it leaves.
    """

    _HOW_TO_START = "use `with`, or call `cluster.start()` first"

    def _prepare(self) -> None:
        self._starting = threading.Lock()
        self._caller: threading.Thread | None = None

    def start(self) -> Self:
        """Starts the node, also after it has left, and in a fork. `with` does the same, and leaves at the end."""
        with self._starting:
            if not self.is_running:
                running, snapshot, events = _result(self._start())
                self._started(Lease(running), snapshot, events)
                _started.add(self)
        return self

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.leave()

    def leave(self) -> LeaveReport:
        """Tells the others, and stops. They see at once that this node has left."""
        left = self._end(Running.leave)
        return LeaveReport(0, timed_out=False) if left is None else LeaveReport(*left)

    def shutdown(self) -> None:
        """Stops without a word, as a crash would. The others notice it some seconds later."""
        self._end(Running.shutdown)

    def _end(self, how: Callable[[Running], Future[T]]) -> T | None:
        """Ends the node, and gives the callbacks time for the remaining events."""
        running, calls, caller = self._running, self._current.calls, self._caller
        try:
            result = _result(how(running))
        except StoppedError:
            return None
        finally:
            running.stop()
        if calls is not None and caller is not None and calls.caller is not threading.current_thread():
            caller.join(self._callback_timeout)
        return result

    def _add(self, callback: Callback) -> None:
        if inspect.iscoroutinefunction(callback.function):
            raise TypeError(f"callback is the async {callback.function!r}; use a plain function, or tidings.Cluster")
        super()._add(callback)

    def _call_back(self, calls: Calls) -> None:
        caller = calls.caller = threading.Thread(target=_call, args=(calls,), name="tidings-callbacks", daemon=True)
        caller.start()
        self._caller = caller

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
    ) -> Items[Change]:
        """The live members that are added, updated and removed, of those for which `condition` is true.

        It begins with those that are there, this node included, and cannot lag. With `keys` or `key_prefix`, only these
        keys cause updates. If `condition` reads no others, set `ignore_other_keys`, and they do not even cause a call
        of it. An exception of `condition` is passed on, and ends the iterator.
        """
        return Items(self._changes(condition, keys, key_prefix, ignore_other_keys))

    def watch_live_nodes(self) -> Items[tuple[NodeId, ...]]:
        """The ids of the live members, now and whenever they change."""
        return Items(self._watch_live_nodes())

    def watch_members(self, wanted: Callable[[Member], bool] = lambda _: True) -> Items[tuple[Member, ...]]:
        """The live members that are wanted, with their keys, now and whenever they change."""
        return Items(self._watch_members(wanted))

    def watch_key(self, key: str) -> Items[dict[NodeId, str]]:
        """The values of a key at the live members that have it, now and whenever they change."""
        return Items(self._running.watch_key(key))

    def query(self, body: str | bytes, timeout: Seconds = 2.0) -> Items[Answer]:
        """Asks all other live members, and yields their answers until the time is over."""
        return Items(self._query(body, timeout))

    def messages(self) -> Items[Message]:
        """The messages to this node. Each goes to one reader."""
        return Items(self._current.messages)

    # Waiting.

    def join(self, *addresses: AnyAddress) -> NodeId:
        """Dials these addresses once, and returns the first member that answers."""
        return _result(self._running.join([address("addresses", given) for given in addresses]))

    def wait_for_members(self, count: int, timeout: Seconds = float("inf")) -> list[NodeId]:
        """Waits until so many members are live, this one included."""
        return _result(self._running.wait_for_members(count, seconds(timeout)))

    def wait_for_key(self, key: str, name: str | None = None, timeout: Seconds = float("inf")) -> tuple[NodeId, str]:
        """Waits until a live member, or the one with this name, has the key."""
        return _result(self._running.wait_for_key(key, name, seconds(timeout)))

    def wait_for(self, condition: Callable[[Snapshot], bool], timeout: Seconds = float("inf")) -> Snapshot:
        """Waits until the condition holds. It is checked again after events, and not because time passes."""
        running, began = self._running, time.monotonic()
        snapshot = running.snapshot()
        while not condition(snapshot):
            snapshot = _result(running.snapshot_after(snapshot.sequence, seconds(timeout), time.monotonic() - began))
        return snapshot

    def wait_until_synced(self, timeout: Seconds = float("inf")) -> None:
        """Waits until this node holds the keys that the live members had when it joined. Without seeds, it does."""
        _result(self._running.wait_until_synced(seconds(timeout)))

    def wait_until_replicated(self, version: int, timeout: Seconds = float("inf")) -> None:
        """Waits until three other members, or all if there are fewer, hold this version of this node's keys."""
        _result(self._wait_until_replicated(version, timeout))

    def send(self, to: AnyNode, body: str | bytes) -> None:
        """Sends a message to one live member, and waits until it is there. `to` is a name, a member or its id."""
        _result(self._send(to, body))

    def reload_tls(self) -> None:
        """Reads the certificates again. If they are invalid, the node keeps those it has."""
        _result(self._running.reload_tls())

    def reload_key(self) -> None:
        """Reads `key_file` again. It refuses a step that cuts this node off from live members."""
        _result(self._running.reload_key(False))

    def force_reload_key(self) -> list[str]:
        """Takes such a step too, and returns the names of those members."""
        return _result(self._running.reload_key(True))


def _call(calls: Calls) -> None:
    for due in Items(calls):
        for function, arguments in due:
            with logged(function):
                function(*arguments)


_started: WeakSet[Cluster] = WeakSet()


@atexit.register
def _leave_all() -> None:
    for cluster in list(_started):
        cluster.leave()
