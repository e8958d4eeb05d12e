"""Creates the kind of join code that works for this admin: a short one that it serves itself, or else a long one that a
publicly reachable peer serves.

For a long code, the peer holds a *box*: an invitation token, encrypted with the words of the code."""

import os
from pathlib import Path
from typing import NamedTuple

from smeg.client.codes.code_boxes import seal_box
from smeg.client.codes.long_code_client import fetch_boxes
from smeg.client.codes.short_codes import Code, LongCode, easiest_endpoint, lan_endpoint, new_long_code
from smeg.client.configuring import config_or_defaults
from smeg.client.inviting import CODE_SECONDS, cancelled_on_failure, create_code, create_token, private_address_note
from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.invitations import CODE_PEER, PUBLISH_CODE, AdmissionArguments, CodePeer, NewToken
from smeg.documents.endpoints import is_private, parse_endpoint
from smeg.documents.keys import base64
from smeg.edges.system.interfaces import read_local_networks
from smeg.edges.underlay.http_proxy import find_proxy
from smeg.errors import LocalError

_GOSSIP_SECONDS = 20.0
"""How long a code may take to reach the peer."""


class JoinCode(NamedTuple):
    code: Code
    created: NewToken
    note: str
    """Advice on using it; may be empty."""

    @property
    def local_port(self) -> int:
        """The TCP port on which this host serves the code, or 0."""
        if isinstance(self.code, LongCode):
            return 0
        endpoint = self.code.lan or self.code.endpoint
        return endpoint.port


def new_join_code(ask: Ask, permissions: AdmissionArguments, control_socket: Path | None) -> JoinCode:
    """A code for one machine and ten minutes. Raises `LocalError`."""
    peer = ask(CODE_PEER({"mesh": permissions["mesh"]}))
    code = _code_at(peer)
    if code is None:
        short, created = create_code(ask, permissions, control_socket)
        return JoinCode(short, created, private_address_note(ask, short))

    created = create_token(ask, {**permissions, "uses": 1, "expires": CODE_SECONDS})
    with cancelled_on_failure(ask, permissions["mesh"], created):
        box = seal_box(created["token"], code.words, os.urandom)
        ask(PUBLISH_CODE({"mesh": permissions["mesh"], "token": created["id"], "box": base64(box)}))
        _await_box(code, box, peer["name"])
    where = " at a private address" if is_private(code.endpoint.host) else ""
    return JoinCode(code, created, f"{peer['name']} serves this code{where}")


def _code_at(peer: CodePeer) -> LongCode | None:
    """A new long code, or None if the peer has no endpoint for it.

    The peer's LAN address is included only if this host is in that LAN. In a cloud it would be useless."""
    endpoints = list(map(parse_endpoint, peer["endpoints"]))
    endpoint = easiest_endpoint(sorted(endpoints, key=lambda each: is_private(each.host)))
    if endpoint is None:
        return None
    lan = lan_endpoint(endpoints, endpoint)
    is_in_that_lan = lan and read_local_networks().is_on_link(lan.host)
    return new_long_code(os.urandom, endpoint, lan if is_in_that_lan else None)


def _await_box(code: LongCode, box: bytes, peer: str) -> None:
    """Fetch the box as the new machine will. Raises `LocalError`."""
    reason = ""
    proxy = find_proxy(config_or_defaults())
    for _ in poll_for(_GOSSIP_SECONDS, interval=0.2):
        try:
            if box in fetch_boxes(code, proxy):
                return
            reason = f"it does not list the code after {_GOSSIP_SECONDS:g} s"
        except LocalError as error:
            reason = error.problem.message
    hint = "see `smeg-cli status`, and compare the clocks; or create a token with `smeg-cli invite --output FILE`"
    raise LocalError("code-failed", f"{peer} does not serve the code: {reason}", hint)
