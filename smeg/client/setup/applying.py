"""Makes the changes of a preview, one command after another. The rules come last, because they may name a service."""

from collections.abc import Callable
from typing import NotRequired, cast

from smeg.client.rules_wait import await_enforcement
from smeg.client.setup.preview import Preview, SetupChange, SetupDiff, subject
from smeg.commands.declaration import Ask
from smeg.commands.names import ADD_NAME, ADD_SERVICE_ADDRESS, FORWARD_DOMAIN, REMOVE_NAME
from smeg.commands.rules import RULES_APPLY, RULES_REMOVE, AppliedRules, ApplyRulesRequest, RemoveRulesRequest
from smeg.commands.setup import SETUP_BIND, EntryChange, domain_request, record_request, service_request
from smeg.commands.values import Changed, Delivered, ProblemRow, joint_delivery
from smeg.errors import LocalError, Problem, SmegError
from smeg.util.notation import abridged

_MAX_NAMED = 10


class AppliedSetup(SetupDiff, Changed, Delivered):
    notes: list[str]
    """What may keep a name from working, and the members that get the rules later."""
    problem: NotRequired[ProblemRow]
    """Present if this host or an online member does not enforce the new rules."""


def check_can_apply(diff: SetupDiff, *, replace: bool) -> None:
    """Raises `LocalError`."""
    if diff["mistakes"]:
        lines = (f"line {each['line']}: {each['message']}" for each in diff["mistakes"][:_MAX_NAMED])
        raise LocalError("bad-rules", "\n".join(lines), "nothing was changed")
    if diff["conflicts"] and not replace:
        hint = "merge `smeg-cli setup show` into the file, with its `# version:`; or overwrite with --replace"
        raise LocalError("rules-changed", f"nothing was changed: {'; '.join(diff['conflicts'][:_MAX_NAMED])}", hint)


def check_is_harmless(diff: SetupDiff) -> None:
    """For a user who has confirmed nothing. Raises `LocalError`."""
    if diff["risks"]:
        message = f"nothing was changed: {'; '.join(diff['risks'][:_MAX_NAMED])}"
        raise LocalError("unconfirmed", message, "if that is intended, add --yes, or `confirmed` in the API").about(
            "confirmed", message
        )


def apply_setup(
    ask: Ask,
    mesh: str,
    preview: Preview,
    *,
    replace: bool,
    offline: bool,
    on_signed: Callable[[SetupChange], None] = lambda _change: None,
) -> AppliedSetup:
    """Raises `SmegError`, which says what was applied, also after Ctrl-C."""
    diff, plan = preview.diff, preview.plan
    check_can_apply(diff, replace=replace)
    assert plan is not None
    ask(SETUP_BIND({"mesh": mesh, "bindings": plan["bindings"]}))

    result = cast("AppliedSetup", {**diff, "changed": bool(diff["changes"]), "notes": []})
    keeps_rules = all(each["section"] != "rules" for each in diff["changes"])
    for position, change in enumerate(diff["changes"]):
        try:
            if change["section"] == "rules":
                rules = _sign_rules(ask, mesh, preview, replace=replace, offline=offline)
            else:
                result["notes"] += _sign_entry(ask, mesh, plan["changes"][position], keeps_rules=keeps_rules)
        except SmegError as error:
            raise _interruption(error.problem, diff["changes"], position) from error
        except KeyboardInterrupt:
            raise _interruption(Problem("interrupted", "it was interrupted"), diff["changes"], position) from None
        if change["section"] == "rules":
            return _with_enforcement(result, await_enforcement(ask, mesh, rules))
        on_signed(change)
    return result


def _sign_entry(ask: Ask, mesh: str, change: EntryChange, *, keeps_rules: bool) -> list[str]:
    """Returns the command's warnings that the preview lacks."""
    before, entry = change["before"], change["resolved"]
    if entry is None:
        assert before is not None
        name = before["name"] + "." if before["section"] == "splitDns" else before["name"]
        ask(REMOVE_NAME({"mesh": mesh, "name": name}))
        return []
    if entry["section"] == "services":
        ask(ADD_SERVICE_ADDRESS(service_request(mesh, entry)))
        return []

    is_domain = entry["section"] == "splitDns"
    added = ask(FORWARD_DOMAIN(domain_request(mesh, entry)) if is_domain else ADD_NAME(record_request(mesh, entry)))
    # These say whom the present rules keep from the DNS server.
    notes = list(added["warnings"]) if is_domain and keeps_rules else []
    if added["domain"] and before is None:
        notes.append(f"a host resolves {entry['name']} after `smeg-cli name accept {mesh} {added['domain']}`")
    return notes


def _sign_rules(ask: Ask, mesh: str, preview: Preview, *, replace: bool, offline: bool) -> AppliedRules:
    file = preview.file
    if file.rules.action == "remove":
        assert preview.plan is not None
        removal = RemoveRulesRequest(mesh=mesh, offline=offline)
        if not replace:
            removal["replaces"] = preview.plan["rules_in_force"]
        return ask(RULES_REMOVE(removal))
    request = ApplyRulesRequest(mesh=mesh, text=file.rules.text, version=file.rules_version, replace=replace)
    return ask(RULES_APPLY({**request, "rebind": list(preview.rules_rebind), "offline": offline}))


def _with_enforcement(result: AppliedSetup, rules: AppliedRules) -> AppliedSetup:
    if "warning" in rules:
        result["notes"].append(rules["warning"]["message"])
    if "problem" in rules:
        result["problem"] = rules["problem"]
    return {**result, **joint_delivery(rules)}


def _interruption(cause: Problem, changes: list[SetupChange], position: int) -> LocalError:
    subjects = [subject(each) for each in changes]
    applied = abridged(subjects[:position], _MAX_NAMED) or "nothing"
    skipped = abridged(subjects[position + 1 :], _MAX_NAMED) or "nothing"
    message = f"stopped at {subjects[position]}: {cause.message}\napplied: {applied}\nnot tried: {skipped}"
    return LocalError(cause.code, message, "`smeg-cli setup diff` shows what is left, and `setup apply` completes it")
