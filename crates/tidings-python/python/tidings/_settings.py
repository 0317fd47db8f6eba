"""Converts settings for the native module: addresses to text, and times to seconds."""

import logging
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from ipaddress import IPv4Address, IPv6Address
from numbers import Number
from typing import Any, TypeAlias, TypeVar

from tidings._errors import SettingError
from tidings._native import MAX_COPIES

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
    """This node's certificate, followed by any intermediate certificates."""
    key: AnyPath
    """The private key of this node's certificate."""
    authorities: AnyPath
    """The certificates of the trusted CAs."""
    default_server_name: str | None = None
    """The certificate name expected of a node whose `tls_name` is unknown, such as a seed. Default: its host."""
    server_auth_only: bool = False
    """Requires a certificate only from the side that is dialled. Anybody can then claim to be a member."""
    watch: bool = False
    """Loads the files within about 3 s of a change. While they cannot be used, the node keeps its certificates."""


def tls_files(tls: Tls) -> dict[str, object]:
    if not hasattr(tls, "certificates"):
        raise TypeError(f"tls is a {type(tls).__name__}; allowed: Tls(certificates, key, authorities)")
    return {
        "certificates": os.fspath(tls.certificates),
        "key": os.fspath(tls.key),
        "authorities": os.fspath(tls.authorities),
        "default_server_name": tls.default_server_name,
        "server_auth_only": tls.server_auth_only,
        "watch": tls.watch,
    }


def address(field: str, given: AnyAddress) -> str:
    """Formats an address as `"host:port"`, with an IPv6 host in brackets."""
    if isinstance(given, str):
        return given.strip()
    match given:
        case (str(host), int(port) | str(port)):
            host, port = host.strip(), str(port).strip()
            return f"[{host}]:{port}" if ":" in host and not host.startswith("[") else f"{host}:{port}"
    raise SettingError(f'{field} is {given!r}; allowed: "host:port" or a pair such as ("10.0.0.7", 7000)')


def addresses(field: str, given: Iterable[AnyAddress] | None) -> list[str]:
    """Formats a list of addresses. Skips empty strings, such as the one that `"".split(",")` returns."""
    return [text for each in several(field, given or ()) if (text := address(field, each))]


def several(field: str, given: Iterable[T]) -> list[T]:
    """Converts `given` to a list. Rejects a string, which would be split into characters."""
    if isinstance(given, str):
        raise SettingError(f"{field} is {given!r}; allowed: a list, such as {given.split(',')!r}")
    return list(given)


class Selection:
    """The keys that a group or a stream of changes follows."""

    def __init__(self, keys: Iterable[str] | None, key_prefix: str | None, ignore_other_keys: bool) -> None:
        self.keys = None if keys is None else several("keys", keys)
        self.key_prefix = key_prefix
        self.ignore_other_keys = ignore_other_keys


def key_text(keys: AnyKeys) -> str:
    """Converts keys to the text of a key file. Error messages never include the keys."""
    if isinstance(keys, str):
        return keys
    if isinstance(keys, bytes):
        return keys.hex() if len(keys) == 32 else keys.decode(errors="replace")
    if isinstance(keys, list | tuple):
        return "\n".join(map(key_text, keys))
    raise SettingError(f"keys is a {type(keys).__name__}; allowed: the text of a key file, 32 bytes, or a list of keys")


def text(key: str, value: object) -> str:
    """Converts a value to the string that is published for `key`."""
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


def entries(field: str, given: Mapping[str, T]) -> list[tuple[str, T]]:
    if not hasattr(given, "items"):
        raise TypeError(f"{field} is {given!r}; allowed: a dict")
    return list(given.items())


def pairs(key_values: Mapping[str, Value] | None) -> list[tuple[str, str]]:
    return [(key, text(key, value)) for key, value in entries("key_values", key_values or {})]


def checked_copies(count: int) -> int:
    if not isinstance(count, int) or not 1 <= count <= MAX_COPIES:
        raise SettingError(f"count is {count!r}; allowed: 1 to {MAX_COPIES} other members")
    return count


def seconds(time: Seconds) -> float:
    return time.total_seconds() if isinstance(time, timedelta) else time


def plain(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Recursively drops `None` values, and converts durations to seconds and paths to strings."""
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
    """Returns the effective level of the `tidings` logger, capped to fit a byte."""
    return min(logging.getLogger("tidings").getEffectiveLevel(), 255)
