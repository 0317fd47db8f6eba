"""Tests of offering and finding services, with and without asyncio."""

import asyncio
import gc
import socket

import pytest
from conftest import PATIENCE, Program, eventually, free_port, in_loop, until
from tidings import Cluster, Instance, Instances, ServiceError, StoppedError, WaitError, blocking


def ids(instances: Instances | None) -> list[str]:
    assert instances is not None
    return [instance.id for instance in instances]


@in_loop
async def test_client_follows_failures_drains_and_withdrawals() -> None:
    async with Cluster("server") as server, Cluster("client", seeds=[server.address]) as client:
        orders = client.services().find("Orders")
        services = server.services()
        async with services.offer("orders", ("0.0.0.0", 81), id="blue") as blue:
            green = services.offer("orders", "127.0.0.1:82", id="green")
            await until(lambda: len(orders.load()) == 2)
            both = orders.load()
            assert both[0] == Instance("server", "blue", ("127.0.0.1", 81), is_held=False)
            assert (orders.name, blue.address, orders.load() is both) == ("orders", ("127.0.0.1", 81), True)

            blue.fail("no database")
            assert ids(await asyncio.wait_for(orders.changed(both), PATIENCE)) == ["green"]
            blue.recover()
            assert await green.drain("deploy")
            await until(lambda: ids(orders.load()) == ["blue"])
            green.undrain()
            await until(lambda: len(orders.load()) == 2)

            green.withdraw()
            green.withdraw()
            with pytest.raises(ServiceError, match="withdrawn"):
                green.fail("late")

        await until(lambda: not orders.load())
        last = orders.load()
        assert not last.is_inconclusive
    assert await orders.changed(last) is None


def test_with_drains_before_it_withdraws() -> None:
    with blocking.Cluster("server") as server, blocking.Cluster("client", seeds=[server.address]) as client:
        orders = client.services().find("orders")
        seen: list[str | None] = []
        with server.services().offer("orders", "127.0.0.1:81"):
            eventually(orders.load, "the offer")
            with pytest.raises(WaitError):
                orders.changed(orders.load(), timeout=0.01)
            client.on_key_change(lambda _node, _key, _old, new: seen.append(new), "agent.service.orders")
        eventually(lambda: "default=drained,127.0.0.1:81" in seen, "the drain")
        assert server.get("service.orders") is None and server.get("agent.service.orders") is None


def test_list_is_inconclusive_until_the_node_is_synced() -> None:
    seed = ("127.0.0.1", free_port())
    with blocking.Cluster("client", seeds=[seed]) as client:
        orders = client.services().find("orders")
        unknown = orders.load()
        assert unknown.is_inconclusive and not unknown
        with blocking.Cluster("seed", listen=seed):
            known = orders.changed(unknown, timeout=PATIENCE)
            assert known is not None and not known.is_inconclusive and not known


def test_bad_arguments_name_the_way_out() -> None:
    with blocking.Cluster("one") as one:
        services = one.services()
        for name, address, id, advice in [
            ("Orders", "h:1", "a", "a-z"),
            ("orders", "h:1", "a/b", "a-z"),
            ("orders", "8080", "a", "port"),
            ("orders", "h:0", "a", "port"),
        ]:
            with pytest.raises(ServiceError, match=advice):
                services.offer(name, address, id=id)
        for name, advice in [("service.orders", 'write "orders"'), ("Bad name!", "a-z")]:
            with pytest.raises(ServiceError, match=advice):
                services.find(name)

        with (
            socket.create_server(("127.0.0.1", 0)) as listener,
            services.offer("orders", listener.getsockname()),
            pytest.raises(ServiceError, match="another id"),
        ):
            services.offer("orders", "h:1")
    with pytest.raises(StoppedError):
        services.offer("orders", "h:1")


def test_host_of_a_pair_may_have_brackets() -> None:
    with blocking.Cluster("one") as one:
        for host, published in [("[::]", "127.0.0.1"), ("::", "127.0.0.1"), ("[::1]", "::1")]:
            with one.services().offer("web", (host, 80)) as offer:
                assert offer.address == (published, 80)
    with blocking.Cluster("one", listen=("[::1]", 0)) as one:
        assert one.address[0] == "::1"


@in_loop
async def test_only_a_listener_that_refuses_ipv4_clients_gets_a_warning(caplog: pytest.LogCaptureFixture) -> None:
    async def warns(cluster: Cluster, address: tuple[str, int]) -> bool:
        caplog.clear()
        async with cluster.services().offer("web", address):
            return 'listen on "0.0.0.0"' in caplog.text

    async with Cluster("four") as four, Cluster("six", listen="[::1]:0") as six:
        for host, port, refuses in [("::", free_port(), True), (None, 0, True), (None, free_port(), False)]:
            async with await asyncio.start_server(lambda *_: None, host, port) as server:
                for listener in server.sockets:
                    is_ipv6 = listener.family == socket.AF_INET6
                    assert await warns(four, listener.getsockname()) == (refuses and is_ipv6)
                    assert not (is_ipv6 and await warns(six, listener.getsockname()))

        with socket.create_server(("::", 0), family=socket.AF_INET6, dualstack_ipv6=True) as both:
            assert not await warns(four, both.getsockname())
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as datagrams:
            datagrams.bind(("::", 0))
            assert not await warns(four, datagrams.getsockname())


def test_dropped_offer_is_withdrawn_with_a_warning() -> None:
    with blocking.Cluster("one") as one:
        services = one.services()
        with pytest.warns(ResourceWarning, match="orders/default was withdrawn"):
            services.offer("orders", "h:1")
            gc.collect()
        assert not services.find("orders").load()


def test_offer_outlasts_a_forked_child_and_ends_quietly_with_its_node(program: Program) -> None:
    process = program("""
import os, sys
from tidings.blocking import Cluster
with Cluster("one") as one:
    services = one.services()
    with services.offer("orders", "h:1"):
        if os.fork() == 0:
            sys.exit()
        os.wait()
        print(len(services.find("orders").load()))
        one.leave()
""")
    out, errors = process.communicate(timeout=PATIENCE)
    assert (process.returncode, out) == (0, "1\n"), errors
    assert "Traceback" not in errors and "withdrawn" not in errors
