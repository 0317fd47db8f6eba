"""Tests of `tidings.blocking.Cluster`."""

import gc
import inspect
import signal
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue

import pytest
import tidings
from conftest import PATIENCE, Program, address_of, eventually
from tidings import MessageError, NodeId, StoppedError, WaitError
from tidings.blocking import Cluster

Pair = tuple[Cluster, Cluster]


@pytest.fixture
def pair() -> Iterator[Pair]:
    with Cluster("one", preset="local") as one, Cluster("two", preset="local", seeds=[one.address]) as two:
        one.wait_for_members(2, PATIENCE)
        two.wait_for_members(2, PATIENCE)
        yield one, two


def test_blocking_iterators_deliver_key_changes_and_events(pair: Pair) -> None:
    one, two = pair
    events, ports = one.events("port"), one.watch_key("port")
    assert next(ports) == {}
    with pytest.raises(WaitError, match=r"timed out after 0\.01s"):
        ports.next(0.01)
    two.set("port", 8080)
    assert one.wait_for_key("port", timeout=PATIENCE) == (two.id, "8080")
    assert ports.next(PATIENCE) == {two.id: "8080"}
    two.leave()
    one.wait_for(lambda now: len(now.live()) == 1, PATIENCE)
    one.leave()
    kinds = [event.kind for event in events]
    assert kinds.index("key-changed") < kinds.index("member-left")
    with pytest.raises(StoppedError, match="start it again"):
        one.set("port", 1)


def test_messages_go_to_a_name_a_member_or_an_id(pair: Pair) -> None:
    one, two = pair
    member = one.member("two")
    assert member is not None
    for to in ("two", member, two.id):
        one.send(to, "hello")
        assert two.messages().next(PATIENCE).text == "hello"
    with pytest.raises(MessageError, match="no member has the name 'three'"):
        one.send("three", "hello")
    with pytest.raises(TypeError, match="allowed: a name, a Member or a NodeId"):
        one.send(two.address, "hello")  # type: ignore[arg-type]


def test_list_of_pairs_is_refused_in_place_of_a_dict() -> None:
    with pytest.raises(TypeError, match=r"key_values is \[\('role', 'web'\)\]; allowed: a dict"):
        Cluster("one", key_values=[("role", "web")])  # type: ignore[arg-type]
    with Cluster("one") as one:
        with pytest.raises(TypeError, match="changes is"):
            one.write([("role", "web")])  # type: ignore[arg-type]
        with pytest.raises(TypeError, match="expected is"):
            one.write({"role": "web"}, expected=[("role", None)])  # type: ignore[arg-type]
        assert one.get("role") is None


def test_path_is_refused_in_place_of_tls() -> None:
    with pytest.raises(TypeError, match="tls is a str; allowed: Tls"):
        Cluster("one", tls="one.pem")  # type: ignore[arg-type]


@pytest.mark.parametrize("handle", [Cluster, tidings.Cluster])
def test_help_describes_each_call(handle: type) -> None:
    public = [name for name in dir(handle) if not name.startswith("_")]
    assert [name for name in public if not inspect.getdoc(getattr(handle, name))] == []


def test_threads_share_a_handle_and_an_iterator() -> None:
    cluster = Cluster("one")
    with ThreadPoolExecutor(8) as threads:
        assert len(set(threads.map(lambda _: cluster.start().id, range(4)))) == 1
        events = cluster.events()
        readers = [threads.submit(lambda: [event.key for event in events if event.key]) for _ in range(4)]
        try:
            versions = set(threads.map(lambda number: cluster.set(str(number), ""), range(400)))
        finally:
            cluster.leave()
        assert len(versions) == 400
        assert sorted(int(key) for reader in readers for key in reader.result()) == list(range(400))


def test_changes_reports_added_updated_and_removed_members(pair: Pair) -> None:
    one, two = pair
    servers = one.changes(lambda member: one.is_running and "url" in member, keys=["url"])

    def step() -> tuple[str, str | None, str | None]:
        change = servers.next(PATIENCE)
        assert change.member.name == "two"
        return change.kind, None if change.old is None else change.old["url"], change.member.get("url")

    two.set("url", "a")
    assert step() == ("added", None, "a")
    two.set("load", 1)
    one.wait_for_key("load", timeout=PATIENCE)
    with pytest.raises(WaitError):
        servers.next(0)
    two.set("url", "b")
    assert step() == ("updated", "a", "b")
    two.shutdown()
    two.start().set("url", "c")
    assert [step(), step()] == [("removed", None, "b"), ("added", None, "c")]
    assert [next(one.changes()).kind] == ["added"]


def test_other_keys_can_be_ignored() -> None:
    with Cluster("one") as one:
        asked: list[object] = []
        changes = one.changes(asked.append, key_prefix="url", ignore_other_keys=True)
        for key, calls in (("url.a", 1), ("load", 1), ("url.b", 2)):
            one.set(key, "")
            with pytest.raises(WaitError):
                changes.next(0)
            assert len(asked) == calls


def test_an_error_in_a_condition_reaches_the_reader() -> None:
    with Cluster("one") as one:
        changes = one.changes(lambda member: member["missing"])
        with pytest.raises(KeyError, match="missing"):
            next(changes)
        assert list(changes) == []


def test_callbacks_run_on_their_thread_and_survive_errors(caplog: pytest.LogCaptureFixture) -> None:
    heard: SimpleQueue[object] = SimpleQueue()
    one = Cluster("one", preset="local")

    @one.on_join
    def fail(_: NodeId) -> None:
        raise RuntimeError("on purpose")

    one.on_join(lambda node: heard.put(("join", node.name, threading.current_thread().name)))
    one.on_leave(lambda node: heard.put(("leave", node.name)))
    one.on_died(lambda death: heard.put(("death", death.node.name)))
    with one, Cluster("two", preset="local", seeds=[one.address]) as two:
        assert heard.get(timeout=PATIENCE) == ("join", "two", "tidings-callbacks")
        one.on_key_change(lambda node, *change: heard.put((node.name, *change)), prefix="colour")
        two.write({"colour": "green", "size": 1})
        assert heard.get(timeout=PATIENCE) == ("two", "colour", None, "green")
        two.delete("colour")
        assert heard.get(timeout=PATIENCE) == ("two", "colour", "green", None)
        two.shutdown()
        two.start()
        assert heard.get(timeout=PATIENCE) == ("death", "two")
        assert heard.get(timeout=PATIENCE) == ("join", "two", "tidings-callbacks")
        two.wait_for_members(2, PATIENCE)
        two.leave()
        assert heard.get(timeout=PATIENCE) == ("leave", "two")
    assert heard.empty()
    assert sum("on purpose" in str(record.exc_info) for record in caplog.records) == 2


def test_a_callback_may_leave_and_may_not_be_async() -> None:
    async def later(_: NodeId) -> None: ...

    one = Cluster("one", shutdown_timeout=10 * PATIENCE)
    with pytest.raises(TypeError, match="use a plain function"):
        one.on_join(later)
    left = threading.Event()
    one.on_key_change(lambda *_: (one.leave(), left.set()))  # type: ignore[func-returns-value]
    one.start().set("key", "value")
    assert left.wait(PATIENCE)
    assert not one.is_running


def test_a_dropped_node_warns(caplog: pytest.LogCaptureFixture) -> None:
    with pytest.warns(ResourceWarning, match="'one' stopped without a goodbye, because its last reference"):
        events = Cluster("one").start().events()
        gc.collect()
    assert "its last reference" in caplog.text
    assert [event for event in events if event.key] == []


@pytest.mark.parametrize("wait", ["two.wait_for_members(3)", "next(two.messages())"])
def test_ctrl_c_interrupts_a_wait_and_exit_leaves_the_cluster(wait: str, program: Program) -> None:
    with Cluster("one", preset="local") as one:
        child = program(f"""
import signal, threading, tidings
signal.signal(signal.SIGINT, signal.default_int_handler)
two = tidings.blocking.Cluster("two", preset="local", seeds=["{address_of(one)}"]).start()
two.wait_for_members(2)
threading.Timer(0.1, two.set, ("is", "waiting")).start()
{wait}
""")
        one.wait_for_key("is", "two", PATIENCE)
        child.send_signal(signal.SIGINT)
        assert "KeyboardInterrupt" in child.communicate(timeout=PATIENCE)[1]
        eventually(one.left_nodes, "the goodbye")
