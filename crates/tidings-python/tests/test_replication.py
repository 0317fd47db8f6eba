"""Waiting for key-values, and hearing of all of them when they come at once."""

import asyncio
import time
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
from conftest import PATIENCE, eventually, free_port, in_loop, until
from tidings import Cluster, NodeId, SettingError, WaitError, blocking

KEYS = [f"key-{number}" for number in range(2_000)]
EVERY_KEY = sorted((name, key) for name in ("one", "two") for key in KEYS)

# Half of the keys. With rounds of a second, a node whose readers stall still pulls about 500 of them a second.
EVENT_BUFFER = 2_048


@pytest.fixture(scope="module")
def seed() -> Iterator[tuple[str, int]]:
    """The address of one of two members that hold many keys."""
    settings: dict[str, Any] = {"preset": "local", "key_values": dict.fromkeys(KEYS, "x" * 200)}
    with blocking.Cluster("one", **settings) as one, blocking.Cluster("two", seeds=[one.address], **settings) as two:
        one.wait_for_key(KEYS[-1], "two", PATIENCE)
        two.wait_for_key(KEYS[-1], "one", PATIENCE)
        yield one.address


def keys_at(cluster: Cluster | blocking.Cluster) -> list[tuple[str, str]]:
    return sorted((member.name, key) for member in cluster.snapshot().live() for key in member)


def test_a_synced_node_holds_every_key(seed: tuple[str, int]) -> None:
    with blocking.Cluster("synced", preset="local", seeds=[seed], event_buffer=EVENT_BUFFER) as node:
        node.wait_until_synced(PATIENCE)
        assert node.is_synced
        assert keys_at(node) == EVERY_KEY
        eventually(lambda: node.versions_behind() == 0, "catching up")


def test_a_slow_callback_on_a_thread_loses_no_event(seed: tuple[str, int]) -> None:
    heard: list[tuple[str, str]] = []
    node = blocking.Cluster("thread", seeds=[seed], event_buffer=EVENT_BUFFER)

    @node.on_key_change
    def slowly(owner: NodeId, key: str, _old: str | None, _new: str | None) -> None:
        time.sleep(0 if heard else 0.5)
        if key.startswith("key-"):
            heard.append((owner.name, key))

    with node:
        node.wait_until_synced(PATIENCE)
    assert sorted(heard) == EVERY_KEY


@in_loop
async def test_slow_callbacks_and_subscribers_in_a_loop_lose_no_event(seed: tuple[str, int]) -> None:
    called: list[tuple[str, str]] = []
    read: list[tuple[str, str]] = []
    node = Cluster("loop", event_buffer=EVENT_BUFFER)
    node.on_key_change(lambda owner, key, *_: called.append((owner.name, key)), prefix="key-")
    async with node, asyncio.timeout(PATIENCE):
        events = node.events("key-")
        await node.join(seed)
        await asyncio.sleep(0.5)
        async for event in events:
            if event.node and event.key:
                read.append((event.node.name, event.key))
            if len(read) == len(EVERY_KEY):
                break
        await until(lambda: len(called) >= len(read), "the last callback")
    assert sorted(called) == sorted(read) == EVERY_KEY


@in_loop
async def test_waiting_for_a_write_and_for_a_seed() -> None:
    async with Cluster("one", preset="local") as one, Cluster("two", preset="local", seeds=[one.address]) as two:
        await one.wait_until_synced(0)
        await two.wait_until_synced(PATIENCE)
        await one.wait_for_members(2, PATIENCE)
        version = one.set("key", "value")
        await one.wait_until_replicated(version, PATIENCE)
        assert two.snapshot().with_value("key", "value")
        assert one.replicated_version() == one.version() >= version
        with pytest.raises(WaitError, match=f"replication of version {version + 100}"):
            await one.wait_until_replicated(version + 100, 0.01)
        with pytest.raises(SettingError, match="version is None"):
            await one.wait_until_replicated(one.delete("none"))  # type: ignore[arg-type]
    missing = f"127.0.0.1:{free_port()}"
    async with Cluster("three", preset="local", seeds=[missing]) as three:
        await until(lambda: three.seeds()[0].state == "unreachable")
        assert not three.is_synced
        with pytest.raises(WaitError, match=f"seed {missing} failed"):
            await three.wait_until_synced(0.01)


def test_a_blocking_writer_waits_with_settings_of_its_own() -> None:
    settings: dict[str, Any] = {"replication_interval": timedelta(milliseconds=20), "transfer_rate": 1 << 20}
    settings |= {"preset": "local", "transport": "tcp", "reuse_connections": False}
    with blocking.Cluster("one", **settings) as one, blocking.Cluster("two", seeds=[one.address], **settings) as two:
        one.wait_for_members(2, PATIENCE)
        one.wait_until_replicated(one.set("key", "value"), PATIENCE)
        assert two.snapshot().with_value("key", "value")
    with pytest.raises(SettingError, match="replication_interval"):
        blocking.Cluster("one", replication_interval=60).start()
    with pytest.raises(SettingError, match="transfer_rate"):
        blocking.Cluster("one", transfer_rate=1).start()
