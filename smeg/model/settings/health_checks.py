"""Defines the health check of a service, and its notation in `name add --check` and in the service's entry."""

import re
from typing import Literal

from msgspec import Struct

from smeg.model.settings.dns_records import MAX_PORT

HTTPS_PORT = 443
# The path is printable ASCII without spaces, so that it cannot break the line of an HTTP request.
_NOTATION = re.compile(r"(?:(?P<scheme>tcp|https?)://(?::(?P<port>[0-9]{1,5}))?)?(?P<path>/[!-~]{0,255})?")


class HealthCheck(Struct, frozen=True):
    scheme: Literal["", "http", "https", "none"] = ""
    """If it is empty, a check without a path is the default one, and a path uses TLS only on port 443."""
    port: int | None = None
    """None stands for the service's first TCP port."""
    path: str = ""
    """The path for an HTTP GET."""

    @property
    def is_bare(self) -> bool:
        """Whether it is the default check, or only a path."""
        return not self.scheme and self.port is None

    def uses_tls_at(self, port: int) -> bool:
        is_bare_path = not self.scheme and bool(self.path)
        return self.scheme == "https" or (is_bare_path and port == HTTPS_PORT)

    def __str__(self) -> str:
        """The inverse of `parse_check`. It is empty for the default check."""
        if self.is_bare:
            return self.path
        if self.scheme == "none":
            return "none"
        port = "" if self.port is None else f":{self.port}"
        return f"{self.scheme or 'tcp'}://{port}{self.path}"


def parse_check(text: str) -> HealthCheck:
    """Reads `/path`, `http[s]://[:port][/path]`, `tcp`, `tcp://:port` or `none`. Raises `ValueError`."""
    if text == "none":
        return HealthCheck("none")
    if text == "tcp":
        return HealthCheck()
    found = _NOTATION.fullmatch(text)
    if found is None:
        raise ValueError("is not the path of a URL, or a URL without a host")
    port = None if found["port"] is None else int(found["port"])
    if port is not None and not 1 <= port <= MAX_PORT:
        raise ValueError(f"needs a port from 1 to {MAX_PORT}")

    scheme, path = found["scheme"], found["path"] or ""
    if scheme == "http":
        return HealthCheck("http", port, path or "/")
    if scheme == "https":
        return HealthCheck("https", port, path or "/")
    if scheme == "tcp" and path:
        raise ValueError("has a path, which needs http or https")
    return HealthCheck(port=port, path=path)
