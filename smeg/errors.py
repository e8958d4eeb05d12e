"""The two families of errors.

`LocalError` is about this machine, or about a request of its user. `RemoteError` is about bytes that somebody else has
sent. Nothing that arrives from the network can raise anything else. Both have a `Problem`, which is a value: it can be
sent to other actors and over the control socket.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Problem:
    """A problem, with words for people and a code for programs."""

    code: str
    """Lower case, with dashes, such as `token-expired`. It stays the same in all releases."""
    message: str
    """The problem, and where it is."""
    hint: str = ""
    """The next thing to do."""

    def __str__(self) -> str:
        return f"{self.message} ({self.hint})" if self.hint else self.message


class SmegError(Exception):
    """The base class of both families."""

    def __init__(self, code: str, message: str, hint: str = "") -> None:
        # All arguments are passed on, because an error is made again from them in another process.
        super().__init__(code, message, hint)
        self.problem = Problem(code, message, hint)

    def __str__(self) -> str:
        return str(self.problem)


class LocalError(SmegError):
    """An error of this program, or something that the user of this machine can fix."""


def set_in_configuration_error(key: str, what: str, otherwise: str = "") -> LocalError:
    """The refusal of a command that would change what a key of the configuration has set."""
    hint = f"change {key} there, and run `smeg-cli reload`" + (f"; or {otherwise}" if otherwise else "")
    return LocalError("set-in-configuration", f"{what} is set by {key} in the configuration of smeg-node", hint)


class RemoteError(SmegError):
    """An error of somebody else: the data is malformed, unauthorised or not acceptable now."""
