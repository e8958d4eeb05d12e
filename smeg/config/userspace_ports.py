"""Parses the values of the keys `publish`, `localForward` and `socksUsers`."""

from __future__ import annotations

from dataclasses import dataclass

from smeg.config.values import integer, normalised_text, parse_host_and_port
from smeg.documents.endpoints import Endpoint

MAX_PORTS = 64
ANY_USER = "any"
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
    port, colon, local_port = normalised_text(value).removesuffix("/tcp").partition(":")
    return PublishedPort(_port(port), _port(local_port if colon else port))


def local_forward(value: str | None) -> LocalForward:
    local_port, _, target = normalised_text(value).partition(":")
    if ":" not in target or (to := parse_host_and_port(target)).port is None:
        raise ValueError("is not like 5432:db:5432")
    return LocalForward(_port(local_port), Endpoint(to.host, to.port))


def proxy_user(value: str | None) -> object:
    return ANY_USER if normalised_text(value).lower() == ANY_USER else integer(0, 2**32 - 2)(value)
