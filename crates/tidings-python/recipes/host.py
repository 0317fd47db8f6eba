"""Runs the files and commands of docs/python.md beside a real agent. `TIDINGS_PROGRAM` names the program `tidings`."""

import json
import os
import re
import secrets
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from tidings.blocking import Cluster

PAGE = (Path(__file__).parents[3] / "docs" / "python.md").read_text()
FILES = {name: text for text, name in re.findall(r"```python\n(# (\S+\.py)\n.*?)```", PAGE, re.DOTALL)}
COMMANDS = re.findall(r"^    ((?:uvicorn|gunicorn|hypercorn|flask|celery|python manage\.py) .*)$", PAGE, re.MULTILINE)
UVICORN = "uvicorn asgi:app --host 0.0.0.0 --timeout-graceful-shutdown 5 --workers 2 --timeout-worker-healthcheck 30"
GUNICORN = "gunicorn web:app --bind 0.0.0.0:8080 --workers 2"

# The timeout of all waits. Only a failing test reaches it.
PATIENCE = 90.0

DJANGO_URLS = """
from django.http import JsonResponse
from django.urls import path
from member import cluster

urlpatterns = [path("", lambda _: JsonResponse([node.name for node in cluster.live_nodes()], safe=False))]
"""


def eventually(condition: Callable[[], object], what: str) -> None:
    end = time.monotonic() + PATIENCE
    while True:
        with suppress(OSError):
            if condition():
                return
        assert time.monotonic() < end, f"{what} did not happen"
        time.sleep(0.1)


@contextmanager
def under_requests(ask: Callable[[], set[str]]) -> Iterator[None]:
    """Keeps asking during the block. A server may be away while it starts or reloads, but no answer may be wrong."""
    stop = threading.Event()

    def keep_asking() -> list[set[str]]:
        answers = []
        while not stop.wait(0.005):
            try:
                answers.append(ask())
            except HTTPError:
                raise
            except (OSError, HTTPException):
                continue
        return answers

    with ThreadPoolExecutor(1) as pool:
        asking = pool.submit(keep_asking)
        try:
            yield
        finally:
            stop.set()
    alone = [answer for answer in asking.result() if "agent" not in answer]
    assert asking.result()
    assert not alone, f"{len(alone)} of {len(asking.result())} answers came from a worker that had not joined"


class Host:
    """A test environment: a folder with the files of docs/python.md, an agent, and servers."""

    def __init__(self, folder: Path, stack: ExitStack, gossip_ip: str = "127.0.0.1") -> None:
        self.folder, self._stack, self._listen = folder, stack, f"{gossip_ip}:0"
        for name, text in FILES.items():
            (folder / name).write_text(text)
        key = folder / "key"
        key.touch(0o600)
        key.write_text(secrets.token_hex(32))
        token = folder / "token"
        token.touch(0o600)
        token.write_text(secrets.token_hex(32))
        self._headers = {"Authorization": f"Bearer {token.read_text()}"}
        self._environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
        self._environment |= {"STATE_DIRECTORY": str(folder)}
        flags = ["--name=agent", f"--listen={self._listen}", "--http=127.0.0.1:0", f"--key-file={key}"]
        flags += ["--cluster-id=production", f"--http-token-file={token}"]
        self.agent = self.start("agent", [os.environ["TIDINGS_PROGRAM"], "agent", *flags])
        eventually(lambda: re.search("^event=ready.*\n", self.log("agent"), re.MULTILINE), "the agent's start")
        [(seed, http)] = re.findall(r"^event=ready.* address=(\S+) .*http=(\S+)", self.log("agent"), re.MULTILINE)
        self._agent = f"http://{http}"
        self._environment |= {"SEEDS": seed, "CLUSTER_KEY": key.read_text(), "AGENT": self._agent}
        self._environment |= {"TOKEN_FILE": str(token)}
        self._environment |= {"HOME": str(folder)}
        self.port = self.reserve_port()

    def reserve_port(self) -> int:
        """Reserves a port without listening. SO_REUSEADDR still lets a server bind it."""
        reserved = self._stack.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("0.0.0.0", 0))
        return int(reserved.getsockname()[1])

    def client(self) -> Cluster:
        """Starts a node in this process."""
        seed, key = self._environment["SEEDS"], self._environment["CLUSTER_KEY"]
        cluster = Cluster("client", cluster_id="production", listen=self._listen, seeds=[seed], keys=key)
        return self._stack.enter_context(cluster)

    def start(self, name: str, command: list[str]) -> subprocess.Popen[bytes]:
        with (self.folder / f"{name}.log").open("a") as log:
            process = subprocess.Popen(
                command,
                cwd=self.folder,
                env=self._environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,
            )

        @self._stack.callback
        def end() -> None:
            with process, suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)

        return process

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text()

    def serve(self, command: str) -> None:
        self.server = self.serve_at(self.port, command)

    def serve_at(self, port: int, command: str) -> subprocess.Popen[bytes]:
        words = re.sub(r"\b(8080|5000)\b", str(port), command).split()
        return self.start("server", ["env", f"UVICORN_PORT={port}", f"FLASK_RUN_PORT={port}", *words])

    def run(self, *command: str) -> str:
        return subprocess.check_output(command, cwd=self.folder, env=self._environment, text=True, timeout=PATIENCE)

    def _ask_agent(self, path: str) -> Any:
        with urlopen(Request(self._agent + path, headers=self._headers), timeout=PATIENCE) as answer:
            return json.load(answer)

    def members(self, *states: str) -> set[str]:
        """Returns the names of the members that the agent sees in `states`, except the agent itself."""
        members = self._ask_agent("/v1/members")["members"]
        return {member["name"] for member in members if member["state"] in states} - {"agent"}

    def live(self) -> set[str]:
        return self.members("live", "suspect")

    def live_workers(self) -> set[str]:
        """Leaves out gunicorn's master."""
        return {owner["name"] for owner in self._ask_agent("/v1/owners/key?count=9&having=role")["owners"]}

    def roles(self) -> set[str]:
        owners = self._ask_agent("/v1/owners/key?count=9&having=role&show=role")["owners"]
        return {owner["values"]["role"] for owner in owners}

    def instances(self, service: str) -> list[str]:
        """Returns the states in which the agent shows the instances of a service."""
        services = self._ask_agent("/v1/services")["services"]
        known = any(it["name"] == service for it in services)
        return [it["state"] for it in self._ask_agent(f"/v1/services/{service}")["instances"]] if known else []

    def append(self, name: str, text: str) -> None:
        with (self.folder / name).open("a") as file:
            file.write(text)

    def start_django_project(self) -> None:
        self.run("django-admin", "startproject", "shop", ".")
        (self.folder / "shop" / "urls.py").write_text(DJANGO_URLS)
        self.append("shop/wsgi.py", FILES["wsgi.py"])

    def page(self) -> set[str]:
        with urlopen(f"http://127.0.0.1:{self.port}/", timeout=PATIENCE) as answer:
            body = answer.read()
            if not body and "Content-Length" not in answer.headers:
                raise ConnectionError("the server exited while it sent its headers")
            return set(json.loads(body))

    def task(self) -> set[str]:
        return set(self.run("python", "-c", "import tasks; print(*tasks.members.delay().get())").split())

    def hang_up(self) -> None:
        self.server.send_signal(signal.SIGHUP)

    def edit(self, name: str) -> None:
        """Appends to a file until a worker exits. It repeats because a reloader misses edits before its first scan."""
        before = self.live()

        def has_reloaded() -> bool:
            self.append(name, "\n")
            time.sleep(2)
            return not before <= self.live()

        eventually(has_reloaded, "the reload")

    def workers(self, count: int, ask: Callable[[], set[str]], gone: set[str]) -> set[str]:
        """Waits until the workers in `gone` have left, and `count` new ones see each other and the agent."""
        eventually(lambda: gone <= self.members("left"), f"the goodbye of {gone}")
        eventually(lambda: len(self.live_workers()) == count, f"the start of {count} workers")
        eventually(lambda: ask() == self.live() | {"agent"}, "an answer with all members")
        return self.live_workers()

    def terminate(self) -> None:
        self.server.terminate()
        assert self.server.wait(PATIENCE) == 0
        eventually(lambda: not self.live(), "the end of all workers")
        assert not re.search("Traceback|without a goodbye|withdraw", self.log("server"))

    def go_through(self, count: int, ask: Callable[[], set[str]], reload: Callable[[], None]) -> set[str]:
        """Takes the server through a start, a reload and SIGTERM. Returns the workers that ran after the reload."""
        with under_requests(ask):
            first = self.workers(count, ask, set())
            reload()
            second = self.workers(count, ask, first)
        self.terminate()
        return second
