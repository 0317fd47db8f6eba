"""A writable view of the local node's state."""

from collections.abc import Callable
from typing import Any, NoReturn

from tidings.aiocluster.entities import VersionedValue, VersionStatusEnum
from tidings.aiocluster.state import NodeState, has


class OwnState(NodeState):
    """A `NodeState` that reads from `look()`, and forwards writes to `write` with the method's name."""

    _look: Callable[[], NodeState]
    _publish: Callable[..., None]

    def __new__(cls, *values: Any, **named: Any) -> Any:
        """Creates a plain `NodeState`, so that `dataclasses.replace` returns a detached copy."""
        return NodeState(*values, **named)

    @classmethod
    def of(cls, look: Callable[[], NodeState], write: Callable[..., None]) -> NodeState:
        state = object.__new__(cls)
        vars(state).update(_look=look, _publish=write)
        return state

    def __getattribute__(self, name: str) -> Any:
        if name in NodeState.__dataclass_fields__:
            return getattr(self._look(), name)
        return super().__getattribute__(name)

    def __reduce__(self) -> tuple[type[NodeState], tuple[object, ...]]:
        now = self._look()
        return NodeState, tuple(getattr(now, name) for name in NodeState.__dataclass_fields__)

    def __repr__(self) -> str:
        return repr(self._look())

    def get_versioned(self, key: str) -> VersionedValue | None:
        return self._look().get_versioned(key)

    def set(self, key: str, value: str) -> None:
        self._publish("set", key, value)

    def set_with_ttl(self, key: str, value: str) -> None:
        if not has(self.get_versioned(key), value, VersionStatusEnum.DELETE_AFTER_TTL):
            self._publish("set_with_ttl", key, value)

    def delete(self, key: str) -> None:
        self._publish("delete", key)

    def delete_after_ttl(self, key: str) -> None:
        self._publish("delete_after_ttl", key)

    def _refuse(self, *_: object, **__: object) -> NoReturn:
        raise NotImplementedError(
            "the node keeps its own versions and heartbeat; change its keys with set, set_with_ttl, delete and "
            "delete_after_ttl"
        )

    __setattr__ = set_versioned = gc_marked_for_deletion = _refuse
