"""Checks a set-up file, and predicts what applying it would change, and who would gain or lose access."""

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple, TypedDict

from smeg.acl.parser import canonical_name, read
from smeg.client.setup.reading import SetupFile, read_setup
from smeg.client.setup.writing import value_text
from smeg.commands.declaration import Ask
from smeg.commands.rules import EnforcingMember, OpenConnection, RulesChange, RulesMistake
from smeg.commands.setup import (
    SETUP_ACCESS,
    SETUP_PLAN,
    AccessRequest,
    EntryChange,
    EntryRemark,
    PlanRequest,
    SetupAccess,
    SetupPlan,
)
from smeg.errors import LocalError
from smeg.model.membership.name_resolution import canonical


class SetupChange(TypedDict):
    action: str
    """`add`, `change` or `remove`."""
    section: str
    """`rules`, `services`, `records` or `splitDns`."""
    name: str
    """Empty for the rules."""
    before: str
    """The entry as in the file. Empty if there is none, and for the rules."""
    after: str


class SetupDiff(TypedDict):
    mistakes: list[RulesMistake]
    """If there is one, the rest is incomplete."""
    warnings: list[RulesMistake]
    changes: list[SetupChange]
    """In the order in which they are made."""
    access: list[RulesChange]
    """Who gains and loses access."""
    conflicts: list[str]
    """The changes of other admins that the file would overwrite, for which it needs `replace`."""
    risks: list[str]
    """What needs a confirmation: each removal, rules that allow nothing, and the end of the user's own connection."""
    unable: list[EnforcingMember]
    """Members that cannot enforce the new rules."""


class Preview(NamedTuple):
    diff: SetupDiff
    file: SetupFile
    plan: SetupPlan | None = None
    """None if the file has mistakes."""
    rules_rebind: Sequence[str] = ()


def check_without_mesh(text: str) -> SetupDiff:
    """Find the mistakes that show without a daemon."""
    # Imported late: with a daemon, this process evaluates no rules.
    from smeg.acl import without_mesh

    file = read_setup(text)
    mistakes, warnings = list(file.mistakes), []
    if file.rules.action == "replace":
        checked = without_mesh.check_without_mesh(file.rules.text)
        mistakes += ((file.rules.line_in_file(line), message) for line, message in checked.mistakes)
        warnings = [(file.rules.line_in_file(line), message) for line, message in checked.warnings]
    return {**_without_changes(mistakes), "warnings": _rows(warnings)}


def preview_setup(
    ask: Ask, mesh: str, text: str, rebind: Sequence[str], connection: OpenConnection, *, offline: bool
) -> Preview:
    """`connection` is the one over which the user works. Raises `LocalError`."""
    file = read_setup(text)
    if file.mistakes:
        return Preview(check_without_mesh(text), file)

    rules_rebind, names_rebind = _divide(file, rebind)
    request = PlanRequest(mesh=mesh, sections=file.sections, entries=file.entries, versions=file.versions)
    plan = ask(SETUP_PLAN({**request, "rules_version": file.rules_version, "rebind": names_rebind, "offline": offline}))
    of_rules = AccessRequest(mesh=mesh, services=plan["services"], rules=file.rules.action, text=file.rules.text)
    access = ask(SETUP_ACCESS({**of_rules, "rebind": rules_rebind, **connection}))
    checked = access["check"]

    mistakes = _located(file, plan["mistakes"], _own_mistakes(file, plan, checked["mistakes"]))
    if access["changes_rules"] and plan["rules_on_trial"] and not checked["mistakes"]:
        message = "rules: the current ones are on trial; run `smeg-cli rules confirm` or `smeg-cli rules undo` first"
        mistakes.append((file.rules.first_line, message))
    diff = _without_changes(mistakes) if mistakes else _diff(file, plan, access)
    diff["warnings"] = _rows(_located(file, plan["warnings"], checked["warnings"]))
    return Preview(diff, file, None if mistakes else plan, rules_rebind)


def _own_mistakes(file: SetupFile, plan: SetupPlan, of_rules: list[RulesMistake]) -> list[RulesMistake]:
    """Leave out the lines that name a faulty service. It is missing from the plan, so it would be called unknown."""
    faulty = (file.entries[each["entry"]] for each in plan["mistakes"] if each["entry"] is not None)
    names = {canonical(each["name"]) for each in faulty if each["section"] == "services"}
    lines = {line for name, line in read(file.rules.text).rules.lines.items() if name in names} if names else set()
    return [each for each in of_rules if each["line"] not in lines]


def _divide(file: SetupFile, rebind: Sequence[str]) -> tuple[list[str], list[str]]:
    """The names to rebind in the rules, and those in the entries. Raises `LocalError` for one that neither has."""
    try:
        names = {canonical_name(each) for each in rebind}
    except ValueError as error:
        raise LocalError("bad-argument", f"the name to rebind {error}", "write it as in the file") from None
    in_rules = names & read(file.rules.text).rules.lines.keys() if names else set()
    targets = (each for entry in file.entries for each in entry["targets"])
    in_entries = names & {canonical(re.split("[.:#]", each)[0]) for each in targets}  # Without zone and port.
    if unused := min(names - in_rules - in_entries, default=None):
        message = f"cannot rebind {unused}, because this file does not use that name"
        raise LocalError("bad-argument", message, "write it as in the file")
    return sorted(in_rules), sorted(in_entries)


def _diff(file: SetupFile, plan: SetupPlan, access: SetupAccess) -> SetupDiff:
    checked = access["check"]
    changes = [_change_row(each) for each in plan["changes"]]
    overwritten = (subject(row) for row, each in zip(changes, plan["changes"], strict=True) if each["overwrites"])
    conflicts = [f"another admin has changed {each} since this file's `# version:`" for each in overwritten]
    risks = [f"this removes {subject(each)}" for each in changes if each["action"] == "remove"]

    if access["changes_rules"]:
        action = "remove" if file.rules.action == "remove" else "change"
        changes.append(SetupChange(action=action, section="rules", name="", before="", after=""))
        conflicts += filter(None, [plan["rules_conflict"]])
        if action == "remove":
            risks.append("this removes the rules, which allows all traffic")
        if checked["blocks_everything"]:
            risks.append("these rules allow nothing")
        if checked["ends_connection"]:
            risks.append("these rules end your connection to this machine")
    return {
        **_without_changes(()),
        "changes": changes,
        "access": checked["changes"],
        "conflicts": conflicts,
        "risks": risks,
        "unable": checked["unable"] if access["changes_rules"] else [],
    }


def _change_row(change: EntryChange) -> SetupChange:
    before, after = change["before"], change["after"]
    entry = next(filter(None, (after, before)))
    action = "change" if before else "add"
    return SetupChange(
        action=action if after else "remove",
        section=entry["section"],
        name=entry["name"],
        before=value_text(before) if before else "",
        after=value_text(after) if after else "",
    )


def subject(change: SetupChange) -> str:
    nouns = {"rules": "rules", "services": "service", "records": "DNS record", "splitDns": "split DNS domain"}
    return f"the {nouns[change['section']]} {change['name']}".rstrip()


def _located(
    file: SetupFile, of_entries: Iterable[EntryRemark], of_rules: Iterable[RulesMistake]
) -> list[tuple[int, str]]:
    found = [(file.rules.line_in_file(each["line"]), each["message"]) for each in of_rules]
    for remark in of_entries:
        index = remark["entry"]
        if index is None:
            found.append((1, remark["message"]))
        else:
            entry = file.entries[index]
            found.append((file.lines[index], f"{entry['section']}.{entry['name']}: {remark['message']}"))
    return found


def _without_changes(mistakes: Iterable[tuple[int, str]]) -> SetupDiff:
    return SetupDiff(mistakes=_rows(mistakes), warnings=[], changes=[], access=[], conflicts=[], risks=[], unable=[])


def _rows(diagnostics: Iterable[tuple[int, str]]) -> list[RulesMistake]:
    return [{"line": line, "message": message} for line, message in sorted(diagnostics)]
