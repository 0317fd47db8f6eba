"""An HTTP service whose instances know each other, with aiohttp.

    python web_service.py web-1 --port 8001
    python web_service.py web-2 --port 8002 --seed 127.0.0.1:7001

Each instance gossips on its HTTP port minus 1000. `GET /` lists the instances. `PUT /ready` publishes whether the
instance is ready, as in `curl -X PUT -d false localhost:8001/ready`.
"""

import argparse
import asyncio
from collections.abc import AsyncIterator

from aiohttp import web
from tidings import Cluster, Group

CLUSTER = web.AppKey("cluster", Cluster)
INSTANCES = web.AppKey("instances", Group)


async def instances(request: web.Request) -> web.Response:
    members = request.app[INSTANCES].load()
    return web.json_response({member.name: member.key_values() for member in members})


async def set_ready(request: web.Request) -> web.Response:
    ready = await request.text()
    if ready not in ("true", "false"):
        raise web.HTTPBadRequest(text=f"the body is {ready!r}; allowed: true, false\n")
    request.app[CLUSTER].set("ready", ready)
    return web.Response(status=204)


def service(name: str, port: int, seeds: list[str]) -> web.Application:
    async def membership(app: web.Application) -> AsyncIterator[None]:
        """Joins the cluster before the server starts, and leaves it after the last request."""
        published = {"http": f"127.0.0.1:{port}", "ready": "true"}
        async with Cluster(name, listen=("127.0.0.1", port - 1000), seeds=seeds, key_values=published) as cluster:
            app[CLUSTER] = cluster
            app[INSTANCES] = cluster.group(lambda member: "http" in member, hold=3600)
            log = asyncio.create_task(print_events(cluster))
            yield
        await log

    app = web.Application()
    app.add_routes([web.get("/", instances), web.put("/ready", set_ready)])
    app.cleanup_ctx.append(membership)
    return app


async def print_events(cluster: Cluster) -> None:
    async for event in cluster.events():
        print(event)


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("name")
    parser.add_argument("--port", type=int, default=8001)
    parser.add_argument("--seed", action="append", default=[])
    given = parser.parse_args()
    web.run_app(service(given.name, given.port, given.seed), host="127.0.0.1", port=given.port)
