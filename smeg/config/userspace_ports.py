"""Parses the values of the keys `publish`, `localForward` and `socksUsers`."""

from dataclasses import dataclass

from smeg.config.values import integer, normalised_text, parse_host_and_port
from smeg.documents.endpoints import Endpoint

MAX_PORTS = 64
ANY_USER = "any"
_MAX_USER_ID = 2**32 - 2  # The next one is -1 as a `uid_t`, which is no user.
_check_port = integer(1, 65535)


@dataclass(frozen=True, slots=True)
class PublishedPort:
    port: int
    local_port: int

    def __str__(self) -> str:
        return f"{self.port}:{self.local_port}"


@dataclass(frozen=True, slots=True)
class LocalForward:
    local_port: int
    to: Endpoint

    def __str__(self) -> str:
        return f"{self.local_port}:{self.to}"


def _port(text: str) -> int:
    return int(str(_check_port(text)))


def published_port(value: str | None) -> PublishedPort:
    """Parse `PORT` or `PORT:LOCAL_PORT`, with an optional `/tcp`. Raises `ValueError`."""
    port, colon, local_port = normalised_text(value).removesuffix("/tcp").partition(":")
    return PublishedPort(_port(port), _port(local_port if colon else port))


def local_forward(value: str | None) -> LocalForward:
    """Parse `LOCAL_PORT:HOST:PORT`. Raises `ValueError`."""
    local_port, _, target = normalised_text(value).partition(":")
    to = parse_host_and_port(target) if ":" in target else None
    if to is None or to.port is None:
        raise ValueError("is not like 5432:db:5432")
    return LocalForward(_port(local_port), Endpoint(to.host, to.port))


def proxy_user(value: str | None) -> object:
    """Parse a user id, or `ANY_USER`. Raises `ValueError`."""
    if normalised_text(value).lower() == ANY_USER:
        return ANY_USER
    return integer(0, _MAX_USER_ID)(value)
