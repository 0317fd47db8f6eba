"""Maps events to the callbacks that handle them."""

import asyncio
import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Literal, TypeAlias

from tidings._errors import LaggedError
from tidings._heard import HeardKeys, KeyChange
from tidings._native import Feed, Running
from tidings._presence import Presence, Step
from tidings._sources import Derived
from tidings._types import Event, Snapshot

Call: TypeAlias = tuple[Callable[..., object], tuple[object, ...]]

_logger = logging.getLogger("tidings")


@dataclass(frozen=True, slots=True, eq=False)
class Callback:
    kind: Literal["join", "leave", "death", "key"]
    function: Callable[..., object]
    prefix: str = ""


class Calls(Derived[Event]):
    """Yields the callback calls for each event. It does not buffer, so the node can see how far behind it is."""

    def __init__(self, callbacks: list[Callback], running: Running, snapshot: Snapshot, events: Feed[Event]) -> None:
        """The caller may append to `callbacks` later, and must then call `wake`."""
        super().__init__(events)
        self._given = callbacks
        self._callbacks: list[Callback] = []
        self._running = running
        self._presence = Presence()
        self._presence.compare(snapshot)
        self._heard = {each: HeardKeys(each.prefix, snapshot) for each in list(callbacks) if each.kind == "key"}
        self._skips_until = 0
        self.caller: object = None
        """The thread or task that runs the callbacks."""

    def wake(self) -> None:
        # Whatever changes from now on is due to a new callback, even if an older one blocks and events are lost.
        self._remember_keys(self._given[len(self._callbacks) :])
        self._feed.wake()

    def take(self) -> list[Call] | None:
        try:
            event = self._feed.take()
            while event is not None and event.sequence <= self._skips_until:
                event = self._feed.take()
        except LaggedError as error:
            _logger.warning("callbacks are too slow, and skip at least %d events; raise event_buffer", error.lost)
            return self._adopt() + self._catch_up()
        # Adopt new callbacks after taking the event, so that none misses an event that followed its registration.
        calls = self._adopt()
        if event is None:
            return calls or None
        return calls + self._of_steps(self._presence.after(event)) + self._of_keys(lambda keys: keys.after(event))

    def _catch_up(self) -> list[Call]:
        """Skips to the present state, and returns the calls for how it differs from what the callbacks have heard."""
        snapshot = self._running.snapshot()
        self._skips_until = snapshot.sequence
        return self._of_steps(self._presence.compare(snapshot)) + self._of_keys(lambda keys: keys.compare(snapshot))

    def _remember_keys(self, callbacks: list[Callback]) -> None:
        for each in callbacks:
            if each.kind == "key" and each not in self._heard:
                self._heard.setdefault(each, HeardKeys(each.prefix, self._running.snapshot()))

    def _adopt(self) -> list[Call]:
        """Activates newly registered callbacks. Each join callback gets a call for every node that is already live."""
        new = self._given[len(self._callbacks) :]
        self._remember_keys(new)
        self._callbacks += new
        return [(each.function, (node,)) for each in new if each.kind == "join" for node in self._presence.live]

    def _of_steps(self, steps: list[Step]) -> list[Call]:
        return [(each.function, (about,)) for kind, about in steps for each in self._callbacks if each.kind == kind]

    def _of_keys(self, changes: Callable[[HeardKeys], list[KeyChange]]) -> list[Call]:
        wanting = (each for each in self._callbacks if each.kind == "key")
        return [(each.function, change) for each in wanting for change in changes(self._heard[each])]


@contextmanager
def logged(function: object, task: "asyncio.Task[None] | None" = None) -> Iterator[None]:
    """Logs and swallows a callback's exception. A cancellation propagates only if `task` itself is cancelled."""
    try:
        yield
    except (Exception, asyncio.CancelledError) as error:
        if isinstance(error, asyncio.CancelledError) and task is not None and task.cancelling():
            raise
        _logger.exception("the callback %s failed; it is called again for the next event", function)
