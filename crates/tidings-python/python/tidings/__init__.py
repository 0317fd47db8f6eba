"""Cluster membership, failure detection and key-values by gossip.

`Cluster` is for asyncio, and `tidings.blocking.Cluster` for programs without it.
Programs for aiocluster run with `from tidings.aiocluster import Cluster, Config, NodeId`.
"""

from tidings import blocking
from tidings._cluster import Cluster
from tidings._errors import (
    ForgetError,
    JoinError,
    LaggedError,
    ListenError,
    MessageError,
    ServiceError,
    SettingError,
    StartError,
    StoppedError,
    TidingsError,
    TooFewOwnersError,
    VersionError,
    WaitError,
    WriteError,
)
from tidings._feeds import Events
from tidings._group import Group, Handover, MemberList, Placement
from tidings._map import SharedMap
from tidings._native import VERSION as _VERSION
from tidings._rebalancer import Rebalancer, Transfer
from tidings._services import Instance, Instances, Offer, Service, Services, drain_on_sigterm
from tidings._settings import Tls
from tidings._types import (
    Answer,
    Change,
    Conflict,
    Death,
    Event,
    Evidence,
    Exchange,
    KeptOut,
    LeaveReport,
    Liveness,
    Member,
    Message,
    NodeId,
    NodeState,
    Seed,
    SharedChange,
    SharedEntry,
    ShutdownReport,
    Snapshot,
    ValueStatus,
    VersionedValue,
)

__version__ = _VERSION

__all__ = [
    "Answer",
    "Change",
    "Cluster",
    "Conflict",
    "Death",
    "Event",
    "Events",
    "Evidence",
    "Exchange",
    "ForgetError",
    "Group",
    "Handover",
    "Instance",
    "Instances",
    "JoinError",
    "KeptOut",
    "LaggedError",
    "LeaveReport",
    "ListenError",
    "Liveness",
    "Member",
    "MemberList",
    "Message",
    "MessageError",
    "NodeId",
    "NodeState",
    "Offer",
    "Placement",
    "Rebalancer",
    "Seed",
    "Service",
    "ServiceError",
    "Services",
    "SettingError",
    "SharedChange",
    "SharedEntry",
    "SharedMap",
    "ShutdownReport",
    "Snapshot",
    "StartError",
    "StoppedError",
    "TidingsError",
    "Tls",
    "TooFewOwnersError",
    "Transfer",
    "ValueStatus",
    "VersionError",
    "VersionedValue",
    "WaitError",
    "WriteError",
    "blocking",
    "drain_on_sigterm",
]
