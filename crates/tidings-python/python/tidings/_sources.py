"""What iterators read, with or without asyncio."""

import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Future
from typing import Generic, Protocol, TypeVar

from tidings._native import Feed
from tidings._types import Change, Member

T = TypeVar("T")
U = TypeVar("U")
T_co = TypeVar("T_co", covariant=True)


class Source(Protocol[T_co]):
    """A reader takes what is there, and waits if that is nothing. So a wait that is given up loses nothing."""

    def take(self) -> T_co | None:
        """The next item; `None` if there is none now."""

    def has_ended(self) -> bool:
        """Whether `take` has found that there will be no more items."""

    def ready(self) -> Future[None]:
        """Done when another `take` is worth a try."""


class Derived(Generic[T]):
    """A source whose `take` makes its items of those of a feed."""

    def __init__(self, feed: Feed[T]) -> None:
        self._feed = feed

    def has_ended(self) -> bool:
        return self._feed.has_ended()

    def ready(self) -> Future[None]:
        return self._feed.ready()


class Distinct(Derived[T], Generic[T, U]):
    """What `convert` makes of each value of a watch, unless it looks like the one before."""

    def __init__(self, feed: Feed[T], convert: Callable[[T], U], look: Callable[[U], object] = lambda it: it) -> None:
        super().__init__(feed)
        self._convert = convert
        self._look = look
        self._last: object = object()
        self._taking = threading.RLock()

    def take(self) -> U | None:
        with self._taking:
            if (taken := self._feed.take()) is None:
                return None
            value = self._convert(taken)
            last, self._last = self._last, self._look(value)
            return None if self._last == last else value


class Conditioned(Derived[Change]):
    """Owns the condition of its feed: the garbage collector finds no cycle that leads through the native half."""

    def __init__(
        self, condition: Callable[[Member], object] | None, make: Callable[[Callable[[Member], object]], Feed[Change]]
    ) -> None:
        self._holds: Callable[[Member], object] = lambda member: condition is None or condition(member)
        super().__init__(make(weakref.proxy(self._holds)))

    def take(self) -> Change | None:
        return self._feed.take()
