"""Runs the root helper's main loop, which serves each call of the daemon on a new thread until the daemon exits."""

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

from actors.root_helper.request_handler import Caller, RequestHandler
from smeg.edges.system.root_helper import Response, receive_byte, receive_line, send_line
from smeg.edges.system.root_requests import Request
from smeg.edges.system.sockets import is_readable
from smeg.errors import LocalError
from smeg.problems.daemon import HELPER_FAILED

PROCESS_NAME = "smeg-root"
MAX_CALLS = 256
"""The maximum number of concurrent calls. Further ones are closed without a response."""
HELPER_EXIT_SECONDS = 1.0
"""After the daemon has exited, open calls have this long to kill their hooks and remove the control socket."""


def serve(daemon: socket.socket, handler: RequestHandler) -> None:
    """Serve until the daemon closes its socket. For each call it sends one byte, with a new socket for that call."""
    Path("/proc/self/comm").write_text(PROCESS_NAME)
    # The daemon still needs its helper after these signals. Not SIG_IGN, because hooks would inherit that.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1):
        signal.signal(number, lambda *_: None)

    any_request = reduce(or_, Request.__subclasses__())  # The tagged union `A | B | …` of all request types.
    decoder: json.Decoder[Request] = json.Decoder(any_request)
    calls: list[threading.Thread] = []
    while True:
        byte, descriptors = receive_byte(daemon, max_descriptors=1)
        if not byte:
            break
        calls = [call for call in calls if call.is_alive()]
        for descriptor in descriptors:
            if len(calls) < MAX_CALLS:
                calls.append(threading.Thread(target=_serve_call, args=(descriptor, decoder, handler), daemon=True))
                calls[-1].start()
            else:
                os.close(descriptor)

    deadline = time.monotonic() + HELPER_EXIT_SECONDS
    for call in calls:
        call.join(deadline - time.monotonic())
    handler.on_daemon_exit()


def _serve_call(descriptor: int, decoder: json.Decoder[Request], handler: RequestHandler) -> None:
    # An OSError here means that the daemon has hung up, or has passed something other than a socket.
    with suppress(OSError), ExitStack() as until_closed:
        until_closed.callback(os.close, descriptor)
        connection = socket.socket(fileno=descriptor)
        until_closed.callback(connection.detach)
        # Accept only a socketpair. A connected socket could lead to a service that trusts whatever root sends.
        is_unix_stream = connection.family == socket.AF_UNIX and connection.type == socket.SOCK_STREAM
        if not is_unix_stream or connection.getpeername():
            return

        line, _ = receive_line(connection)
        if is_readable(connection, 0.0):
            # The daemon has hung up already, and its stale request could undo newer work.
            return
        caller = Caller(connection, until_closed, descriptors=[])
        response = _respond(line, decoder, handler, caller)
        send_line(connection, response, caller.descriptors)
        connection.recv(1)  # Hold the call's resources until the daemon hangs up.


def _respond(line: bytes, decoder: json.Decoder[Request], handler: RequestHandler, caller: Caller) -> Response:
    try:
        return Response(handler.handle(decoder.decode(line), caller))
    except LocalError as error:
        return Response(problem=error.problem)
    except (DecodeError, ValueError) as error:
        return Response(problem=HELPER_FAILED.problem(f"the root helper has refused a request: {error}"))
    except Exception as error:
        if isinstance(error, OSError) and error.errno:
            return Response(errno=error.errno)
        traceback.print_exc()
        return Response(problem=HELPER_FAILED.problem(f"the root helper has failed: {error}"))
