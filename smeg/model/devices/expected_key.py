"""Refuses a change that was meant for an earlier device of the same name."""

from smeg.errors import LocalError


def check_expected_key(name: str, key: str | None, expected: str | None) -> None:
    """The keys are public WireGuard keys in base64. Without `expected`, any will do. Raises `LocalError`."""
    if expected is not None and expected != key:
        message = f"nothing was changed: {name} has another key, because it was renewed or replaced meanwhile"
        raise LocalError("device-changed", message, "see `smeg-cli device list`")
