"""Asks this machine's daemon and pings members, through `sudo` if this user may not do so.

So ssh, and everything that reads another machine's output, runs without root. For each request sudo runs this module
as a program, with the request on standard input and the reply on standard output.
"""

from __future__ import annotations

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

from smeg.commands.declaration import Call, R
from smeg.control_protocol import Command, decode_reply, decode_request, encode_reply, encode_request
from smeg.edges.serving import control_client
from smeg.edges.underlay.pings import Echo, echoes
from smeg.errors import LocalError, Problem, SmegError

_ECHO = "echo"
"""The one request that is not for the daemon."""
_ECHO_SECONDS = 2.0


class OwnNode:
    def __init__(self, socket: Path, timeout: float) -> None:
        self._socket = socket
        self._timeout = timeout
        self._one_prompt = Lock()

    def ask(self, call: Call[R], /) -> R:
        """An `Ask`."""
        answer = cast("R", self._request(Command(call.name, call.arguments)))
        call.complete(answer)
        return answer

    def gets_echo(self, address: IPv6Address) -> bool:
        """Whether an address answers one ping, of the kind that the rules of a mesh let pass."""
        return bool(self._request(Command(_ECHO, {"address": str(address)}))["answered"])

    def _request(self, request: Command) -> Mapping[str, Any]:
        try:
            return _carry_out(request, self._socket, self._timeout)
        except LocalError as error:
            if error.problem.code != "no-permission" or os.geteuid() == 0 or shutil.which("sudo") is None:
                raise
        command = ["sudo", sys.executable, "-I", "-m", __name__, str(self._socket), str(self._timeout)]
        with self._one_prompt:
            done = subprocess.run(command, input=encode_request(request), capture_output=True, check=False)
        if done.returncode:
            message = f"cannot reach smeg-node through sudo: {done.stderr.decode(errors='replace').strip()}"
            raise LocalError("no-permission", message, "run this as root")
        reply = decode_reply(done.stdout)
        if isinstance(reply, Problem):
            raise LocalError(reply.code, reply.message, reply.hint)
        return reply


def _carry_out(request: Command, socket: Path, timeout: float) -> Mapping[str, Any]:
    if request.name != _ECHO:
        return control_client.call(socket, request.name, request.arguments, timeout)
    address = request.arguments["address"]
    with closing(Echo(address)) as echo:
        if echo.socket is None:
            raise LocalError("no-permission", f"user {os.geteuid()} cannot open a socket for pings", "run this as root")
    return {"answered": echoes(address, _ECHO_SECONDS) is not None}


def _main(socket: str, timeout: str) -> None:
    try:
        reply = encode_reply(_carry_out(decode_request(sys.stdin.buffer.read()), Path(socket), float(timeout)))
    except SmegError as error:
        reply = encode_reply(error.problem)
    sys.stdout.buffer.write(reply)


if __name__ == "__main__":
    _main(*sys.argv[1:])
