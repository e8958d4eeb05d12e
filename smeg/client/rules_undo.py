"""Returns to the access rules that were in force before the current ones, for `smeg-cli rules undo` and the web UI.

Outside a trial, the daemon only remembers their text. They are signed again, as a new version.
"""

from smeg.commands.declaration import Ask
from smeg.commands.rules import (
    PREVIOUS_RULES,
    RULES_APPLY,
    RULES_CHECK,
    RULES_PREVIEW,
    RULES_REMOVE,
    AppliedRules,
    ApplyRulesRequest,
    CheckedRules,
    CheckRulesRequest,
    OpenConnection,
    PreviousRules,
)
from smeg.errors import LocalError


def preview_previous(ask: Ask, mesh: str, previous: PreviousRules, connection: OpenConnection) -> CheckedRules:
    """Who would lose and gain access by the previous rules."""
    if previous["text"] is None:
        return ask(RULES_PREVIEW({"mesh": mesh, "change": "remove", **connection}))
    request = CheckRulesRequest(mesh=mesh, text=previous["text"])
    if bindings := previous.get("bindings"):
        request["bindings"] = bindings
    return ask(RULES_CHECK({**request, **connection}))


def restoring_request(mesh: str, previous: PreviousRules) -> ApplyRulesRequest | None:
    """The request that applies the previous rules, unless others come first. None if the mesh had no rules."""
    if previous["text"] is None:
        return None
    request = ApplyRulesRequest(mesh=mesh, text=previous["text"], version=previous["replaces"], strict=True)
    if bindings := previous.get("bindings"):
        request["bindings"] = bindings
    return request


def restore_previous(ask: Ask, mesh: str, replaces: int, trial: int | None, offline: bool) -> AppliedRules:
    """Replace version `replaces` with the rules before it. Raises `LocalError` if another version is in force."""
    previous = ask(PREVIOUS_RULES({"mesh": mesh}))
    if previous["replaces"] != replaces:
        message = f"the rules have changed since: the mesh has version {previous['replaces']}"
        raise LocalError("rules-changed", message, "look at the current rules, then undo again")
    request = restoring_request(mesh, previous)
    if request is not None:
        return ask(RULES_APPLY({**request, "trial": trial, "offline": offline}))
    if trial:
        raise LocalError("bad-argument", "the mesh had no rules before, and a removal cannot be put on trial")
    return ask(RULES_REMOVE({"mesh": mesh, "replaces": replaces, "offline": offline}))
