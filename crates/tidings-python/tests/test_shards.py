"""Tests zones, checked placement and the rebalancer, with the manual's shard."""

import asyncio
import dataclasses
import pickle
import re
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import pytest
from conftest import PATIENCE, eventually, in_loop, until
from tidings import Cluster, Member, Rebalancer, TooFewOwnersError, blocking

PAGE = Path(__file__).parents[3] / "docs" / "python.md"


def printed_shard() -> Any:
    [code] = [it for it in re.findall("```python\n(.*?)```", PAGE.read_text(), re.DOTALL) if "class Shard" in it]
    names: dict[str, Any] = {}
    exec(code, names)
    return names["Shard"]()


@in_loop
async def test_shard_of_the_manual_hands_its_keys_over_despite_failures() -> None:
    shards = {name: printed_shard() for name in ("a1", "a2", "b1", "b2")}
    values = {f"user:{number}": (1, "green") for number in range(50)}
    refusals = dict.fromkeys(shards, 2)

    async def send(member: Member, entries: dict[str, Any]) -> None:
        await asyncio.sleep(0)
        refusals[member.name] -= 1
        if refusals[member.name] >= 0:
            raise TimeoutError
        for key, value in entries.items():
            shards[member.name].put(key, value)

    async with AsyncExitStack() as stack:
        client = await stack.enter_async_context(Cluster("client"))
        servers, offers, tasks = client.services().find("store"), {}, {}
        for name, shard in shards.items():
            node = await stack.enter_async_context(Cluster(name, seeds=[client.address], key_values={"zone": name[0]}))
            offers[name] = node.services().offer("store", "127.0.0.1:80")
            tasks[name] = asyncio.create_task(shard.hand_over(node.services().find("store"), send))
            stack.callback(offers[name].withdraw)
            stack.callback(tasks[name].cancel)

        def is_placed() -> bool:
            placement = servers.placement(2, spread="zone")
            holders = {key: {name for name, shard in shards.items() if key in shard.values} for key in values}
            owners = {key: {owner.name for owner in placement.owners(key)} for key in values}
            return len(servers.load()) == len(shards) and holders == owners

        for key, value in values.items():
            shards["a1"].put(key, value)
        await until(is_placed)

        # The whole zone stops, so the other one gets both copies.
        await asyncio.gather(*(offers[name].drain() for name in ("a1", "a2")))
        for name in ("a1", "a2"):
            shards[name].is_closed = True
        await asyncio.wait_for(asyncio.gather(tasks["a1"], tasks["a2"]), PATIENCE)
        del shards["a1"], shards["a2"]
        await until(is_placed)
        assert shards["b1"].values == shards["b2"].values == values


def test_checked_lookup_raises_where_spread_fills_up() -> None:
    with (
        blocking.Cluster("a", key_values={"zone": "x"}) as a,
        blocking.Cluster("b", seeds=[a.address], key_values={"zone": "x"}),
    ):
        group = a.group(lambda member: "zone" in member)
        eventually(lambda: len(group.load()) == 2, "both members")
        members = group.load()

    assert members.placement(2, spread="zone").try_owners("key") == members.owners("key", 2)
    with pytest.raises(TooFewOwnersError, match=r'too few owners: 1 of 2; .*"zone"'):
        members.placement(2, distinct="zone").try_owners("key")
    with pytest.raises(ValueError, match="pass only one"):
        members.placement(2, distinct="zone", spread="zone")
    with pytest.raises(TypeError, match="spread is 7"):
        members.placement(2, spread=7)  # type: ignore[arg-type]


def test_rebalancer_keeps_a_key_that_arrives_again_and_checks_its_arguments() -> None:
    with blocking.Cluster("a") as a, blocking.Cluster("b", seeds=[a.address]):
        group = a.group()
        eventually(lambda: len(group.load()) == 2, "both members")
        placement = group.load().placement(1, weight=lambda member: int(member.name == "b"))

    rebalancer = Rebalancer[bytes](batch=10)
    dropped: list[bytes] = []
    for key in (b"back", b"expired", b"\xff"):
        rebalancer.arrived(key, is_new=True)
    [transfer] = rebalancer.poll(placement)
    assert (transfer.recipient.name, transfer.keys) == ("b", (b"back", b"expired", b"\xff"))

    rebalancer.arrived(b"back", is_new=False)
    rebalancer.remove(b"expired")
    rebalancer.confirm(transfer, dropped.append)
    assert (dropped, rebalancer.pending(), rebalancer.is_handed_over) == ([b"\xff"], [b"back"], False)

    [failed] = rebalancer.poll(placement)
    with failed:
        pass
    for ended in (transfer, failed):
        with pytest.raises(ValueError, match="has ended"):
            rebalancer.confirm(ended, dropped.append)
    eventually(lambda: rebalancer.poll(placement), "the next attempt")

    with pytest.raises(ValueError, match="batch is 0"):
        Rebalancer[str](0)
    with pytest.raises(TypeError, match="key is 7"):
        rebalancer.arrived(7, True)  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="placement is None"):
        rebalancer.poll(None)  # type: ignore[arg-type]


def test_service_prefers_the_zone_and_instances_show_their_keys() -> None:
    with (
        blocking.Cluster("near", key_values={"zone": "x"}) as client,
        blocking.Cluster("far", seeds=[client.address], key_values={"zone": "y"}) as other,
    ):
        offers = [cluster.services().offer("orders", "127.0.0.1:80") for cluster in (client, other)]
        orders = client.services().find("orders").prefer("zone")
        eventually(lambda: orders.load().fallback, "the other zone")
        [near], [far] = orders.load(), orders.load().fallback
        assert isinstance(orders, blocking.Service)
        assert [(it.member, it.get("zone"), it.get("load")) for it in (near, far)] == [
            ("near", "x", None),
            ("far", "y", None),
        ]
        assert pickle.loads(pickle.dumps(far)) == far and len(dataclasses.asdict(far)) == 4

        other.set("load", 7)
        eventually(lambda: far.get("load") == "7", "the new value")
        offers[0].withdraw()
        assert (list(orders.load()), orders.load().fallback) == ([far], ())
        offers[1].withdraw()
