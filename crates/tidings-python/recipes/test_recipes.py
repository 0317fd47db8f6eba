"""The files and commands of docs/python.md, with the real servers.

A real agent is their seed, and has to see each worker join and then say goodbye. `TIDINGS_PROGRAM` names
the program `tidings`.
"""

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

import pytest

PAGE = (Path(__file__).parents[3] / "docs" / "python.md").read_text()
FILES = {name: text for text, name in re.findall(r"```python\n(# (\S+\.py)\n.*?)```", PAGE, re.DOTALL)}
COMMANDS = re.findall(r"^    ((?:uvicorn|gunicorn|flask|celery|python manage\.py) .*)$", PAGE, re.MULTILINE)

# The timeout of all waits. Only a failing test reaches it.
PATIENCE = 90.0

# A file-based broker and result store, which need no server.
CELERY_CONFIG = """
broker_url = "filesystem://"
broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue"}
result_backend = "file://queue"
"""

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
    """A test environment: a folder with the files of docs/python.md, an agent, and one server."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.folder, self._stack = folder, stack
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
        flags = ["--name=agent", "--listen=127.0.0.1:0", "--http=127.0.0.1:0", f"--key-file={key}"]
        flags += ["--cluster-id=production", f"--http-token-file={token}"]
        self.agent = self._start("agent", [os.environ["TIDINGS_PROGRAM"], "agent", *flags])
        eventually(lambda: re.search("^event=ready.*\n", self.log("agent"), re.MULTILINE), "the agent's start")
        [(seed, http)] = re.findall(r"^event=ready.* address=(\S+) .*http=(\S+)", self.log("agent"), re.MULTILINE)
        self._agent = f"http://{http}"
        self._environment |= {"SEEDS": seed, "CLUSTER_KEY": key.read_text(), "AGENT": self._agent}
        self._environment |= {"TOKEN_FILE": str(token)}
        # Reserve the port without listening. SO_REUSEADDR still lets the server bind it.
        reserved = stack.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        self.port = port = reserved.getsockname()[1]
        self._environment |= {"UVICORN_PORT": str(port), "FLASK_RUN_PORT": str(port)}
        self._environment |= {"GUNICORN_CMD_ARGS": f"--bind 127.0.0.1:{port}", "HOME": str(folder)}

    def _start(self, name: str, command: list[str]) -> subprocess.Popen[bytes]:
        with (self.folder / f"{name}.log").open("w") as log:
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
            print(f"--- {name}\n{self.log(name)}")

        return process

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text()

    def serve(self, command: str) -> None:
        self.server = self._start("server", command.split())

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

    def roles(self) -> set[str]:
        owners = self._ask_agent("/v1/owners/key?count=9&having=role&show=role")["owners"]
        return {owner["values"]["role"] for owner in owners}

    def start_django_project(self) -> None:
        self.run("django-admin", "startproject", "shop", ".")
        (self.folder / "shop" / "urls.py").write_text(DJANGO_URLS)
        with (self.folder / "shop" / "wsgi.py").open("a") as file:
            file.write(FILES["wsgi.py"])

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
            with (self.folder / name).open("a") as file:
                file.write("\n")
            time.sleep(2)
            return not before <= self.live()

        eventually(has_reloaded, "the reload")

    def workers(self, count: int, ask: Callable[[], set[str]], gone: set[str]) -> set[str]:
        """Waits until the workers in `gone` have left, and `count` new ones see each other and the agent."""
        eventually(lambda: gone <= self.members("left"), f"the goodbye of {gone}")
        eventually(lambda: len(self.live()) == count, f"the start of {count} workers")
        eventually(lambda: ask() == self.live() | {"agent"}, "an answer with all members")
        return self.live()

    def terminate(self) -> None:
        self.server.terminate()
        assert self.server.wait(PATIENCE) == 0
        eventually(lambda: not self.live(), "the end of all workers")
        assert not re.search("Traceback|without a goodbye", self.log("server"))

    def go_through(self, count: int, ask: Callable[[], set[str]], reload: Callable[[], None]) -> set[str]:
        """Takes the server through a start, a reload and SIGTERM. Returns the workers that ran after the reload."""
        with under_requests(ask):
            first = self.workers(count, ask, set())
            reload()
            second = self.workers(count, ask, first)
        self.terminate()
        return second


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    with ExitStack() as stack:
        yield Host(tmp_path, stack)


WITH_WORKERS = [
    "uvicorn asgi:app --workers 2 --timeout-worker-healthcheck 30",
    "gunicorn web:app --workers 2",
    "gunicorn web:app --workers 2 --preload",
]
UVICORN_RELOADER = "uvicorn asgi:app --reload"
FLASK_RELOADER = "flask --app web run --reload"
RUNSERVER = "python manage.py runserver"
CELERY = "celery --app tasks worker --concurrency 2"
BESIDE_AN_AGENT = "gunicorn beside:app --workers 2 --bind 127.0.0.1:5000"


def test_every_command_of_the_page_is_run() -> None:
    reloaders = [UVICORN_RELOADER, FLASK_RELOADER, RUNSERVER]
    assert sorted(COMMANDS) == sorted([*WITH_WORKERS, *reloaders, CELERY, BESIDE_AN_AGENT])


def test_recipe_files_pass_type_checking(host: Host) -> None:
    flags = ["--strict", "--ignore-missing-imports", "--allow-untyped-decorators"]
    # mypy rejects a module name with a dot in it.
    (host.folder / "gunicorn.conf.py").rename(host.folder / "gunicorn_conf.py")
    assert f"no issues found in {len(FILES)} source files" in host.run("mypy", *flags, ".")


@pytest.mark.parametrize("file", ["service.py", "script.py"])
def test_sigterm_ends_a_program(host: Host, file: str) -> None:
    host.serve(f"python {file}")
    eventually(host.live, "the start")
    started = host.live()
    host.terminate()
    assert host.members("left") == started


@pytest.mark.parametrize("command", WITH_WORKERS)
def test_server_workers_join_and_leave_on_reload(host: Host, command: str) -> None:
    host.serve(command)
    assert host.go_through(2, host.page, host.hang_up) <= host.members("left")


@pytest.mark.parametrize("command", [command for command in WITH_WORKERS if "--preload" not in command])
def test_reload_brings_new_settings(host: Host, command: str) -> None:
    host.serve(command)
    first = host.workers(2, host.page, set())
    (host.folder / "node.py").write_text(FILES["node.py"].replace('"worker"', '"reloaded"'))
    host.hang_up()
    host.workers(2, host.page, first)
    eventually(lambda: host.roles() == {"reloaded"}, "the new role")


def test_workers_that_gunicorn_recycles_leave_and_answer_correctly(host: Host) -> None:
    host.serve("gunicorn web:app --workers 2 --max-requests 20")
    with under_requests(host.page):
        eventually(lambda: len(host.members("left")) >= 4, "the goodbye of four workers")
    assert not host.members("dead")


@pytest.mark.parametrize("command", ["uvicorn asgi:app", "gunicorn web:app"])
def test_server_serves_while_its_seed_is_silent_and_joins_later(host: Host, command: str) -> None:
    host.agent.send_signal(signal.SIGSTOP)
    host.serve(command)
    eventually(lambda: len(host.page()) == 1, "an answer")
    assert "serving without the cluster" in host.log("server")
    host.agent.send_signal(signal.SIGCONT)
    host.workers(1, host.page, set())


def test_django_runserver_joins_but_migrate_does_not(host: Host) -> None:
    host.start_django_project()
    host.run("python", "manage.py", "migrate")
    assert not host.members("live", "suspect", "left", "dead")
    host.serve(f"{RUNSERVER} {host.port}")
    assert host.go_through(1, host.page, lambda: host.edit("shop/urls.py")) <= host.members("dead")


def test_django_workers_under_gunicorn_leave_on_reload(host: Host) -> None:
    host.start_django_project()
    host.serve("gunicorn shop.wsgi --workers 2 --preload")
    assert host.go_through(2, host.page, host.hang_up) <= host.members("left")


def test_uvicorn_reload_makes_the_old_worker_leave(host: Host) -> None:
    host.serve(UVICORN_RELOADER)
    assert host.go_through(1, host.page, lambda: host.edit("asgi.py")) <= host.members("left")


def test_flask_reload_leaves_the_old_worker_dead(host: Host) -> None:
    host.serve(FLASK_RELOADER)
    assert host.go_through(1, host.page, lambda: host.edit("web.py")) <= host.members("dead")


def test_celery_workers_join_and_leave_on_reload(host: Host) -> None:
    (host.folder / "celeryconfig.py").write_text(CELERY_CONFIG)
    (host.folder / "queue").mkdir()
    host.serve(CELERY)
    assert host.go_through(2, host.task, host.hang_up) <= host.members("left")


def test_workers_using_an_agent_reload_without_membership_changes(host: Host) -> None:
    # Remove the gunicorn hooks, because these workers do not join the cluster.
    (host.folder / "gunicorn.conf.py").unlink()
    host.serve(BESIDE_AN_AGENT.replace(":5000", f":{host.port}"))
    with under_requests(host.page):
        host.workers(0, host.page, set())
        host.hang_up()
        eventually(lambda: host.log("server").count("Worker exiting") == 2, "the reload")
        host.workers(0, host.page, set())
    host.terminate()
    assert host.members("left", "dead") == set()
