"""The handle to a member of a cluster, for programs without asyncio."""

import atexit
import inspect
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from types import TracebackType
from typing import Generic, Self, TypeVar
from weakref import WeakSet

from tidings._callbacks import Callback, Calls, logged
from tidings._endings import failure
from tidings._errors import ServiceError, StoppedError, WaitError
from tidings._future import result as _result
from tidings._group import BaseGroup, MemberList
from tidings._handle import AnyNode, Handle
from tidings._lifetime import Lease
from tidings._map import BaseSharedMap
from tidings._native import Running
from tidings._services import BaseOffer, BaseService, BaseServices, Instances
from tidings._settings import AnyAddress, Seconds, Selection, address, seconds
from tidings._sources import Source
from tidings._types import (
    Answer,
    Change,
    Event,
    LeaveReport,
    Member,
    Message,
    NodeId,
    SharedChange,
    SharedEntry,
    ShutdownReport,
    Snapshot,
)

__all__ = ["Cluster", "Events", "Group", "Items", "Offer", "Service", "Services", "SharedMap"]

T = TypeVar("T")


class Items(Iterator[T], Generic[T]):
    """A blocking iterator that ends when the node stops. Threads may share it; each item goes to one of them."""

    def __init__(self, source: Source[T]) -> None:
        self._source = source

    def __next__(self) -> T:
        return self.next()

    def next(self, timeout: Seconds = float("inf")) -> T:
        """Returns the next item, or raises `WaitError` after `timeout`. A timeout loses no item."""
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
    """An iterator over all events after `snapshot`.

    A slow reader loses the oldest events and gets a `LaggedError` with their number. Iteration can then continue.
    """

    def __init__(self, snapshot: Snapshot, source: Source[Event]) -> None:
        super().__init__(source)
        self.snapshot = snapshot


class Group(BaseGroup):
    """The live members that satisfy a condition, kept current; see `Cluster.group`.

    Any thread may read it. It does not keep the node running, and keeps its last list when the node stops.
    """

    def changed(self, seen: MemberList, timeout: Seconds = float("inf")) -> MemberList | None:
        """Waits for a newer list than `seen`, and returns it. Returns `None` once the node has stopped.

        New values count only for the keys that the group has chosen. Raises `WaitError` after `timeout`.
        """
        try:
            return self._wrap(Items(self._after(seen)).next(timeout))
        except StopIteration:
            return None


class Service(BaseService):
    """The instances of one service, kept current; see `Services.find`. Any thread may read it."""

    def changed(self, seen: Instances, timeout: Seconds = float("inf")) -> Instances | None:
        """Waits for a newer list than `seen`, and returns it. Returns `None` once the node has stopped.

        Raises `WaitError` after `timeout`.
        """
        try:
            return self._wrap(Items(self._after(seen)).next(timeout))
        except StopIteration:
            return None


class Offer(BaseOffer):
    """An instance that this node offers; see `Services.offer`.

    `with` drains it at the end of the block, unless it is drained, and then withdraws it. If an exception
    ends the block, agents report a failure instead. Cancellation, Ctrl-C and exits with 0, 130 or 143 are no failures.
    """

    def drain(self, reason: str = "") -> bool:
        """Stops new requests, and waits until the other members have had time to hear. Keep serving meanwhile.

        Returns whether any member has confirmed it. That takes about 3 s, and at most 9 s in the tidings dialect.
        """
        return _result(self._offer.drain(reason))

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        try:
            if spread := self._offer.finish(failure(error)):
                _result(spread)
        except (ServiceError, StoppedError):
            pass  # The offer has ended already.
        finally:
            self.withdraw()


class Services(BaseServices):
    """Offers and finds services, together with agents and Rust programs; see `Cluster.services`."""

    def offer(self, name: str, address: AnyAddress, *, id: str = "default") -> Offer:
        """Offers an instance of the service `name`, until the offer is withdrawn or dropped. Listen first.

        The host `0.0.0.0` or `::` stands for the node's advertised host. Give each instance of a service on this node
        its own `id`. Raises `ServiceError` for a bad name, id or address, or if the instance is offered already.
        """
        return Offer(*self._offer(name, address, id))

    def find(self, name: str) -> Service:
        """Follows the service `name`. Call it once, and call the result's `load` for each request."""
        return Service(self._services.find(name))


class SharedMap(BaseSharedMap):
    """The cluster's shared keys; see `Cluster.shared_map`.

    The last writer wins: of two concurrent writes to a key, one is lost. The map is no lock.
    """

    def wait_until_open(self, timeout: Seconds = float("inf")) -> None:
        """Waits until the node has fetched the map. Raises `WaitError` after `timeout`."""
        _result(self._map.wait_until_open(seconds(timeout)))

    def wait_for_copies(self, entry: SharedEntry, count: int, timeout: Seconds = float("inf")) -> None:
        """Waits until `count` other participants, 1 to 6, have merged an entry that `set` or `delete` has returned.

        Raises `WaitError` after `timeout`. The write stands.
        """
        _result(self._wait_for_copies(entry, count, timeout))

    def changes(self, prefix: str = "") -> Items[SharedChange]:
        """Yields the present values below `prefix`, and then their changes. A slow reader skips to the latest value."""
        return Items(self._map.changes(prefix))


class Cluster(Handle):
    """A member of a cluster, from `start` to `leave`, with the calls of `tidings.Cluster`.

    ```python
    with Cluster("web-1", seeds=["127.0.0.1:7000"], key_values={"role": "web"}) as cluster:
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
        """Starts or restarts the node, in a forked child too. `with` calls this on entry, and `leave` on exit."""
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
        """Notifies the other members and stops the node. They see it as left, not as dead."""
        left = self._end(Running.leave)
        return LeaveReport(0, timed_out=False) if left is None else LeaveReport(*left)

    def shutdown(self) -> ShutdownReport:
        """Stops the node without a farewell, so peers declare it dead a few seconds later.

        If another member is live, the node first hands its pending writes over, for at most a second.
        """
        return ShutdownReport(handed_over=bool(self._end(Running.shutdown)))

    def _end(self, how: Callable[[Running], Future[T]]) -> T | None:
        """Stops the node, then waits a limited time for the callbacks to handle the remaining events."""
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
    ) -> Items[Change]:
        """Yields additions, updates and removals among the live members that satisfy `condition`.

        The iterator starts with the current members, including this node, and cannot lag. With `keys` or `key_prefix`,
        only the matching keys cause updates. If `condition` reads no other keys, set `ignore_other_keys` to skip
        calling it when they change. An exception from `condition` propagates and ends the iterator.

        With `hold`, members are held and `condition` runs as for a `group`.
        """
        return Items(self._changes(condition, Selection(keys, key_prefix, ignore_other_keys), hold))

    def watch_live_nodes(self) -> Items[tuple[NodeId, ...]]:
        """Yields the ids of the live members, first at once and then on every change."""
        return Items(self._running.watch_live_nodes())

    def watch_key(self, key: str) -> Items[dict[NodeId, str]]:
        """Yields each live member's value for `key`, first at once and then on every change."""
        return Items(self._running.watch_key(key))

    def query(self, body: str | bytes, timeout: Seconds = 2.0) -> Items[Answer]:
        """Sends a query to all other live members, and yields their answers until `timeout`."""
        return Items(self._query(body, timeout))

    def messages(self) -> Items[Message]:
        """Yields the messages sent to this node. Each message is delivered to only one reader."""
        return Items(self._current.messages)

    # Waiting.

    def join(self, *addresses: AnyAddress) -> NodeId:
        """Dials these addresses once, and returns the first member that answers."""
        return _result(self._running.join([address("addresses", given) for given in addresses]))

    def wait_for_members(self, count: int, timeout: Seconds = float("inf")) -> list[NodeId]:
        """Waits until at least `count` members are live, including this node, and returns their ids."""
        return _result(self._running.wait_for_members(count, seconds(timeout)))

    def wait_for_key(self, key: str, name: str | None = None, timeout: Seconds = float("inf")) -> tuple[NodeId, str]:
        """Waits until any live member, or the member `name`, has `key`. Returns its id and the value."""
        return _result(self._running.wait_for_key(key, name, seconds(timeout)))

    def wait_for(self, condition: Callable[[Snapshot], bool], timeout: Seconds = float("inf")) -> Snapshot:
        """Waits for a snapshot that satisfies `condition`, which is checked after events, not on a timer."""
        running, began = self._running, time.monotonic()
        snapshot = running.snapshot()
        while not condition(snapshot):
            snapshot = _result(running.snapshot_after(snapshot.sequence, seconds(timeout), time.monotonic() - began))
        return snapshot

    def wait_until_synced(self, timeout: Seconds = float("inf")) -> None:
        """Waits until this node holds the keys that the live members had when it joined.

        A node without seeds counts as synced.
        """
        _result(self._running.wait_until_synced(seconds(timeout)))

    def wait_for_ended_members(self, timeout: Seconds = float("inf")) -> None:
        """Waits until this node is synced and has the members that `fetch_ended_within` asks for, with their keys.

        The node asks up to 16 members, one in each round.
        """
        _result(self._running.wait_for_ended_members(seconds(timeout)))

    def wait_until_stopped(self) -> None:
        """Waits until the node has stopped, without stopping it. Returns at once if it does not run."""
        with suppress(StoppedError):
            _result(self._running.wait_until_stopped())

    def wait_until_replicated(self, version: int, timeout: Seconds = float("inf")) -> None:
        """Waits until three other live members, or all if there are fewer, hold this version of this node's keys.

        It also waits while this node is not synced, is isolated, or is alone. Only a node that has no seed but itself
        succeeds alone. To require a number of copies, use `wait_for_copies`.
        """
        _result(self._wait_until_replicated(version, timeout))

    def wait_for_copies(self, version: int, count: int, timeout: Seconds = float("inf")) -> None:
        """Waits until `count` other live members, 1 to 6, hold this version of this node's keys.

        The count is never lowered. Raises `SettingError` if it is out of range, and `WaitError` after `timeout`. The
        write stands in both cases. A restart under the same name erases the copies.
        """
        _result(self._wait_for_copies(version, count, timeout))

    def send(self, to: AnyNode, body: str | bytes) -> None:
        """Sends a message to one live member and waits for its acknowledgement. `to` is a name, member or id."""
        _result(self._send(to, body))

    def reload_tls(self) -> None:
        """Reloads the certificate files. If they are invalid, the node keeps its current certificates."""
        _result(self._running.reload_tls(False))

    def force_reload_tls(self) -> list[str]:
        """Reloads the TLS files even if that cuts off live members, and returns their names."""
        return _result(self._running.reload_tls(True))

    def reload_key(self) -> None:
        """Reloads `key_file`. Rejects keys that would cut this node off from live members."""
        _result(self._running.reload_key(False))

    def force_reload_key(self) -> list[str]:
        """Reloads `key_file` even if that cuts off live members, and returns their names."""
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
