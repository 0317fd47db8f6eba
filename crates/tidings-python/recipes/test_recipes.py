"""The files and commands of docs/python.md, with the real servers.

A real agent is their seed, and has to see each worker join and then say goodbye.
"""

import re
import signal
import socket
from urllib.request import urlopen

import pytest
from host import COMMANDS, FILES, GUNICORN, PAGE, PATIENCE, UVICORN, Host, eventually, under_requests

# A file-based broker and result store, which need no server.
CELERY_CONFIG = """
broker_url = "filesystem://"
broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue"}
result_backend = "file://queue"
"""

ENDLESS_STREAM = """

import asyncio
from fastapi.responses import StreamingResponse

@app.get("/stream")
def stream():
    async def lines():
        while True:
            yield "more\\n"
            await asyncio.sleep(0.1)

    return StreamingResponse(lines())
"""

# Starts uvicorn from a program of the user's.
EMBEDDED = """
import asyncio, os, uvicorn

server = uvicorn.Server(uvicorn.Config("asgi:app", host="0.0.0.0", port=int(os.environ["UVICORN_PORT"])))
asyncio.run(server.serve())
"""

# It ignores SIGTERM, so that the master sees every worker's failure, and not only the first.
FAILING_WORKER = """
import os, signal, time

signal.signal(signal.SIGTERM, signal.SIG_IGN)
print("about to fail", flush=True)
while not os.path.exists("now"):
    time.sleep(0.01)
raise RuntimeError
"""

TEST_CLIENT = """
from asgi import app, cluster
from fastapi.testclient import TestClient

for test in range(2):
    with TestClient(app) as client:
        print(len(client.get("/").json()), cluster.is_synced)
"""

WITH_WORKERS = [UVICORN, GUNICORN, f"{GUNICORN} --preload"]
UVICORN_RELOADER = "uvicorn asgi:app --host 0.0.0.0 --timeout-graceful-shutdown 5 --reload"
HYPERCORN = "hypercorn asgi:app --bind 0.0.0.0:8080 --workers 0"
FLASK_RELOADER = "flask --app web run --reload"
RUNSERVER = "python manage.py runserver"
CELERY = "celery --app tasks worker --concurrency 2"
BESIDE_AN_AGENT = "gunicorn beside:app --workers 2 --bind 127.0.0.1:5000"


def test_every_command_of_the_page_is_run() -> None:
    reloaders = [UVICORN_RELOADER, FLASK_RELOADER, RUNSERVER]
    assert sorted(COMMANDS) == sorted([*WITH_WORKERS, *reloaders, HYPERCORN, CELERY, BESIDE_AN_AGENT])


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


def test_greeter_answers_while_it_drains(host: Host) -> None:
    services = host.client().services()
    first, second = services.find("greeter"), services.find("v2.greeter")
    host.serve("python greeter.py")
    eventually(lambda: first.load() and second.load(), "both offers")
    address = first.load()[0].address

    host.server.terminate()
    eventually(lambda: not first.load() and not second.load(), "both drains")
    with socket.create_connection(address, PATIENCE) as connection:
        assert connection.recv(16) == b"hello\n"
    assert host.server.wait(PATIENCE) == 0


def test_containers_with_equal_host_names_and_process_ids_are_two_members(host: Host) -> None:
    greeters = host.client().services().find("greeter")
    (host.folder / "container.py").write_text("import os\nos.getpid = lambda: 1\nimport greeter\n")
    first, _ = (host.serve_at(host.port, "python container.py") for _ in range(2))
    eventually(lambda: len(greeters.load()) == 2, "both offers")

    first.terminate()
    eventually(lambda: host.members("left"), "the first one's goodbye")
    assert len(greeters.load()) == 1


def answers_once_unlisted(host: Host, command: str) -> bool:
    """Stops a server with SIGTERM, and returns whether it still accepts a request when its clients have heard."""
    web = host.client().services().find("web")
    host.serve(command)
    eventually(lambda: web.load() and host.page(), "the start")

    host.server.terminate()
    eventually(lambda: not web.load(), "the drain")
    try:
        return bool(host.page())
    except OSError:
        return False


def test_drain_in_lifespan_works_in_a_program_that_runs_uvicorn(host: Host) -> None:
    (host.folder / "main.py").write_text(EMBEDDED)
    assert answers_once_unlisted(host, "python main.py")


def test_uvicorn_undoes_a_drain_on_sigterm_that_comes_before_it(host: Host) -> None:
    (host.folder / "main.py").write_text(f"import tidings\ntidings.drain_on_sigterm()\n{EMBEDDED}")
    (host.folder / "asgi.py").write_text(FILES["asgi.py"].replace("drain_on_sigterm()", ""))
    assert not answers_once_unlisted(host, "python main.py")


def test_hypercorn_drains_and_leaves(host: Host) -> None:
    assert answers_once_unlisted(host, HYPERCORN)
    assert host.server.wait(PATIENCE) == 0
    eventually(lambda: host.members("left"), "the goodbye")


def test_hypercorn_with_a_worker_process_does_not_drain(host: Host) -> None:
    assert not answers_once_unlisted(host, HYPERCORN.replace("--workers 0", "--workers 1"))


@pytest.mark.parametrize("command", [it for it in COMMANDS if it.startswith(("uvicorn", "hypercorn"))])
def test_open_stream_does_not_keep_a_worker_from_leaving(host: Host, command: str) -> None:
    host.append("asgi.py", ENDLESS_STREAM)
    host.serve(command)
    workers = host.workers(2 if "--workers 2" in command else 1, host.page, set())

    with urlopen(f"http://127.0.0.1:{host.port}/stream", timeout=PATIENCE) as stream:
        assert stream.readline() == b"more\n"
        host.server.terminate()
        host.server.wait(PATIENCE)
    eventually(lambda: host.members("left") == workers, "the goodbyes")


def test_application_without_seeds_does_not_wait(host: Host) -> None:
    [export] = re.findall(r"^    (export SEEDS= .*)$", PAGE, re.MULTILINE)
    (host.folder / "tests.py").write_text(TEST_CLIENT)
    output = host.run("sh", "-c", f"{export}; UVICORN_PORT={host.port} python -W ignore tests.py 2>&1")
    assert output == "1 True\n" * 2
    assert not host.members("live", "suspect", "left", "dead")


@pytest.mark.parametrize("workers", [1, 4])
def test_gunicorn_reports_workers_that_fail_to_boot(host: Host, workers: int) -> None:
    (host.folder / "web.py").write_text(FAILING_WORKER)
    host.serve(GUNICORN.replace("--workers 2", f"--workers {workers}"))
    eventually(lambda: host.instances("web") == ["serving"], "the offer")
    eventually(lambda: host.log("server").count("about to fail") == workers, "the workers' start")

    (host.folder / "now").touch()
    assert host.server.wait(PATIENCE) != 0
    eventually(lambda: host.members("left"), "the master's goodbye")
    assert host.instances("web") == []
    eventually(lambda: re.search(r"web at \S+ has crashed", host.log("agent")), "the agent's warning")


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGINT, signal.SIGQUIT])
def test_gunicorn_reports_no_failure_after_a_signal(host: Host, stop: signal.Signals) -> None:
    host.serve(GUNICORN)
    host.workers(2, host.page, set())
    host.server.send_signal(stop)
    assert host.server.wait(PATIENCE) == 0
    eventually(lambda: not host.live(), "the end of all members")
    assert host.instances("web") == []
    assert "crashed" not in host.log("agent")


def test_gunicorn_offers_its_tcp_listener_behind_a_unix_socket(host: Host) -> None:
    web = host.client().services().find("web")
    host.serve(GUNICORN.replace("--bind", "--bind unix:web.sock --bind"))
    eventually(lambda: web.load() and host.page(), "the start")
    assert [instance.address[1] for instance in web.load()] == [host.port]


@pytest.mark.parametrize("listener", ["unix:web.sock", "0.0.0.0:8080 --reuse-port"])
def test_gunicorn_says_that_it_needs_a_tcp_listener(host: Host, listener: str) -> None:
    host.serve(GUNICORN.replace("0.0.0.0:8080", listener))
    assert host.server.wait(PATIENCE) != 0
    assert "give --bind a TCP address" in host.log("server")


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
    host.serve(f"{GUNICORN} --max-requests 20")
    with under_requests(host.page):
        eventually(lambda: len(host.members("left")) >= 4, "the goodbye of four workers")
    assert not host.members("dead")


@pytest.mark.parametrize("command", [UVICORN, GUNICORN])
def test_server_serves_while_its_seed_is_silent_and_joins_later(host: Host, command: str) -> None:
    host.agent.send_signal(signal.SIGSTOP)
    host.serve(command.replace(" --workers 2", ""))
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
    host.serve(f"{GUNICORN} --preload".replace("web:app", "shop.wsgi"))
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
    host.serve(BESIDE_AN_AGENT)
    with under_requests(host.page):
        host.workers(0, host.page, set())
        host.hang_up()
        eventually(lambda: host.log("server").count("Worker exiting") == 2, "the reload")
        host.workers(0, host.page, set())
    host.terminate()
    assert host.members("left", "dead") == set()
