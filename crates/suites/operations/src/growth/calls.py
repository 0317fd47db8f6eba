"""Prints the cost of each call of the Python package at one size: its name, a tab, and the seconds."""

import logging
import sys
from collections.abc import Callable
from contextlib import ExitStack
from time import thread_time

from tidings.blocking import Cluster

CALLS = 100


def time(name: str, call: Callable[[int], object], items: int = 1) -> None:
    """Prints the mean cost of a call in the fastest of five rounds, for each of the `items` that it has to visit."""
    costs = []
    for first in range(0, 5 * CALLS, CALLS):
        start = thread_time()
        for number in range(first, first + CALLS):
            call(number)
        costs.append((thread_time() - start) / CALLS)
    print(name + (", for each" if items > 1 else ""), min(costs) / items, sep="\t")


def keys(size: int) -> None:
    with Cluster("test") as node:
        for number in range(size):
            node.set(f"key-{number}", "value", lifetime=None if number % 2 else 3600)

        time("set", lambda number: node.set("load", number))
        time("set and delete", lambda number: (node.set("job", number), node.delete("job")))
        time("write", lambda number: node.write({"load": number}))
        time("get", lambda _: node.get("key-1"))
        time("member", lambda _: node.member("test"))
        time("snapshot", lambda _: node.snapshot())
        time("stats", lambda _: node.stats())
        group = node.group(lambda member: member.get("role") is None)
        time("set, Group.load and get", lambda number: (node.set("load", number), group.load()[0].get("load")))


def members(size: int) -> None:
    with Cluster("test") as node, ExitStack() as others:
        for number in range(1, size):
            other = Cluster(f"node-{number}", seeds=[node.address], shutdown_timeout=0.1).start()
            others.callback(other.shutdown)
        node.wait_for_members(size, timeout=120)

        time("set", lambda number: node.set("load", number))
        time("member", lambda _: node.member("node-1"))
        time("is_live", lambda _: node.is_live("node-1"))
        time("stats", lambda _: node.stats())
        time("snapshot", lambda _: node.snapshot(), size)
        time("live_nodes", lambda _: node.live_nodes(), size)
        group = node.group()
        time("Group.load", lambda _: group.load())
        time("set, Group.load and get", lambda number: (node.set("load", number), group.load().get("test")))
        time("MemberList.owners", lambda number: group.load().owners(str(number), 2), size)


def offers(size: int) -> None:
    with Cluster("test") as node:
        services = node.services()
        offered = [services.offer(f"job-{number}", "127.0.0.1:80") for number in range(size)]

        time("offer and withdraw", lambda _: services.offer("other", "127.0.0.1:81").withdraw())
        time("fail", lambda number: offered[0].fail(str(number)))
        time("find", lambda _: services.find("job-1"))
        found = services.find("job-1")
        time("Service.load", lambda _: found.load())


def shared_keys(size: int) -> None:
    with Cluster("test", shared_map=True) as node:
        shared = node.shared_map()
        shared.wait_until_open(60)
        for number in range(1, size):
            shared.set(f"key-{number}", "value")

        time("set", lambda number: shared.set("flag", number))
        time("get", lambda _: shared.get("key-1"))
        time("list", lambda _: shared.list(), size)


# The nodes would warn of each other's shutdowns.
logging.disable(logging.WARNING)
SUBJECTS = {subject.__name__: subject for subject in (keys, members, offers, shared_keys)}
SUBJECTS[sys.argv[1]](int(sys.argv[2]))
