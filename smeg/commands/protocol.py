"""Encodes and decodes the JSON protocol that `smeg-cli` and `smeg-api` speak on the daemon's control socket.

A request is `{"version": 1, "command": str, "arguments": {…}}`. A reply is `{"version": 1, "ok": true, "result": {…}}`
or `{"version": 1, "ok": false, "error": {"code", "message", "hint"}}`. Other fields are ignored. The commands and their
arguments are in `smeg/commands/`. A request may contain a secret token, so errors and logs never quote it.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import orjson

from smeg.errors import FieldProblem, LocalError, Problem, RemoteError
from smeg.util.untrusted_json import parse_json

VERSION = 1
MAX_REQUEST = 1024 * 1024  # bytes
MAX_REPLY = 16 * 1024 * 1024  # bytes
_COMMAND = re.compile(r"[a-z][a-z0-9-]{0,63}")
_CODE = re.compile(r"[a-z0-9][a-z0-9-]{0,63}")


@dataclass(frozen=True, slots=True)
class Command:
    """A well-formed request. Its command may still be unknown, and its arguments may be wrong."""

    name: str
    arguments: Mapping[str, Any] = field(repr=False)
    operator: str = ""
    """The sender's user name, if it has only an operator's access. It is from peer credentials, and never sent."""


def encode_request(command: Command) -> bytes:
    """Raises `LocalError`: `bad-request` if JSON cannot express it, `request-too-big` beyond `MAX_REQUEST`."""
    if not _COMMAND.fullmatch(command.name):
        raise LocalError("bad-request", "a command is 1 to 64 of a-z, 0-9 and -")
    data = _dumps({"version": VERSION, "command": command.name, "arguments": dict(command.arguments)}, "bad-request")
    if len(data) > MAX_REQUEST:
        raise LocalError("request-too-big", f"a request of {len(data)} bytes; at most {MAX_REQUEST} are sent")
    return data


def decode_request(data: bytes) -> Command:
    """Raises `RemoteError`: `request-too-big`, `bad-request`, `version-unknown`."""
    if len(data) > MAX_REQUEST:
        raise RemoteError("request-too-big", f"the request has {len(data)} bytes, and the limit is {MAX_REQUEST}")
    fields = _parse_envelope(data, "bad-request", "request")
    name = fields.get("command")
    arguments = fields.get("arguments")
    if not isinstance(name, str) or not _COMMAND.fullmatch(name):
        raise RemoteError("bad-request", "the request names no command")
    if not isinstance(arguments, dict):
        raise RemoteError("bad-request", "the request's arguments are not an object")
    return Command(name, arguments)


def encode_reply(answer: Mapping[str, Any] | Problem) -> bytes:
    """Raises `LocalError`: `bad-reply` if JSON cannot express it, `reply-too-big` beyond `MAX_REPLY`."""
    if isinstance(answer, Problem):
        error = {"code": answer.code, "message": answer.message, "hint": answer.hint}
        if isinstance(answer, FieldProblem):
            error |= {"field": answer.field, "reason": answer.reason}
        data = _dumps({"version": VERSION, "ok": False, "error": error}, "bad-reply")
    else:
        data = _dumps({"version": VERSION, "ok": True, "result": dict(answer)}, "bad-reply")
    if len(data) > MAX_REPLY:
        raise LocalError("reply-too-big", f"an answer of {len(data)} bytes; at most {MAX_REPLY} are sent")
    return data


def decode_reply(data: bytes) -> dict[str, Any] | Problem:
    """The result, or the problem that the daemon reports.

    Raises `RemoteError`: `reply-too-big`, `bad-reply`, `version-unknown`.
    """
    if len(data) > MAX_REPLY:
        raise RemoteError("reply-too-big", f"the answer has {len(data)} bytes, and the limit is {MAX_REPLY}")
    match _parse_envelope(data, "bad-reply", "answer"):
        case {"ok": True, "result": dict() as result}:
            return result
        case {"ok": False, "error": {"code": str(code), "message": str(message), "hint": str(hint), **more}}:
            if _CODE.fullmatch(code):
                match more:
                    case {"field": str(name), "reason": str(reason)}:
                        return FieldProblem(code, message, hint, field=name, reason=reason)
                return Problem(code, message, hint)
    raise RemoteError("bad-reply", "the answer contains neither a result nor an error")


def _dumps(content: dict[str, object], code: str) -> bytes:
    try:
        return orjson.dumps(content)
    except TypeError:
        # The message of the exception may contain parts of the content.
        message = "it contains a value that JSON cannot express"
        raise LocalError(code, message, "look for a number that is too large, or text that is not UTF-8") from None


def _parse_envelope(data: bytes, code: str, what: str) -> dict[str, Any]:
    try:
        fields = parse_json(data)
    except ValueError:
        # The exception contains all of the bytes.
        raise RemoteError(code, f"the {what} is not JSON") from None
    if not isinstance(fields, dict):
        raise RemoteError(code, f"the {what} is not a JSON object")
    version = fields.get("version")
    if isinstance(version, bool) or not isinstance(version, int):
        raise RemoteError(code, f"the {what} has no version")
    if version != VERSION:
        message = f"the {what} uses version {version} of the control protocol, but this program uses version {VERSION}"
        raise RemoteError("version-unknown", message, "use the same release of smeg-cli and smeg-node")
    return fields
