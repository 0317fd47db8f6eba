"""Which addresses the clients of docs/python.md try, and which calls they repeat. calls.py has the real faults."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from typing import Any

import aiohttp
import grpc
import httpx
import pytest
from aiohttp import web
from clients import LIBRARIES, PATH, load, printed
from host import PATIENCE, UVICORN, Host, eventually
from tidings.blocking import Cluster, Offer, Service

Handler = Callable[[], Awaitable[bytes | None]]
"""Returns the answer, or `None` for an error status."""

UNREACHABLE = (httpx.ConnectError, aiohttp.ClientConnectorError, grpc.aio.AioRpcError)
ERROR_STATUS = (httpx.HTTPStatusError, aiohttp.ClientResponseError, grpc.aio.AioRpcError)


class Listing:
    """A service whose instances are all offered by one node."""

    def __init__(self, cluster: Cluster) -> None:
        self._services = cluster.services()
        self.offers: list[Offer] = []

    def of(self, *addresses: str) -> Service:
        self.offers += [self._services.offer("orders", it, id=str(number)) for number, it in enumerate(addresses)]
        service = self._services.find("orders")
        eventually(lambda: len(service.load()) == len(addresses), "the offers")
        return service


@pytest.fixture
def listing() -> Iterator[Listing]:
    with Cluster("client") as cluster:
        listing = Listing(cluster)
        yield listing
        for offer in listing.offers:
            offer.withdraw()


@pytest.fixture
def closed() -> Iterator[str]:
    """An address that refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield "{}:{}".format(*reserved.getsockname())


@asynccontextmanager
async def server(library: str, handle: Handler) -> AsyncIterator[str]:
    async def over_grpc(request: bytes, context: Any) -> Any:
        return await handle() or await context.abort(grpc.StatusCode.INTERNAL)

    async def over_http(request: web.BaseRequest) -> web.Response:
        body = await handle()
        return web.Response(body=body, status=200 if body else 500)

    if library == "grpcio":
        _, service, method = PATH.split("/")
        methods: dict[str, Any] = {method: grpc.unary_unary_rpc_method_handler(over_grpc)}
        running = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler(service, methods)])
        port = running.add_insecure_port("127.0.0.1:0")
        await running.start()
        yield f"127.0.0.1:{port}"
        await running.stop(None)
    else:
        runner = web.ServerRunner(web.Server(over_http))
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        yield "{}:{}".format(*runner.addresses[0])
        await runner.cleanup()


def test_program_calls_a_server_of_the_manual(host: Host) -> None:
    service = host.client().services().find("web")
    host.serve(UVICORN)
    eventually(lambda: len(service.load()) == 2 and host.page(), "the start")
    assert '"agent"' in host.run("python", "with_httpx.py")


def test_attempts_go_to_different_hosts_and_all_instances_get_first_ones(listing: Listing) -> None:
    listed = [f"{host}:{port}" for host in ("10.0.0.1", "10.0.0.2", "[fd00::3]", "four") for port in (1, 2, 3)]
    service, addresses = listing.of(*listed), load("attempts").addresses
    draws = [list(addresses(service)) for _ in range(1000)]
    assert {len({address.rpartition(":")[0] for address in draw}) for draw in draws} == {3}
    assert {len(draw) for draw in draws} == {3}
    assert {draw[0] for draw in draws} == set(listed)


@pytest.mark.parametrize("count", [0, 1, 3])
def test_attempts_stay_in_the_zone_except_for_the_last(count: int) -> None:
    with Cluster("client", key_values={"zone": "x"}) as client, Cluster("far", seeds=[client.address]) as other:
        near, far = {f"10.0.0.{number}:1" for number in range(count)}, {"10.0.1.1:1", "10.0.1.2:1", "10.0.1.3:1"}
        offers = [
            cluster.services().offer("orders", address, id=str(number))
            for cluster, listed in ((client, near), (other, far))
            for number, address in enumerate(listed)
        ]
        service, addresses = client.services().find("orders").prefer("zone"), load("attempts").addresses
        eventually(lambda: len(service.load()) + len(service.load().fallback) == len(offers), "the offers")
        for _ in range(100):
            assert [address in near for address in addresses(service)] == [count > 0, count > 1, False]
        for offer in offers:
            offer.withdraw()


def test_workers_that_share_an_address_get_one_attempt(listing: Listing) -> None:
    service, addresses = listing.of("10.0.0.1:1", "10.0.0.1:1", "10.0.0.1:2"), load("attempts").addresses
    for _ in range(100):
        assert sorted(addresses(service)) == ["10.0.0.1:1", "10.0.0.1:2"]


@pytest.mark.parametrize("library", LIBRARIES)
def test_error_says_whether_no_instance_is_listed_or_none_answers(library: str, listing: Listing, closed: str) -> None:
    async def main() -> None:
        async with printed(library, PATIENCE) as call:
            with pytest.raises(LookupError, match="no instance of orders"):
                await call(listing.of())
            with pytest.raises(UNREACHABLE, match="onnect"):
                await call(listing.of(closed))

    asyncio.run(main())


def test_grpcio_works_in_a_second_event_loop(listing: Listing, closed: str) -> None:
    load("node")
    load("attempts")
    module, service = load("with_grpcio", PATIENCE), listing.of(closed)
    for _ in range(2):
        with pytest.raises(grpc.aio.AioRpcError):
            asyncio.run(module.call(service, lambda channel: channel.unary_unary(PATH), b""))


@pytest.mark.parametrize("library", LIBRARIES)
@pytest.mark.parametrize("answer", [b"done", None])
def test_answered_call_is_not_repeated(library: str, answer: bytes | None, listing: Listing, closed: str) -> None:
    executed = 0

    async def handle() -> bytes | None:
        nonlocal executed
        executed += 1
        return answer

    async def main() -> None:
        async with server(library, handle) as one, server(library, handle) as two, printed(library, PATIENCE) as call:
            service = listing.of(one, closed, two)
            for _ in range(30):
                if answer:
                    assert await call(service) == answer
                else:
                    with pytest.raises(ERROR_STATUS, match=r"500|INTERNAL"):
                        await call(service)

    asyncio.run(main())
    assert executed == 30


@pytest.mark.parametrize("library", LIBRARIES)
def test_proxy_of_the_environment_is_ignored(
    library: str, listing: Listing, closed: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for variable in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(variable)
    monkeypatch.setenv("http_proxy", f"http://{closed}")

    async def handle() -> bytes:
        return b"done"

    async def main() -> None:
        async with server(library, handle) as address, printed(library, PATIENCE) as call:
            assert await call(listing.of(address)) == b"done"

    asyncio.run(main())


@pytest.mark.parametrize("library", LIBRARIES)
def test_waiting_calls_do_not_hold_back_further_ones(library: str, listing: Listing) -> None:
    # More than the libraries' default of 100 connections.
    all_open = asyncio.Barrier(110)

    async def handle() -> bytes:
        await all_open.wait()
        return b"done"

    async def main() -> None:
        async with server(library, handle) as address, printed(library, PATIENCE) as call:
            service = listing.of(address)
            assert set(await asyncio.gather(*(call(service) for _ in range(all_open.parties)))) == {b"done"}

    asyncio.run(main())
