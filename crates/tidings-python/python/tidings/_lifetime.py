"""Stops a node's threads when its handle is dropped, its event loop ends or the interpreter exits."""

import atexit
import logging
import warnings
from collections.abc import AsyncGenerator, Callable
from concurrent.futures import Future
from typing import Self, TypeVar
from weakref import WeakSet

from tidings._errors import StoppedError
from tidings._feeds import awaited
from tidings._native import Running, join_threads

T = TypeVar("T")

_logger = logging.getLogger("tidings")


class Lease:
    """Keeps a node running. Only the handle holds the lease, so iterators and callbacks do not keep a node alive."""

    def __init__(self, running: Running) -> None:
        self.running = running
        _leases.add(self)

    async def end_with_loop(self) -> Self:
        self._loop_end = _stop_with_loop(self.running)
        await anext(self._loop_end)
        return self

    def __del__(self) -> None:
        # At interpreter exit the node has already stopped, and this module's globals may be gone.
        if self.running.is_running():
            _abandon(self.running, "its last reference was dropped; keep the cluster in a variable until it has left")


_leases: WeakSet[Lease] = WeakSet()


@atexit.register
def _end_all() -> None:
    for lease in list(_leases):
        lease.running.stop()
    join_threads()


async def _stop_with_loop(running: Running) -> AsyncGenerator[None]:
    """Stops the node when the event loop shuts down, which closes all started async generators."""
    try:
        yield
    finally:
        if running.is_running():
            _abandon(running, "its event loop ended; use `async with`, or tidings.blocking.Cluster without asyncio")


def _abandon(running: Running, why: str) -> None:
    text = f"node {running.id().name!r} stopped without a goodbye, because {why}"
    running.stop()
    _logger.warning("%s", text)
    warnings.warn(text, ResourceWarning, stacklevel=1)


async def end(running: Running, how: Callable[[Running], Future[T]]) -> T | None:
    """Stops a node with `how`, then its threads, even if cancelled. Returns `None` if the node had already stopped."""
    try:
        return await awaited(how(running))
    except StoppedError:
        return None
    finally:
        running.stop()
