"""The files and commands of docs/python.md, with the real servers.

A real agent is their seed, and has to see each worker join and then say goodbye.
"""

import signal
import socket
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from host import COMMANDS, FILES, GUNICORN, PATIENCE, UVICORN, Host, eventually, under_requests

# A file-based broker and result store, which need no server.
CELERY_CONFIG = """
broker_url = "filesystem://"
broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue"}
result_backend = "file://queue"
"""


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    with ExitStack() as stack:
        yield Host(tmp_path, stack)
    for log in tmp_path.glob("*.log"):
        print(f"--- {log.stem}\n{log.read_text()}")


WITH_WORKERS = [UVICORN, GUNICORN, f"{GUNICORN} --preload"]
UVICORN_RELOADER = "uvicorn asgi:app --host 0.0.0.0 --reload"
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
