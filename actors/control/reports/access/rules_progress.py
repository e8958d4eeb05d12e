"""Tells a waiting command how far new access rules (ACL) have got. It polls, so the answers are small."""

from collections.abc import Iterable, Sequence

from actors.control.reports.access.rules import RulesReport
from smeg.commands.rules import EnforcingMember, LaggingMembers, RulesLoaded, RulesProgress
from smeg.commands.values import problem_row
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.settings.enforced_rules import REPORTS_PER_SECOND
from smeg.problems.host import ACL_FAILED_CLOSED, ACL_OUTDATED
from smeg.util.notation import first_few

MAX_LISTED = 10
_LOAD_FAILURE_CODES = (ACL_FAILED_CLOSED.code, ACL_OUTDATED.code)


def rules_loaded(report: RulesReport, own: NodeKey, problems: Iterable[Problem]) -> RulesLoaded:
    failure = next((each for each in problems if each.code in _LOAD_FAILURE_CODES), None)
    return {
        "highest": report.highest_version,
        "loaded": failure is None and report.is_enforced_by(own),
        "problem": problem_row(failure) if failure is not None else None,
    }


def rules_progress(members: Sequence[EnforcingMember]) -> RulesProgress:
    # A member that lacks nftables and still has its tunnels has nothing to enforce.
    filtering = (row for row in members if not (row["needs_nftables"] and row["has_tunnels"]))
    lagging = [row for row in filtering if row["state"] != "enforced"]
    lagging.sort(key=lambda row: not row["problem"])
    failed = sum(row["alive"] and row["state"] == "cannot" for row in lagging)
    return {**_summary(lagging), "failed": failed, "report_delay": len(members) / REPORTS_PER_SECOND}


def guest_filters(members: Iterable[EnforcingMember]) -> LaggingMembers:
    # A member without nftables never has a table. It gives up its tunnels once the mesh has a guest.
    filtering = (row for row in members if row["has_tunnels"] and not row["needs_nftables"])
    return _summary(row for row in filtering if row["problem"] or not row["lists_addresses"])


def _summary(lagging: Iterable[EnforcingMember]) -> LaggingMembers:
    waiting: list[EnforcingMember] = []
    offline: list[str] = []
    for row in lagging:
        if row["alive"] or row["state"] == "not yet":
            waiting.append(row)
        else:
            offline.append(row["name"])
    return {"waiting": len(waiting), "first": waiting[:MAX_LISTED], "offline": first_few(offline) if offline else ""}
