"""A server with asyncio and a client without, like those of member.rs, and a worker for an agent's check."""

import asyncio
import socket
import sys
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Any

from tidings import Cluster, Instances, Offer, blocking

# The hosts are network namespaces that nobody else can reach.
OPEN: dict[str, Any] = {"cluster_id": "library", "allow_plaintext": True}


async def server(name: str, listen: str, seeds: str) -> None:
    stop = asyncio.Event()

    async def obey(offer: Offer, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        match (await reader.readline()).strip():
            case b"drain":
                assert await offer.drain("deploy"), "nobody has heard of the drain"
            case b"fail":
                offer.fail("no database")
            case b"serve":
                offer.recover()
                offer.undrain()
            case b"stop":
                stop.set()
        writer.write(b"done")
        writer.close()

    async with Cluster(name, listen=listen, seeds=seeds.split(","), **OPEN) as cluster, AsyncExitStack() as offers:
        services = cluster.services()
        for port in (8081, 8082):
            listener = socket.create_server(("0.0.0.0", port))
            offer = await offers.enter_async_context(services.offer("orders", listener.getsockname(), id=f"w{port}"))
            await asyncio.start_server(partial(obey, offer), sock=listener)
        await stop.wait()


def client(name: str, listen: str, seeds: str) -> None:
    with blocking.Cluster(name, listen=listen, seeds=seeds.split(","), **OPEN) as cluster:
        orders = cluster.services().find("orders")
        instances: Instances | None = orders.load()
        while instances is not None:
            lines = ["{}:{}{}\n".format(*it.address, " held" if it.is_held else "") for it in instances]
            new = Path(f"/run/{name}.new")
            new.write_text("inconclusive\n" if instances.is_inconclusive else "".join(lines))
            new.rename(f"/run/{name}.list")
            instances = orders.changed(instances)


def worker(port: str) -> None:
    with socket.create_server(("0.0.0.0", int(port))) as listener:
        while True:
            listener.accept()[0].close()


match sys.argv[1:]:
    case ["server", *arguments]:
        asyncio.run(server(*arguments))
    case ["client", *arguments]:
        client(*arguments)
    case ["worker", port]:
        worker(port)
