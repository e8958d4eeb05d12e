"""Completes the verdict on a member's connection with the path that it reports, for `why --on` and the REST API.

The member is only asked for its paths to members: the destination, or its peer, subnet routers or providers. The rules
and the states are judged here, so the member learns neither the port nor the address in question.
"""

from typing import NotRequired, TypedDict

from smeg.client.member_reports import MemberPath, MemberReports, find_member
from smeg.client.verdicts import Explained, check_connection, describe_path, explained
from smeg.commands.declaration import Ask
from smeg.commands.members import MemberRow, PathKind
from smeg.commands.rules import Allowed
from smeg.commands.values import NodeName
from smeg.errors import LocalError, RemoteError, suppress_codes


class MemberVerdict(TypedDict):
    """The fields of the path are missing if no member is known to deliver the packets, as for the internet."""

    access: Explained
    to: NotRequired[NodeName]
    """The destination, or else its peer, subnet router or provider."""
    path: NotRequired[PathKind]
    relay: NotRequired[str]
    reason: NotRequired[str]
    round_trip_ms: NotRequired[float | None]
    loss: NotRequired[float | None]


def check_on_member(ask: Ask, mesh: str | None, node: str, destination: str, port: str | None) -> MemberVerdict:
    """Raises `SmegError`, also if the member does not answer."""
    found_in, member = find_member(ask, mesh, node)
    targets: list[MemberRow] = []
    with suppress_codes("unknown-node"):
        targets.append(find_member(ask, found_in["id"], destination)[1])
        destination = targets[0]["address"]  # Its name may be in other meshes, too.

    access = check_connection(ask, {"source": member["node"], "destination": destination, "port": port})
    if access["machines"]:
        raise LocalError("ambiguous-node", f"--on takes one destination, and {destination} has several", "name one")
    if not targets and access["mesh"] == found_in["name"]:
        targets = [find_member(ask, found_in["id"], each["node"])[1] for each in access.get("via", ())]
    if not targets:
        return {"access": explained(access, f"{member['name']} was not asked, as no member is known to deliver this")}

    path = _best_path(MemberReports(ask, found_in["id"]), member, targets)
    return {**path, "access": _with_path(access, member["name"], path)}


def _best_path(reports: MemberReports, member: MemberRow, targets: list[MemberRow]) -> MemberPath:
    """The first path that works. If none does, the last."""
    for target in targets:
        path = reports.require(member, target)["path"]
        if path is None:
            message = f"{member['name']} does not know {target['name']} yet"
            raise RemoteError("unknown-node", message, "try again shortly")
        if path["path"] != "none":
            break
    assert path is not None
    return path


def _with_path(access: Allowed, source: str, path: MemberPath) -> Explained:
    to = path["to"]["name"]
    if path["path"] == "self":
        return explained(access)
    if path["path"] != "none":
        return explained(access, describe_path(source, to, path["path"], path["relay"], path["reason"]))
    cause = ": ".join(filter(None, (f"{source} has no path to {to}", path["reason"])))
    if not access["allowed"] or access.get("blocked"):
        return explained(access)
    return explained({**access, "blocked": cause})
