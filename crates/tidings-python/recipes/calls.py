"""Counts the calls that a killed server and a vanished host cost the manual's clients.

Each of three hosts is a network namespace. It runs the manual's uvicorn, whose two workers share an address, and a gRPC
server with three ports. Beside each client runs a control, which calls the instances in turn with its library's
defaults. Run this as root, on an idle machine.
"""

import asyncio
import functools
import itertools
import logging
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import aiohttp
import grpc
import httpx
from clients import LIBRARIES, PATH, Call, printed
from host import PATIENCE, UVICORN, Host, eventually
from tidings.blocking import Service

RUNS = 3
RATE = 20
CALLS = 168
BEFORE_FAULT = 2.0
MAX_SECONDS = 5.0
GIVE_UP = 10.0
"""A call that takes this long counts as hung."""

LONG_ABSENCE = 25.0
"""Added to one fault of each kind, so that TCP and grpcio back off."""
MAX_RETURN = 10.0
"""A client must use a machine this soon after it is listed again."""

SWITCH = "10.0.0.254"

ROUTE = f"""

import asyncio
from fastapi.responses import PlainTextResponse

@app.get("{PATH}", response_class=PlainTextResponse)
async def work() -> str:
    await asyncio.sleep(0.2)
    return os.environ["MACHINE"]
"""

GRPC_SERVER = """
import asyncio, os, grpc
from node import SETTINGS, name
from tidings import Cluster

async def work(request, context):
    await asyncio.sleep(0.2)
    return os.environ["MACHINE"].encode()

async def main():
    methods = {"Get": grpc.unary_unary_rpc_method_handler(work)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("orders.Orders", methods)])
    ports = [server.add_insecure_port(f"0.0.0.0:{port}") for port in (9001, 9002, 9003)]
    await server.start()
    async with Cluster(name, **SETTINGS) as cluster:
        offers = [cluster.services().offer("orders", ("0.0.0.0", port), id=str(port)) for port in ports]
        await server.wait_for_termination()

asyncio.run(main())
"""


def shell(script: str) -> None:
    subprocess.run(["sh", "-euc", script], check=True)


class Machine:
    """A network namespace on the switch, with both servers."""

    def __init__(self, host: Host, number: int) -> None:
        self._host, self._port = host, f"port{number}"
        self.ip = f"10.0.0.{number}"
        holder = host.start(self._port, ["unshare", "--net", "sh", "-c", "echo ready; exec sleep infinity"])
        eventually(lambda: "ready" in host.log(self._port), "the namespace")
        self._enter = f"nsenter --target={holder.pid} --net"

        shell(f"ip link add {self._port} up master switch type veth peer name eth0 netns {holder.pid}")
        for command in ("link set lo up", f"address add {self.ip}/24 dev eth0", "link set eth0 up"):
            shell(f"{self._enter} ip {command}")
        self.start()

    def start(self) -> None:
        commands = [f"{UVICORN} --no-access-log", "python grpc_server.py"]
        self._servers = [self._host.serve_at(8080, f"MACHINE={self.ip} {self._enter} {it}") for it in commands]

    def kill(self) -> None:
        for server in self._servers:
            os.killpg(server.pid, signal.SIGKILL)

    def unplug(self) -> None:
        shell(f"ip link set {self._port} down")

    def plug_in(self) -> None:
        shell(f"ip link set {self._port} up")


@dataclass(frozen=True)
class Fault:
    name: str
    begin: Callable[[Machine], None]
    end: Callable[[Machine], None]


NO_FAULT = Fault("no fault", lambda _: None, lambda _: None)
FAULTS = [NO_FAULT, Fault("kill", Machine.kill, Machine.start), Fault("vanish", Machine.unplug, Machine.plug_in)]


@asynccontextmanager
async def control(library: str) -> AsyncIterator[Call]:
    turns = itertools.count()
    channel: Callable[[str], Any] = functools.cache(grpc.aio.insecure_channel)

    async with httpx.AsyncClient() as client, aiohttp.ClientSession(raise_for_status=True) as session:

        async def call(service: Service) -> bytes:
            instances = service.load()
            address = "{}:{}".format(*instances[next(turns) % len(instances)].address)
            if library == "httpx":
                return (await client.get(f"http://{address}{PATH}")).raise_for_status().content
            if library == "aiohttp":
                return await (await session.get(f"http://{address}{PATH}")).read()
            return bytes(await channel(address).unary_unary(PATH)(b""))

        yield call


@dataclass(frozen=True)
class Outcome:
    seconds: float
    answer: str | None
    error: str | None = None


@dataclass(frozen=True)
class Client:
    name: str
    call: Callable[[], Awaitable[bytes]]
    is_control: bool

    async def call_after(self, delay: float) -> Outcome:
        await asyncio.sleep(delay)
        began = time.monotonic()
        try:
            async with asyncio.timeout(GIVE_UP) as limit:
                answer = await self.call()
        except Exception as error:
            return Outcome(time.monotonic() - began, None, "hung" if limit.expired() else type(error).__name__)
        return Outcome(time.monotonic() - began, answer.decode())

    async def traffic(self) -> list[Outcome]:
        return await asyncio.gather(*(self.call_after(number / RATE) for number in range(CALLS)))

    async def wait_until_served_by(self, machines: list[Machine], timeout: float) -> None:
        """Waits for a round of calls without a failure, in which each machine answers."""
        end = time.monotonic() + (PATIENCE if self.is_control else timeout)
        while True:
            outcomes = await asyncio.gather(*(self.call_after(number / RATE) for number in range(27)))
            if {outcome.answer for outcome in outcomes} == {machine.ip for machine in machines}:
                return
            assert time.monotonic() < end, f"{self.name} is not served by all machines: {outcomes}"


def passes(client: Client, fault: Fault, outcomes: list[Outcome]) -> bool:
    errors = Counter(outcome.error for outcome in outcomes if outcome.error)
    slowest = max(outcome.seconds for outcome in outcomes)
    print(f"{fault.name}: {client.name}: {errors.total()} of {len(outcomes)} failed, slowest {slowest:.1f} s", end="")
    print(*(f"; {error}: {count}" for error, count in errors.items()), sep="", flush=True)
    if client.is_control and fault is not NO_FAULT:
        return errors.total() > 0
    return errors.total() == 0 and slowest <= MAX_SECONDS


async def measure(host: Host, stack: AsyncExitStack) -> list[str]:
    """Returns the names of the unexpected results."""
    machines = [Machine(host, number) for number in (1, 2, 3)]
    services = host.client().services()
    web, orders = services.find("web"), services.find("orders")

    clients = []
    for library, kind in itertools.product(LIBRARIES, (printed, control)):
        call = await stack.enter_async_context(kind(library))
        service = orders if library == "grpcio" else web
        clients.append(Client(f"{library}, {kind.__name__}", functools.partial(call, service), kind is control))

    async def wait_until_listed(count: int) -> None:
        expected = (2 * count, 3 * count)
        await asyncio.to_thread(eventually, lambda: (len(web.load()), len(orders.load())) == expected, f"{count} hosts")

    async def wait_until_all_serve(timeout: float) -> None:
        await wait_until_listed(len(machines))
        await asyncio.gather(*(client.wait_until_served_by(machines, timeout) for client in clients))

    await wait_until_all_serve(PATIENCE)
    missed = []
    for fault in FAULTS:
        outcomes: list[list[Outcome]] = [[] for _ in clients]
        for victim in machines[: 1 if fault is NO_FAULT else RUNS]:
            traffic = asyncio.gather(*(client.traffic() for client in clients))
            await asyncio.sleep(BEFORE_FAULT)
            await asyncio.to_thread(fault.begin, victim)
            for so_far, new in zip(outcomes, await traffic, strict=True):
                so_far.extend(new)

            await wait_until_listed(len(machines) - (fault is not NO_FAULT))
            if victim is machines[-1]:
                await asyncio.sleep(LONG_ABSENCE)
            fault.end(victim)
            await wait_until_all_serve(MAX_RETURN)
        results = zip(clients, outcomes, strict=True)
        missed += [f"{fault.name}: {client.name}" for client, its in results if not passes(client, fault, its)]
    return missed


async def main() -> None:
    shell("ip link set lo up; ip link add switch up address 02:00:00:00:00:01 type bridge")
    shell(f"ip address add {SWITCH}/24 dev switch")
    # Everything is local, and the controls would obey these.
    for variable in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[variable]

    async with AsyncExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        host = Host(folder, stack.enter_context(ExitStack()), SWITCH)
        (folder / "grpc_server.py").write_text(GRPC_SERVER)
        host.append("asgi.py", ROUTE)

        try:
            if missed := await measure(host, stack):
                sys.exit(f"unexpected results: {missed}")
        except BaseException:
            print(host.log("server"), file=sys.stderr)
            raise


if __name__ == "__main__":
    if os.geteuid() != 0:
        sys.exit("the hosts of this check are network namespaces, so run it as root")
    if sys.argv[1:] != ["--isolated"] or os.getpid() != 1:
        # A network without a way out. All processes end with this one.
        isolate = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        os.execvp("unshare", [*isolate, sys.executable, __file__, "--isolated"])
    logging.getLogger("tidings").setLevel(logging.ERROR)
    asyncio.run(main())
