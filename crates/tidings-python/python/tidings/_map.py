"""Keys that any member may write, and that outlive their writer."""

import builtins
from collections.abc import AsyncIterator
from concurrent.futures import Future

from tidings import _native
from tidings._errors import SettingError, WriteError
from tidings._feeds import Items, awaited
from tidings._settings import Seconds, Value, checked_copies, seconds, text
from tidings._types import SharedChange, SharedEntry


def plain_entry(field: str, entry: SharedEntry) -> tuple[str, str | None, int]:
    if not (isinstance(entry, SharedEntry) and isinstance(entry.stamp, int) and 0 <= entry.stamp < 2**64):
        raise SettingError(f"{field} has {entry!r}; allowed: a SharedEntry that the shared map has returned")
    return entry.key, entry.value, entry.stamp


class BaseSharedMap:
    """The base class of both `SharedMap` types, with the methods that do not wait."""

    def __init__(self, running: _native.Running) -> None:
        self._map = running.shared_map()

    @property
    def is_open(self) -> bool:
        """Whether the node has fetched the map. Until then, reads may miss keys and writes fail."""
        return self._map.is_open()

    def get(self, key: str) -> str | None:
        """Returns the value of `key`, or `None` if it has none."""
        return self._map.get(key)

    def entry(self, key: str) -> SharedEntry | None:
        """Returns the entry of `key` with its stamp, even if it is a deletion."""
        return self._map.entry(key)

    def list(self, prefix: str = "") -> builtins.list[SharedEntry]:
        """Returns the values whose keys begin with `prefix`, in order of key."""
        return self._map.with_prefix(prefix)

    def entries(self) -> builtins.list[SharedEntry]:
        """Returns all entries, deletions included. Save them for the argument `restore_shared_map`."""
        return self._map.entries()

    def set_aside(self) -> builtins.list[SharedEntry]:
        """Returns the restored values that the map has left out when it opened, in order of key.

        They are older than thousands of deletions that this node has missed, and no peer has them. So either they were
        deleted, or only this node had them. Set such a key to restore it, or delete it. `entries` lacks these values.
        """
        return self._map.set_aside()

    def set(self, key: str, value: Value, stamp: int | None = None) -> SharedEntry:
        """Writes a value, and returns the entry that the map now has.

        The highest stamp wins, so with a `stamp` of your own, that may be another entry. Raises `WriteError` if the map
        is not open or the write exceeds a limit.
        """
        if stamp is not None and not (isinstance(stamp, int) and 0 <= stamp < 2**64):
            raise WriteError(f"stamp is {stamp!r}; allowed: an integer from 0 to 2**52 - 1")
        return self._map.set(key, text(key, value), stamp)

    def delete(self, key: str) -> SharedEntry:
        """Deletes a key, and returns the deletion's entry. Raises `WriteError` if the map is not open."""
        return self._map.delete(key)

    def stats(self) -> dict[str, int]:
        """Returns the map's size and counters."""
        return self._map.stats()

    def _wait_for_copies(self, entry: SharedEntry, count: int, timeout: Seconds) -> Future[None]:
        return self._map.wait_for_copies(plain_entry("entry", entry), checked_copies(count), seconds(timeout))


class SharedMap(BaseSharedMap):
    """The cluster's shared keys; see `Cluster.shared_map`.

    The last writer wins: of two concurrent writes to a key, one is lost. The map is no lock.
    """

    async def wait_until_open(self, timeout: Seconds = float("inf")) -> None:
        """Waits until the node has fetched the map. Raises `WaitError` after `timeout`."""
        await awaited(self._map.wait_until_open(seconds(timeout)))

    async def wait_for_copies(self, entry: SharedEntry, count: int, timeout: Seconds = float("inf")) -> None:
        """Waits until `count` other participants, 1 to 6, have merged an entry that `set` or `delete` has returned.

        Raises `WaitError` after `timeout`. The write stands.
        """
        await awaited(self._wait_for_copies(entry, count, timeout))

    def changes(self, prefix: str = "") -> AsyncIterator[SharedChange]:
        """Yields the present values below `prefix`, and then their changes. A slow reader skips to the latest value."""
        return Items(self._map.changes(prefix))
