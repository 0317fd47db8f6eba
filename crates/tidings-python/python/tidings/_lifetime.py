"""Ends the threads of nodes whose event loop or interpreter ends."""

import atexit
from collections.abc import AsyncGenerator
from typing import Any
from weakref import WeakSet

from tidings._errors import StoppedError
from tidings._native import Running
from tidings._settings import log_level

_running: WeakSet[Running] = WeakSet()


@atexit.register
def _end_all() -> None:
    for running in list(_running):
        running.end()


async def start(settings: dict[str, Any], preset: str, protocol: dict[str, Any]) -> tuple[Running, object]:
    """Starts a node. It stops with the event loop, and when the second object that is returned is dropped."""
    running = await Running.start(settings, preset, protocol, log_level())
    _running.add(running)
    loop_end = _stop_with_loop(running)
    await anext(loop_end)
    return running, loop_end


async def _stop_with_loop(running: Running) -> AsyncGenerator[None]:
    """A loop that ends closes the generators which it has begun."""
    try:
        yield
    finally:
        running.stop()


async def shut_down(running: Running) -> None:
    """Ends a node and then its threads, even if nobody waits for that any more."""
    try:
        await running.shutdown()
    except StoppedError:
        pass
    finally:
        running.stop()
