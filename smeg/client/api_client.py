"""Sends authenticated requests to `smeg-api` on loopback, for `smeg-cli web`."""

import os
import sys
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import orjson

from smeg.edges.system.sysctls import read_kernel_file
from smeg.errors import LocalError

_LOOPBACK = IPv4Address("127.0.0.1")
_TCP_LISTEN = "0A"
"""The state of a listening socket in `/proc/net/tcp`."""
_START_HINT = "run `smeg-cli service install --api`; if you run smeg-api yourself, give its --port and --token-file"


@dataclass(frozen=True, slots=True)
class ApiClient:
    port: int
    token_file: Path
    timeout: float

    def request(self, method: str, path: str) -> Any:
        """The decoded JSON response for `path`, which is relative to `/api/v2`. Raises `LocalError`."""
        headers = {"Authorization": f"Bearer {self._read_token()}"}
        connection = HTTPConnection(str(_LOOPBACK), self.port, timeout=self.timeout)
        try:
            connection.request(method, f"/api/v2{path}", headers=headers)
            response = connection.getresponse()
            body = orjson.loads(response.read())
        except (OSError, HTTPException, orjson.JSONDecodeError) as error:
            message = f"smeg-api gave no valid answer: {error}"
            raise LocalError("api-failed", message, "`journalctl --unit smeg-api` shows its log") from None
        except ValueError:
            # The token is not a valid header value. Do not chain the exception: its text contains the token.
            raise LocalError("token-file-damaged", f"{self.token_file} contains no API token", _START_HINT) from None
        finally:
            connection.close()
        if response.status < 400:
            return body
        match body:
            case {"error": {"code": str(code), "message": str(message), **optional}}:
                raise LocalError(code, message, str(optional.get("hint") or ""))
        raise LocalError("api-failed", f"smeg-api gave no valid answer: HTTP status {response.status}", _START_HINT)

    def _read_token(self) -> str:
        """Read the API token, if the listener is root or the token file's owner. Any user can bind a free port."""
        if (listener := _listening_uid(self.port)) is None:
            raise LocalError("api-not-running", f"smeg-api does not listen on {_LOOPBACK}:{self.port}", _START_HINT)

        # Refuse a symbolic link, and do not wait for a writer if the path is a FIFO.
        flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
        try:
            with open(os.open(self.token_file, flags), "rb") as file:
                owner = os.fstat(file.fileno()).st_uid
                token = file.read(1024)
        except OSError as error:
            hint = "run this as root" if isinstance(error, PermissionError) else _START_HINT
            message = f"cannot read {self.token_file}: {error.strerror}"
            raise LocalError("token-file-unreadable", message, hint) from None
        if listener not in (0, owner):
            message = f"user {listener} listens on port {self.port}, but {self.token_file} belongs to user {owner}"
            raise LocalError("api-of-another-user", message, _START_HINT)
        return token.decode("ascii", "replace").strip()


def _listening_uid(port: int) -> int | None:
    """The owner of the socket that listens on 127.0.0.1:`port` (the kernel's Documentation, proc_net_tcp)."""
    local = f"{int.from_bytes(_LOOPBACK.packed, sys.byteorder):08X}:{port:04X}"
    rows = (line.split() for line in read_kernel_file("/proc/net/tcp").splitlines()[1:])
    for _slot, address, _remote, state, _queues, _timer, _retransmits, uid, *_ in rows:
        if address == local and state == _TCP_LISTEN:
            return int(uid)
    return None
