"""Tests how a node interacts with its process: threads, the GIL, forks, signals and exit."""

import asyncio
import ctypes
import gc
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest
from conftest import PATIENCE, free_port, in_loop, until
from tidings import Cluster, aiocluster


def threads() -> list[str]:
    """Returns the names of this package's threads."""
    names = []
    for thread in Path("/proc/self/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            names.append((thread / "comm").read_text().strip())
    return [name for name in names if name.startswith("tidings")]


def wait_for_no_threads() -> None:
    end = time.monotonic() + PATIENCE
    while found := threads():
        assert time.monotonic() < end, found
        time.sleep(0.01)


def test_stopped_cluster_leaves_no_thread_behind(caplog: pytest.LogCaptureFixture) -> None:
    async def leave() -> None:
        async with Cluster("one"):
            assert threads()

    async def drop() -> None:
        await Cluster("one").start()
        gc.collect()
        await until(lambda: not threads(), "the end of a dropped cluster's threads")

    kept: list[object] = []

    async def forget() -> None:
        kept.append(await Cluster("one").start())

    async def forget_in_aiocluster() -> None:
        node = aiocluster.NodeId("one", gossip_advertise_addr=("127.0.0.1", free_port()))
        cluster = aiocluster.Cluster(aiocluster.Config(node))
        kept.append(cluster)
        await cluster.start()

    asyncio.run(leave())
    wait_for_no_threads()
    assert "without a goodbye" not in caplog.text
    for program, why in ((drop, "last reference"), (forget, "event loop"), (forget_in_aiocluster, "event loop")):
        caplog.clear()
        with pytest.warns(ResourceWarning, match=f"'one' stopped without a goodbye, because its {why}"):
            asyncio.run(program())
        assert why in caplog.text
        wait_for_no_threads()


@in_loop
async def test_gossip_goes_on_while_python_is_busy() -> None:
    async with Cluster("one", preset="local") as one:
        events = one.events()
        for seconds in (0.8, 1.6, 3.2, 6.4, 12.8):
            one.set("brief", "", lifetime=0.1)
            assert (await anext(events)).kind == "key-changed"
            # Keep a reader waiting, so that the key's expiry has to notify Python during the sleep.
            reader = asyncio.ensure_future(anext(events))
            await asyncio.sleep(0)
            before = one.stats()["core"]["rounds"]
            # A call through `PyDLL` holds the GIL.
            ctypes.PyDLL(None).usleep(int(seconds * 1e6))
            rounds = one.stats()["core"]["rounds"] - before
            assert (await reader).kind == "key-deleted"
            # Longer sleeps are needed only on a busy machine.
            if rounds >= 3:
                return
        raise AssertionError("no gossip while Python is busy")


def run(program: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, timeout=PATIENCE, check=False
    )


def test_forked_child_is_told_to_start_its_own_node() -> None:
    result = run("""
import asyncio, os, tidings

async def main():
    async with tidings.Cluster("one") as one:
        if (child := os.fork()) == 0:
            try:
                one.get("key")
            except RuntimeError as error:
                print(error, flush=True)
            del one
            os._exit(7)
        print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    if (child := os.fork()) == 0:
        os._exit(asyncio.run(in_child()))
    print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))

async def in_child():
    async with tidings.Cluster("child") as mine:
        mine.set("key", "value")
        return 3

asyncio.run(main())
""")
    assert "started before the process was forked" in result.stdout, result.stderr
    assert result.stdout.split()[-2:] == ["7", "3"], result


def test_interpreter_exits_with_a_running_cluster() -> None:
    result = run("""
import asyncio, logging, tidings
logging.basicConfig(level=logging.DEBUG)
loop = asyncio.new_event_loop()
one = loop.run_until_complete(tidings.Cluster("one", preset="local").start())
two = loop.run_until_complete(tidings.Cluster("two", preset="local", seeds=[one.address]).start())
loop.run_until_complete(one.wait_for_members(2, 60))
print("done")
""")
    assert (result.returncode, result.stdout) == (0, "done\n"), result.stderr
    assert "DEBUG:tidings:" in result.stderr


def test_a_process_that_stalls_is_busy() -> None:
    result = run("""
import asyncio, os, subprocess, tidings

async def main():
    async with tidings.Cluster("one", preset="local") as one:
        await asyncio.sleep(0.1)
        subprocess.run(f"kill -STOP {os.getpid()}; sleep 2; kill -CONT {os.getpid()}", shell=True)
        while one.busy_for() is None:
            await asyncio.sleep(0.01)
        print(one.busy_for().total_seconds() > 0.5, one.member("one").busy_for.total_seconds() > 0.5)

asyncio.run(main())
""")
    assert result.stdout == "True True\n", result.stderr


def test_ctrl_c_leaves_the_cluster_gracefully() -> None:
    program = """
import asyncio, signal, sys, tidings

# Background processes inherit an ignored SIGINT, so restore the handler.
signal.signal(signal.SIGINT, signal.default_int_handler)

async def main():
    async with tidings.Cluster("two", preset="local", seeds=[sys.argv[1]]) as two:
        await two.wait_for_members(2, 60)
        two.set("is", "inside")
        await asyncio.Event().wait()

asyncio.run(main())
"""

    async def watch() -> None:
        async with Cluster("one", preset="local") as one:
            host, port = one.address
            child = subprocess.Popen(  # noqa: ASYNC220
                [sys.executable, "-c", program, f"{host}:{port}"], stderr=subprocess.PIPE
            )
            await one.wait_for_key("is", "two", PATIENCE)
            os.kill(child.pid, signal.SIGINT)
            await until(lambda: child.poll() is not None)
            _, errors = child.communicate()
            assert child.returncode == -signal.SIGINT
            assert b"KeyboardInterrupt" in errors
            await until(lambda: [node.name for node in one.left_nodes()] == ["two"], "the goodbye")

    asyncio.run(watch())


LATE_CALL = """
import asyncio, logging, threading, time, tidings

entered = threading.Event()

class Slow(logging.Handler):
    def handle(self, record):
        if threading.current_thread() is not threading.main_thread() and not entered.is_set():
            entered.set()
            time.sleep(1)
            print("the call ended")

async def main():
    cluster = await tidings.Cluster("one", seeds=["127.0.0.1:%d"]).start()
    await asyncio.to_thread(entered.wait)
    del cluster

logging.basicConfig(level=logging.DEBUG, handlers=[Slow()])
asyncio.run(main())
"""


def test_interpreter_exit_awaits_a_stopped_nodes_pending_call() -> None:
    program = [sys.executable, "-c", LATE_CALL % free_port()]
    result = subprocess.run(program, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert (result.returncode, result.stdout) == (0, "the call ended\n"), result.stderr
