"""Adapts the native module's futures and feeds to asyncio."""

import asyncio
from collections.abc import AsyncIterator
from concurrent.futures import Future
from contextlib import suppress
from typing import Generic, Self, TypeVar

from tidings._errors import StoppedError
from tidings._sources import Source
from tidings._types import Event, Snapshot

T = TypeVar("T")

_MOST_AT_ONCE = 100


async def awaited(future: Future[T]) -> T:
    """Awaits `future`, and cancels it if the wait is cancelled. Unlike `wrap_future`, it tolerates a closed loop."""
    loop, done = asyncio.get_running_loop(), asyncio.Event()

    def wake(_: object) -> None:
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(done.set)

    future.add_done_callback(wake)
    try:
        await done.wait()
    finally:
        future.cancel()
    return future.result()


async def ready(source: Source[T]) -> None:
    """Waits until `source` may have an item, or the node has stopped."""
    with suppress(StoppedError):
        await awaited(source.ready())


class Items(AsyncIterator[T], Generic[T]):
    """An async iterator that ends when the node stops. Cancelling a wait loses no item."""

    def __init__(self, feed: Source[T]) -> None:
        self._feed = feed
        self._at_once = 0

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        if self._at_once >= _MOST_AT_ONCE:
            # Yield to the event loop, so that a backlog does not starve other tasks.
            self._at_once = 0
            await asyncio.sleep(0)
        while (item := self._feed.take()) is None:
            if self._feed.has_ended():
                raise StopAsyncIteration
            self._at_once = 0
            await ready(self._feed)
        self._at_once += 1
        return item


class Events(Items[Event]):
    """An iterator over all events after `snapshot`.

    A slow reader loses the oldest events and gets a `LaggedError` with their number. Iteration can then continue.
    """

    def __init__(self, snapshot: Snapshot, feed: Source[Event]) -> None:
        super().__init__(feed)
        self.snapshot = snapshot
