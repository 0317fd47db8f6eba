"""Tests of the deliberate differences from aiocluster, such as complete replication and stricter validation."""

import asyncio
import dataclasses
import importlib
import ssl
import threading
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from conftest import in_loop, until
from nodes import LIBRARIES, Heard, Library, value_at


@pytest.mark.parametrize("name", LIBRARIES)
@in_loop
async def test_setting_a_key_again_starts_its_grace_period_anew(name: str) -> None:
    library = Library(name)
    cluster = library.cluster("a")
    for _ in ("before the start", "after it"):
        cluster.set_with_ttl("one", "1")
        first = cluster.get_versioned("one").version
        cluster.set_with_ttl("one", "1")
        assert (cluster.get_versioned("one").version > first) is not library.is_real
        await cluster.start()
    await cluster.close()


def test_the_node_keeps_its_own_versions() -> None:
    state = Library("tidings.aiocluster").cluster("a").self_node_state()
    for write in (state.inc_heartbeat, lambda: state.set_with_version("key", "value", 7)):
        with pytest.raises(NotImplementedError, match="change its keys with set"):
            write()


def test_manual_lists_the_missing_aiocluster_features() -> None:
    def public(library: str, module: str, name: str) -> set[str]:
        found = getattr(importlib.import_module(f"{library}.{module}"), name)
        return {each for each in dir(found) if not each.startswith("_")}

    classes = [(module, name) for module in ("entities", "server") for name in exported(module)]
    missing = set()
    for module, name in [*classes, ("state", "NodeState")]:
        missing |= public("aiocluster", module, name) - public("tidings.aiocluster", module, name)
    assert missing == {"apply_delta", "from_pb", "to_pb"}
    manual = (Path(__file__).parents[3] / "docs" / "migration.md").read_text()
    assert all(f"`{name}`" in manual for name in missing)


def exported(module: str) -> tuple[str, ...]:
    names: tuple[str, ...] = importlib.import_module(f"aiocluster.{module}").__all__
    return names


@in_loop
async def test_no_key_is_lost_however_many_there_are() -> None:
    ours = Library("tidings.aiocluster")
    pairs = {f"key-{number}": "x" * 50 for number in range(3_000)}
    first = ours.module.Cluster(ours.config("first"), initial_key_values=pairs)
    second = ours.cluster("second", first)
    heard = Heard(second)
    async with first, second:
        await until(lambda: len(heard.changed) == len(pairs), "the keys' arrival")
        [state] = [state for node, state in second.snapshot().node_states.items() if node.name == "first"]
        assert {key: held.value for key, held in state.key_values.items()} == pairs
        # A later deletion does not change the snapshot.
        first.delete("key-0")
        await until(lambda: value_at(second, "first", "key-0") is None)
        assert state.get("key-0").value == "x" * 50


@in_loop
async def test_hooks_catch_up_after_a_blocked_event_loop() -> None:
    ours = Library("tidings.aiocluster")
    first = ours.cluster("first", hook_queue_maxsize=1_000)
    second, third = ours.cluster("second", first), ours.cluster("third", first)
    heard = Heard(first)
    done = threading.Event()

    async def run_third() -> None:
        async with third:
            await asyncio.to_thread(done.wait)

    def block(condition: Callable[[], object]) -> None:
        while not condition():
            time.sleep(0.05)

    async with first, second:
        await until(lambda: heard.joined == ["second"], "joining")
        # Block the event loop while a node joins, and until the event buffer overflows.
        second.set("first", "")
        block(lambda: value_at(first, "second", "first") is not None)
        thread = threading.Thread(target=asyncio.run, args=(run_third(),))
        thread.start()
        block(lambda: len(first.live_nodes()) == 3)
        for key in range(1_100):
            second.set(str(key), "")
        block(lambda: value_at(first, "second", "1099") is not None)
        try:
            await until(lambda: len(heard.changed) >= 1_101, "the rest")
            assert sorted(key for _, key, _, _ in heard.changed) == sorted(["first", *map(str, range(1_100))])
            assert heard.joined == ["second", "third"]
            assert first.hook_stats().dropped > 0
        finally:
            done.set()
            thread.join()


@in_loop
async def test_stalled_hook_catches_up() -> None:
    ours = Library("tidings.aiocluster")
    first = ours.cluster("first")
    second, resumed = ours.cluster("second", first), asyncio.Event()

    async def stall(*_: object) -> None:
        await resumed.wait()

    first.on_key_change(stall)
    heard = Heard(first)
    async with first:
        for key in range(12_000):
            first.set(str(key), "old")
        first.set("0", "new")
        first.delete("1")
        first.delete("11999")
        first.self_node_state().set("silent", "")
        async with second:
            await until(lambda: len(first.live_nodes()) == 2, "joining")
            resumed.set()
            await until(lambda: first.hook_stats().queue_size == 0, "an empty queue")
            first.set("later", "")
            await until(lambda: heard.changed[-1][1] == "later", "an event after the stall")
            assert heard.joined == ["second"]

    expected: list[tuple[str, str | None, str]] = [(str(key), None, "old") for key in range(11_999)]
    expected += [("0", "old", "new"), ("1", "old", ""), ("later", None, "")]
    assert Counter(change[1:] for change in heard.changed) == Counter(expected)


@in_loop
async def test_close_inside_a_hook_does_not_wait_for_that_hook() -> None:
    cluster = Library("tidings.aiocluster").cluster("one", hook_shutdown_timeout=3_600)
    closed = []

    async def close(*_: object) -> None:
        await cluster.close()
        closed.append(True)

    cluster.on_key_change(close)
    await cluster.start()
    cluster.set("stop", "now")
    await until(lambda: closed, "the end of close")


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"gossip_interval": 0}, "gossip_interval is 0ns; allowed: 1ms to 3600s"),
        ({"connect_timeout": 0}, "connect_timeout is 0ns; allowed"),
        ({"seed_nodes": [("host", 70_000)]}, r"seed_nodes\[0\]: \"host:70000\" is not an address"),
        ({"tls_client_context": ssl.create_default_context()}, r"name their files instead: Config\(..., tls=Tls\("),
    ],
)
def test_settings_are_checked_at_once(settings: dict[str, Any], message: str) -> None:
    ours = Library("tidings.aiocluster")
    config = dataclasses.replace(ours.config("a"), **settings)
    with pytest.raises(ValueError, match=message):
        ours.module.Cluster(config)
