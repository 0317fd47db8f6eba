"""aiocluster's configuration and value types, and their translation to tidings settings."""

import re
import ssl
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, overload

from tidings import _types
from tidings._errors import SettingError, StartError
from tidings._settings import Tls, address, pairs, plain, tls_files
from tidings._types import Address, NodeId
from tidings._types import ValueStatus as VersionStatusEnum
from tidings.aiocluster._environment import protection

__all__ = ("Config", "FailureDetectorConfig", "NodeDigest", "NodeId", "Tls", "VersionStatusEnum", "VersionedValue")


@dataclass(unsafe_hash=True)
class VersionedValue:
    """The value of a key, at one version."""

    value: str
    version: int
    status: VersionStatusEnum
    status_change_ts: datetime

    def is_deleted(self) -> bool:
        """Returns whether the key is deleted or scheduled for deletion. `get` hides it in both cases."""
        return self.status != VersionStatusEnum.SET


@overload
def versioned(held: _types.VersionedValue) -> VersionedValue: ...
@overload
def versioned(held: None) -> None: ...
def versioned(held: _types.VersionedValue | None) -> VersionedValue | None:
    return None if held is None else VersionedValue(held.value, held.version, held.status, held.status_change_ts)


@dataclass(frozen=True, slots=True)
class NodeDigest:
    """A summary of a node's state: its heartbeat and versions."""

    node_id: NodeId
    heartbeat: int
    last_gc_version: int
    max_version: int


@dataclass(frozen=True, slots=True)
class FailureDetectorConfig:
    """Settings that decide when a silent node is declared dead, and when it is forgotten."""

    phi_threshhold: float = 8.0
    sampling_window_size: int = 1_000
    max_interval: timedelta = timedelta(seconds=10)
    initial_interval: timedelta = timedelta(seconds=5)
    dead_node_grace_period: timedelta = timedelta(hours=24)


@dataclass(frozen=True, slots=True)
class Config:
    """A node's settings. Times without a unit are seconds.

    `tls` is a tidings extension. It replaces both SSL contexts, whose certificates and keys cannot be read back.

    Off loopback, a node needs `tls`, or one of the variables `TIDINGS_KEY_FILE` and `TIDINGS_ALLOW_PLAINTEXT=true`.
    """

    node_id: NodeId
    cluster_id: str = "default-cluster"
    gossip_interval: float = 1.0
    gossip_count: int = 3
    seed_nodes: list[Address] = field(default_factory=list)
    marked_for_deletion_grace_period: int = 7_200
    failure_detector: FailureDetectorConfig = field(default_factory=FailureDetectorConfig)
    max_payload_size: int = 65_507
    connect_timeout: float = 3.0
    read_timeout: float = 3.0
    write_timeout: float = 3.0
    max_concurrent_gossip: int = 32
    hook_queue_maxsize: int = 10_000
    drain_hooks_on_shutdown: bool = True
    hook_shutdown_timeout: float = 5.0
    tls_server_context: ssl.SSLContext | None = None
    tls_client_context: ssl.SSLContext | None = None
    tls_server_hostname: str | None = None
    tls: Tls | None = None


# Maps tidings setting names to their names in `Config`, for error messages.
_NAMES = {
    "event_buffer": "hook_queue_maxsize",
    "exchange_timeouts.connect": "connect_timeout",
    "exchange_timeouts.packet": "read_timeout and write_timeout",
    "failure_detector.phi_threshold": "failure_detector.phi_threshhold",
    "generation": "node_id.generation_id",
    "listen": "node_id.gossip_advertise_addr",
    "seeds": "seed_nodes",
}

# The library's shortest grace period, used where aiocluster would accept 0 seconds.
_AT_ONCE = 0.001


def rename(error: BaseException) -> None:
    """Rewrites a startup error in place to use the setting's name in `Config`."""
    text = str(error)
    for name, ours in _NAMES.items():
        if isinstance(error, StartError) and text.startswith(name):
            error.args = (ours + text.removeprefix(name),)


def member_settings(config: Config, key_values: dict[str, str] | None) -> dict[str, Any]:
    """Translates `config` to the settings of the native builder."""
    for context in ("tls_server_context", "tls_client_context"):
        if getattr(config, context) is not None:
            raise SettingError(
                f"{context} is an SSLContext, from which no certificate and key can be read; name their files instead: "
                "Config(..., tls=Tls(certificates=..., key=..., authorities=...))"
            )
    node = config.node_id
    advertised = address("node_id.gossip_advertise_addr", node.gossip_advertise_addr)
    # Map "localhost" to IPv4, or the node might listen on IPv6 only. An empty host means all interfaces.
    listen = re.sub("^:", "0.0.0.0:", re.sub("^localhost:", "127.0.0.1:", advertised))
    tls = None if config.tls is None else tls_files(config.tls)
    if tls is not None and config.tls_server_hostname is not None:
        tls["default_server_name"] = config.tls_server_hostname
    return plain(
        {
            "name": node.name,
            "generation": node.generation_id,
            "listen": listen,
            "advertise": "auto" if listen.startswith(("0.0.0.0:", "[::]:")) else advertised,
            "seeds": [address("seed_nodes", seed) for seed in config.seed_nodes],
            "key_values": pairs(key_values),
            "tls_name": node.tls_name,
            "tls": tls,
            "event_buffer": max(1_000, config.hook_queue_maxsize),
            "is_aiocluster": True,
            **protection(has_tls=tls is not None),
        }
    )


def protocol_settings(config: Config) -> dict[str, Any]:
    """Translates `config` to protocol settings, with the dialect fixed to aiocluster."""
    detector = config.failure_detector
    packet_timeout = max(config.read_timeout, config.write_timeout)
    return plain(
        {
            "dialect": "aiocluster",
            "cluster_id": config.cluster_id,
            "gossip_interval": config.gossip_interval,
            "gossip_count": config.gossip_count,
            "marked_for_deletion_grace_period": config.marked_for_deletion_grace_period or _AT_ONCE,
            "max_payload_size": config.max_payload_size,
            "max_concurrent_gossip": max(1, config.max_concurrent_gossip),
            "exchange_timeouts": {
                "connect": config.connect_timeout,
                "packet": packet_timeout,
                # Long enough for every step to use its full timeout.
                "total": config.connect_timeout + 3 * packet_timeout,
            },
            "failure_detector": {
                "phi_threshold": detector.phi_threshhold,
                "sampling_window_size": detector.sampling_window_size,
                "max_interval": detector.max_interval,
                "initial_interval": detector.initial_interval,
                "dead_node_grace_period": detector.dead_node_grace_period or _AT_ONCE,
                "prior_weight": 5.0,
                "local_health_weight": 0.0,
            },
        }
    )
