"""A list of members that the node keeps current, for a lookup at each request."""

import logging
import sys
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import overload

from tidings import _native
from tidings._feeds import Items
from tidings._settings import Seconds, Selection, seconds
from tidings._sources import Source
from tidings._types import Member, check_placement, checked_weight

_logger = logging.getLogger("tidings")


class MemberList(Sequence[Member]):
    """The members of a group at one moment, in order of name. The list never changes.

    Each live `Member` has the values of all its keys at that moment, and a held one those at its end.
    """

    def __init__(self, members: _native.MemberList) -> None:
        self._list = members
        self._converted: dict[str, Member] = {}

    @cached_property
    def _names(self) -> list[str]:
        return self._list.names()

    def _named(self, names: Iterable[str]) -> tuple[Member, ...]:
        return tuple(member for member in map(self.get, names) if member is not None)

    def __len__(self) -> int:
        return self._list.count()

    def __iter__(self) -> Iterator[Member]:
        return iter(self._named(self._names))

    @overload
    def __getitem__(self, position: int) -> Member: ...
    @overload
    def __getitem__(self, position: slice) -> tuple[Member, ...]: ...
    def __getitem__(self, position: int | slice) -> Member | tuple[Member, ...]:
        if isinstance(position, slice):
            return self._named(self._names[position])
        return self._named([self._names[position]])[0]

    def __contains__(self, member: object) -> bool:
        """Returns whether the list has a member of this name, or with the id of this `Member`."""
        if isinstance(member, Member):
            return (listed := self.get(member.name)) is not None and listed.id == member.id
        return isinstance(member, str) and self.get(member) is not None

    def get(self, name: str) -> Member | None:
        """Looks up a member by name, in constant time."""
        member = self._converted.get(name)
        if member is None and (member := self._list.get(name)) is not None:
            self._converted[name] = member
        return member

    def held(self) -> tuple[Member, ...]:
        """Returns the members that have ended, and are listed only because the group holds them."""
        return self._named(self._list.held())

    @property
    def is_inconclusive(self) -> bool:
        """Whether the list may be empty only because this node restarted while it was cut off.

        Only a group with `hold` on a node with `remember_members` can tell. Keep what you had, or answer with an error.
        """
        return self._list.is_inconclusive()

    def is_same(self, other: "MemberList") -> bool:
        """Returns whether both come from the same refresh of the same group. Any new value makes another list."""
        return self._list.is_same(other._list)

    def owners(
        self,
        key: str | bytes,
        count: int = 1,
        *,
        weight: Callable[[Member], int] | None = None,
        distinct: str | None = None,
    ) -> tuple[Member, ...]:
        """Returns the `count` members that own a shard key, primary owner first, as `Snapshot.owners` does.

        Held members own keys too, although other nodes have given them to new owners: holding suits routing and not
        ownership.
        """
        check_placement(key, count, distinct)
        return self.placement(count, weight=weight, distinct=distinct).owners(key)

    def placement(
        self,
        copies: int,
        *,
        weight: Callable[[Member], int] | None = None,
        distinct: str | None = None,
        spread: str | None = None,
    ) -> "Placement":
        """Places each shard key on `copies` members, as `owners` does. All servers and clients must pass the same.

        `spread` names a key, such as "zone", in whose value the owners differ. If there are too few values, the best of
        the other members fill up. `distinct` does the same, but never fills up.
        """
        if not isinstance(copies, int) or copies < 0:
            raise ValueError(f"copies is {copies!r}; allowed: a whole number, 0 or more")
        check_placement("", copies, distinct)
        if not isinstance(spread, str | None):
            raise TypeError(f'spread is {spread!r}; allowed: a key, such as "zone"')
        if distinct is not None and spread is not None:
            raise ValueError(f"distinct is {distinct!r}, and spread is {spread!r}; pass only one of them")

        weights = None
        if weight is not None:
            candidates = (member for member in self if distinct is None or distinct in member)
            weights = {member.name: checked_weight(member, weight) for member in candidates}
        return Placement(self, self._list.placement(min(copies, sys.maxsize), weights, distinct, spread))

    def __repr__(self) -> str:
        return f"<MemberList {self._names}>"


@dataclass(frozen=True, slots=True)
class Handover:
    """What a server does with a shard key that it stores; see `Placement.handover`."""

    recipients: tuple[Member, ...]
    """The members that must get the key: its owners, except this node."""
    may_drop: bool
    """Whether this node may drop the key once all have acknowledged it, unless it has arrived again since it was sent.

    `False` for an owner. Also `False` if this node is not in the list: a draining server keeps its keys to the end.
    """


class Placement:
    """A member list, and the rule by which shard keys are placed on it; see `MemberList.placement`."""

    def __init__(self, members: MemberList, placement: _native.Placement) -> None:
        self._members = members
        self._placement = placement

    def owners(self, key: str | bytes) -> tuple[Member, ...]:
        """Returns the members that own `key`, primary owner first. They may be too few: write to `try_owners`."""
        return self._members._named(self._placement.owners(_encoded(key)))

    def try_owners(self, key: str | bytes) -> tuple[Member, ...]:
        """Like `owners`, but raises `TooFewOwnersError` unless there is one for each copy."""
        return self._members._named(self._placement.try_owners(_encoded(key)))

    def is_mine(self, key: str | bytes) -> bool:
        """Returns whether this node is one of the owners of `key`. That is no lock: another node's list may differ."""
        return self._placement.is_mine(_encoded(key))

    def handover(self, key: str | bytes) -> Handover | None:
        """Says who must get a key that this node stores, and whether this node may then drop it.

        Returns `None` if the key has no owner: keep it, and ask again later. While two servers' lists differ, each may
        hand the key to the other. So a key that arrives during its own handover must stay, even if it is no newer.
        A `Rebalancer` sees to that, for all keys of a server.
        """
        handover = self._placement.handover(_encoded(key))
        return None if handover is None else Handover(self._members._named(handover[0]), handover[1])

    def has_same_owners(self, other: "Placement") -> bool:
        """Returns whether no member has come, gone or restarted, or changed its weight or zone."""
        if not isinstance(other, Placement):
            raise TypeError(f"other is {other!r}; allowed: a result of MemberList.placement()")
        return self._placement.has_same_owners(other._placement)

    def __repr__(self) -> str:
        return f"<Placement on {self._members._names}>"


def _encoded(key: str | bytes) -> bytes:
    check_placement(key, 0, None)
    return key.encode() if isinstance(key, str) else key


class BaseGroup:
    """The base class of both `Group` types, with the methods that do not wait."""

    def __init__(
        self,
        running: _native.Running,
        condition: Callable[[Member], object] | None,
        selection: Selection,
        hold: Seconds | None,
    ) -> None:
        if not (condition is None or callable(condition)):
            raise TypeError(f"condition is {condition!r}; allowed: a function that takes a Member")

        # This object owns the condition, because the garbage collector cannot see cycles through the native module.
        self._condition = None if condition is None else _logging_errors(condition)
        borrowed = None if self._condition is None else weakref.proxy(self._condition)
        self._group = running.group(borrowed, selection, seconds(hold or 0))
        self._last = MemberList(self._group.load())

    def load(self) -> MemberList:
        """Returns the current list, in constant time. It includes this node's own writes."""
        return self._wrap(self._group.load())

    def refresh(self) -> None:
        """Lets the node call the condition again for all members, after something else that it reads has changed.

        This does not wait: if the list differs, `changed` returns the new one.
        """
        self._group.refresh()

    def _wrap(self, members: _native.MemberList) -> MemberList:
        """Reuses the last list if possible, which has already converted its members."""
        last = self._last
        if not members.is_same(last._list):
            last = self._last = MemberList(members)
        return last

    def _after(self, seen: MemberList) -> Source[_native.MemberList]:
        if not isinstance(seen, MemberList):
            raise TypeError(f"seen is {seen!r}; allowed: a list that load() or changed() has returned")
        return self._group.after(seen._list)


class Group(BaseGroup):
    """The live members that satisfy a condition, kept current; see `Cluster.group`.

    Any thread may read it. It does not keep the node running, and keeps its last list when the node stops.
    """

    async def changed(self, seen: MemberList) -> MemberList | None:
        """Waits for a newer list than `seen`, and returns it. Returns `None` once the node has stopped.

        New values count only for the keys that the group has chosen.
        """
        async for members in Items(self._after(seen)):
            return self._wrap(members)
        return None


def _logging_errors(condition: Callable[[Member], object]) -> Callable[[Member], bool]:
    """Turns exceptions into `False`, so that one member's malformed value fails no lookup. Logs the first."""
    has_failed = False

    def matches(member: Member) -> bool:
        nonlocal has_failed
        try:
            return bool(condition(member))
        except Exception:
            if not has_failed:
                has_failed = True
                _logger.exception("a group's condition failed for %r; the group leaves out such members", member.name)
            return False

    return matches
