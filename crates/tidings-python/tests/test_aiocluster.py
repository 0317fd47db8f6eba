"""Compatibility tests. Each runs against both the real aiocluster and `tidings.aiocluster`."""

import asyncio
import copy
import dataclasses
import errno
import importlib
import logging
import pickle
import ssl
from collections.abc import Iterator
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

import pytest
from conftest import Authority, free_port, in_loop, patiently, until
from nodes import LIBRARIES, Heard, Library, state_at, value_at
from tidings import Cluster


@pytest.fixture(params=LIBRARIES)
def library(request: pytest.FixtureRequest) -> Library:
    return Library(request.param)


@pytest.fixture(params=LIBRARIES)
def other(request: pytest.FixtureRequest) -> Library:
    """The library of a test's second node."""
    return Library(request.param)


def knows_all(cluster: Any, names: list[str]) -> bool:
    """Returns whether `cluster` sees exactly `names` as live, and has received each one's key `is`."""
    live = sorted(node.name for node in cluster.live_nodes())
    return live == names and all(value_at(cluster, name, "is") == name for name in names)


def rust_knows_all(cluster: Cluster, names: list[str]) -> bool:
    return [(member.name, member.get("is")) for member in cluster.snapshot().live()] == [(n, n) for n in names]


# Settings and values.


@pytest.mark.parametrize("name", ["Config", "NodeId", "FailureDetectorConfig", "ClusterSnapshot"])
def test_settings_have_the_same_names_order_and_defaults(name: str) -> None:
    def fields(library: str) -> list[tuple[str, object]]:
        found = dataclasses.fields(getattr(importlib.import_module(library), name))
        return [(field.name, field.default) for field in found]

    def values(found: list[tuple[str, object]]) -> list[tuple[str, str]]:
        return [(field, repr(default).replace("_MISSING_TYPE", "")) for field, default in found]

    real, ours = values(fields("aiocluster")), values(fields("tidings.aiocluster"))
    assert ours[: len(real)] == real
    assert [field for field, _ in ours[len(real) :]] == (["tls"] if name == "Config" else [])


def test_aiocluster_public_names_and_methods_exist(library: Library) -> None:
    real = importlib.import_module("aiocluster")
    assert set(real.__all__) <= set(library.module.__all__)
    calls = {name for name in dir(real.Cluster) if not name.startswith("_")}
    assert calls <= set(dir(library.module.Cluster))
    for module, names in {
        "entities": ["Config", "NodeId", "VersionedValue", "VersionStatusEnum"],
        "server": ["Cluster", "ClusterSnapshot", "HookStats"],
        "state": ["NodeState"],
    }.items():
        found = importlib.import_module(f"{library.module.__name__}.{module}")
        assert all(hasattr(found, name) for name in names)


@in_loop
async def test_own_keys_are_writable_before_and_after_start(library: Library) -> None:
    cluster = library.module.Cluster(library.config("a"), initial_key_values={"one": "1", "two": "2"})

    def check() -> None:
        assert (cluster.get("one"), cluster.get("none")) == ("1", None)
        before = cluster.get_versioned("one").version
        cluster.set("one", "1")
        assert cluster.get_versioned("one").version == before
        cluster.set("one", "uno")
        assert cluster.get("one") == "uno"
        assert cluster.get_versioned("one").version > before
        cluster.set("one", "1")
        cluster.delete("two")
        assert cluster.get("two") is None
        assert cluster.get_versioned("two").is_deleted()
        cluster.delete("none")
        assert cluster.get_versioned("none") is None
        cluster.set("two", "2")
        assert cluster.self_node_state().get("two").value == "2"
        assert cluster.snapshot().node_states[cluster.self_node_id].get("one").value == "1"

    check()
    version = cluster.get_versioned("two").version
    await cluster.start()
    assert cluster.get_versioned("two").version == version
    check()
    assert cluster.live_nodes() == [cluster.self_node_id]
    assert list(cluster.dead_nodes()) == []
    assert cluster.snapshot().live_nodes == []
    await cluster.close()
    assert cluster.get("one") == "1"
    cluster.set("three", "3")


@in_loop
async def test_keys_with_a_grace_period_are_hidden_at_once(library: Library, other: Library) -> None:
    first = library.cluster("first")
    second = other.cluster("second", first)
    async with first, second:
        first.set("service", "here")
        await until(lambda: value_at(second, "first", "service") == "here", "the key's arrival")
        first.delete_after_ttl("service")
        first.delete_after_ttl("none")
        first.set_with_ttl("brief", "1")
        await until(lambda: state_at(second, "first").get_versioned("brief"), "the arrival of both")
        assert (first.get("service"), first.get("brief"), first.get_versioned("none")) == (None, None, None)
        for state in (first.self_node_state(), state_at(first, "first"), state_at(second, "first")):
            for key, value in (("service", "here"), ("brief", "1")):
                held = state.get_versioned(key)
                assert (state.get(key), held.value, held.is_deleted()) == (None, value, True)
                assert held.status.name == "DELETE_AFTER_TTL"
        first.set("service", "here")
        await until(lambda: value_at(second, "first", "service") == "here", "the key's return")


@in_loop
async def test_writes_through_the_own_state_reach_others(library: Library) -> None:
    first = library.cluster("first")
    second = library.cluster("second", first)
    heard, state = Heard(first), first.self_node_state()
    state.set("early", "0")
    async with first, second:
        state.set("one", "1")
        state.set("two", "2")
        state.delete("two")
        state.set_with_ttl("three", "3")
        state.set_with_ttl("three", "3")
        state.set("four", "4")
        state.delete_after_ttl("four")
        state_at(first, "first").set("five", "5")
        await until(lambda: value_at(second, "first", "five") == "5", "the keys' arrival")
        for found in (state, state_at(second, "first")):
            assert isinstance(found.key_values, dict)
            assert {key: (it.value, it.version, it.status.name) for key, it in found.key_values.items()} == {
                "early": ("0", 1, "SET"),
                "one": ("1", 2, "SET"),
                "two": ("", 4, "DELETED"),
                "three": ("3", 5, "DELETE_AFTER_TTL"),
                "four": ("4", 7, "DELETE_AFTER_TTL"),
                "five": ("5", 8, "SET"),
            }
            assert (found.node.name, found.max_version, found.digest().max_version) == ("first", 8, 8)
            assert [key for key, _ in found.stale_key_values(5)] == ["four", "five"]
            assert dataclasses.asdict(found)["key_values"]["one"]["value"] == "1"
            for copied in (copy.deepcopy(found), pickle.loads(pickle.dumps(found))):
                assert copied.key_values == found.key_values
                copied.set("one", "changed")
                assert found.get("one").value == "1"
    assert heard.changed == []


def test_standalone_node_state_behaves_as_in_aiocluster(library: Library) -> None:
    entities, states = (importlib.import_module(f"{library.module.__name__}.{it}") for it in ("entities", "state"))
    node = entities.NodeId("a", 7, ("host", 1))
    assert node.long_name() == "a-7-host:1"
    state = states.NodeState(node)
    assert state == states.NodeState(node, 0, {}, 0, 0)
    for _ in range(2):
        state.set("one", "1")
        state.set_with_ttl("two", "2")
        state.delete("none")
        state.delete_after_ttl("none")
    assert (state.max_version, state.get("one").version, state.get("two")) == (2, 1, None)
    state.set_with_version("three", "3", 9)
    state.set_versioned("three", entities.VersionedValue("old", 8, entities.VersionStatusEnum.SET, datetime.now(UTC)))
    assert state.get("three").value == "3"
    state.delete("three")
    state.gc_marked_for_deletion(timedelta(hours=1))
    assert list(state.key_values) == ["one", "two", "three"]
    state.gc_marked_for_deletion(timedelta(hours=1), datetime.now(UTC) + timedelta(hours=2))
    assert list(state.key_values) == ["one"]
    assert [state.apply_heartbeat(beat) for beat in (3, 3, 2, 5)] == [False, False, False, True]
    assert state.inc_heartbeat() == 6
    assert state.digest() == entities.NodeDigest(node, 6, 10, 10)


def test_zero_size_hook_queue_is_refused(library: Library) -> None:
    with pytest.raises(ValueError, match="hook_queue_maxsize"):
        library.cluster("a", hook_queue_maxsize=0)


# Starting and closing.


@in_loop
async def test_repeated_or_misordered_start_and_close_are_harmless(library: Library) -> None:
    cluster = library.cluster("a")
    await cluster.close()
    async with cluster as same:
        assert same is cluster
        await cluster.start()
    await cluster.close()
    await cluster.shutdown()
    # The port is free again.
    host, port = cluster.self_node_id.gossip_advertise_addr
    server = await asyncio.start_server(lambda _reader, writer: writer.close(), host, port)
    server.close()


@in_loop
async def test_localhost_resolves_to_ipv4(library: Library) -> None:
    config = library.config("a")
    node_id = dataclasses.replace(config.node_id, gossip_advertise_addr=("localhost", free_port()))
    async with library.module.Cluster(dataclasses.replace(config, node_id=node_id)) as cluster:
        assert cluster.self_node_id == node_id
        _, writer = await asyncio.open_connection("127.0.0.1", node_id.gossip_advertise_addr[1])
        writer.close()


@pytest.mark.parametrize(("host", "kind"), [("0.0.0.0", int), ("127.0.0.1", str)])
@in_loop
async def test_wildcard_host_and_string_port_are_accepted(
    library: Library, host: str, kind: type, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TIDINGS_ALLOW_PLAINTEXT", "true")
    first, port = library.cluster("first"), free_port()
    node_id = library.module.NodeId("second", gossip_advertise_addr=(host, kind(port)))
    config = dataclasses.replace(library.config("second", first), node_id=node_id)
    async with first, library.module.Cluster(config, {"colour": "green"}) as second:
        assert second.self_node_id == second.live_nodes()[0] == node_id
        assert second.snapshot().node_states[node_id].get("colour").value == "green"
        _, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.close()
        # The real library listens on a port given as text, but cannot encode it for others.
        if kind is int or not library.is_real:
            await until(lambda: value_at(first, "second", "colour") == "green", "the key's arrival")


@in_loop
async def test_start_fails_on_a_port_in_use(library: Library) -> None:
    config = library.config("a")
    server = await asyncio.start_server(lambda _r, w: w.close(), *config.node_id.gossip_advertise_addr)
    async with server:
        with pytest.raises(OSError) as error:
            await library.module.Cluster(config).start()
        assert error.value.errno == errno.EADDRINUSE


# Several nodes.


@in_loop
async def test_both_libraries_see_each_other_join_and_die(library: Library, other: Library) -> None:
    def quick(each: Library) -> dict[str, Any]:
        return {"failure_detector": each.module.FailureDetectorConfig(initial_interval=timedelta(seconds=0.3))}

    # On a busy machine a node may be declared dead early, so the assertions tolerate extra joins and leaves.
    first = library.cluster("first", **quick(library))
    second = other.cluster("second", first, **quick(other))
    heard, heard_there = Heard(first), Heard(second)
    async with first:
        async with second:
            second.set("colour", "green")
            await until(lambda: heard.joined and heard_there.joined, "joining")
            assert {*heard.joined, *heard_there.joined} == {"first", "second"}
            await until(lambda: value_at(first, "second", "colour") == "green", "the key's arrival")
            await until(lambda: [node.name for node in first.live_nodes()] == ["first", "second"])
            await until(lambda: [node.name for node in first.snapshot().live_nodes] == ["second"])
            first.set("size", "1")
            first.set("size", "2")
            await until(lambda: value_at(second, "first", "size") == "2", "the other key's arrival")
            first.delete("size")
            await until(lambda: value_at(second, "first", "size") is None, "the deletion's arrival")
        await until(lambda: "second" in heard.left and first.dead_nodes(), "the end")
        assert [node.name for node in first.dead_nodes()] == ["second"]
    assert ("second", "colour", None, "green") in heard.changed
    own = [change[1:] for change in heard.changed if change[0] == "first"]
    # The real library does not call hooks for deletions.
    assert own == [("size", None, "1"), ("size", "1", "2")] + ([] if library.is_real else [("size", "2", "")])
    assert ("first", "size", "2") in [(node, key, new) for node, key, _, new in heard_there.changed]


@in_loop
async def test_aiocluster_python_and_rust_nodes_form_one_cluster() -> None:
    real, ours = Library("aiocluster"), Library("tidings.aiocluster")
    first = real.cluster("real1")
    nodes = [first, real.cluster("real2", first), ours.cluster("ours1", first), ours.cluster("ours2", first)]
    seed = "{}:{}".format(*first.self_node_id.gossip_advertise_addr)
    unencrypted = partial(Cluster, seeds=[seed], preset="local", allow_plaintext=True)
    rust = [unencrypted(name, key_values={"is": name}) for name in ("rust1", "rust2")]
    async with AsyncExitStack() as running:
        for node in [*nodes, *rust]:
            await running.enter_async_context(node)
        for node in nodes:
            node.set("is", node.self_node_id.name)
        names = sorted(["real1", "real2", "ours1", "ours2", "rust1", "rust2"])
        for node in nodes:
            await until(partial(knows_all, node, names), "joining")
        for member in rust:
            await until(partial(rust_knows_all, member, names), "joining")


@in_loop
async def test_nodes_gossip_over_mutual_tls(library: Library, other: Library, authority: Authority) -> None:
    def settings(each: Library, name: str) -> dict[str, Any]:
        certificate, key = authority.issue(name)
        if not each.is_real:
            return {"tls": each.module.Tls(certificate, key, authority.certificate)}
        server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority.certificate)
        server.verify_mode = ssl.CERT_REQUIRED
        client = ssl.create_default_context(cafile=authority.certificate)
        for context in (server, client):
            context.load_cert_chain(certificate, key)
        return {"tls_server_context": server, "tls_client_context": client}

    def node(each: Library, name: str, *seeds: Any) -> Any:
        config = each.config(name, *seeds, tls_server_hostname="first.test", **settings(each, f"{name}.test"))
        node_id = dataclasses.replace(config.node_id, tls_name=f"{name}.test")
        return each.module.Cluster(dataclasses.replace(config, node_id=node_id))

    first = node(library, "first")
    second = node(other, "second", first)
    async with first, second:
        second.set("colour", "green")
        await until(lambda: len(first.live_nodes()) == len(second.live_nodes()) == 2, "joining")
        await until(lambda: value_at(first, "second", "colour") == "green", "the key's arrival")


# Hooks.


@in_loop
async def test_an_error_in_a_hook_is_counted_and_stops_nothing(
    library: Library, caplog: pytest.LogCaptureFixture
) -> None:
    cluster = library.cluster("a")

    async def fail(*_: object) -> None:
        raise RuntimeError("on purpose")

    cluster.on_key_change(fail)
    heard = Heard(cluster)
    async with cluster:
        cluster.set("one", "1")
        cluster.set("two", "2")
        await until(lambda: len(heard.changed) == 2)
        await until(lambda: cluster.hook_stats().processed == 2)
    stats = cluster.hook_stats()
    assert (stats.enqueued, stats.processed, stats.dropped, stats.errors, stats.queue_size) == (2, 2, 0, 2, 0)
    assert [record.levelno for record in caplog.records if "on purpose" in str(record.exc_info)] == [logging.ERROR] * 2


@pytest.fixture
def gate() -> Iterator[asyncio.Event]:
    yield asyncio.Event()


@in_loop
async def test_full_hook_queue_drops_the_newest_event(library: Library, gate: asyncio.Event) -> None:
    cluster = library.cluster("a", hook_queue_maxsize=2)
    keys = []

    async def wait(_node: object, key: str, _old: object, _new: object) -> None:
        keys.append(key)
        await gate.wait()

    cluster.set("unheard", "0")
    cluster.on_key_change(wait)
    async with cluster:
        cluster.set("0", "")
        await until(lambda: keys == ["0"])
        for key in ("1", "2", "3", "4"):
            cluster.set(key, "")
        stats = cluster.hook_stats()
        assert (stats.enqueued, stats.processed, stats.dropped, stats.queue_size) == (3, 0, 2, 2)
        gate.set()
    # Only ours then catches up.
    assert keys == (["0", "1", "2"] if library.is_real else ["0", "1", "2", "3", "4"])
    assert cluster.hook_stats().processed == len(keys)


@in_loop
async def test_closing_waits_for_hooks(library: Library) -> None:
    cluster = library.cluster("a")
    done = []

    async def work(_node: object, key: str, *_: object) -> None:
        await asyncio.sleep(0.05)
        done.append(key)

    cluster.on_key_change(work)
    async with cluster:
        for key in ("1", "2", "3"):
            cluster.set(key, "")
    assert done == ["1", "2", "3"]
    assert cluster.hook_stats().dropped == 0


@pytest.mark.parametrize("settings", [{"drain_hooks_on_shutdown": False}, {"hook_shutdown_timeout": 0.2}])
@in_loop
async def test_closing_cancels_hooks(library: Library, settings: dict[str, Any]) -> None:
    cluster = library.cluster("a", **settings)
    ended = []

    async def hang(_node: object, key: str, *_: object) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            ended.append(key)

    cluster.on_key_change(hang)
    await cluster.start()
    cluster.set("1", "")
    cluster.set("2", "")
    await until(lambda: cluster.hook_stats().queue_size == 1)
    await patiently(cluster.close())
    assert ended == ["1"]
    assert cluster.hook_stats().dropped == 1


@in_loop
async def test_hooks_may_use_the_cluster(library: Library) -> None:
    cluster = library.cluster("a")

    async def repeat(_node: object, key: str, _old: object, new: Any) -> None:
        if key == "source":
            cluster.set("copy", new.value)

    cluster.on_key_change(repeat)
    async with cluster:
        cluster.set("source", "text")
        await until(lambda: cluster.get("copy") == "text")
