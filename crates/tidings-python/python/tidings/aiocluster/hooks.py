"""Runs a program's hooks in a background task, one at a time and in order."""

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, TypeAlias

from tidings.aiocluster.entities import NodeId, VersionedValue

__all__ = ("HookStats",)

NodeEventCallback: TypeAlias = Callable[[NodeId], Awaitable[None]]
KeyChangeCallback: TypeAlias = Callable[[NodeId, str, VersionedValue | None, VersionedValue], Awaitable[None]]

_logger = logging.getLogger("tidings")


@dataclass(frozen=True, slots=True)
class HookStats:
    """Counters for the events that had hooks registered."""

    enqueued: int
    processed: int
    dropped: int
    """Events dropped because the queue was full, the event loop was blocked too long, or the cluster closed. In the
    first two cases, the hooks then catch up with the present state."""
    errors: int
    """The number of exceptions that hooks raised."""
    queue_size: int


class HookQueue:
    """A bounded queue of events for hooks.

    Once an event has been dropped, so are all further ones, until the hooks have emptied the queue. It then calls
    `catch_up`, which may exceed `maxsize` to queue what they have missed.
    """

    def __init__(self, maxsize: int, catch_up: Callable[[], None]) -> None:
        self._maxsize = maxsize
        self._catch_up = catch_up
        self._is_behind = False
        self._waiting: deque[tuple[tuple[Callable[..., Awaitable[None]], ...], tuple[Any, ...]]] = deque()
        self._news = asyncio.Event()
        self._idle = asyncio.Event()
        self._idle.set()
        self._worker: asyncio.Task[None] | None = None
        self._stopping: asyncio.Task[None] | None = None
        self._enqueued = self._processed = self._dropped = self._errors = 0

    def stats(self) -> HookStats:
        return HookStats(self._enqueued, self._processed, self._dropped, self._errors, len(self._waiting))

    def admits(self, has_hooks: bool) -> bool:
        """Returns whether the next event may be queued. Otherwise it is dropped, and counted if it has hooks."""
        if has_hooks and (self._is_behind or len(self._waiting) >= self._maxsize):
            self.lost(1)
        return not self._is_behind

    def put(self, hooks: tuple[Callable[..., Awaitable[None]], ...], *arguments: object) -> None:
        """Queues a call of each hook with `arguments`. Does nothing if `hooks` is empty."""
        if not hooks:
            return
        self._enqueued += 1
        self._waiting.append((hooks, arguments))
        self._news.set()
        self._idle.clear()

    def lost(self, events: int) -> None:
        """Counts events that were lost before they reached this queue."""
        if not self._is_behind:
            _logger.warning("hooks are too slow, and will skip to the present state; raise hook_queue_maxsize")
        self._dropped += events
        self._is_behind = True
        self._news.set()
        self._idle.clear()

    def start(self) -> None:
        self._worker = asyncio.create_task(self._work(), name="tidings-hooks")

    async def _work(self) -> None:
        while True:
            while self._waiting:
                hooks, arguments = self._waiting.popleft()
                try:
                    for hook in hooks:
                        await self._call(hook, arguments)
                finally:
                    self._processed += 1
            if self._is_behind:
                self._is_behind = False
                self._catch_up()
                continue
            self._idle.set()
            self._news.clear()
            await self._news.wait()

    async def _call(self, hook: Callable[..., Awaitable[None]], arguments: tuple[object, ...]) -> None:
        try:
            await hook(*arguments)
        except Exception:
            self._failed(hook)
        except asyncio.CancelledError:
            # Propagate only the worker's own cancellation. Any other one counts as a failure of the hook.
            task = asyncio.current_task()
            if task is None or task.cancelling():
                raise
            self._failed(hook)

    def _failed(self, hook: Callable[..., Awaitable[None]]) -> None:
        self._errors += 1
        _logger.exception("the hook %s failed; it is called again for the next event", hook)

    async def stop(self, drain: bool, timeout: float) -> None:
        """Stops the worker and drops pending events. With `drain`, first waits up to `timeout` for the hooks."""
        if self._worker is None:
            return
        if asyncio.current_task() is self._worker:
            # A hook closes the cluster, and cannot wait for itself.
            self._stopping = asyncio.create_task(self.stop(drain, timeout))
            return
        if drain:
            try:
                await asyncio.wait_for(self._idle.wait(), timeout)
            except TimeoutError:
                _logger.warning("hooks did not end within %g s; %d events are dropped", timeout, len(self._waiting))
        self._worker.cancel()
        await asyncio.wait([self._worker])
        self._dropped += len(self._waiting)
        self._waiting.clear()
