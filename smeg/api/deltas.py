"""Shrinks the lists that an open web UI keeps fetching: by gzip, and by delta encoding in the manner of RFC 3229.

A client that sends `Delta-Base` gets an `Answer-Id`, which is its next base. If the base is still known here, the
response has `Delta-Base` too, and its body is a delta (`delta_of`). `smeg/api/page/deltas.js` applies it.

The length of a compressed answer gives away a secret that stands beside an attacker's text (BREACH). So only the
answers of `_WITHOUT_SECRETS` are touched.
"""

import gzip
import hashlib
import re
from threading import Lock

import anyio
import orjson
from starlette.datastructures import Headers, MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

MAX_KEPT_BYTES = 16 * 1024 * 1024
"""The limit for all bases together. The least recently sent are dropped."""
_MIN_COMPRESSED_BYTES = 200
_WITHOUT_SECRETS = re.compile(
    r"/api/v2/(status|routes|events|shares|exits"
    r"|meshes/[^/]+/(members|members/[^/]+/report|reports|owners|admins|names|history|rules))"
)


def accepts_gzip(headers: Headers) -> bool:
    codings = headers.get("accept-encoding", "").lower().replace(" ", "").split(",")
    return any(re.fullmatch(r"gzip(;q=(1|0\.0*[1-9])[.0-9]*)?", coding) for coding in codings)


def delta_of(old: object, new: object) -> object:
    """If both have the same keys or indexes, an object with the deltas of those that differ. Otherwise `new`, which is
    wrapped in a list if it is an object or a list."""
    if isinstance(old, dict) and isinstance(new, dict) and list(old) == list(new):
        return {key: delta_of(old[key], value) for key, value in new.items() if value != old[key]}
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return {str(index): delta_of(old[index], value) for index, value in enumerate(new) if value != old[index]}
    return [new] if isinstance(new, dict | list) else new


class Deltas:
    """The ASGI middleware."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app
        self._bases: dict[tuple[str, str], bytes] = {}
        """Earlier answers by their path and id, the oldest first."""
        self._kept_bytes = 0
        self._lock = Lock()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope.get("method") != "GET" or not _WITHOUT_SECRETS.fullmatch(scope["path"]):
            await self._app(scope, receive, send)
            return
        messages: list[Message] = []

        async def collect(message: Message) -> None:
            messages.append(message)

        await self._app(scope, receive, collect)
        start, *parts = messages
        body = b"".join(part["body"] for part in parts)
        if start["status"] == 200:
            body = await anyio.to_thread.run_sync(self._encode, scope, MutableHeaders(scope=start), body)
        await send(start)
        await send({"type": "http.response.body", "body": body})

    def _encode(self, scope: Scope, headers: MutableHeaders, body: bytes) -> bytes:
        """Returns the body to send, and describes it in `headers`."""
        asked = Headers(scope=scope)
        if base_id := asked.get("delta-base"):
            base = self._bases.get((scope["path"], base_id))
            headers["answer-id"] = self._keep(scope["path"], body)
            if base is not None:
                headers["delta-base"] = base_id
                body = orjson.dumps(delta_of(orjson.loads(base), orjson.loads(body)))
        if accepts_gzip(asked) and len(body) >= _MIN_COMPRESSED_BYTES:
            headers["content-encoding"] = "gzip"
            body = gzip.compress(body, 6)
        headers["content-length"] = str(len(body))
        return body

    def _keep(self, path: str, body: bytes) -> str:
        answer_id = hashlib.sha256(body).hexdigest()[:16]
        with self._lock:
            if self._bases.pop((path, answer_id), None) is None:
                self._kept_bytes += len(body)
            self._bases[path, answer_id] = body
            while self._kept_bytes > MAX_KEPT_BYTES:
                self._kept_bytes -= len(self._bases.pop(next(iter(self._bases))))
        return answer_id
