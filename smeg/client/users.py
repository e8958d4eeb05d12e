"""Finds who uses an exit node or a shared subnet, and so would lose it.

A member's report says which exit nodes it uses now, even while it is idle. The connection log of the exit node or the
subnet router has all other sources, but only tells of the past. Whoever neither covers is named as unknown.
"""

from collections.abc import Iterable, Mapping, Sequence
from ipaddress import ip_network
from typing import NamedTuple, TypedDict

from smeg.client.connections import MAX_CHECKED_MEMBERS, connections_of
from smeg.client.member_reports import MemberReports, find_member
from smeg.client.questions import ask_each
from smeg.commands.connections import ConnectionRow
from smeg.commands.declaration import Ask
from smeg.commands.members import MEMBERS, MemberList, MemberRow
from smeg.commands.shares import SHARES, ShareRow
from smeg.errors import SmegError
from smeg.util.notation import short_duration

RECENT_SECONDS = 600
"""For how long a packet to the internet counts as use, if its source has not reported."""
_MAX_NAMES = 12
_ANY_SUBNET = "::/0"
"""As a permission, this covers IPv4 too."""


class Usage(TypedDict):
    network: str
    """A shared subnet, or `internet` for an exit node."""
    users: list[str]
    unknown: list[str]
    """The machines that may be users, too."""
    gap: str
    """Why the member's connection log is missing, so that there may be further users. Otherwise empty."""
    summary: str
    """The users in a few words."""
    loss: str
    """Who would lose what, as sentences."""


class _Log(NamedTuple):
    passed: Sequence[ConnectionRow] = ()
    incomplete: Sequence[str] = ()
    covers: int = 0
    gap: str = ""


def users_of(
    ask: Ask, mesh: str, node: str, *, exit_: bool = False, prefixes: Sequence[str] = (), subnet: str = ""
) -> list[Usage]:
    """The users of a member as an exit node, of its subnets within `prefixes`, and of exactly `subnet`. What it does
    not offer now is left out. Raises `SmegError`."""
    found_in, member = find_member(ask, mesh, node)
    shares = ask(SHARES({}))["shares"] if prefixes or subnet else []
    own = [each for each in shares if each["node"] == member["node"] and each["mesh"] == found_in["name"]]
    chosen = [each for each in own if each["network"] == subnet or _is_covered(each, prefixes)]
    is_exit = exit_ and member["exit"]
    if not is_exit and not chosen:
        return []

    log = _read_log(ask, found_in["id"], member)
    usages = [_subnet_usage(share, log) for share in chosen]
    if is_exit:
        machines = ask(MEMBERS({"mesh": found_in["id"]}))
        usages.insert(0, _exit_usage(member, machines, _reported_exits(ask, machines), log))
    return usages


def _read_log(ask: Ask, mesh: str, member: MemberRow) -> _Log:
    try:
        log = connections_of(ask, mesh, "" if member["self"] else member["node"])
    except SmegError as error:
        return _Log(gap=error.problem.message.replace(member["node"], member["name"]))
    passed = [row for row in log["connections"] if row["result"] in ("allowed", "unknown")]
    return _Log(passed, log["incomplete"], log["covers"])


def _reported_exits(ask: Ask, machines: MemberList) -> dict[str, list[str]]:
    """The names of the exit nodes in use, by the id of each member that has answered."""
    rows = {row["node"]: row for row in machines["members"]}
    is_admin = any(row["self"] and row.get("admin") for row in rows.values())
    asks_others = is_admin and len(rows) <= MAX_CHECKED_MEMBERS
    asked = [node for node, row in rows.items() if row["self"]]
    if asks_others:
        asked += [node for node, row in rows.items() if row["state"] == "alive" and not row["self"]]
    source = MemberReports(ask, machines["mesh"]["id"])
    reports = ask_each(asked, lambda node: source.of(rows[node]))
    return {node: report["exit"]["used"] for node, report in reports if report["exit"] is not None}


def _exit_usage(exit_node: MemberRow, machines: MemberList, reported: Mapping[str, list[str]], log: _Log) -> Usage:
    carriers = _carriers(exit_node, machines["members"], reported)
    users = {row["name"] for row in carriers[1:]}
    carrier_ids = {row["node"] for row in carriers}
    settled = {row["name"] for row in machines["members"] if row["node"] in reported} | {exit_node["name"]}
    silent = {row["name"] for row in machines["members"] if row["node"] not in reported} - {exit_node["name"]}
    for device in machines["statics"]:
        if device["peer"] in carrier_ids and device["uses_exit"] and not device["disabled"]:
            users.add(device["name"])
        if device["peer"] in reported:
            settled.add(device["name"])

    senders = {row["from"] for row in log.passed if row["to"] == "internet" and row["age"] <= RECENT_SECONDS}
    # A member gives up its IPv4 address when it stops using an exit node, and the log can then no longer name it.
    shared = [network for row in machines["members"] for network in row["shares"]]
    former = {each for each in senders if _is_within(each, ["0.0.0.0/0"]) and not _is_within(each, shared)}
    users |= senders - settled - former
    unknown = silent | (set(log.incomplete) - settled)
    name = exit_node["name"]
    unused = f"No user of the exit node {name} was found."
    return _usage("internet", f"internet access through {name}", users, unknown, log.gap, unused)


def _carriers(exit_node: MemberRow, members: Sequence[MemberRow], reported: Mapping[str, list[str]]) -> list[MemberRow]:
    """The exit node, and then the members that use it, directly or through another exit node."""
    found = [exit_node]
    for upstream in found:  # The loop also visits what it appends.
        known = {row["node"] for row in found}
        users = [row for row in members if upstream["name"] in reported.get(row["node"], ())]
        found += [row for row in users if row["node"] not in known]
    return found


def _subnet_usage(share: ShareRow, log: _Log) -> Usage:
    users = {row["from"] for row in log.passed if _is_within(row["to"], _networks_of(share))}
    access = f"{share['network']} through {share['name']}"
    unused = f"No connection to {access} was recorded in the last {short_duration(max(1, log.covers))}."
    return _usage(share["network"], access, users, set(log.incomplete), log.gap, unused)


def _usage(network: str, access: str, users: set[str], uncovered: set[str], gap: str, unused: str) -> Usage:
    unknown = uncovered - users
    names = _listed(users)
    loss = f"{names} would lose {access}." if users else unused
    summary = names or "nobody now"
    if gap and users:
        loss += f" Whether others use it is unknown: {gap}."
        summary += "; others unknown"
    elif gap:
        loss = f"Who uses {access} is unknown: {gap}."
        summary = f"unknown: {gap}"
    elif unknown:
        loss += f" Whether {_listed(unknown)} would lose it is unknown."
    return {
        "network": network, "users": sorted(users), "unknown": sorted(unknown), "gap": gap,
        "summary": summary, "loss": loss,
    }  # fmt: skip


def _listed(names: set[str]) -> str:
    more = f" and {len(names) - _MAX_NAMES} more" if len(names) > _MAX_NAMES else ""
    return ", ".join(sorted(names)[:_MAX_NAMES]) + more


def _networks_of(share: ShareRow) -> list[str]:
    return [each for each in (share["network"], share["range"]) if each]


def _is_covered(share: ShareRow, prefixes: Sequence[str]) -> bool:
    return _ANY_SUBNET in prefixes or any(_is_within(each, prefixes) for each in _networks_of(share))


def _is_within(inner: str, networks: Iterable[str]) -> bool:
    """False for a text that is no address or network, such as a member's name in the log."""
    for network in networks:
        try:
            outer, candidate = ip_network(network, strict=False), ip_network(inner)
        except ValueError:
            continue
        if outer.version == candidate.version and outer.prefixlen <= candidate.prefixlen and outer.overlaps(candidate):
            return True
    return False
