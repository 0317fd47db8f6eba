"""Three nodes for aiocluster 1.1.0, which run on tidings. Only the import differs."""

import asyncio
import logging

from tidings.aiocluster import Cluster, Config, NodeId

PORTS = (7000, 7001, 7002)


def node(number: int) -> Cluster:
    """Creates a node whose seed is the previous node."""
    config = Config(
        node_id=NodeId(name=f"simple{number + 1}", gossip_advertise_addr=("127.0.0.1", PORTS[number])),
        cluster_id="simple",
        gossip_interval=0.5,
        seed_nodes=[("127.0.0.1", PORTS[number - 1])],
    )
    return Cluster(config, initial_key_values={"number": str(number + 1)})


async def main() -> None:
    first, second, third = node(0), node(1), node(2)
    async with first, second, third:
        while len(first.live_nodes()) < 3:
            await asyncio.sleep(0.1)
        for node_id, state in first.snapshot().node_states.items():
            print(node_id.name, {key: held.value for key, held in state.key_values.items()})


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    asyncio.run(main())
