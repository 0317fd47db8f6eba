"""Offering and finding services, as agents do."""

import logging
import warnings
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from types import TracebackType
from typing import Self, overload

from tidings import _native
from tidings._endings import failure
from tidings._errors import ServiceError, StoppedError
from tidings._feeds import Items, awaited
from tidings._group import MemberList, Placement
from tidings._listeners import warn_if_ipv6_only
from tidings._settings import AnyAddress
from tidings._settings import address as formatted
from tidings._sources import Source
from tidings._types import Address, Member

_logger = logging.getLogger("tidings")


class _WithKeys:
    """Keeps the way to a member's keys out of the fields, so that an instance can be compared, copied and pickled."""

    __slots__ = ("_get",)


@dataclass(frozen=True, slots=True)
class Instance(_WithKeys):
    """An instance of a service that gets requests."""

    member: str
    """The name of the member that offers it."""
    id: str
    """Tells it from the member's other instances of the service."""
    address: Address
    """Where it listens."""
    is_held: bool
    """Whether its member has ended, and it is listed only in case gossip has failed."""

    def get(self, key: str) -> str | None:
        """Returns the present value of a key of its member, such as its zone. A new value makes no new list.

        Returns `None` if the member lacks the key or is no longer listed, and for a copy of the instance.
        """
        get: Callable[[str], str | None] | None = getattr(self, "_get", None)
        return None if get is None else get(key)


class Instances(Sequence[Instance]):
    """The instances of a service at one moment, in order of member and id. The list never changes."""

    def __init__(self, instances: _native.Instances) -> None:
        self._list = instances

    @cached_property
    def _all(self) -> tuple[Instance, ...]:
        instances = tuple(Instance(*row) for row in self._list.rows())
        for row, instance in enumerate(instances):
            object.__setattr__(instance, "_get", partial(self._list.get, row))
        return instances

    @cached_property
    def _items(self) -> tuple[Instance, ...]:
        return self._all[: self._list.count()]

    @property
    def fallback(self) -> tuple[Instance, ...]:
        """The instances that the list leaves out because the service prefers nearer ones. Call them if those fail."""
        return self._all[len(self) :]

    def __len__(self) -> int:
        return len(self._items)

    def __iter__(self) -> Iterator[Instance]:
        return iter(self._items)

    @overload
    def __getitem__(self, position: int) -> Instance: ...
    @overload
    def __getitem__(self, position: slice) -> tuple[Instance, ...]: ...
    def __getitem__(self, position: int | slice) -> Instance | tuple[Instance, ...]:
        return self._items[position]

    @property
    def is_inconclusive(self) -> bool:
        """Whether the list is empty only because this node cannot tell yet, as before it is synced."""
        return self._list.is_inconclusive()

    def is_same(self, other: "Instances") -> bool:
        """Returns whether the service has not changed between the two lists."""
        return self._list.is_same(other._list)

    def __repr__(self) -> str:
        return "<Instances, not known yet>" if self.is_inconclusive else f"<Instances {list(self)}>"


class BaseService:
    """The base class of both `Service` types, with the methods that do not wait."""

    def __init__(self, service: _native.Service) -> None:
        self._service = service
        self._last = Instances(service.load())
        self._members: MemberList | None = None

    @property
    def name(self) -> str:
        """The service's name, in lower case."""
        return self._service.name()

    def prefer(self, key: str) -> Self:
        """Returns a service that prefers the instances whose members have the same value in `key` as this node.

        While such an instance serves, it lists only those, and has the others as its `fallback`. Otherwise it lists
        all. Call it once.
        """
        if not isinstance(key, str):
            raise TypeError(f'key is {key!r}; allowed: a key, such as "zone"')
        return type(self)(self._service.prefer(key))

    def placement(
        self,
        copies: int,
        *,
        weight: Callable[[Member], int] | None = None,
        distinct: str | None = None,
        spread: str | None = None,
    ) -> Placement:
        """Places shard keys on the members that now offer the service, in all zones, as `MemberList.placement` does.

        Held members own keys too. While the list is inconclusive, no key has an owner.
        """
        # The last list has already converted its members.
        members, last = self._service.members(), self._members
        if last is None or not members.is_same(last._list):
            last = self._members = MemberList(members)
        return last.placement(copies, weight=weight, distinct=distinct, spread=spread)

    def load(self) -> Instances:
        """Returns the instances that serve or are held, in constant time."""
        return self._wrap(self._service.load())

    def _wrap(self, instances: _native.Instances) -> Instances:
        """Reuses the last list if possible, which has already converted its instances."""
        last = self._last
        if not instances.is_same(last._list):
            last = self._last = Instances(instances)
        return last

    def _after(self, seen: Instances) -> Source[_native.Instances]:
        if not isinstance(seen, Instances):
            raise TypeError(f"seen is {seen!r}; allowed: a list that load() or changed() has returned")
        return self._service.after(seen._list)


class Service(BaseService):
    """The instances of one service, kept current; see `Services.find`. Any thread may read it."""

    async def changed(self, seen: Instances) -> Instances | None:
        """Waits for a newer list than `seen`, and returns it. Returns `None` once the node has stopped."""
        async for instances in Items(self._after(seen)):
            return self._wrap(instances)
        return None


class BaseOffer:
    """The base class of both `Offer` types, with the methods that do not wait."""

    def __init__(self, running: _native.Running, offer: _native.Offer, title: str) -> None:
        self._running = running
        self._offer = offer
        self._title = title

    @property
    def address(self) -> Address:
        """The address that clients get."""
        return self._offer.address()

    def fail(self, reason: str) -> None:
        """Stops new requests until `recover`. All members show the reason, and agents count the instance as failing."""
        self._offer.fail(reason)

    def recover(self) -> None:
        """Ends a failure. A drain stays in force."""
        self._offer.recover()

    def undrain(self) -> None:
        """Ends a drain. A failure stays in force."""
        self._offer.undrain()

    def withdraw(self) -> None:
        """Ends the offer at once and on purpose. Clients may call for a moment longer. Further calls do nothing."""
        self._offer.withdraw()

    def __del__(self) -> None:
        # At interpreter exit the node has already stopped, and this module's globals may be gone.
        if self._offer.discard() and self._running.is_running():
            text = f"the offer of {self._title} was withdrawn, because its last reference was dropped; use `with`"
            _logger.warning("%s", text)
            warnings.warn(text, ResourceWarning, stacklevel=1)


class Offer(BaseOffer):
    """An instance that this node offers; see `Services.offer`.

    `async with` drains it at the end of the block, unless it is drained, and then withdraws it. If an exception
    ends the block, agents report a failure instead. Cancellation, Ctrl-C and exits with 0, 130 or 143 are no failures.
    """

    async def drain(self, reason: str = "") -> bool:
        """Stops new requests, and waits until the other members have had time to hear. Keep serving meanwhile.

        Returns whether any member has confirmed it. That takes about 3 s, and at most 9 s in the tidings dialect.
        """
        return await awaited(self._offer.drain(reason))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        try:
            if spread := self._offer.finish(failure(error)):
                await awaited(spread)
        except (ServiceError, StoppedError):
            pass  # The offer has ended already.
        finally:
            self.withdraw()


class BaseServices:
    """The base class of both `Services` types."""

    def __init__(self, running: _native.Running, hold: float) -> None:
        self._running = running
        self._services = running.services(hold)

    def _offer(self, name: str, address: AnyAddress, id: str) -> tuple[_native.Running, _native.Offer, str]:
        # An IPv6 socket's address also has a flow and a scope.
        given = formatted("address", address[:2] if isinstance(address, tuple) else address)
        offer, title = self._services.offer(name, id, given), f"{name}/{id}"
        warn_if_ipv6_only(title, given, offer.address())
        return self._running, offer, title


class Services(BaseServices):
    """Offers and finds services, together with agents and Rust programs; see `Cluster.services`."""

    def offer(self, name: str, address: AnyAddress, *, id: str = "default") -> Offer:
        """Offers an instance of the service `name`, until the offer is withdrawn or dropped. Listen first.

        The host `0.0.0.0` or `::` stands for the node's advertised host. Give each instance of a service on this node
        its own `id`. Raises `ServiceError` for a bad name, id or address, or if the instance is offered already.
        """
        return Offer(*self._offer(name, address, id))

    def find(self, name: str) -> Service:
        """Follows the service `name`. Call it once, and call the result's `load` for each request.

        Raises `ServiceError` for a bad name.
        """
        return Service(self._services.find(name))


def drain_on_sigterm() -> None:
    """Makes SIGTERM drain all offers of this process together, before the signal's present handler gets it.

    So a server goes on accepting requests until its clients have heard, which takes about 3 s. A second SIGTERM reaches
    the handler at once, in place of the first. Other signals are not delayed.

    Call it after the server has installed its handler, because a later handler undoes this call. With an ASGI server,
    that means in `lifespan`. It works from any thread, with or without asyncio. A forked child needs a call of its own.
    It does nothing if SIGTERM is ignored, or on Windows.
    """
    _native.drain_on_sigterm()
