"""Opens TCP connections through an HTTP proxy, with CONNECT (RFC 9110, 9.3.6) and Basic authentication."""

import errno
import os
import re
import socket
import time
from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from ipaddress import ip_network

from msgspec import Struct

from smeg.config.configuration import Config
from smeg.config.proxy_url import ProxyUrl, proxy_url
from smeg.config.userspace import is_own_proxy
from smeg.documents.endpoints import Endpoint
from smeg.edges.system.http_messages import Headers, HttpRequest
from smeg.edges.system.sockets import closed_on_error, parse_address
from smeg.edges.underlay.proxy_password import saved_password
from smeg.edges.underlay.remote_hosts import connect
from smeg.util.replacing import replace

_MAX_HEAD_BYTES = 16 * 1024


class ProxyError(OSError):
    """`status` is the proxy's HTTP status, or 0 if it has sent none."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(errno.EPROTO, text)
        self.status = status


class HttpProxy(Struct, frozen=True):
    url: ProxyUrl
    is_fallback: bool = False
    """Whether it is from the environment. Then a direct connection comes first."""
    no_proxy: str = ""

    def serves(self, host: str) -> bool:
        address = parse_address(host)
        for entry in ("localhost", "127.0.0.0/8", "::1", *re.findall(r"[^\s,]+", self.no_proxy.lower())):
            if entry == "*" or (address is None and f".{host}".endswith("." + entry.lstrip("*."))):
                return False
            with suppress(ValueError):
                if address is not None and address in ip_network(entry.strip("[]"), strict=False):
                    return False
        return True

    @property
    def authorization(self) -> Headers:
        """The header with the login, if there is one."""
        login = b64encode(f"{self.url.user}:{self.url.password}".encode()).decode()
        return {"Proxy-Authorization": f"Basic {login}"} if self.url.user else {}

    @contextmanager
    def _naming_proxy(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise ProxyError(0, f"no answer from the proxy {self.url.endpoint}: {error.strerror or error}") from error

    def connect(self, seconds: float) -> socket.socket:
        """Raises `ProxyError`."""
        with self._naming_proxy():
            return connect(self.url.endpoint, seconds)

    def tunnel(self, to: Endpoint, seconds: float) -> socket.socket:
        """The proxy resolves a name. Raises `ProxyError`."""
        connection = self.connect(seconds)
        with self._naming_proxy(), closed_on_error(connection):
            headers = {"Host": str(to), **self.authorization}
            request = HttpRequest("CONNECT", str(to), headers, max_head_bytes=_MAX_HEAD_BYTES)
            connection.sendall(request.data)
            status = request.read_response(partial(_read_byte, connection, time.monotonic() + seconds)).status_code
        if status // 100 == 2:
            return connection
        connection.close()
        advice = {403: " (it may allow only port 443)", 407: " (check its user and password)"}.get(status, "")
        raise ProxyError(status, f"the proxy {self.url.endpoint} answered {status}{advice}")


def _read_byte(connection: socket.socket, deadline: float) -> bytes:
    """Only one, because the server's own bytes may follow the proxy's response at once."""
    if time.monotonic() > deadline or not (byte := connection.recv(1)):
        raise OSError("its response is incomplete")
    return byte


def connect_through(proxy: HttpProxy | None, to: Endpoint, seconds: float) -> socket.socket:
    """Raises `OSError`. If a proxy from the environment fails too, that is the error of the direct attempt."""
    if proxy is None or not proxy.serves(to.host):
        return connect(to, seconds)
    if not proxy.is_fallback:
        return proxy.tunnel(to, seconds)
    try:
        return connect(to, seconds)
    except OSError:
        with suppress(ProxyError):
            return proxy.tunnel(to, seconds)
        raise


def find_proxy(config: Config, environ: Mapping[str, str] = os.environ) -> HttpProxy | None:
    """The proxy of the key `proxy`, or else a well-formed one in `https_proxy`. Raises `LocalError`."""
    if (url := config.proxy) is not None:
        is_complete = url.password or not url.user
        return HttpProxy(url if is_complete else replace(url, password=saved_password(config.state_dir)))
    with suppress(ValueError):
        url = proxy_url(environ.get("https_proxy") or environ.get("HTTPS_PROXY"))
        if url and not is_own_proxy(config, url.endpoint):
            return HttpProxy(url, is_fallback=True, no_proxy=_no_proxy(environ))
    return None


def proxy_for_programs(config: Config, environ: Mapping[str, str] = os.environ) -> HttpProxy | None:
    """The next proxy for the local one. Only the key `proxy` counts, and `no_proxy` applies. Raises `LocalError`."""
    proxy = find_proxy(config, environ={})
    return proxy and replace(proxy, no_proxy=_no_proxy(environ))


def _no_proxy(environ: Mapping[str, str]) -> str:
    return environ.get("no_proxy") or environ.get("NO_PROXY", "")


def proxy_variables(config: Config, environ: Mapping[str, str], own: bool) -> list[str]:
    """The variables that name this node's own proxy, or those that name another HTTP proxy."""
    found = []
    for name in ("https_proxy", "http_proxy", "HTTPS_PROXY", "HTTP_PROXY"):
        with suppress(ValueError):
            url = proxy_url(environ.get(name))
            if url and is_own_proxy(config, url.endpoint) == own:
                found.append(name)
    return found
