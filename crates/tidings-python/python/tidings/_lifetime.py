"""Ends the threads of nodes whose handle, event loop or interpreter ends."""

import atexit
import logging
import warnings
from collections.abc import AsyncGenerator, Callable
from concurrent.futures import Future
from typing import Self, TypeVar
from weakref import WeakSet

from tidings._errors import StoppedError
from tidings._feeds import awaited
from tidings._native import Running

T = TypeVar("T")

_logger = logging.getLogger("tidings")


class Lease:
    """Keeps a node running. Only its handle refers to this, so that iterators and callbacks keep no node alive."""

    def __init__(self, running: Running) -> None:
        self.running = running
        _leases.add(self)

    async def end_with_loop(self) -> Self:
        self._loop_end = _stop_with_loop(self.running)
        await anext(self._loop_end)
        return self

    def __del__(self) -> None:
        # At the interpreter's end the node has stopped, and this module may be gone.
        if self.running.is_running():
            _abandon(self.running, "its last reference was dropped; keep the cluster in a variable until it has left")


_leases: WeakSet[Lease] = WeakSet()


@atexit.register
def _end_all() -> None:
    for lease in list(_leases):
        lease.running.end()


async def _stop_with_loop(running: Running) -> AsyncGenerator[None]:
    """A loop that ends closes the generators which it has begun."""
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
    """Ends a node and then its threads, even if nobody waits for that any more. `None` if it had ended before."""
    try:
        return await awaited(how(running))
    except StoppedError:
        return None
    finally:
        running.stop()
