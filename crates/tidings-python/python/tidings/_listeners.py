"""Warns of an offer whose listener does not accept the clients' version of IP."""

import logging
import socket
import sys
from ipaddress import IPv4Address, IPv6Address

from tidings._types import Address

_logger = logging.getLogger("tidings")


def warn_if_ipv6_only(title: str, given: str, published: Address) -> None:
    """Checks an offer of `[::]` that clients get as an IPv4 address. Python's listeners on `::` refuse such clients."""
    host, port = published
    try:
        IPv4Address(host)
        is_wildcard = IPv6Address(given.rpartition(":")[0].strip("[]")).is_unspecified
    except ValueError:
        return

    if is_wildcard and _is_free(port, socket.SOCK_STREAM) and _is_free(port, socket.SOCK_DGRAM):
        advice = 'listen on "0.0.0.0", or use socket.create_server with dualstack_ipv6=True'
        _logger.warning("%s is offered at %s:%d, but nothing listens there for IPv4; %s", title, host, port, advice)


def _is_free(port: int, kind: socket.SocketKind) -> bool:
    """Tries to bind the IPv4 port. A connection would tell too, but the program would have to serve it."""
    try:
        with socket.socket(socket.AF_INET, kind) as probe:
            # Closed connections must not count as a listener. On Windows, this option would ignore listeners too.
            if kind == socket.SOCK_STREAM and sys.platform != "win32":
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind(("0.0.0.0", port))
    except OSError:
        return False
    return True
