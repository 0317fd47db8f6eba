"""Tells the exceptions that stop a program on purpose from its failures."""

import asyncio
import sys

# Besides success, these are the shell's codes for SIGINT and SIGTERM.
_CLEAN_EXIT_CODES = (None, 0, 130, 143)


def failure(error: BaseException | None) -> str | None:
    """Returns the reason to publish for the exception that ends a block, or `None` for a clean stop.

    The reason leaves out the exception's message, which may contain a password, and would reach every member.
    """
    if error is None or isinstance(error, asyncio.CancelledError | KeyboardInterrupt | GeneratorExit):
        return None
    # greenlet need not be installed.
    if isinstance(error, getattr(sys.modules.get("greenlet"), "GreenletExit", ())):
        return None

    if isinstance(error, BaseExceptionGroup):
        return next(filter(None, map(failure, error.exceptions)), None)
    if isinstance(error, SystemExit):
        code = error.code if isinstance(error.code, int | None) else 1
        return None if code in _CLEAN_EXIT_CODES else f"exit code {code:d}"
    return type(error).__name__
