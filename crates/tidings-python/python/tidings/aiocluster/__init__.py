"""The interface of aiocluster 1.1.0, on tidings.

Change `from aiocluster import ...` to `from tidings.aiocluster import ...`; the modules below have the same names, too.
"""

from tidings.aiocluster.entities import (
    Config,
    FailureDetectorConfig,
    NodeId,
    Tls,
    VersionedValue,
    VersionStatusEnum,
)
from tidings.aiocluster.hooks import HookStats
from tidings.aiocluster.server import Cluster, ClusterSnapshot
from tidings.aiocluster.state import NodeState

__all__ = (
    "Cluster",
    "ClusterSnapshot",
    "Config",
    "FailureDetectorConfig",
    "HookStats",
    "NodeId",
    "NodeState",
    "Tls",
    "VersionStatusEnum",
    "VersionedValue",
)
