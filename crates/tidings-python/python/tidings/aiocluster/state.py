"""What a node has published."""

from tidings._types import NodeState

__all__ = ("NodeState",)
