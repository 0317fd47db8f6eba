"""Tests groups and holding, and conditions that run on the node's threads."""

import asyncio
import gc
import subprocess
import sys
import threading
import time
import weakref
from collections.abc import Iterable
from contextlib import ExitStack
from datetime import timedelta
from pathlib import Path

import pytest
import tidings
from conftest import PATIENCE, in_loop
from tidings import Handover, Member, MemberList, SettingError, WaitError
from tidings.blocking import Cluster, Group


def serves(member: Member) -> bool:
    return "web" in member


def names(members: Iterable[Member]) -> list[str]:
    return [member.name for member in members]


def backend(name: str, consumer: Cluster, **keys: str | int) -> Cluster:
    return Cluster(name, seeds=[consumer.address], preset="local", key_values={"web": name, **keys})


def wait_for(group: Group, *expected: str) -> MemberList:
    members: MemberList | None = group.load()
    while members is not None and names(members) != list(expected):
        members = group.changed(members, PATIENCE)
    assert members is not None
    return members


def test_list_is_a_sequence_with_the_owners_of_a_snapshot() -> None:
    with Cluster("consumer", preset="local") as consumer, ExitStack() as stack:
        group = consumer.group(serves)
        for name, zone, size in (("a", "x", 1), ("b", "x", 5), ("c", "y", 2)):
            stack.enter_context(backend(name, consumer, zone=zone, size=size))
            consumer.wait_for_key("size", name, PATIENCE)
            consumer.wait_for_key("zone", name, PATIENCE)
        members, snapshot = wait_for(group, "a", "b", "c"), consumer.snapshot()

    assert (len(members), members[-1].name, names(members[:2])) == (3, "c", ["a", "b"])
    assert (members.get("b"), members.get("consumer")) == (members[1], None)
    assert [member in members for member in ("a", "z", *snapshot.members)] == [True, False, True, True, True, False]
    for key in map(str, range(30)):
        for weight in (None, lambda member: int(member["size"])):
            for distinct in (None, "zone"):
                expected = snapshot.owners(key, 2, where=serves, weight=weight, distinct=distinct)
                assert names(members.owners(key, 2, weight=weight, distinct=distinct)) == names(expected)


def test_placement_decides_handovers_and_sees_new_weights() -> None:
    def weight(member: Member) -> int:
        return int(member["weight"])

    with Cluster("a", preset="local", key_values={"web": 1, "weight": 1}) as a, backend("b", a, weight=1):
        group = a.group(serves, keys=["web"], ignore_other_keys=True)
        members = wait_for(group, "a", "b")
        placement = members.placement(1, weight=weight)
        keys = [f"user:{number}" for number in range(20)]
        assert {placement.is_mine(key) for key in keys} == {True, False}
        for key in keys:
            is_mine = names(members.owners(key)) == ["a"]
            assert (placement.is_mine(key.encode()), placement.owners(key)) == (is_mine, members.owners(key))
            assert placement.handover(key) == (Handover((), False) if is_mine else Handover((members[1],), True))

        a.set("load", 1)
        assert group.load().placement(1, weight=weight).has_same_owners(placement)
        a.set("weight", 4)
        assert not group.load().placement(1, weight=weight).has_same_owners(placement)

        a.delete("web")
        assert group.load().placement(2).handover("key") == Handover((group.load()[0],), False)
        assert group.load().placement(2, distinct="zone").handover("key") is None

        with pytest.raises(ValueError, match="copies is -1"):
            members.placement(-1)
        with pytest.raises(TypeError, match="key is 7"):
            placement.handover(7)  # type: ignore[arg-type]
        with pytest.raises(TypeError, match="other is <MemberList"):
            placement.has_same_owners(members)  # type: ignore[arg-type]


def test_group_sees_own_writes_and_ignores_other_keys() -> None:
    calls: list[Member] = []

    def counted(member: Member) -> bool:
        calls.append(member)
        return serves(member)

    with Cluster("one", key_values={"web": 1}) as one:
        group = one.group(counted, keys=["web"], key_prefix="zone.", ignore_other_keys=True)
        first = group.load()
        one.set("load", 1)
        assert (group.load()[0]["load"], "load" in first[0]) == ("1", False)
        assert group.load() is group.load()
        assert len(calls) == 1
        with pytest.raises(WaitError):
            group.changed(first, 0.01)

        one.set("zone.name", "x")
        assert group.load()[0]["zone.name"] == "x"
        one.delete("web")
        assert (len(group.load()), len(first), first.is_same(group.load())) == (0, 1, False)


@in_loop
async def test_changed_wakes_for_a_new_list_and_at_the_end() -> None:
    async with tidings.Cluster("one") as one:
        group = one.group(serves, hold=float("inf"))
        waiting = asyncio.create_task(group.changed(group.load()))
        await asyncio.sleep(0)
        one.set("web", 1)
        members = await asyncio.wait_for(waiting, PATIENCE)
        assert names(members or ()) == ["one"]

        waiting = asyncio.create_task(group.changed(group.load()))
        await one.shutdown()
        assert await asyncio.wait_for(waiting, PATIENCE) is None
        assert names(group.load()) == ["one"]


def test_groups_and_changes_hold_when_all_members_have_ended() -> None:
    with Cluster("consumer", preset="local") as consumer:
        plain, holding = consumer.group(serves), consumer.group(serves, hold=float("inf"))
        changes = consumer.changes(serves, keys=["web"], hold=timedelta(hours=1))
        with backend("a", consumer):
            with backend("b", consumer):
                assert wait_for(holding, "a", "b").held() == ()
                assert [changes.next(PATIENCE).kind for _ in "ab"] == ["added", "added"]
            wait_for(holding, "a")
            assert changes.next(PATIENCE).kind == "removed"

        wait_for(plain)
        assert names(wait_for(holding, "a", "b").held()) == ["a", "b"]
        assert [node.name for node in consumer.held_members()] == ["a", "b"]
        change = changes.next(PATIENCE)
        assert (change.kind, change.member.name, change.member.is_live) == ("added", "b", False)

        with backend("c", consumer):
            wait_for(holding, "c")


def test_refresh_calls_the_condition_again() -> None:
    wanted: set[str] = set()
    with Cluster("one", preset="local") as one:
        group = one.group(lambda member: member.name in wanted)
        wanted.add("one")
        group.refresh()
        wait_for(group, "one")


def test_empty_list_is_inconclusive_after_a_restart_alone(tmp_path: Path) -> None:
    with Cluster("consumer", preset="local", remember_members=tmp_path / "members") as consumer:
        assert not consumer.group(serves, hold=3600).load().is_inconclusive
        with backend("a", consumer):
            wait_for(consumer.group(serves), "a")
            consumer.leave()

    with consumer:
        assert consumer.group(serves, hold=3600).load().is_inconclusive
        assert not consumer.group(serves).load().is_inconclusive


def test_exception_skips_a_groups_member_and_ends_held_changes(caplog: pytest.LogCaptureFixture) -> None:
    def is_large(member: Member) -> bool:
        return int(member.get("web") or 0) > 5

    with Cluster("consumer", preset="local") as consumer:
        group, changes = consumer.group(is_large), consumer.changes(is_large, hold=60)
        with backend("a", consumer, web=1) as a:
            threading.Timer(0.2, a.set, ("web", "many")).start()
            began = time.monotonic()
            with pytest.raises(ValueError, match="many"):
                changes.next(PATIENCE)
            assert time.monotonic() - began < PATIENCE, "only the timeout woke the reader"
            assert list(changes) == []

            with backend("b", consumer, web=9):
                wait_for(group, "b")
    assert caplog.text.count("a group's condition failed for 'a'") == 1


def test_bad_arguments_and_interrupts_reach_the_caller() -> None:
    def interrupted(_: Member) -> bool:
        raise KeyboardInterrupt

    with Cluster("one") as one:
        with pytest.raises(KeyboardInterrupt):
            one.group(interrupted)
        with pytest.raises(TypeError, match="condition is 'web'"):
            one.group("web")  # type: ignore[arg-type]
        with pytest.raises(ValueError, match="the weight of 'one' is -1"):
            one.group().load().owners("key", weight=lambda _: -1)
        for call in (one.group, one.changes):
            with pytest.raises(SettingError, match="hold is -1"):
                call(hold=-1)
            with pytest.raises(SettingError, match="keys is 'web'"):
                call(keys="web")


def test_blocked_condition_stops_neither_gossip_nor_lookups() -> None:
    entered, released = threading.Event(), threading.Event()

    def blocked(member: Member) -> bool:
        if serves(member):
            entered.set()
            return released.wait(2 * PATIENCE)
        return False

    with Cluster("consumer", preset="local") as consumer:
        group = consumer.group(blocked)
        with backend("a", consumer) as a:
            assert entered.wait(PATIENCE)
            consumer.set("late", 1)
            a.wait_for_key("late", timeout=PATIENCE)
            assert not group.load()
            released.set()
            wait_for(group, "a")


def test_cycle_through_a_condition_is_collected() -> None:
    class Service:
        def __init__(self, cluster: Cluster) -> None:
            self.group = cluster.group(lambda _: self)

    with Cluster("one") as one:
        service = weakref.ref(Service(one))
        gc.collect()
        assert service() is None


IN_A_CONDITION = """
import os, sys, threading, time
from tidings import StoppedError
from tidings.blocking import Cluster

entered = threading.Event()

def slow(member):
    if member.name == "two" and not entered.is_set():
        entered.set()
        threading.main_thread().join()
        time.sleep(1)
        print("returned", flush=True)
    return True

one = Cluster("one").start()
group = one.group(slow)
members = group.load()
two = Cluster("two", seeds=[one.address]).start()
entered.wait()

if os.fork() == 0:
    try:
        group.load()
    except StoppedError:
        print("child", members.owners("key")[0].name)
    sys.exit()
assert os.wait()[1] == 0
two.shutdown()
one.shutdown()
"""


def test_fork_and_exit_while_a_condition_runs() -> None:
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", IN_A_CONDITION]
    result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert (result.returncode, result.stdout) == (0, "child one\nreturned\n"), result.stderr
