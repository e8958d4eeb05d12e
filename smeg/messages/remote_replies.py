"""Builds the gossip message that answers a device command of an admin on another machine."""

from __future__ import annotations

from collections.abc import Mapping

from smeg import messages as m
from smeg.commands.protocol import encode_reply
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.wire.payloads import MAX_PAYLOAD, PayloadKind, pack

MAX_BODY = MAX_PAYLOAD - 1024


def response_to(mesh: str, admin: NodeKey, request_id: bytes, answer: Mapping[str, object] | Problem) -> m.SendMember:
    if len(body := encode_reply(answer)) > MAX_BODY:
        body = encode_reply(Problem("reply-too-big", "the answer is too large to send", "run the command there"))
    return m.SendMember(mesh, m.Channel.DEVICES, admin, pack(PayloadKind.DEVICE_RESPONSE, (request_id, body)))
