"""Parses the destinations that `--reach` takes, such as `nas:ssh` or `tag:web:80,443`."""

from contextlib import suppress
from typing import NamedTuple

from smeg.acl.parser import canonical_name
from smeg.acl.services import EVERYTHING, Services, read_service, union
from smeg.errors import LocalError
from smeg.model.settings.reaches import ReachItem
from smeg.util.notation import short_repr


class Reach(NamedTuple):
    destination: str
    ports: tuple[str, ...]
    """Empty for all traffic."""

    @property
    def services(self) -> Services:
        return union(service for port in self.ports for service in read_service(port)) or EVERYTHING


def services_of(item: ReachItem) -> Services:
    """Empty for a port that this release cannot read."""
    try:
        return read_service(item.port) if item.port else EVERYTHING
    except ValueError:
        return ()


def read_reach(text: str) -> Reach:
    """Parse `NAME`, `NAME:PORT,PORT` or `[IPV6]:PORT`. Raises `LocalError`."""
    with suppress(ValueError):
        return Reach(_destination(text), ())
    name, colon, ports = text.rpartition(":")
    try:
        destination = _destination(name if colon else text)
    except ValueError as error:
        raise _unreadable(text, f"the name {error}") from error

    words = tuple(port.strip() for port in ports.split(","))
    try:
        for word in words:
            read_service(word)
    except ValueError as error:
        raise _unreadable(text, f"the port {error}") from error
    return Reach(destination, words)


def _unreadable(text: str, reason: str) -> LocalError:
    hint = "give a machine, tag or subnet, and optionally ports: nas, nas:ssh, tag:web:80,443 or 10.0.0.0/24:53/udp"
    return LocalError("bad-argument", f"cannot read {short_repr(text)} as a destination: {reason}", hint).about(
        "reach", reason
    )


def _destination(text: str) -> str:
    is_bracketed = text.startswith("[") and text.endswith("]")
    return canonical_name(text[1:-1] if is_bracketed else text)
