"""Builds the message that answers a device command or a question of an admin on another machine."""

from collections.abc import Mapping

from smeg import messages as m
from smeg.commands.protocol import encode_reply
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.wire.payloads import MAX_PAYLOAD, PayloadKind, pack
from smeg.wire.sealed import fits

MAX_BODY = MAX_PAYLOAD - 1024


def addressed(mesh: str, to: NodeKey, payload: bytes, sealed: bool) -> m.SendSealed | m.SendMember:
    return m.SendSealed(mesh, to, payload) if sealed else m.SendMember(mesh, m.Channel.DEVICES, to, payload)


def response_to(
    mesh: str, admin: NodeKey, request_id: bytes, answer: Mapping[str, object] | Problem, sealed: bool = False
) -> m.SendSealed | m.SendMember:
    if sealed and isinstance(answer, Problem):
        answer = Problem(answer.code, "", "")  # Its text may name other meshes.
    body = encode_reply(answer)
    if len(body) <= MAX_BODY:
        payload = pack(PayloadKind.DEVICE_RESPONSE, (request_id, body))
        if not sealed or fits(payload):
            return addressed(mesh, admin, payload, sealed)
    too_big = Problem("reply-too-big", "the answer is too large to send", "run the command there")
    return response_to(mesh, admin, request_id, too_big, sealed)
