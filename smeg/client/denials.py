"""Says when the access rules (ACL) block this node's packets on a path that `why` has traced, and how to allow them."""

from __future__ import annotations

from smeg.client.granting import hint_with_admins
from smeg.commands.declaration import Ask
from smeg.commands.routes import Trace
from smeg.commands.rules import ALLOWED, Allowed
from smeg.errors import Problem, suppress_codes

_NO_VERDICT_CODES = ("unknown-node", "ambiguous-node", "documents-lost")
"""The error codes with which the daemon says that it cannot evaluate the access rules for an address."""
_ANY_PORT = ""


def denial_of_ping(ask: Ask, path: Trace) -> Problem | None:
    """The problem if the access rules of a mesh on the path deny pings from this node. Otherwise None."""
    verdict = _refusal(ask, path, "icmp")
    if verdict is None:
        return None

    source = verdict["from"]
    mesh = verdict["mesh"]
    others = "" if verdict["services"] == "nothing" else f"; they allow only {verdict['services']}"
    message = f"the access rules (ACL) of {mesh} block ping from {source} to {verdict['to']}{others}"
    rule = f"- {{from: {source}, to: {verdict['to']}, ports: icmp}}"
    hint = f"to allow ping, run `smeg-cli rules edit {mesh}` on an admin, and add `{rule}`"
    return Problem("denied", "; ".join((message, *verdict["notes"])), hint_with_admins(ask, mesh, hint))


def denial_of_everything(ask: Ask, path: Trace) -> Problem | None:
    """The problem if the access rules of a mesh on the path deny every connection from this node. Otherwise None."""
    verdict = _refusal(ask, path, _ANY_PORT)
    if verdict is None:
        return None

    mesh = verdict["mesh"]
    message = f"the access rules (ACL) of {mesh} block all connections from {verdict['from']} to {verdict['to']}"
    details = filter(None, (verdict["reason"], *verdict["notes"]))
    # A reason or a note names a cause, such as an expiry, that another rule would not remove.
    has_other_cause = bool(verdict["reason"] or verdict["notes"])
    hint = f"to allow some, run `smeg-cli rules edit {mesh}` on an admin"
    return Problem(
        "denied", "; ".join((message, *details)), "" if has_other_cause else hint_with_admins(ask, mesh, hint)
    )


def _refusal(ask: Ask, path: Trace, port: str) -> Allowed | None:
    meshes_on_path = {step["mesh"] for step in path["steps"] if step["mesh"]}
    if not meshes_on_path:
        return None
    with suppress_codes(*_NO_VERDICT_CODES):
        verdict = ask(ALLOWED({"destination": path["destination"], "port": port}))
        if not verdict["allowed"] and verdict["mesh"] in meshes_on_path:
            return verdict
    return None
