"""Async iterators over what a node hears."""

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Generic, Self, TypeVar

from tidings._errors import StoppedError
from tidings._native import Feed
from tidings._types import Event, Snapshot

T = TypeVar("T")

_MOST_AT_ONCE = 100


class Items(AsyncIterator[T], Generic[T]):
    """Ends when the node does. Nothing is lost if you stop waiting for an item: the next call returns it."""

    def __init__(self, feed: Feed[T]) -> None:
        self._feed = feed
        self._at_once = 0

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        if self._at_once >= _MOST_AT_ONCE:
            # Others have their turn, however much there is to read.
            self._at_once = 0
            await asyncio.sleep(0)
        more = True
        while True:
            item = self._feed.take()
            if item is not None:
                self._at_once += 1
                return item
            if not more:
                raise StopAsyncIteration
            self._at_once = 0
            more = await is_ready(self._feed)


async def is_ready(feed: Feed[T]) -> bool:
    """Waits until there is something to take; `False` at the end."""
    try:
        return await feed.ready()
    except StoppedError:
        return False


class Events(Items[Event]):
    """All events after `snapshot`, without a gap.

    Who reads too slowly loses the oldest, and gets a `LaggedError` that says how many. After it, the iterator goes on.
    """

    def __init__(self, snapshot: Snapshot, feed: Feed[Event]) -> None:
        super().__init__(feed)
        self.snapshot = snapshot


class Changes(AsyncIterator[T], Generic[T]):
    """The current value first, and then the latest after each change. Who reads slowly skips what is between."""

    def __init__(self, values: AsyncIterator[T], seen: Callable[[T], object] = lambda value: value) -> None:
        self._values = values
        self._seen = seen
        self._last: object = _NOTHING

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        async for value in self._values:
            seen = self._seen(value)
            if seen != self._last:
                self._last = seen
                return value
        raise StopAsyncIteration


_NOTHING = object()
