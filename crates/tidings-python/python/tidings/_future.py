"""The futures that a node's thread completes, and the blocking wait for them.

eventlet and gevent replace the locks of `threading` with green ones. A node's threads are real, and a green lock that
they share with the program loses wake-ups.
"""

import _socket
import _thread
import socket
import sys
import threading
import time
from concurrent.futures import Future, wait
from contextlib import closing, suppress
from typing import TypeVar

T = TypeVar("T")

# A signal that arrives just before a wait for a lock, or at another thread, does not interrupt that wait. On Windows,
# no signal does. So wait in slices.
_LONGEST_WAIT = 0.2 if sys.platform == "win32" else 1.0


class ThreadFuture(Future[T]):
    """A future whose lock is never green. The native module creates these."""

    def __init__(self) -> None:
        super().__init__()
        self._condition = threading.Condition(_thread.RLock())


def result(future: Future[T], deadline: float = float("inf")) -> T:
    """Waits for a future. If the deadline or Ctrl-C ends the wait, the future is cancelled."""
    try:
        if type(threading.Lock()).__module__ != "_thread":
            _wait_in_green_thread(future, deadline)
        while not future.done() and (left := deadline - time.monotonic()) > 0:
            wait([future], min(left, _LONGEST_WAIT))
        if not future.done():
            raise TimeoutError
        return future.result()
    finally:
        future.cancel()


def _wait_in_green_thread(future: Future[T], deadline: float) -> None:
    """Waits on a green socket, whose other end is a plain one that any thread may shut down."""
    woken, green = socket.socketpair()
    plain = _socket.socket(fileno=green.detach())

    def wake(_: object) -> None:
        with closing(plain), suppress(OSError):
            plain.shutdown(socket.SHUT_WR)

    future.add_done_callback(wake)
    with woken:
        while not future.done() and (left := deadline - time.monotonic()) > 0:
            woken.settimeout(min(left, _LONGEST_WAIT))
            with suppress(TimeoutError):
                woken.recv(1)
