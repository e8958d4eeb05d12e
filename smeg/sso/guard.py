"""Checks each request before its handler runs, and turns errors into pages or JSON."""

import asyncio
import logging
import time
from collections.abc import Callable
from contextlib import suppress
from ipaddress import IPv6Address, ip_address
from typing import NamedTuple

from starlette.concurrency import run_in_threadpool
from starlette.requests import ClientDisconnect, Request
from starlette.responses import HTMLResponse, JSONResponse, Response
from starlette.routing import Route

from smeg.commands.sign_on import JOIN_PATH
from smeg.commands.values import problem_row
from smeg.errors import LocalError, Problem, SmegError
from smeg.sso import pages
from smeg.sso.settings import Settings
from smeg.util.rate_limits import TokenBuckets

RATE = 2.0
"""Requests of one source per second."""
BURST = 120.0
"""Requests of one source at once. An office shares one address."""
_MAX_SOURCES = 10_000
_SOURCE_BYTES = 8
"""An IPv6 /64. An IPv4 address is shorter, so it is kept whole."""
_MAX_BODY = 4096
_BODY_SECONDS = 10.0
_HEADERS = {
    "Content-Security-Policy": (
        "default-src 'none'; style-src 'self'; img-src data:; form-action 'self'; frame-ancestors 'none'"
    ),
    "Cache-Control": "no-store",
    "Referrer-Policy": "same-origin",
    "Strict-Transport-Security": "max-age=31536000",
    "X-Content-Type-Options": "nosniff",
}
_STATUS = {
    "bad-argument": 400, "bad-request": 400, "sign-in-failed": 400, "grant-refused": 400, "signed-out": 401,
    "code-wrong": 403, "not-allowed": 403, "not-yours": 403, "other-site": 403, "name-taken": 409, "no-peer": 409,
    "too-many-machines": 409, "too-many-requests": 429, "member-needed": 403,
}  # fmt: skip
"""The errors that visitors see. The text of any other is only logged, because it may describe the mesh or this host."""
_log = logging.getLogger(__name__)


class Visit(NamedTuple):
    request: Request
    body: bytes
    source: bytes
    """The client's IPv4 address or IPv6 /64."""


def public_problem(problem: Problem) -> Problem:
    if problem.code in _STATUS:
        return problem
    _log.warning("%a", str(problem))
    message = f"the sign-on service cannot do this now ({problem.code})"
    return Problem("sign-on-failed", message, "try again later, or tell an admin; the service's log has the reason")


def problem_page(problem: Problem) -> Response:
    return HTMLResponse(pages.problem(problem), _STATUS.get(problem.code, 503))


class Guard:
    """Wraps handlers with a rate limit, a check of the origin, a limit on the body, and security headers."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._requests = TokenBuckets(RATE, BURST, total=None, most=_MAX_SOURCES)

    def route(self, method: str, path: str, handler: Callable[[Visit], Response]) -> Route:
        """`handler` runs in a thread, and may raise `SmegError`."""

        async def endpoint(request: Request) -> Response:
            try:
                response = await run_in_threadpool(handler, await self._admit(request))
            except SmegError as error:
                problem = public_problem(error.problem)
                response = problem_page(problem)
                if path == JOIN_PATH:
                    response = JSONResponse({"error": problem_row(problem)}, response.status_code)
            response.headers.update(_HEADERS)
            return response

        return Route(path, endpoint, methods=[method])

    async def _admit(self, request: Request) -> Visit:
        source = self._source(request)
        if not self._requests.take(source, time.monotonic()):
            raise LocalError("too-many-requests", "there are too many requests from your network", "wait a minute")
        if request.method == "POST" and request.headers.get("Origin") not in (None, self._settings.url):
            raise LocalError("other-site", "this request comes from another site", f"open {self._settings.url}")
        return Visit(request, await _read_body(request), source)

    def _source(self, request: Request) -> bytes:
        """The key for the rate limit: the client's address, or its IPv6 /64. Empty if the address is not known."""
        text = ""
        is_behind_proxy = self._settings.certificate is None
        if is_behind_proxy:
            # Only the last forwarded address is the reverse proxy's own word.
            forwarded = ",".join(request.headers.getlist("X-Forwarded-For"))
            text = forwarded.rpartition(",")[2].strip()
        if not text and request.client:
            text = request.client.host

        try:
            address = ip_address(text)
        except ValueError:
            return b""
        if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
            return address.ipv4_mapped.packed
        return address.packed[:_SOURCE_BYTES]


async def _read_body(request: Request) -> bytes:
    body = b""
    with suppress(TimeoutError, ClientDisconnect):
        async with asyncio.timeout(_BODY_SECONDS):
            async for chunk in request.stream():
                body += chunk
                if len(body) > _MAX_BODY:
                    break
            else:
                return body
    raise LocalError("bad-request", "the request is too large or incomplete", "try again")
