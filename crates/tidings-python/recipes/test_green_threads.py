"""`tidings.blocking` under eventlet and gevent, whose locks are not made for the node's real threads."""

import subprocess
import sys

import pytest
from host import PATIENCE

EVENTLET = "import eventlet; eventlet.monkey_patch()"
GEVENT = "from gevent import monkey; monkey.patch_all()"

PROGRAM = """
import contextlib, greenlet, os, sys, threading
from tidings import WaitError
from tidings.blocking import Cluster

# Frequent switches make the node's threads meet locks that are taken.
sys.setswitchinterval(1e-6)

with Cluster("one") as one, Cluster("two", seeds=[one.address]) as two:
    joined = threading.Event()
    one.on_join(lambda _: joined.set())
    joined.wait()

    threading.Timer(0.1, one.set, ["key", "from another green thread"]).start()
    two.wait_for_key("key")

    with contextlib.suppress(WaitError):
        two.messages().next(0.1)

    files = len(os.listdir("/dev/fd"))
    for _ in range(500):
        two.wait_for_members(2)
    assert len(os.listdir("/dev/fd")) < files + 10

with Cluster("alone") as alone:
    with contextlib.suppress(greenlet.GreenletExit), alone.services().offer("web", "h:1"):
        raise greenlet.GreenletExit
    assert alone.get("agent.absent") is None, "a killed green thread counts as a failure"
print("left")
"""


@pytest.mark.parametrize("patch", [EVENTLET, GEVENT])
@pytest.mark.parametrize("before", ["", "import tidings"])
def test_waits_end_and_let_other_green_threads_run(patch: str, before: str) -> None:
    command = [sys.executable, "-c", "\n".join([before, patch, PROGRAM])]
    result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert result.stdout == "left\n" and "Traceback" not in result.stderr, result.stderr
