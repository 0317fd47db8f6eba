"""Tests of which endings of an offer count as failures."""

import asyncio
import gc
import time

import pytest
from conftest import PATIENCE, Program, eventually, in_loop, until
from tidings import Cluster, blocking

MARKS = "agent.absent"

ENDINGS: list[tuple[BaseException, str | None]] = [
    (RuntimeError("password=secret"), "RuntimeError"),
    (TimeoutError(), "TimeoutError"),
    (BaseException(), "BaseException"),
    (SystemExit(2), "exit code 2"),
    (SystemExit("no database"), "exit code 1"),
    (BaseExceptionGroup("", [KeyboardInterrupt(), ExceptionGroup("", [KeyError()])]), "KeyError"),
    (asyncio.CancelledError(), None),
    (KeyboardInterrupt(), None),
    (GeneratorExit(), None),
    *((SystemExit(code), None) for code in (None, 0, 130, 143)),
    (BaseExceptionGroup("", [KeyboardInterrupt(), BaseExceptionGroup("", [SystemExit()])]), None),
]


def mark(cluster: Cluster | blocking.Cluster) -> str | None:
    """Returns the reason in the node's only mark."""
    marks = cluster.get(MARKS)
    return marks and marks.removeprefix("web/default=lapsed,").replace("%20", " ")


@in_loop
async def test_exception_marks_the_instance_unless_it_asks_to_stop() -> None:
    async with Cluster("one") as one:
        for error, reason in ENDINGS:
            with pytest.raises(type(error)):
                async with one.services().offer("web", "h:1"):
                    raise error
            assert (mark(one), one.get("service.web")) == (reason, None), repr(error)


def test_exception_marks_the_instance_without_asyncio_too() -> None:
    with blocking.Cluster("one") as one:
        for error, reason in ENDINGS:
            with pytest.raises(type(error)), one.services().offer("web", "h:1"):
                raise error
            assert (mark(one), one.get("service.web")) == (reason, None), repr(error)


@in_loop
async def test_block_waits_for_its_mark_to_spread() -> None:
    async with Cluster("server") as server, Cluster("client", seeds=[server.address]) as client:
        await until(lambda: len(server.live_nodes()) == 2)
        began = time.monotonic()
        with pytest.raises(KeyError):
            async with server.services().offer("web", "h:1"):
                raise KeyError
        assert time.monotonic() - began >= 3
        await server.shutdown()
        assert (member := client.member("server")) and member.get(MARKS) == "web/default=lapsed,KeyError"


def test_exception_after_a_drain_a_withdrawal_or_a_leave_propagates_and_marks_nothing() -> None:
    with blocking.Cluster("one") as one:
        for end in ("drain", "withdraw", "leave"):
            with pytest.raises(KeyError), one.services().offer("web", "h:1") as offer:
                getattr(one if end == "leave" else offer, end)()
                raise KeyError
            assert mark(one) is None


def test_failing_offer_is_marked_if_it_is_dropped_but_not_if_it_is_withdrawn() -> None:
    with blocking.Cluster("one") as one:
        with pytest.warns(ResourceWarning):
            one.services().offer("web", "h:1").fail("broken")
            gc.collect()
        eventually(lambda: mark(one) == "broken", "the mark")

        offer = one.services().offer("web", "h:1")
        offer.fail("broken")
        offer.withdraw()
        assert mark(one) is None


def test_node_that_stops_with_an_open_offer_warns_once(program: Program) -> None:
    process = program("""
import asyncio, tidings
offers = {}

def offer(cluster):
    offers[cluster] = cluster.services().offer(cluster.name, "h:1")
    return offers[cluster]

async def main():
    async with tidings.Cluster("async-leave") as cluster:
        offer(cluster)
    async with tidings.Cluster("async-block") as cluster, offer(cluster):
        pass

asyncio.run(main())
with tidings.blocking.Cluster("blocking-leave") as cluster:
    offer(cluster)
with tidings.blocking.Cluster("shutdown") as cluster:
    offer(cluster)
    cluster.shutdown()
offer(tidings.blocking.Cluster("blocking-exit").start())
loop = asyncio.new_event_loop()
offer(loop.run_until_complete(tidings.Cluster("async-exit").start()))
offer(tidings.blocking.Cluster("drained").start()).drain()
""")
    _, errors = process.communicate(timeout=PATIENCE)
    lines = errors.splitlines()
    assert len(lines) == 5, errors
    for name in ("async-leave", "blocking-leave", "shutdown", "blocking-exit", "async-exit"):
        assert any(name in line and "drain" in line and "withdraw" in line for line in lines), errors


def test_node_that_leaves_just_after_a_withdrawal_does_not_warn(program: Program) -> None:
    process = program("""
import time
from tidings.blocking import Cluster

with Cluster("client") as client, Cluster("server", seeds=[client.address]) as server:
    offer = server.services().offer("web", "h:1")
    while len(server.live_nodes()) < 2:
        time.sleep(0.01)
    offer.withdraw()
""")
    _, errors = process.communicate(timeout=PATIENCE)
    assert (process.returncode, errors) == (0, "")
