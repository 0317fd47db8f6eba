"""The sources from which both the async and the blocking iterators read."""

import weakref
from collections.abc import Callable
from concurrent.futures import Future
from typing import Generic, Protocol, TypeVar

from tidings._native import Feed
from tidings._types import Change, Member

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)


class Source(Protocol[T_co]):
    """A source of items. Taking and waiting are separate steps, so an abandoned wait loses no item."""

    def take(self) -> T_co | None:
        """Returns the next item, or `None` if none is available now."""

    def has_ended(self) -> bool:
        """Returns whether `take` has reached the end of the items."""

    def ready(self) -> Future[None]:
        """Returns a future that completes when `take` may have a new result."""


class Derived(Generic[T]):
    """The base of sources that transform the items of a native feed."""

    def __init__(self, feed: Feed[T]) -> None:
        self._feed = feed

    def has_ended(self) -> bool:
        return self._feed.has_ended()

    def ready(self) -> Future[None]:
        return self._feed.ready()


class Conditioned(Derived[Change]):
    """Owns the feed's condition, because the garbage collector cannot see cycles through the native module."""

    def __init__(
        self,
        condition: Callable[[Member], object] | None,
        make: Callable[[Callable[[Member], object] | None], Feed[Change]],
    ) -> None:
        self._holds: Callable[[Member], object] = lambda member: condition is None or condition(member)
        super().__init__(make(None if condition is None else weakref.proxy(self._holds)))

    def take(self) -> Change | None:
        return self._feed.take()
