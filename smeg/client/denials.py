"""Says when the access rules (ACL) block a path that `why` has traced, or a device's internet, and how to allow it."""

from smeg.client.granting import hint_with_admins
from smeg.client.polling import poll_for
from smeg.commands.declaration import Ask
from smeg.commands.routes import Trace
from smeg.commands.rules import ALLOWED, RULES_BRIEF, Allowed
from smeg.errors import Problem, SmegError, suppress_codes

_NO_VERDICT_CODES = ("unknown-node", "ambiguous-node", "documents-lost")
"""The error codes with which the daemon says that it cannot evaluate the access rules for an address."""
_ANY_PORT = ""
_NEW_DEVICE_SECONDS = 5.0
"""How long this node may take to learn of a device that another peer has just added."""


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


def denial_of_internet(ask: Ask, mesh: str, name: str, address: str, *, is_guest: bool) -> Problem | None:
    """The problem if the access rules or a reach leave a new device without internet, or this node cannot tell."""
    check = f"check with `smeg-cli why {name} internet`"
    try:
        is_limited = is_guest or ask(RULES_BRIEF({"mesh": mesh}))["text"] is not None
        verdict = _internet_verdict(ask, address) if is_limited else None
    except SmegError as error:  # No reason to withhold the file.
        message = f"cannot tell whether the access rules allow {name} the internet: {error.problem.message}"
        return Problem(error.problem.code, message, check)

    if verdict is None or verdict["allowed"]:
        return None
    reason = verdict["reason"] or "no access rule allows it"
    message = f"{name} has no internet while its tunnel is on, because {reason}"
    if is_guest and verdict["notes"]:  # They say how to widen her reach.
        return Problem("denied", message, "; ".join(verdict["notes"]))
    return Problem("denied", message, f"change its tags, its peer or the rules, and {check}")


def _internet_verdict(ask: Ask, address: str) -> Allowed:
    call = ALLOWED({"source": address, "destination": "internet", "port": _ANY_PORT})
    for _ in poll_for(_NEW_DEVICE_SECONDS):
        with suppress_codes("unknown-node"):
            return ask(call)
    return ask(call)


def _refusal(ask: Ask, path: Trace, port: str) -> Allowed | None:
    meshes_on_path = {step["mesh"] for step in path["steps"] if step["mesh"]}
    if not meshes_on_path:
        return None
    with suppress_codes(*_NO_VERDICT_CODES):
        verdict = ask(ALLOWED({"destination": path["destination"], "port": port}))
        if not verdict["allowed"] and verdict["mesh"] in meshes_on_path:
            return verdict
    return None
