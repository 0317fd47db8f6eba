"""The package's exceptions. Their messages come from the Rust library, and name the problem and its remedy."""


class TidingsError(Exception):
    """The base of all exceptions of this package."""


class StartError(TidingsError):
    """The cluster could not be started. Nothing is left running."""


class ListenError(StartError, OSError):
    """The listen address does not resolve or is in use. `errno` holds the operating system's error code."""


class SettingError(StartError, ValueError):
    """A setting is invalid."""


class StoppedError(TidingsError, RuntimeError):
    """The node has not been started, has left, or is shut down."""


class WriteError(TidingsError, ValueError):
    """A key or its value was refused. Nothing has changed."""


class VersionError(WriteError):
    """A key does not have the expected version. Nothing has changed."""


class ServiceError(TidingsError, ValueError):
    """A service's name, id or address is invalid or taken, or the offer is withdrawn. Nothing has changed."""


class TooFewOwnersError(TidingsError):
    """A shard key has fewer owners than copies. Refuse the write, and let its caller try again."""


class JoinError(TidingsError, ConnectionError):
    """No member of this cluster answered."""


class WaitError(TidingsError, TimeoutError):
    """The awaited condition was not met before the timeout."""


class MessageError(TidingsError):
    """A message was not sent, or nobody acknowledged it."""


class ForgetError(TidingsError, ValueError):
    """The node cannot be forgotten, because it is live or unknown."""


class LaggedError(TidingsError):
    """Events were lost because the reader was too slow. Iteration resumes at the oldest remaining event."""

    lost: int
    """The number of lost events."""
