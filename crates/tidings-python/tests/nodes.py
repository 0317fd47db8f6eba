"""Helpers that create nodes with either aiocluster or `tidings.aiocluster`."""

import importlib
from typing import Any

from conftest import free_port

LIBRARIES = ["aiocluster", "tidings.aiocluster"]


class Library:
    """Creates fast-gossiping nodes with one of the two libraries."""

    def __init__(self, name: str) -> None:
        self.module: Any = importlib.import_module(name)
        self.is_real = name == "aiocluster"

    def config(self, name: str, *seeds: Any, **settings: Any) -> Any:
        return self.module.Config(
            node_id=self.module.NodeId(name=name, gossip_advertise_addr=("127.0.0.1", free_port())),
            gossip_interval=0.1,
            seed_nodes=[seed.self_node_id.gossip_advertise_addr for seed in seeds],
            **settings,
        )

    def cluster(self, name: str, *seeds: Any, **settings: Any) -> Any:
        return self.module.Cluster(self.config(name, *seeds, **settings))


class Heard:
    """Registers hooks on a cluster and records their calls."""

    def __init__(self, cluster: Any) -> None:
        self.joined: list[str] = []
        self.left: list[str] = []
        self.changed: list[tuple[str, str, str | None, str]] = []
        cluster.on_node_join(self.on_join)
        cluster.on_node_leave(self.on_leave)
        cluster.on_key_change(self.on_change)

    async def on_join(self, node: Any) -> None:
        self.joined.append(node.name)

    async def on_leave(self, node: Any) -> None:
        self.left.append(node.name)

    async def on_change(self, node: Any, key: str, old: Any, new: Any) -> None:
        self.changed.append((node.name, key, old and old.value, new.value))


def state_at(cluster: Any, name: str) -> Any:
    [state] = [state for node, state in cluster.snapshot().node_states.items() if node.name == name]
    return state


def value_at(cluster: Any, name: str, key: str) -> str | None:
    for node, state in cluster.snapshot().node_states.items():
        if node.name == name and (held := state.get(key)) is not None:
            value: str = held.value
            return value
    return None
