"""Prepares the request to join a mesh, from a token or from a short code (a one-time password for fetching a token)."""

from smeg.client.codes.code_client import fetch_token
from smeg.client.codes.long_code_client import redeem_long_code
from smeg.client.codes.short_codes import Code, LongCode
from smeg.client.configuring import config_or_defaults
from smeg.commands.declaration import Ask
from smeg.commands.meshes import JoinMeshRequest
from smeg.commands.node import STATUS
from smeg.edges.underlay.http_proxy import find_proxy
from smeg.errors import LocalError
from smeg.problems.members import STATE_FROM_OTHER_MACHINE

MAX_TOKEN = 32 * 1024
"""The maximum length of a token. A token of this length still fits into a request to the daemon."""


def join_arguments(ask: Ask, invitation: str | Code) -> JoinMeshRequest:
    """The arguments of `join-mesh`. A short code is exchanged for its token. Raises `SmegError`."""
    # A code works only once, and `up` may leave a mesh to make room. So check first that the daemon would join.
    for note in ask(STATUS({}))["notes"]:
        if note["code"] == STATE_FROM_OTHER_MACHINE.code:
            raise LocalError(note["code"], note["message"], note["hint"])
    if isinstance(invitation, str):
        return {"token": invitation}
    proxy = find_proxy(config_or_defaults())
    if isinstance(invitation, LongCode):
        return {"token": redeem_long_code(invitation, proxy)}
    token, endpoint = fetch_token(invitation, proxy)
    return {"token": token, "given_at": str(endpoint)}  # The endpoint at which the inviter has answered.
