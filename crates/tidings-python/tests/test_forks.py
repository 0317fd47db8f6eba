"""Tests that a forked child closes its parent's sockets without disturbing the parent."""

import errno
import socket

import pytest
from conftest import PATIENCE, Program, address_of, eventually, free_port
from tidings.blocking import Cluster

POOL = """
import multiprocessing, os, sys, tidings
from concurrent.futures import ProcessPoolExecutor
pool = ProcessPoolExecutor(2, multiprocessing.get_context("fork"))
"""


def test_the_parent_starts_again_while_its_children_live(program: Program) -> None:
    parent = program(f"""{POOL}
with tidings.blocking.Cluster("one", listen="127.0.0.1:{free_port()}", transport="udp") as one:
    assert pool.submit(os.getpid).result() != os.getpid()
with one:
    print("started again")
pool.shutdown()
""")
    output, errors = parent.communicate(timeout=PATIENCE)
    assert output == "started again\n", errors


def test_a_killed_parent_is_dead_while_its_children_live(program: Program) -> None:
    port = free_port()
    with Cluster("one", preset="local") as one:
        parent = program(f"""{POOL}
with tidings.blocking.Cluster("two", preset="local", listen="127.0.0.1:{port}", seeds=["{address_of(one)}"]) as two:
    two.wait_for_members(2)
    two.set("child", pool.submit(os.getpid).result())
    sys.stdin.read()
""")
        one.wait_for_key("child", "two", PATIENCE)
        parent.kill()
        parent.wait()
        with pytest.raises(OSError) as error:
            socket.create_connection(("127.0.0.1", port), PATIENCE).close()
        assert error.value.errno == errno.ECONNREFUSED
        with socket.socket(type=socket.SOCK_DGRAM) as datagrams:
            datagrams.bind(("127.0.0.1", port))
        eventually(one.dead_nodes, "the death")


@pytest.mark.parametrize("transport", ["tcp", "udp"])
def test_the_parent_goes_on_gossiping(transport: str, program: Program) -> None:
    """The children exit normally, so all their destructors and exit handlers run."""
    parent = program(f"""
import gc, os, sys
from tidings.blocking import Cluster

settings = dict(preset="local", transport="{transport}")
with Cluster("one", **settings) as one, Cluster("two", seeds=[one.address], **settings) as two:
    events = one.events()
    for turn in range(3):
        one.wait_for_members(2, {PATIENCE})
        two.wait_for_members(2, {PATIENCE})
        if (child := os.fork()) == 0:
            assert not one.is_running
            del events
            gc.collect()
            sys.exit(7)
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
        for writer, reader in ((one, two), (two, one)):
            writer.set(str(turn), "")
            reader.wait_for_key(str(turn), writer.name, {PATIENCE})
            writer.send(reader.name, "hello")
    # Both listeners still accept.
    with Cluster("three", **settings) as three:
        print(three.join(one.address).name, three.join(two.address).name, *(node.name for node in one.left_nodes()))
""")
    output, errors = parent.communicate(timeout=PATIENCE)
    assert output == "one two\n", errors


def test_a_child_starts_the_same_handle_under_its_own_name(program: Program) -> None:
    parent = program(f"""
import os, sys
from tidings.blocking import Cluster

with Cluster(lambda: str(os.getpid()), preset="local") as cluster:
    address = cluster.address
    if (child := os.fork()) == 0:
        cluster.start().join(address)
        cluster.set("name", cluster.name)
        cluster.wait_for_key("seen", timeout={PATIENCE})
        sys.exit()
    node, name = cluster.wait_for_key("name", timeout={PATIENCE})
    cluster.set("seen", True)
    print(node.name == name == str(child), os.waitpid(child, 0)[1])
""")
    output, errors = parent.communicate(timeout=PATIENCE)
    assert output == "True 0\n", errors
