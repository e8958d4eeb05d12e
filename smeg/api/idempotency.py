"""Answers a repeated request with the outcome of the first, so that a client may retry after a lost response.

A request opts in with the header `Idempotency-Key`, as in draft-ietf-httpapi-idempotency-key-header. An outcome can
hold a secret, so it stays in memory, and only the same request with the same token gets it again.
"""

import hashlib
import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import NamedTuple

from fastapi import Request

KEEP_SECONDS = 600
MAX_OUTCOMES = 256


class _Outcome(NamedTuple):
    expires_at: float
    result: Future[object]


def fingerprint(request: Request, arguments: Mapping[str, object]) -> bytes | None:
    """Equal for a request and its repetitions. None if the request has not opted in."""
    key = request.headers.get("idempotency-key")
    if not key or request.method == "GET":
        return None
    parts = key, request.headers.get("authorization"), request.method, request.url.path, arguments
    return hashlib.sha256(ascii(parts).encode()).digest()


class Outcomes:
    """The results and errors of the latest requests. It is thread-safe."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._outcomes: dict[bytes, _Outcome] = {}

    def once(self, request: bytes | None, act: Callable[[], object]) -> object:
        """Call `act`, unless `request` is a known fingerprint. A repetition waits until the first call has ended."""
        result: Future[object] = Future()
        with self._lock:
            now = self._clock()
            latest = list(self._outcomes.items())[-MAX_OUTCOMES:]
            self._outcomes = {key: each for key, each in latest if now < each.expires_at}
            if request is not None:
                first = self._outcomes.setdefault(request, _Outcome(now + KEEP_SECONDS, result)).result
        if request is None:
            return act()
        if first is result:
            try:
                result.set_result(act())
            except Exception as error:
                result.set_exception(error)
        return first.result()
