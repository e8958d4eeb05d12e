"""Parses ssh destinations: `[USER@]HOST[:PORT]`, or `ssh://[USER@]HOST[:PORT]`.

An IPv6 address needs brackets if a port follows. The port is passed to ssh as an option, because ssh does not accept
`HOST:PORT`, and some versions reject an IPv6 address after `ssh://`.
"""

import re
from typing import NamedTuple

from smeg.errors import LocalError

MAX_PORT = 65535
_DESTINATION = re.compile(
    r"""
    (ssh://)?
    (?: (?P<user> \w[\w.@+-]* ) @ )?
    (?:
        (?P<ipv6> \w*:\w*:[\w.:%-]* )  # Without brackets, and so without a port.
    |
        (?: (?P<name> \w[\w.%-]* ) | \[ (?P<bracketed> [\w:][\w.:%-]* ) \] )
        (?: : (?P<port> [0-9]{1,5} ) )?
    )
    """,
    re.VERBOSE,
)


class Destination(NamedTuple):
    user: str | None
    host: str
    port: int | None

    @classmethod
    def parse(cls, text: str) -> Destination:
        """Raises `LocalError`, also for text that ssh would take for an option, or a `ProxyCommand` for shell code."""
        match = _DESTINATION.fullmatch(text)
        port = int(match["port"]) if match and match["port"] else None
        is_port_valid = port is None or 1 <= port <= MAX_PORT
        if match is None or not is_port_valid:
            hint = "write [USER@]HOST[:PORT], or [USER@][IPV6-ADDRESS]:PORT"
            raise LocalError("bad-argument", f"{text!r} is not a destination for ssh", hint)
        return cls(match["user"], match["ipv6"] or match["name"] or match["bracketed"], port)

    def __str__(self) -> str:
        if self.port is None:
            return self._with_user(self.host)
        host = f"[{self.host}]" if ":" in self.host else self.host
        return self._with_user(f"{host}:{self.port}")

    def arguments(self) -> list[str]:
        """The arguments for ssh. An earlier option for the port or the user takes precedence."""
        options = [] if self.port is None else [f"-oPort={self.port}"]
        return [*options, self._with_user(self.host)]

    def _with_user(self, host: str) -> str:
        return host if self.user is None else f"{self.user}@{host}"


def with_default_port(text: str, port: int | None) -> str:
    """A destination with this port, unless the destination has a port already. Raises `LocalError`."""
    destination = Destination.parse(text)
    if port and destination.port is None:
        return str(destination._replace(port=port))
    return text
