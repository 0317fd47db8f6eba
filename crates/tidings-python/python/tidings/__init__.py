"""Cluster membership, failure detection and key-values by gossip.

Programs for aiocluster run with `from tidings.aiocluster import Cluster, Config, NodeId`.
"""

from tidings._cluster import Cluster
from tidings._errors import (
    ForgetError,
    JoinError,
    LaggedError,
    ListenError,
    MessageError,
    SettingError,
    StartError,
    StoppedError,
    TidingsError,
    VersionError,
    WaitError,
    WriteError,
)
from tidings._feeds import Events
from tidings._settings import Tls
from tidings._types import (
    Answer,
    Event,
    Evidence,
    LeaveReport,
    Liveness,
    Member,
    Message,
    NodeId,
    NodeState,
    Seed,
    Snapshot,
    ValueStatus,
    VersionedValue,
)

__all__ = [
    "Answer",
    "Cluster",
    "Event",
    "Events",
    "Evidence",
    "ForgetError",
    "JoinError",
    "LaggedError",
    "LeaveReport",
    "ListenError",
    "Liveness",
    "Member",
    "Message",
    "MessageError",
    "NodeId",
    "NodeState",
    "Seed",
    "SettingError",
    "Snapshot",
    "StartError",
    "StoppedError",
    "TidingsError",
    "Tls",
    "ValueStatus",
    "VersionError",
    "VersionedValue",
    "WaitError",
    "WriteError",
]
