"""Tests of `drain_on_sigterm`, in processes of their own."""

import signal

import pytest
from conftest import PATIENCE, Program

START = """
import asyncio, os, signal, sys, time
from tidings import drain_on_sigterm
from tidings.blocking import Cluster

def terminate():
    os.kill(os.getpid(), signal.SIGTERM)

def until(condition):
    while not condition():
        time.sleep(0.01)

server = Cluster("server").start()
offers = [server.services().offer("web", ("127.0.0.1", 81 + n), id=str(n)) for n in range(4)]
web = server.services().find("web")
"""

# Without another member, a drain does not wait.
WITH_CLIENT = """
client = Cluster("client", seeds=[server.address]).start()
server.wait_for_members(2)
web = client.services().find("web")
until(lambda: len(web.load()) == 4)
"""


def output(program: Program, text: str, status: int = 0) -> str:
    process = program(START + text)
    out, errors = process.communicate(timeout=PATIENCE)
    assert process.returncode == status and "Traceback" not in errors, errors
    return out.strip()


def test_event_loop_hears_of_the_signal_after_all_offers_have_drained_together(program: Program) -> None:
    text = """
async def main():
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    drain_on_sigterm()
    began = time.monotonic()
    terminate()
    await stop.wait()
    assert time.monotonic() - began >= 3 and not web.load()

    for offer in offers:
        with offer:
            pass
    assert time.monotonic() - began < 4 * 3

asyncio.run(main())
"""
    output(program, WITH_CLIENT + text)


def test_second_signal_is_not_held_back(program: Program) -> None:
    text = """
heard = []
signal.signal(signal.SIGTERM, lambda *_: heard.append("signal"))
drain_on_sigterm()
drain_on_sigterm()
terminate()
until(lambda: not server.get("service.web"))
assert not heard

signal.raise_signal(signal.SIGTERM)
assert heard
assert offers[0]._offer.finish(None) is None, "the end of a block would wait"

client.leave()
server.leave()
time.sleep(0.1)
print(*heard)
"""
    assert output(program, WITH_CLIENT + text) == "signal"


def test_delayed_signal_interrupts_a_wait(program: Program) -> None:
    text = """
signal.signal(signal.SIGTERM, lambda *_: sys.exit(10 + len(web.load())))
drain_on_sigterm()
terminate()
server.wait_until_stopped()
"""
    output(program, text, 10)


def test_signal_without_a_handler_still_ends_the_program_after_its_node_has_left(program: Program) -> None:
    output(program, "drain_on_sigterm(); server.leave(); terminate(); time.sleep(600)", -signal.SIGTERM)


def test_ignored_signal_drains_nothing(program: Program) -> None:
    text = """
signal.signal(signal.SIGTERM, signal.SIG_IGN)
drain_on_sigterm()
terminate()
time.sleep(0.1)
print(len(web.load()))
"""
    assert output(program, text) == "4"


@pytest.mark.parametrize("in_child", ["pass", "drain_on_sigterm()"])
def test_signal_to_a_forked_child_ends_it_and_spares_the_parent(program: Program, in_child: str) -> None:
    text = f"""
drain_on_sigterm()
if os.fork() == 0:
    {in_child}
    terminate()
    time.sleep(600)
print(os.waitstatus_to_exitcode(os.wait()[1]), len(web.load()))
"""
    assert output(program, text) == "-15 4"
