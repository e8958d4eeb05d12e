"""Turns IPv4 addresses on or off for the members of a mesh, and waits for this node's address.

An admin signs the mesh's IPv4 network (`range` in the JSON). Any other node can only publish a request that the members
use IPv4, and that request applies to all of its meshes.
"""

from contextlib import suppress

from smeg.client.granting import hint_with_admins
from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.meshes import LIST_MESHES, JoinedMesh
from smeg.commands.node import STATUS
from smeg.commands.shares import IPV4, SET_IPV4, SHARES, SignedIpv4Network
from smeg.errors import LocalError, SmegError, suppress_codes

NO_IPV4 = "none"
"""Stands for the IPv4 network of a mesh that has none."""
_CURRENT_NETWORK = ""
"""Asks to keep the mesh's network: the one that an admin has signed, or else the one derived from the mesh id."""
_FIRST_ADDRESS_SECONDS = 2.0
"""How long a new member waits for its address. It is short, because the mesh may have no IPv4."""


def enable_ipv4(ask: Ask, mesh: str, network: str, offline: bool) -> SignedIpv4Network:
    """Give all members IPv4 addresses. For `network` and the result, see `sign_ipv4_network`. Raises `LocalError`."""
    signed = sign_ipv4_network(ask, mesh, network, offline)
    if signed["range"]:  # This node is an admin.
        return signed
    allowed_in = {each["id"] for each in ask(SHARES({}))["meshes"] if each["may_ask_for_ipv4"]}
    # `mesh` may be a name or a prefix, which the daemon resolves.
    if not any(each["id"] in allowed_in for each in ask(STATUS({"mesh": mesh}))["meshes"]):
        hint = hint_with_admins(ask, mesh, "run `smeg-cli ipv4 on` on an admin's machine")
        raise LocalError("ipv4-not-allowed", "this node may not give all members IPv4 addresses", hint)
    return {"range": "", "changed": ask(IPV4({"on": True}))["changed"]}


def disable_ipv4(ask: Ask, mesh: str, offline: bool) -> SignedIpv4Network:
    """Undo `enable_ipv4`. The result is as in `sign_ipv4_network`. Raises `LocalError`."""
    signed = sign_ipv4_network(ask, mesh, NO_IPV4, offline)
    withdrawal = ask(IPV4({"on": False}))
    return {**signed, "changed": withdrawal["changed"] or signed["changed"]}


def sign_ipv4_network(ask: Ask, mesh: str, network: str, offline: bool = False) -> SignedIpv4Network:
    """Sign the IPv4 network of a mesh: a prefix, `NO_IPV4`, or "" to keep it. On a non-admin, a prefix raises
    `LocalError`. The other two return an empty `range`, so that the caller can publish or withdraw a request."""
    tolerated = ["not-an-admin"] if network in (_CURRENT_NETWORK, NO_IPV4) else []
    with suppress_codes(*tolerated):
        signed = ask(SET_IPV4({"mesh": mesh, "range": network, "offline": offline}))
        return {"range": signed["range"], "changed": signed["changed"]}
    return {"range": "", "changed": False}


def own_ipv4(ask: Ask, membership: JoinedMesh) -> str | None:
    """This node's address, if it has one. A new member claims it a moment after it has joined.

    This only adds to the report of a command that has succeeded, so it is None if the daemon does not answer.
    """
    seconds = 0.0 if membership.get("already") else _FIRST_ADDRESS_SECONDS
    with suppress(SmegError):
        for _ in poll_for(seconds):
            for row in ask(LIST_MESHES({}))["meshes"]:
                if row["id"] == membership["mesh"]["id"] and row["ipv4"]:
                    return row["ipv4"]
    return None
