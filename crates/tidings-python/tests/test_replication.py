"""Waiting for key-values, and hearing of all of them when they come at once."""

import asyncio
import threading
import time
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
from conftest import PATIENCE, eventually, free_port, in_loop, until
from tidings import Cluster, NodeId, SettingError, ShutdownReport, WaitError, blocking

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
async def test_sync_and_replication_waits_finish_or_name_the_failed_seed() -> None:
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


def test_blocking_writer_replicates_with_custom_replication_settings() -> None:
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
    with pytest.raises(SettingError, match="fetch_ended_within"):
        blocking.Cluster("one", fetch_ended_within=timedelta(days=366)).start()


def test_newcomer_waits_for_the_keys_of_a_member_that_has_left() -> None:
    with blocking.Cluster("one", preset="local") as one:
        with blocking.Cluster("gone", preset="local", seeds=[one.address]) as gone:
            gone.wait_for_copies(gone.set("key", "value"), 1, PATIENCE)
        with blocking.Cluster("new", preset="local", seeds=[one.address], fetch_ended_within=600) as new:
            new.wait_for_ended_members(PATIENCE)
            member = new.member("gone")
            assert member is not None
            assert member.get("key") == "value"


@in_loop
async def test_wait_until_stopped_ends_with_the_node() -> None:
    async with Cluster("one", preset="local") as one:
        waiting = asyncio.create_task(one.wait_until_stopped())
        await asyncio.sleep(0.05)
        assert not waiting.done()
    await asyncio.wait_for(waiting, PATIENCE)
    await one.wait_until_stopped()


@in_loop
async def test_wait_for_copies_never_lowers_its_count() -> None:
    async with Cluster("one", preset="local") as one:
        version = one.set("key", "value")
        await one.wait_until_replicated(version, 0)
        with pytest.raises(WaitError, match=f"1 copy of version {version}; 0 confirmed"):
            await one.wait_for_copies(version, 1, 0.05)
        async with Cluster("two", preset="local", seeds=[one.address]) as two:
            await one.wait_for_copies(version, 1, PATIENCE)
            assert two.snapshot().with_value("key", "value")
            assert one.copies(version) == 1


def test_blocking_wait_for_copies_returns_once_a_member_holds_the_write() -> None:
    with (
        blocking.Cluster("one", preset="local") as one,
        blocking.Cluster("two", preset="local", seeds=[one.address]) as two,
    ):
        version = one.set("key", "value")
        one.wait_for_copies(version, 1, PATIENCE)
        assert two.snapshot().with_value("key", "value")
        with pytest.raises(WaitError, match="1 confirmed"):
            one.wait_for_copies(version, 6, timedelta(milliseconds=50))


@pytest.mark.parametrize("count", [0, 7, -1, 2**70, 1.5, None])
def test_count_of_copies_outside_1_to_6_is_refused(count: Any) -> None:
    with blocking.Cluster("one", preset="local") as one, pytest.raises(SettingError, match="allowed: 1 to 6"):
        one.wait_for_copies(one.version(), count)


def test_kept_out_names_the_member_and_the_limit() -> None:
    with (
        blocking.Cluster("small", preset="local", protocol={"limits": {"max_state_bytes": 2_000}}) as small,
        blocking.Cluster("large", preset="local", seeds=[small.address]) as large,
    ):
        large.set("long", "v" * 5_000)
        eventually(lambda: bool(small.kept_out()), "the report")
        assert [(kept.owner.name, kept.limit) for kept in small.kept_out()] == [("large", "limits.max_state_bytes")]


class Mirror:
    """A callback that copies keys. Its first call blocks until `resumed` is set."""

    def __init__(self) -> None:
        self.values: dict[tuple[NodeId, str], str] = {}
        self.calls: list[tuple[str, str | None, str | None]] = []
        self.has_wrong_old_value = False
        self.resumed = threading.Event()

    def __call__(self, node: NodeId, key: str, old: str | None, new: str | None) -> None:
        self.calls.append((key, old, new))
        if key == "app/stall":
            self.resumed.wait(PATIENCE)
        self.has_wrong_old_value |= self.values.pop((node, key), None) != old
        if new is not None:
            self.values[node, key] = new

    def equals(self, node: Cluster | blocking.Cluster) -> bool:
        members = node.snapshot().members
        present = {(it.id, key): value for it in members for key, value in it.key_values().items() if "app/" in key}
        return self.values == present


def test_a_stalled_callback_gets_the_present_value_or_deletion_of_each_missed_key() -> None:
    mirror, late = Mirror(), Mirror()
    node = blocking.Cluster("one", preset="local", event_buffer=16)
    node.on_key_change(mirror, "app/")
    with node, blocking.Cluster("two", preset="local", seeds=[node.address]) as two:
        two.write({"app/same": 0, "app/changed": 0, "app/deleted": 0})
        eventually(lambda: len(mirror.values) == 3, "the first keys")
        node.set("app/stall", 1)
        eventually(lambda: len(mirror.calls) == 4, "the stall")

        node.on_key_change(late, "app/new")
        two.write({"app/changed": 1, "app/deleted": None, **{f"app/new{number}": number for number in range(100)}})
        node.wait_for_key("app/new99", "two", PATIENCE)
        for number in range(50):
            node.set("other", number)
        mirror.resumed.set()
        eventually(lambda: mirror.equals(node) and len(late.values) == 100, "complete mirrors")

        two.set("app/changed", 2)
        eventually(lambda: mirror.calls[-1] == ("app/changed", "1", "2"), "a later change")
    assert not mirror.has_wrong_old_value
    assert len(mirror.calls) == len(set(mirror.calls)) == 107


@in_loop
async def test_a_blocked_event_loop_leaves_a_mirror_complete() -> None:
    mirror = Mirror()
    node = Cluster("one", preset="local", event_buffer=16)
    node.on_key_change(mirror, "app/")
    async with node:
        for number in range(10):
            node.set("app/counter", number)
        await until(lambda: len(mirror.calls) == 10)
        assert [new for _, _, new in mirror.calls] == [str(number) for number in range(10)]

        node.delete("app/counter")
        for number in range(100):
            node.set(f"app/{number}", number)
        await until(lambda: mirror.equals(node))
    assert (len(mirror.calls), mirror.has_wrong_old_value) == (111, False)


@in_loop
async def test_shutdown_hands_over_the_last_write_if_a_member_is_live() -> None:
    async with Cluster("one", preset="local") as one, Cluster("two", preset="local", seeds=[one.address]) as two:
        await two.wait_for_members(2, PATIENCE)
        two.set("last", "words")
        is_confirmed = (await two.shutdown()).handed_over
        member = one.member("two")
        assert member is not None
        assert member.get("last") == "words" or not is_confirmed
        await until(lambda: any(it.get("last") == "words" for it in one.snapshot().members))


def test_shutdown_of_a_lone_node_hands_nothing_over() -> None:
    with blocking.Cluster("one", preset="local") as one:
        one.set("last", "words")
        assert one.shutdown() == ShutdownReport(handed_over=False)
