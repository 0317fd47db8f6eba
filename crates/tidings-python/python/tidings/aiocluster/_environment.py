"""Reads the settings that aiocluster's `Config` lacks from the variables that the agent uses for them."""

import os

from tidings._errors import SettingError


def protection(has_tls: bool) -> dict[str, object]:
    """Returns the settings that decide whether a node may leave loopback. With TLS, it uses no key."""
    key_file = None if has_tls else os.environ.get("TIDINGS_KEY_FILE")
    if key_file is not None and not _unquoted(key_file):
        raise SettingError("TIDINGS_KEY_FILE is empty: set it to the path of the key file, or unset it")
    return {
        "key_file": key_file and _unquoted(key_file),
        "allow_world_readable_key": _switch("TIDINGS_ALLOW_WORLD_READABLE_KEY"),
        "allow_plaintext": _switch("TIDINGS_ALLOW_PLAINTEXT"),
    }


def _switch(variable: str) -> bool:
    value = os.environ.get(variable, "")
    match _unquoted(value).lower():
        case "true":
            return True
        case "false" | "":
            return False
    raise SettingError(f"{variable} is {value!r}; allowed: true or false")


def _unquoted(value: str) -> str:
    """Removes the blanks and quotes that a file of variables may leave around a value."""
    return value.strip().strip("\"'").strip()
