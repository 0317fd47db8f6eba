"""Offers the service that it is named after, and ends as that name says once it gets SIGTERM."""

import asyncio
import signal
import sys

from tidings import Cluster, blocking

name, seed = sys.argv[1:]


def serve() -> None:
    signal.sigwait([signal.SIGTERM])
    if name.endswith("exception"):
        raise RuntimeError("no database")
    sys.exit(143)


async def main() -> None:
    cluster = Cluster(name, seeds=[seed], allow_plaintext=True)
    async with cluster, cluster.services().offer(name, "127.0.0.1:8080"):
        serve()


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
if name.startswith("asyncio"):
    asyncio.run(main())
else:
    cluster = blocking.Cluster(name, seeds=[seed], allow_plaintext=True)
    with cluster, cluster.services().offer(name, "127.0.0.1:8080"):
        serve()
