"""Sends requests to the local daemon and pings members, falling back to `sudo` if this user lacks the permission.

This lets `smeg-cli add` and `upgrade` run ssh, and parse other machines' output, without root. For each privileged
request, sudo runs this module as a script, with the request on standard input and the reply on standard output.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from contextlib import closing
from ipaddress import IPv6Address
from pathlib import Path
from threading import Lock
from typing import Any, cast

from smeg.commands.declaration import Call, Fields
from smeg.commands.protocol import Command, decode_reply, decode_request, encode_reply, encode_request
from smeg.edges import control as control_client
from smeg.edges.underlay.pings import Echo, ping_once
from smeg.errors import LocalError, Problem, SmegError

_PING_REQUEST = "echo"
"""This module handles it, instead of the daemon."""
_PING_TIMEOUT_SECONDS = 2.0


class LocalNode:
    def __init__(self, socket: Path, timeout: float) -> None:
        self._socket = socket
        self._timeout = timeout
        self._sudo_prompt_lock = Lock()

    def ask[R: Fields](self, call: Call[R], /) -> R:
        """Send a request to the daemon, and return its response. Raises `SmegError`."""
        response = cast("R", self._request(Command(call.name, call.arguments)))
        call.complete(response)
        return response

    def answers_ping(self, address: IPv6Address) -> bool:
        """Whether an address answers one ping, of the special kind that the access rules (ACL) always allow."""
        return bool(self._request(Command(_PING_REQUEST, {"address": str(address)}))["answered"])

    def _request(self, request: Command) -> Mapping[str, Any]:
        try:
            return _execute(request, self._socket, self._timeout)
        except LocalError as error:
            if error.problem.code != "no-permission" or os.geteuid() == 0 or shutil.which("sudo") is None:
                raise
        command = ["sudo", sys.executable, "-I", "-m", __name__, str(self._socket), str(self._timeout)]
        with self._sudo_prompt_lock:
            process = subprocess.run(command, input=encode_request(request), capture_output=True, check=False)
        if process.returncode:
            message = f"cannot reach smeg-node through sudo: {process.stderr.decode(errors='replace').strip()}"
            raise LocalError("no-permission", message, "run this as root")
        reply = decode_reply(process.stdout)
        if isinstance(reply, Problem):
            raise LocalError(reply.code, reply.message, reply.hint)
        return reply


def _execute(request: Command, socket: Path, timeout: float) -> Mapping[str, Any]:
    if request.name != _PING_REQUEST:
        return control_client.call(socket, request.name, request.arguments, timeout)
    address = request.arguments["address"]
    with closing(Echo(address)) as echo:
        if echo.socket is None:
            raise LocalError("no-permission", f"user {os.geteuid()} cannot open a socket for pings", "run this as root")
    return {"answered": ping_once(address, _PING_TIMEOUT_SECONDS) is not None}


def _main(socket: str, timeout: str) -> None:
    try:
        reply = encode_reply(_execute(decode_request(sys.stdin.buffer.read()), Path(socket), float(timeout)))
    except SmegError as error:
        reply = encode_reply(error.problem)
    sys.stdout.buffer.write(reply)


if __name__ == "__main__":
    _main(*sys.argv[1:])
