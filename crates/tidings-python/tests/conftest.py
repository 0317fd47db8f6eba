"""Fixtures and helpers shared by all tests."""

import asyncio
import itertools
import os
import random
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import suppress
from functools import wraps
from pathlib import Path
from typing import Any, ParamSpec

import pytest
import trustme
from tidings import blocking

P = ParamSpec("P")

# The timeout of all waits. Only a failing test reaches it.
PATIENCE = 60.0


@pytest.fixture(autouse=True, scope="session")
def state_directory(tmp_path_factory: pytest.TempPathFactory) -> None:
    """Keeps the user's key out of the developer's home."""
    os.environ["XDG_STATE_HOME"] = str(tmp_path_factory.mktemp("state"))


def in_loop(test: Callable[P, Coroutine[Any, Any, None]]) -> Callable[P, None]:
    """Runs an async test in an event loop of its own."""

    @wraps(test)
    def run(*arguments: P.args, **keywords: P.kwargs) -> None:
        asyncio.run(test(*arguments, **keywords))

    return run


async def until(condition: Callable[[], object], what: str = "") -> None:
    """Waits until the condition holds."""
    try:
        async with asyncio.timeout(PATIENCE):
            while not condition():
                await asyncio.sleep(0.02)
    except TimeoutError:
        raise AssertionError(f"{what or condition} did not happen") from None


def eventually(condition: Callable[[], object], what: str) -> None:
    """Blocks until the condition holds."""
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, f"{what} did not happen"
        time.sleep(0.02)


async def patiently(awaitable: Awaitable[object]) -> None:
    await asyncio.wait_for(awaitable, PATIENCE)


# Start below the ephemeral range, from which the system picks ports for outgoing connections.
_ports = itertools.count(random.randrange(12_000, 30_000))


def free_port() -> int:
    """Returns an unused port outside the ephemeral range."""
    for port in _ports:
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port
    raise AssertionError("no free port found")


def address_of(cluster: blocking.Cluster) -> str:
    return "{}:{}".format(*cluster.address)


Program = Callable[[str], subprocess.Popen[str]]


@pytest.fixture
def program() -> Iterator[Program]:
    """Yields a function that runs Python source in a subprocess. Kills each process group after the test."""
    started: list[subprocess.Popen[str]] = []

    def start(text: str) -> subprocess.Popen[str]:
        pipe, command = subprocess.PIPE, [sys.executable, "-c", text]
        started.append(subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True, process_group=0))
        return started[-1]

    yield start
    for process in started:
        with process, suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


class Authority:
    """Issues certificates, as PEM files in a folder."""

    def __init__(self, folder: Path) -> None:
        self._authority = trustme.CA()
        self._folder = folder
        self.certificate = folder / "authority.pem"
        self._authority.cert_pem.write_to_path(self.certificate)

    def issue(self, name: str) -> tuple[Path, Path]:
        """Issues a certificate for the host `name`, and returns the paths of the certificate and its key."""
        issued = self._authority.issue_cert(name)
        certificate, key = self._folder / f"{name}.pem", self._folder / f"{name}.key"
        certificate.write_bytes(b"".join(blob.bytes() for blob in issued.cert_chain_pems))
        key.touch(0o600)
        issued.private_key_pem.write_to_path(key)
        return certificate, key


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)
