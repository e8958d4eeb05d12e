"""Reports which version of the access rules a member enforces, or why it cannot: in an annex, and in `status`."""

from collections.abc import Mapping
from enum import Enum, auto
from typing import NamedTuple

import orjson
from msgspec import Struct

from smeg.documents.annex_readers import reads_json
from smeg.documents.annexes import Annex
from smeg.documents.keys import NodeKey
from smeg.errors import Problem
from smeg.model.membership.annex_table import Annexes
from smeg.model.tracked_map import changed_keys
from smeg.problems.host import ACL_FAILED_CLOSED, ACL_OUTDATED
from smeg.problems.nftables import NftError, nft_remedy
from smeg.util.text_decoding import short_line

SETTING = "rules"
"""The name of the setting with the rules that admins have signed: see `smeg.documents.signed_settings`."""
LABEL = "rules"  # The label of the annex.
MAX_PROBLEM_CHARACTERS = 200
REPORTS_PER_SECOND = 500.0
"""Members report new rules after a random delay, so that a whole mesh sends about this many reports a second."""


class FallbackPolicy(Enum):
    """How a host filters while it cannot load the rules of its mesh."""

    OPEN = auto()
    CLOSED = auto()
    """No member may initiate a connection."""
    EARLIER_RULES = auto()
    """The last loaded rules still apply, to the members that were known then."""
    UNKNOWN = auto()
    ADMINS_ONLY = auto()
    """No table filters, or nftables is not installed. So WireGuard allows only the admins' own addresses."""


_FALLBACK_PROBLEMS = {
    FallbackPolicy.CLOSED: (ACL_FAILED_CLOSED, "blocks all members"),
    FallbackPolicy.EARLIER_RULES: (ACL_OUTDATED, "still enforces earlier rules"),
    FallbackPolicy.ADMINS_ONLY: (ACL_FAILED_CLOSED, "has no tunnels to non-admins"),
}
"""A host has the other policies only while it knows of nothing to deny."""


def enforcement_problems(
    version: int, error: NftError | None, fallback: FallbackPolicy, mesh: str = ""
) -> list[Problem]:
    """The problem to report if loading this `version` of the rules (0 if there are none) has failed with `error`.
    `mesh` is its name, if that is known."""
    if not error or fallback not in _FALLBACK_PROBLEMS:
        return []
    kind, state = _FALLBACK_PROBLEMS[fallback]
    failed = "load the mesh's access rules" if version else "change its nftables table"
    where = f" in {mesh}" if mesh else ""
    return [kind.problem(f"this host {state}{where}, because it cannot {failed}: {error}", nft_remedy(error))]


class Report(NamedTuple):
    version: int = 0
    """The version that the member enforces; 0 if it has a problem, or reports nothing."""
    problem: str = ""
    has_tunnels: bool = True
    """False if the problem has cost the member its tunnels."""
    needs_nftables: bool = False
    """Whether it lacks nftables, and so gives up its tunnels while the mesh has rules or guests."""
    lists_addresses: bool = False
    """Whether its loaded table lists single addresses, and so leaves out a guest who has yet to join."""
    admits_admins: bool = False
    """Without `has_tunnels`: whether it has kept those to admins. Release 2.0 keeps none."""


def encode_report(
    version: int, problem: str, has_tunnels: bool = True, needs_nftables: bool = False, lists_addresses: bool = False
) -> bytes:
    """The annex body. Empty if the mesh is open and the host has no problem."""
    if problem:
        effects = {"tunnels": has_tunnels, "needs_nftables": needs_nftables, "admits_admins": True}
        return orjson.dumps({"problem": problem[:MAX_PROBLEM_CHARACTERS], **effects})
    if lists_addresses:
        return orjson.dumps({"version": version, "lists_addresses": True})
    return orjson.dumps({"version": version}) if version else b""


class _ReportFields(Struct):
    version: int = 0
    problem: str = ""
    tunnels: bool | None = None
    """Absent if signed before 2.0, when members kept their tunnels."""
    needs_nftables: bool = False
    lists_addresses: bool = False
    admits_admins: bool = False


@reads_json(LABEL, _ReportFields, otherwise=Report())
def _read(fields: _ReportFields) -> Report:
    if fields.version or fields.lists_addresses:
        return Report(fields.version, lists_addresses=fields.lists_addresses)
    problem = short_line(fields.problem, MAX_PROBLEM_CHARACTERS)
    if fields.tunnels is None:
        return Report(problem=problem)
    return Report(0, problem, fields.tunnels, fields.needs_nftables, admits_admins=fields.admits_admins)


def read_report(annexes: Mapping[str, Annex]) -> Report:
    return _read(annexes[LABEL].body if LABEL in annexes else b"")


def differ_only_in_reports(before: Annexes, after: Annexes) -> bool:
    """Whether only annexes with `LABEL` differ. After new rules, every member publishes one."""

    def other_annexes(annexes: Annexes, author: NodeKey) -> dict[str, Annex]:
        return {label: annex for label, annex in annexes.get(author, {}).items() if label != LABEL}

    return all(other_annexes(before, author) == other_annexes(after, author) for author in changed_keys(before, after))
