"""Checks the host, origin, token, size and rate of every request, as ASGI middleware.

A malicious web page in a browser on this host can send requests to loopback addresses (CSRF), and with DNS rebinding
it can read the responses. So a request must have a known `Host`, must not be cross-site (Fetch Metadata), and must
carry a bearer token (RFC 6750), which no browser adds by itself. CORS is not enabled.

The token is the API token, or the session token of a browser that has signed in with a link (`mesh_access.py`).
"""

import asyncio
import hmac
import re
import time
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import lru_cache

from starlette.datastructures import Headers, MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from smeg.api.daemon import http_status
from smeg.api.mesh_access import SIGN_IN, MeshAccess
from smeg.api.responses import error_response
from smeg.api.serving import AUTHENTICATED, MAX_CONNECTIONS
from smeg.documents.keys import Secret
from smeg.errors import Problem, SmegError
from smeg.util.rate_limits import TokenBucket
from smeg.util.replacing import replace

MAX_BODY = 512 * 1024
"""The largest body in bytes. It fits into one request to the daemon."""
BODY_TIMEOUT = 10.0
"""Seconds to wait for the whole body."""
RATE = 50.0
"""Accepted requests per second and address. Authenticated and anonymous requests have separate buckets."""
BURST = 200
MAX_IN_FLIGHT = MAX_CONNECTIONS
"""Concurrent requests, counted per sender like `RATE`. A request can outlive its connection."""
REJECTED_RATE = 5.0
"""Rejected requests per second. They have their own bucket, so that token guessing cannot throttle a valid client."""
REJECTED_BURST = 20
MAX_SENDERS = 256
"""The size of the LRU caches of token buckets."""
API_PREFIX = "/api/"
"""Paths that begin with this need the token, except those in `PUBLIC_PATHS`."""
PUBLIC_PATHS = frozenset({"/api/openapi.json"})
SIGN_IN_PATH = "/api/v2/sign-in"
"""A POST to this path needs no token, because its body carries the secret of a login link."""

_API_TOKEN_ONLY = re.compile(
    r"\w+ /api/v2/(web(/.*)?|meshes/[^/]*/web-links)"
    r"|POST /api/v2/meshes(/join|/[^/]*/admins)?"
    r"|\w+ /api/v2/meshes/[^/]*/notify"
    r"|POST /api/v1/mesh/(create|join)",
    re.S,
)
"""Operations with which a browser session could keep access after its revocation, or revoke other sessions.
A webhook is such access: it goes on receiving the members' names and outages."""
_TOO_MANY_REQUESTS = Problem("too-many-requests", "too many requests at once", "wait a second")
_PORT = re.compile(r":[0-9]{1,5}$")
_PAGE_CSP = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
)
_API_CSP = "default-src 'none'; frame-ancestors 'none'"
_SECURITY_HEADERS = {
    "x-content-type-options": "nosniff",
    "x-frame-options": "DENY",
    "referrer-policy": "no-referrer",
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
    "permissions-policy": "camera=(), geolocation=(), microphone=()",
}


@dataclass(frozen=True, slots=True)
class AccessPolicy:
    hosts: frozenset[str]
    """The permitted values of `Host`, in lower case, with the port if it has one."""
    token: Secret
    names: frozenset[str] = frozenset()
    """Loopback host names, which are allowed with any port, because `ssh -L 8080:localhost:51880` changes the port."""


@dataclass(frozen=True, slots=True)
class Rejection:
    status: int
    problem: Problem
    headers: Mapping[str, str] = field(default_factory=dict)


_TOKEN_HINT = "send `Authorization: Bearer TOKEN`; smeg-api prints the path of the token file when it starts"
_CHALLENGE = {"www-authenticate": 'Bearer realm="smeg-api"'}
_NO_TOKEN = Rejection(401, Problem("no-token", "the API token is missing or invalid", _TOKEN_HINT), _CHALLENGE)


def check_request(policy: AccessPolicy, path: str, headers: Headers) -> Rejection | None:
    """Check `Host`, the origin and the API token. Returns None if the request is allowed."""
    hosts = [host.lower() for host in headers.getlist("host")]
    if len(hosts) != 1 or not _is_allowed_host(policy, hosts[0]):
        hint = "use localhost, or start smeg-api with --host-name NAME"
        return Rejection(403, Problem("host-not-allowed", "the Host header does not name this service", hint))

    origins = {f"{scheme}://{host}" for host in {*policy.hosts, *hosts} for scheme in ("http", "https")}
    is_api = path.startswith(API_PREFIX)
    has_foreign_origin = any(origin.lower() not in origins for origin in headers.getlist("origin"))
    is_cross_site = headers.get("sec-fetch-site", "none") not in ("none", "same-origin")
    if is_api and (has_foreign_origin or is_cross_site):
        hint = "if this site is a proxy for it, start smeg-api with --host-name and the name of the site"
        return Rejection(403, Problem("foreign-origin", "cross-origin requests are not allowed", hint))

    needs_token = is_api and path not in PUBLIC_PATHS
    if needs_token and not _has_token(policy.token, headers):
        return _NO_TOKEN
    return None


def _is_allowed_host(policy: AccessPolicy, host: str) -> bool:
    without_port = _PORT.sub("", host)
    return host in policy.hosts or without_port in policy.names


def check_body(method: str, headers: Headers, size: int) -> Rejection | None:
    if size > MAX_BODY:
        return Rejection(413, Problem("request-too-big", f"the body is larger than {MAX_BODY} bytes"))
    kind = headers.get("content-type", "").partition(";")[0].strip().lower()
    if size and method not in ("GET", "HEAD") and kind != "application/json":
        return Rejection(415, Problem("not-json", "the body must be JSON", "send `Content-Type: application/json`"))
    return None


def _has_token(token: Secret, headers: Headers) -> bool:
    presented = _bearer_token(headers)
    return presented is not None and hmac.compare_digest(presented.encode(), token.reveal())


def _bearer_token(headers: Headers) -> str | None:
    values = headers.getlist("authorization")
    if len(values) != 1:
        return None
    scheme, _, presented = values[0].partition(" ")
    return presented.strip() if scheme.lower() == "bearer" else None


class Guard:
    """The middleware. It authenticates and rate-limits each request before the application sees it."""

    def __init__(self, app: ASGIApp, policy: AccessPolicy, mesh_access: MeshAccess | None = None) -> None:
        self._app = app
        self._policy = policy
        self._mesh_access = mesh_access
        # Each address has its own limits, so that no member can use up those of another.
        self._accepted_bucket = lru_cache(MAX_SENDERS)(lambda sender: TokenBucket(RATE, BURST))
        self._rejected_bucket = lru_cache(MAX_SENDERS)(lambda address: TokenBucket(REJECTED_RATE, REJECTED_BURST))
        self._in_flight: Counter[tuple[str | None, bool]] = Counter()
        """The number of open requests, by sender: its address, and whether it is authenticated."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return
        send = _with_security_headers(send, scope["path"])
        if rejection := await self._check_and_serve(scope, receive, send):
            response = error_response(rejection.status, rejection.problem)
            response.headers.update(rejection.headers)
            await response(scope, receive, send)

    async def _check_and_serve(self, scope: Scope, receive: Receive, send: Send) -> Rejection | None:
        method = scope["method"]
        headers = Headers(scope=scope)
        rejection = await self._check_access(scope, headers) or check_body(method, headers, _content_length(headers))

        address = scope["client"][0] if scope.get("client") else None
        scope[AUTHENTICATED] = SIGN_IN in scope or _has_token(self._policy.token, headers)
        sender = address, scope[AUTHENTICATED]
        bucket = self._accepted_bucket(sender) if rejection is None else self._rejected_bucket(address)
        if not bucket.take(time.monotonic()) or self._in_flight[sender] >= MAX_IN_FLIGHT:
            retry_after = {"retry-after": str(max(1, round(bucket.seconds_until_token())))}
            return Rejection(429, _TOO_MANY_REQUESTS, retry_after)
        if rejection is not None:
            return rejection

        self._in_flight[sender] += 1
        try:
            return await self._serve(scope, receive, send)
        finally:
            self._in_flight -= Counter([sender])  # Unlike `-= 1`, this drops a count of zero.

    async def _serve(self, scope: Scope, receive: Receive, send: Send) -> Rejection | None:
        """Read the body, and call the application, unless the body or the session turns out to be invalid."""
        try:
            body = await asyncio.wait_for(_read_body(receive), BODY_TIMEOUT)
        except TimeoutError:
            return Rejection(408, Problem("too-slow", f"the body did not arrive within {BODY_TIMEOUT:g} s"))
        if body is None:
            return Rejection(400, Problem("bad-request", "the connection was closed before the end of the request"))
        if rejection := check_body(scope["method"], Headers(scope=scope), len(body)):
            return rejection
        # The session may have been revoked while the client delayed the body.
        if self._mesh_access and SIGN_IN in scope and scope[SIGN_IN] not in self._mesh_access.sign_ins.current():
            return _NO_TOKEN
        await self._app(scope, _replay_body(body, receive), send)
        return None

    async def _check_access(self, scope: Scope, headers: Headers) -> Rejection | None:
        """Like `check_request`, but also allows this node's mesh addresses as `Host`, and browser sessions."""
        policy = self._policy
        access = self._mesh_access
        if access is not None and access.listeners.mesh_at(scope) is not None:
            policy = replace(policy, hosts=policy.hosts | {access.listeners.host(scope["server"][0])})
        rejection = check_request(policy, scope["path"], headers)
        if access is None or rejection is not _NO_TOKEN:
            return rejection
        is_signing_in = scope["method"] == "POST" and scope["path"] == SIGN_IN_PATH
        return None if is_signing_in else await _check_session(access, scope, _bearer_token(headers))


async def _check_session(access: MeshAccess, scope: Scope, token: str | None) -> Rejection | None:
    """If `token` is that of a browser session that may make this request, store the session in `scope[SIGN_IN]`."""
    try:
        sign_in = None if token is None else await access.authenticate(token, scope)
    except SmegError as error:
        return Rejection(http_status(error.problem), error.problem)
    if sign_in is None:
        return _NO_TOKEN
    # The router's patterns end in `$`, so they also match a path with a trailing newline.
    if _API_TOKEN_ONLY.fullmatch(f"{scope['method']} {scope['path']}".rstrip("\n")):
        message = "a browser that has signed in with a link may not do this"
        hint = "use smeg-cli on the machine that serves the web UI"
        return Rejection(403, Problem("needs-api-token", message, hint))
    scope[SIGN_IN] = sign_in
    return None


def _content_length(headers: Headers) -> int:
    """The declared length of the body. An invalid one counts as too long."""
    length = headers.get("content-length", "0")
    is_valid = length.isascii() and length.isdigit() and len(length) < 16
    return int(length) if is_valid else MAX_BODY + 1


async def _read_body(receive: Receive) -> bytes | None:
    """Read the body, but stop as soon as it exceeds `MAX_BODY`. None if the client has disconnected."""
    body = b""
    while len(body) <= MAX_BODY:
        message = await receive()
        if message["type"] == "http.disconnect":
            return None
        body += message.get("body", b"")
        if not message.get("more_body", False):
            break
    return body


def _replay_body(body: bytes, receive: Receive) -> Receive:
    """A `receive` function that first returns the body, which the guard has already read."""
    unread: list[Message] = [{"type": "http.request", "body": body, "more_body": False}]

    async def replay() -> Message:
        return unread.pop() if unread else await receive()

    return replay


def _with_security_headers(send: Send, path: str) -> Send:
    """Wrap `send` to add the headers that forbid framing and cross-origin use, and by default caching."""
    csp = _API_CSP if path.startswith(API_PREFIX) else _PAGE_CSP
    added = {**_SECURITY_HEADERS, "content-security-policy": csp}

    async def send_with_headers(message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = MutableHeaders(scope=message)
            headers.update(added)
            headers.setdefault("cache-control", "no-store")
        await send(message)

    return send_with_headers
