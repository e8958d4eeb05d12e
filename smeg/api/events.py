"""Events, on request or as a stream of server-sent events (WHATWG HTML, 9.2).

Each stream asks the daemon twice a second, as `smeg-cli watch` does, and waits for a daemon that is restarted. The id
of an event consists of the daemon's run and the number of the event. So a client that reconnects with the last id
misses no events.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from typing import Annotated, Any

import anyio
import orjson
from fastapi import APIRouter, Header, Query, Response
from fastapi.responses import StreamingResponse
from starlette.exceptions import HTTPException

from smeg.answers.journal import MAX_EVENTS
from smeg.api import models as m
from smeg.api.daemon import Daemon, DaemonParam
from smeg.api.read_operations import OneMesh
from smeg.api.responses import json
from smeg.cli.program import problem_fields
from smeg.errors import SmegError

router = APIRouter()

MAX_STREAMS = 16
POLL_INTERVAL = 0.5
"""seconds."""
KEEPALIVE_INTERVAL = 10.0
"""seconds without an event after which a comment is sent, so that both sides notice a broken connection."""
_PERMITS = anyio.CapacityLimiter(MAX_STREAMS)

Last = Annotated[int, Query(ge=0, le=MAX_EVENTS, description="The number of past events to begin with.")]


@router.get("/events", response_model=m.Events)
def events(
    daemon: DaemonParam,
    mesh: OneMesh = None,
    last: Last = 100,
    run: Annotated[str | None, Query(max_length=64, description="`run` of an earlier answer.")] = None,
    since: Annotated[int | None, Query(ge=0, le=2**53, description="`next` of an earlier answer.")] = None,
) -> Response:
    """The last events, or those since an earlier answer."""
    cursor = {"run": run, "since": since} if run is not None and since is not None else {"last": last}
    return json(daemon.ask("events", {"mesh": mesh, **cursor}))


@router.get(
    "/events/stream",
    responses={200: {"content": {"text/event-stream": {"schema": {"type": "string"}}}}},
)
async def stream(
    daemon: DaemonParam,
    mesh: OneMesh = None,
    last: Last = 0,
    last_event_id: Annotated[str | None, Header(max_length=128)] = None,
) -> Response:
    """Events as they happen. `away` and `there` say that the daemon does not run, and runs again."""
    try:
        _PERMITS.acquire_on_behalf_of_nowait(permit := object())
    except anyio.WouldBlock:
        raise HTTPException(429, f"{MAX_STREAMS} streams are open") from None
    try:
        first: dict[str, Any] = {"mesh": mesh, **(_cursor_of(last_event_id) or {"last": last})}
        # An error in the request gets an HTTP status, and is not reported in the stream.
        answer = await anyio.to_thread.run_sync(daemon.ask, "events", first)
    except BaseException:
        _PERMITS.release_on_behalf_of(permit)
        raise
    # nginx would otherwise collect events before it passes them on.
    headers = {"X-Accel-Buffering": "no"}
    return StreamingResponse(
        _event_stream(daemon, mesh, answer, permit), media_type="text/event-stream", headers=headers
    )


async def _event_stream(
    daemon: Daemon, mesh: str | None, answer: Mapping[str, Any], permit: object
) -> AsyncIterator[bytes]:
    try:
        quiet, daemon_gone = 0.0, False
        yield _message("there", {"run": answer.get("run"), "next": answer.get("next")})
        while True:
            for event in answer.get("events") or []:
                yield _message(str(event.get("kind")), event, f"{answer.get('run')}:{event.get('number')}")
                quiet = 0.0
            cursor = {"mesh": mesh, "run": answer.get("run"), "since": answer.get("next")}
            await anyio.sleep(POLL_INTERVAL)
            quiet += POLL_INTERVAL
            if quiet >= KEEPALIVE_INTERVAL:
                yield b": still there\n\n"
                quiet = 0.0
            try:
                answer = await anyio.to_thread.run_sync(daemon.ask, "events", cursor)
            except SmegError as error:
                answer = {"run": cursor["run"], "next": cursor["since"]}
                if not daemon_gone:
                    yield _message("away", problem_fields(error.problem))
                daemon_gone = True
                continue
            if daemon_gone:
                yield _message("there", {"run": answer.get("run"), "next": answer.get("next")})
                daemon_gone = False
    finally:
        _PERMITS.release_on_behalf_of(permit)


def _cursor_of(text: str | None) -> dict[str, Any] | None:
    run, _, number = (text or "").rpartition(":")
    return {"run": run, "since": int(number) + 1} if run and number.isascii() and number.isdigit() else None


def _message(kind: str, content: Mapping[str, Any], event_id: str = "") -> bytes:
    """A server-sent event. JSON has no line breaks, so `content` cannot forge further fields of the stream."""
    name = kind if kind.isascii() and kind.replace("-", "").isalnum() else "event"
    head = f"id: {event_id}\n" if event_id and event_id.isprintable() else ""
    return f"{head}event: {name}\ndata: ".encode() + orjson.dumps(content) + b"\n\n"
