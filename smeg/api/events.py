"""Serves the daemon's events, by polling or as a stream of server-sent events (WHATWG HTML, 9.2).

Each stream polls the daemon twice a second, and survives a restart of the daemon. An event's id is `RUN:NUMBER`, where
`RUN` identifies the daemon process. So a client that reconnects with `Last-Event-ID` misses no events.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from functools import partial
from threading import BoundedSemaphore
from typing import Annotated, Any

import anyio
import orjson
from fastapi import APIRouter, Depends, Header, Query, Request, Response
from fastapi.responses import StreamingResponse
from starlette.exceptions import HTTPException

from smeg.api.daemon import Daemon, DaemonParam
from smeg.api.request_types import MeshFilter
from smeg.api.responses import json_response
from smeg.api.schemas import response_model
from smeg.client.redaction import problem_fields
from smeg.commands.node import EVENTS, MAX_EVENTS, Events, EventsRequest
from smeg.errors import SmegError

router = APIRouter()

MAX_STREAMS = 16
POLL_INTERVAL_SECONDS = 0.5
KEEPALIVE_INTERVAL = 10.0
"""Seconds without an event after which a comment is sent, so that both sides notice a broken connection."""
_STREAM_SLOTS = BoundedSemaphore(MAX_STREAMS)

Last = Annotated[int, Query(ge=0, le=MAX_EVENTS, description="The number of past events to begin with.")]
_SessionCheck = Callable[[], Awaitable[bool]]


def _session_check(request: Request) -> _SessionCheck | None:
    """A function that returns whether a request's browser session is still valid. None without `MeshAccess`."""
    access = request.app.state.mesh_access
    return None if access is None else partial(access.revalidate_request, request.scope)


@router.get("/events", response_model=response_model(Events))
def events(
    daemon: DaemonParam,
    mesh: MeshFilter = None,
    last: Last = 100,
    run: Annotated[str | None, Query(max_length=64, description="`run` of an earlier answer.")] = None,
    since: Annotated[int | None, Query(ge=0, le=2**53, description="`next` of an earlier answer.")] = None,
) -> Response:
    """The last events, or those since an earlier answer."""
    if run is not None and since is not None:
        return json_response(daemon.ask(EVENTS({"mesh": mesh, "run": run, "since": since})))
    return json_response(daemon.ask(EVENTS({"mesh": mesh, "last": last})))


@router.get("/events/stream", responses={200: {"content": {"text/event-stream": {"schema": {"type": "string"}}}}})
async def stream(
    daemon: DaemonParam,
    mesh: MeshFilter = None,
    last: Last = 0,
    last_event_id: Annotated[str | None, Header(max_length=128)] = None,
    is_allowed: Annotated[_SessionCheck | None, Depends(_session_check)] = None,
) -> Response:
    """Events as they happen. The event `away` means that the daemon has stopped, and `there` that it runs."""
    if not _STREAM_SLOTS.acquire(blocking=False):
        raise HTTPException(429, f"{MAX_STREAMS} streams are open")
    try:
        first = _resume_request(mesh, last_event_id) or {"mesh": mesh, "last": last}
        # Poll once before the stream starts, so that a bad request still gets an HTTP error status.
        batch = await anyio.to_thread.run_sync(daemon.ask, EVENTS(first))
    except BaseException:
        _STREAM_SLOTS.release()
        raise
    # nginx would otherwise buffer the events.
    headers = {"X-Accel-Buffering": "no"}
    content = _event_stream(daemon, mesh, batch, is_allowed)
    return StreamingResponse(content, media_type="text/event-stream", headers=headers)


async def _event_stream(
    daemon: Daemon, mesh: str | None, batch: Events, is_allowed: _SessionCheck | None
) -> AsyncIterator[bytes]:
    """Yield the events in `batch`, then later ones while the session is valid. Releases the slot at the end.
    The server starts this generator even if the client has already disconnected."""
    try:
        idle_seconds = 0.0
        daemon_gone = False
        yield _there_event(batch)
        while is_allowed is None or await is_allowed():
            for event in batch["events"]:
                yield _sse_event(event["kind"], event, f"{batch['run']}:{event['number']}")
                idle_seconds = 0.0

            next_poll = EVENTS({"mesh": mesh, "run": batch["run"], "since": batch["next"]})
            await anyio.sleep(POLL_INTERVAL_SECONDS)
            idle_seconds += POLL_INTERVAL_SECONDS
            if idle_seconds >= KEEPALIVE_INTERVAL:
                yield b": still there\n\n"
                idle_seconds = 0.0

            try:
                batch = await anyio.to_thread.run_sync(daemon.ask, next_poll)
            except SmegError as error:
                # Keep the position for the next poll, but do not send the events again.
                batch = {**batch, "events": []}
                if not daemon_gone:
                    yield _sse_event("away", problem_fields(error.problem))
                daemon_gone = True
                continue
            if daemon_gone:
                yield _there_event(batch)
                daemon_gone = False
    finally:
        _STREAM_SLOTS.release()


def _there_event(batch: Events) -> bytes:
    """The event that says that the daemon runs. Its id lets a client resume at the start of `batch`."""
    first = batch["events"][0]["number"] if batch["events"] else batch["next"]
    return _sse_event("there", {"run": batch["run"], "next": batch["next"]}, f"{batch['run']}:{first - 1}")


def _resume_request(mesh: str | None, event_id: str | None) -> EventsRequest | None:
    """The request for the events after `event_id`. None if that is not a valid id."""
    run, _, number = (event_id or "").rpartition(":")
    is_id = run and number.isascii() and number.isdigit()
    return {"mesh": mesh, "run": run, "since": int(number) + 1} if is_id else None


def _sse_event(kind: str, content: Mapping[str, Any], event_id: str = "") -> bytes:
    """Encode a server-sent event. Compact JSON has no line breaks, so `content` cannot inject SSE fields."""
    name = kind if kind.isascii() and kind.replace("-", "").isalnum() else "event"
    head = f"id: {event_id}\n" if event_id and event_id.isprintable() else ""
    return f"{head}event: {name}\ndata: ".encode() + orjson.dumps(content) + b"\n\n"
