"""Events, on request or as a stream of server-sent events (WHATWG HTML, 9.2).

Each stream asks the daemon twice a second, as `smeg-cli watch` does, and waits for a daemon that is restarted. The id
of an event consists of the daemon's run and the number of the event. So a client that reconnects with the last id
misses no events.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from functools import partial
from threading import BoundedSemaphore
from typing import Annotated, Any

import anyio
import orjson
from fastapi import APIRouter, Depends, Header, Query, Request, Response
from fastapi.responses import StreamingResponse
from starlette.exceptions import HTTPException

from smeg.answers.events.journal import MAX_EVENTS
from smeg.api.daemon import Daemon, DaemonParam
from smeg.api.notations import (
    OneMesh,
)
from smeg.api.responses import json
from smeg.api.schemas import response_model
from smeg.commands.node import EVENTS, Events, EventsRequest
from smeg.errors import SmegError
from smeg.steps.redaction import problem_fields

router = APIRouter()

MAX_STREAMS = 16
POLL_INTERVAL_SECONDS = 0.5
KEEPALIVE_INTERVAL = 10.0
"""Seconds without an event after which a comment is sent, so that both sides notice a broken connection."""
_PERMITS = BoundedSemaphore(MAX_STREAMS)

Last = Annotated[int, Query(ge=0, le=MAX_EVENTS, description="The number of past events to begin with.")]
_Check = Callable[[], Awaitable[bool]]


def _check_of(request: Request) -> _Check | None:
    """A function that tells whether the sign-in of a request is still valid."""
    access = request.app.state.mesh_access
    return None if access is None else partial(access.still_allows, request.scope)


@router.get("/events", response_model=response_model(Events))
def events(
    daemon: DaemonParam,
    mesh: OneMesh = None,
    last: Last = 100,
    run: Annotated[str | None, Query(max_length=64, description="`run` of an earlier answer.")] = None,
    since: Annotated[int | None, Query(ge=0, le=2**53, description="`next` of an earlier answer.")] = None,
) -> Response:
    """The last events, or those since an earlier answer."""
    continues = run is not None and since is not None
    return json(
        daemon.ask(EVENTS({"mesh": mesh, "run": run, "since": since} if continues else {"mesh": mesh, "last": last}))
    )


@router.get(
    "/events/stream",
    responses={200: {"content": {"text/event-stream": {"schema": {"type": "string"}}}}},
)
async def stream(
    daemon: DaemonParam,
    mesh: OneMesh = None,
    last: Last = 0,
    last_event_id: Annotated[str | None, Header(max_length=128)] = None,
    is_allowed: Annotated[_Check | None, Depends(_check_of)] = None,
) -> Response:
    """Events as they happen. The event `away` means that the daemon has stopped, and `there` that it runs."""
    if not _PERMITS.acquire(blocking=False):
        raise HTTPException(429, f"{MAX_STREAMS} streams are open")
    try:
        first = _after(mesh, last_event_id) or {"mesh": mesh, "last": last}
        # An error in the request gets an HTTP status, and is not reported in the stream.
        answer = await anyio.to_thread.run_sync(daemon.ask, EVENTS(first))
    except BaseException:
        _PERMITS.release()
        raise
    # nginx would otherwise collect events before it passes them on.
    headers = {"X-Accel-Buffering": "no"}
    content = _event_stream(daemon, mesh, answer, is_allowed)
    return StreamingResponse(content, media_type="text/event-stream", headers=headers)


async def _event_stream(
    daemon: Daemon, mesh: str | None, answer: Events, is_allowed: _Check | None
) -> AsyncIterator[bytes]:
    """The events in `answer`, and all later ones while the request is allowed. Releases the permit at the end."""
    try:
        quiet_seconds = 0.0
        daemon_gone = False
        yield _message("there", {"run": answer.get("run"), "next": answer.get("next")})
        while is_allowed is None or await is_allowed():
            for event in answer.get("events") or []:
                yield _message(str(event.get("kind")), event, f"{answer.get('run')}:{event.get('number')}")
                quiet_seconds = 0.0
            cursor = EVENTS({"mesh": mesh, "run": answer["run"], "since": answer["next"]})
            await anyio.sleep(POLL_INTERVAL_SECONDS)
            quiet_seconds += POLL_INTERVAL_SECONDS
            if quiet_seconds >= KEEPALIVE_INTERVAL:
                yield b": still there\n\n"
                quiet_seconds = 0.0
            try:
                answer = await anyio.to_thread.run_sync(daemon.ask, cursor)
            except SmegError as error:
                answer = {**answer, "events": []}
                if not daemon_gone:
                    yield _message("away", problem_fields(error.problem))
                daemon_gone = True
                continue
            if daemon_gone:
                yield _message("there", {"run": answer.get("run"), "next": answer.get("next")})
                daemon_gone = False
    finally:
        _PERMITS.release()


def _after(mesh: str | None, text: str | None) -> EventsRequest | None:
    """The arguments that ask for the events after the one with this id. None if the text is not an id."""
    run, _, number = (text or "").rpartition(":")
    is_id = run and number.isascii() and number.isdigit()
    return {"mesh": mesh, "run": run, "since": int(number) + 1} if is_id else None


def _message(kind: str, content: Mapping[str, Any], event_id: str = "") -> bytes:
    """A server-sent event. JSON has no line breaks, so `content` cannot forge further fields of the stream."""
    name = kind if kind.isascii() and kind.replace("-", "").isalnum() else "event"
    head = f"id: {event_id}\n" if event_id and event_id.isprintable() else ""
    return f"{head}event: {name}\ndata: ".encode() + orjson.dumps(content) + b"\n\n"
