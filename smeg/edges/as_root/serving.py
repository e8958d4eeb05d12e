"""The loop of the root helper. It answers each call on a thread of its own, and ends when the daemon has ended."""

from __future__ import annotations

import os
import signal
import socket
import threading
import time
import traceback
from contextlib import ExitStack, suppress
from functools import reduce
from operator import or_
from pathlib import Path

from msgspec import DecodeError, json

from smeg.edges.as_root.request_handler import Caller, RequestHandler
from smeg.edges.system.root_helper import Response, receive_byte, receive_line, send_line
from smeg.edges.system.root_requests import Request
from smeg.edges.system.sockets import is_readable
from smeg.errors import LocalError
from smeg.problems.daemon import HELPER_FAILED

PROCESS_NAME = "smeg-root"
MAX_CALLS = 256
"""Calls at the same time. Further calls are closed without an answer."""
HELPER_END_SECONDS = 1.0
"""After the end of the daemon, the open calls have this time to kill their hooks and to remove the control socket."""


def serve(daemon: socket.socket, duties: RequestHandler) -> None:
    Path("/proc/self/comm").write_text(PROCESS_NAME)
    # A daemon that gets one of these signals still needs its helper. Hooks would inherit SIG_IGN.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1):
        signal.signal(number, lambda *_: None)
    decoder: json.Decoder[Request] = json.Decoder(reduce(or_, Request.__subclasses__()))
    calls: list[threading.Thread] = []
    while True:
        byte, descriptors = receive_byte(daemon, max_descriptors=1)
        if not byte:
            break
        calls = [call for call in calls if call.is_alive()]
        for descriptor in descriptors:
            if len(calls) < MAX_CALLS:
                calls.append(threading.Thread(target=_serve_call, args=(descriptor, decoder, duties), daemon=True))
                calls[-1].start()
            else:
                os.close(descriptor)
    deadline = time.monotonic() + HELPER_END_SECONDS
    for call in calls:
        call.join(deadline - time.monotonic())
    duties.end()


def _serve_call(descriptor: int, decoder: json.Decoder[Request], duties: RequestHandler) -> None:
    # An OSError here means that the daemon has hung up, or has passed something other than a socket.
    with suppress(OSError), ExitStack() as until_closed:
        until_closed.callback(os.close, descriptor)
        connection = socket.socket(fileno=descriptor)
        until_closed.callback(connection.detach)
        # Only a socket pair will do. Another socket could lead to a service that obeys what root sends.
        if connection.family != socket.AF_UNIX or connection.type != socket.SOCK_STREAM or connection.getpeername():
            return
        line, _ = receive_line(connection)
        if is_readable(connection, 0.0):
            # The daemon has hung up already. Late work could undo what this daemon or the next one has done since.
            return
        caller = Caller(connection, until_closed, [])
        answer = _answer(line, decoder, duties, caller)
        send_line(connection, answer, caller.descriptors)
        connection.recv(1)


def _answer(line: bytes, decoder: json.Decoder[Request], duties: RequestHandler, caller: Caller) -> Response:
    try:
        return Response(duties.handle(decoder.decode(line), caller))
    except LocalError as error:
        return Response(problem=error.problem)
    except (DecodeError, ValueError) as error:
        return Response(problem=HELPER_FAILED.problem(f"the root helper has refused a request: {error}"))
    except Exception as error:
        if isinstance(error, OSError) and error.errno:
            return Response(errno=error.errno)
        traceback.print_exc()
        return Response(problem=HELPER_FAILED.problem(f"the root helper has failed: {error}"))
