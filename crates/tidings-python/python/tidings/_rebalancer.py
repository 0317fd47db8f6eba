"""The handover of a server's shard keys."""

import sys
from collections.abc import Callable
from typing import Generic, Self, TypeVar

from tidings import _native
from tidings._group import Placement
from tidings._types import Member, check_placement

K = TypeVar("K", str, bytes)


class Transfer(Generic[K]):
    """Keys whose present values a server must send to one member; see `Rebalancer.poll`.

    Send them in a `with` block. If the block ends before `Rebalancer.confirm`, the transfer has failed.
    """

    recipient: Member
    """The member that must get the keys. It is never this node."""
    keys: tuple[K, ...]
    """The keys, of which there is at least one."""

    def __init__(self, transfer: _native.Transfer, recipient: Member, keys: tuple[K, ...]) -> None:
        self._transfer = transfer
        self.recipient = recipient
        self.keys = keys

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self._transfer.end()

    def __repr__(self) -> str:
        return f"<Transfer of {len(self.keys)} keys to {self.recipient.name!r}>"


class Rebalancer(Generic[K]):
    """Says which of a server's shard keys to send to whom, and when to drop them. It does no I/O, and stores no values.

    If all servers follow it, a key always has a copy unless its last holder crashes. All keys are sent again when the
    owners change, and every ten minutes. With threads, keep it under the same lock as the values. With asyncio, do not
    `await` between one of its calls and the matching change of the values.
    """

    def __init__(self, batch: int) -> None:
        """Each transfer has up to `batch` keys."""
        if not isinstance(batch, int) or batch < 1:
            raise ValueError(f"batch is {batch!r}; allowed: a whole number, 1 or more")
        self._rebalancer = _native.Rebalancer(min(batch, sys.maxsize))

    def arrived(self, key: K, is_new: bool) -> None:
        """Notes that `key` was written, or read from the disk. `is_new` says whether the stored value has changed.

        Call it before you acknowledge the write, even if you had that value already: the sender may drop its copy.
        """
        check_placement(key, 0, None)
        self._rebalancer.arrived(key, is_new)

    def remove(self, key: K) -> None:
        """Forgets a key that the server has deleted by itself, for example because its value has expired."""
        check_placement(key, 0, None)
        self._rebalancer.remove(key)

    def poll(self, placement: Placement) -> list[Transfer[K]]:
        """Returns the transfers to begin now. Read their values at once, and send them concurrently, with a timeout.

        Call this several times a second, with the current placement. Each recipient gets one transfer at a time.
        """
        if not isinstance(placement, Placement):
            raise TypeError(f"placement is {placement!r}; allowed: a result of placement()")
        rows = self._rebalancer.poll(placement._placement)
        return [Transfer(it, placement._members._named([name])[0], tuple(keys)) for it, name, keys in rows]

    def confirm(self, transfer: Transfer[K], drop_key: Callable[[K], object]) -> None:
        """Notes that the recipient has acknowledged all keys. Calls `drop_key` for each key that must now be deleted.

        Raises `ValueError` if the transfer was confirmed before, or if its `with` block has ended.
        """
        if not isinstance(transfer, Transfer):
            raise TypeError(f"transfer is {transfer!r}; allowed: an item of the result of poll()")
        if not callable(drop_key):
            raise TypeError(f"drop_key is {drop_key!r}; allowed: a function that takes a key")
        dropped = self._rebalancer.confirm(transfer._transfer)
        if dropped is None:
            raise ValueError(f"{transfer!r} has ended; confirm it once, inside its `with` block")
        for key in dropped:
            drop_key(key)

    def pending(self) -> list[K]:
        """Returns the keys that an owner may still lack, or that have no owner, as of the last poll."""
        return self._rebalancer.pending()

    @property
    def is_handed_over(self) -> bool:
        """Whether the server may exit: no key is pending, and it has no keys or was not in the last poll's list.

        Ask only once the server refuses all writes.
        """
        return self._rebalancer.is_handed_over()
