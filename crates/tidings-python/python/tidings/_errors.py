"""Exceptions. Their texts are the library's: they name what is wrong, and the way out."""


class TidingsError(Exception):
    """The base of all exceptions of this package."""


class StartError(TidingsError):
    """The cluster could not be started. Nothing is left running."""


class ListenError(StartError, OSError):
    """The address to listen on does not resolve, or is taken. `errno` is the system's."""


class SettingError(StartError, ValueError):
    """A setting is invalid."""


class StoppedError(TidingsError, RuntimeError):
    """The node has not been started, has left, or is shut down."""


class WriteError(TidingsError, ValueError):
    """A key or its value was refused. Nothing has changed."""


class VersionError(WriteError):
    """A key has another version than was expected. Nothing has changed."""


class JoinError(TidingsError, ConnectionError):
    """No member of this cluster answered."""


class WaitError(TidingsError, TimeoutError):
    """What was waited for did not happen in time."""


class MessageError(TidingsError):
    """A message was not sent, or nobody acknowledged it."""


class ForgetError(TidingsError, ValueError):
    """The node is live, or unknown."""


class LaggedError(TidingsError):
    """Events were lost, because they were read too slowly. The iterator goes on with the oldest that is left."""

    lost: int
    """How many."""
