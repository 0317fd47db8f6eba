"""Runs the example programs."""

import asyncio
import runpy
import subprocess
import sys
from pathlib import Path

from aiohttp import ClientSession, web
from conftest import PATIENCE, free_port, in_loop, patiently

EXAMPLES = Path(__file__).parent.parent / "examples"


def test_simple_example_runs_on_both_libraries() -> None:
    program = (EXAMPLES / "simple.py").read_text()
    program = program.replace("(7000, 7001, 7002)", str((free_port(), free_port(), free_port())))
    for library in ("tidings.aiocluster", "aiocluster"):
        changed = program.replace("from tidings.aiocluster import", f"from {library} import")
        result = subprocess.run(
            [sys.executable, "-c", changed], capture_output=True, text=True, timeout=PATIENCE, check=False
        )
        assert sorted(result.stdout.splitlines()) == [f"simple{n} {{'number': '{n}'}}" for n in (1, 2, 3)], result


@in_loop
async def test_web_service_example_shares_readiness_between_nodes() -> None:
    service = runpy.run_path(str(EXAMPLES / "web_service.py"))["service"]
    ports = [free_port() for _ in range(2)]
    runners = []
    for number, port in enumerate(ports):
        runner = web.AppRunner(service(f"web-{number}", port, [f"127.0.0.1:{ports[0] - 1000}"]))
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", port).start()
        runners.append(runner)
    async with ClientSession() as client:

        async def instances() -> dict[str, dict[str, str]]:
            async with client.get(f"http://127.0.0.1:{ports[0]}/") as answer:
                found: dict[str, dict[str, str]] = await answer.json()
                return found

        async def wait_for(ready: str) -> None:
            while (await instances()).get("web-1") != {"http": f"127.0.0.1:{ports[1]}", "ready": ready}:
                await asyncio.sleep(0.05)

        await patiently(wait_for("true"))
        async with client.put(f"http://127.0.0.1:{ports[1]}/ready", data="false") as answer:
            assert answer.status == 204
        await patiently(wait_for("false"))
        async with client.put(f"http://127.0.0.1:{ports[1]}/ready", data="maybe") as answer:
            assert answer.status == 400
    for runner in runners:
        await patiently(runner.cleanup())
