"""Defines the two families of errors, and the `Problem` value that both carry.

`LocalError` is about this machine, or about a request of its user. `RemoteError` is about untrusted input: data from
the network may raise no other exception. A `Problem` can be sent to other actors and over the control socket.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Self

__all__ = [
    "FieldProblem",
    "LocalError",
    "Problem",
    "RemoteError",
    "SmegError",
    "about_field",
    "set_in_configuration_error",
    "suppress_codes",
]


@dataclass(frozen=True, slots=True)
class Problem:
    """A fault, with a stable code for scripts and a text for users."""

    code: str
    """Lower case, with dashes, such as `token-expired`. It stays the same in all releases."""
    message: str
    """The problem, and where it is."""
    hint: str = ""
    """The next thing to do."""

    def __str__(self) -> str:
        return f"{self.message} ({self.hint})" if self.hint else self.message


@dataclass(frozen=True, slots=True, kw_only=True)
class FieldProblem(Problem):
    """A problem with one field of a request, which a form can show at that field."""

    field: str
    reason: str
    """What is wrong. Unlike the message, it never names an option of the command line."""


class SmegError(Exception):
    def __init__(self, code: str, message: str, hint: str = "") -> None:
        # `args` must be complete, because another process rebuilds the error from them.
        super().__init__(code, message, hint)
        self.problem = Problem(code, message, hint)

    def __str__(self) -> str:
        return str(self.problem)

    def about(self, field: str, reason: str = "") -> Self:
        """Blame a field of the request. Give a `reason` if the message names an option."""
        old = self.problem
        self.problem = FieldProblem(old.code, old.message, old.hint, field=field, reason=reason or old.message)
        return self


class LocalError(SmegError):
    """A failure on this machine, or invalid input from its user."""


def set_in_configuration_error(key: str, what: str, otherwise: str = "") -> LocalError:
    """The error for a command that conflicts with a key in the configuration file."""
    hint = f"change {key} there, and run `smeg-cli reload`" + (f"; or {otherwise}" if otherwise else "")
    return LocalError("set-in-configuration", f"{what} is set by {key} in the configuration of smeg-node", hint)


class RemoteError(SmegError):
    """Received data is malformed, unauthorised or not acceptable now."""


@contextmanager
def about_field(field: str) -> Iterator[None]:
    """Blame a field of the request for each error that blames none yet."""
    try:
        yield
    except SmegError as error:
        if not isinstance(error.problem, FieldProblem):
            error.about(field)
        raise


@contextmanager
def suppress_codes(*codes: str) -> Iterator[None]:
    try:
        yield
    except SmegError as error:
        if error.problem.code not in codes:
            raise
