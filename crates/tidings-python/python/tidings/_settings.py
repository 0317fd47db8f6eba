"""Settings in the form that the native half reads: addresses as text, and times in seconds."""

import logging
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from ipaddress import IPv4Address, IPv6Address
from numbers import Number
from typing import Any, TypeAlias, TypeVar

from tidings._errors import SettingError

T = TypeVar("T")

Seconds: TypeAlias = float | timedelta
AnyAddress: TypeAlias = str | tuple[str, int | str]
AnyKeys: TypeAlias = str | bytes | Sequence[str | bytes]
Value: TypeAlias = str | int | float | IPv4Address | IPv6Address
AnyPath: TypeAlias = str | os.PathLike[str]


@dataclass(frozen=True, slots=True)
class Tls:
    """Certificates that encrypt all connections and prove who a node is. Each is the path of a PEM file.

    The files are read when the node starts, and again by `Cluster.reload_tls`.
    """

    certificates: AnyPath
    """This node's certificate, and then those between it and the authority."""
    key: AnyPath
    """Its private key."""
    authorities: AnyPath
    """The authorities that are trusted."""
    default_server_name: str | None = None
    """Expected of a node whose `tls_name` is not known yet, such as a seed. Default: the host that is dialled."""
    server_auth_only: bool = False
    """Ask only the side that is dialled for a certificate. Anybody can then claim to be a member."""


def tls_files(tls: Tls) -> dict[str, object]:
    return {
        "certificates": os.fspath(tls.certificates),
        "key": os.fspath(tls.key),
        "authorities": os.fspath(tls.authorities),
        "default_server_name": tls.default_server_name,
        "server_auth_only": tls.server_auth_only,
    }


def address(field: str, given: AnyAddress) -> str:
    """`"host:port"`, with an IPv6 address in brackets."""
    if isinstance(given, str):
        return given.strip()
    match given:
        case (str(host), int(port) | str(port)):
            host, port = host.strip(), str(port).strip()
            return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    raise SettingError(f'{field} is {given!r}; allowed: "host:port" or a pair such as ("10.0.0.7", 7000)')


def addresses(field: str, given: Iterable[AnyAddress] | None) -> list[str]:
    """Leaves out empty texts, as `"".split(",")` gives one."""
    return [text for each in several(field, given or ()) if (text := address(field, each))]


def several(field: str, given: Iterable[T]) -> list[T]:
    """Refuses a text, which would count as a list of its letters."""
    if isinstance(given, str):
        raise SettingError(f"{field} is {given!r}; allowed: a list, such as {given.split(',')!r}")
    return list(given)


def key_text(keys: AnyKeys) -> str:
    """Keys as a key file has them. No error shows them."""
    if isinstance(keys, str):
        return keys
    if isinstance(keys, bytes):
        return keys.hex() if len(keys) == 32 else keys.decode(errors="replace")
    if isinstance(keys, list | tuple):
        return "\n".join(map(key_text, keys))
    raise SettingError(f"keys is a {type(keys).__name__}; allowed: the text of a key file, 32 bytes, or a list of keys")


def text(key: str, value: object) -> str:
    """The value of a key, as the cluster carries it."""
    if isinstance(value, str):
        return value
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, Number | IPv4Address | IPv6Address):
        return str(value)
    raise TypeError(
        f"the value of {key!r} is {value!r}; allowed: text, a number, a bool or an IP address; "
        "for anything else, use str() or JSON"
    )


def pairs(key_values: Mapping[str, Value] | None) -> list[tuple[str, str]]:
    return [(key, text(key, value)) for key, value in (key_values or {}).items()]


def seconds(time: Seconds) -> float:
    return time.total_seconds() if isinstance(time, timedelta) else time


def plain(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Leaves out what is `None`, at every level, and makes times numbers."""
    return {name: _plain(value) for name, value in settings.items() if value is not None}


def _plain(value: object) -> object:
    match value:
        case timedelta():
            return value.total_seconds()
        case Mapping():
            return plain(value)
        case os.PathLike():
            return os.fspath(value)
    return value


def log_level() -> int:
    """What the logger `tidings` lets through."""
    return min(logging.getLogger("tidings").getEffectiveLevel(), 255)
