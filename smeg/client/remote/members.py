"""Looks up members and their addresses, and tests whether they respond through the mesh."""

from base64 import b64decode
from collections.abc import Sequence
from contextlib import suppress
from ipaddress import IPv6Address

from smeg.client.remote.own_node import LocalNode
from smeg.commands.members import MEMBERS, MemberRow
from smeg.commands.values import SHORT_ID_LENGTH
from smeg.documents.addresses import MAX_COLLISION, overlay_address
from smeg.errors import LocalError
from smeg.model.membership.name_resolution import Candidate, NameResolver, ambiguous_name_error, unknown_node


def find_members(rows: Sequence[MemberRow], texts: Sequence[str]) -> list[MemberRow]:
    """The members with these names, aliases or ids, each of them once. Raises `LocalError`."""
    resolver = NameResolver(Candidate(row, row["node"], (row["name"], row["alias"])) for row in rows)
    chosen = {}
    for text in texts:
        matches = resolver.meanings(text)
        if not matches:
            raise unknown_node(text, names=resolver.names())
        if len(matches) > 1:
            raise ambiguous_name_error(text, [f"{row['name']} {row['node'][:SHORT_ID_LENGTH]}" for row in matches])
        chosen[matches[0]["node"]] = matches[0]
    return list(chosen.values())


def find_member(local: LocalNode, mesh: str, node: str) -> MemberRow | None:
    return next((row for row in local.ask(MEMBERS({"mesh": mesh}))["members"] if row["node"] == node), None)


def address_of(mesh: str, member: MemberRow) -> IPv6Address:
    """Derive a member's address from the mesh id and its key, so that the daemon cannot redirect ssh to another host.
    Raises `LocalError` if the daemon reports a different address."""
    with suppress(ValueError):
        for collision in range(MAX_COLLISION + 1):  # After an address collision, a counter changes the hash.
            address = overlay_address(mesh, b64decode(member["wireguard"]), collision)
            if str(address) == member["address"]:
                return address
    raise LocalError("bad-reply", f"smeg-node reports an address for {member['name']} that does not match its key")


def why_unreachable(local: LocalNode, mesh: str, node: str) -> str | None:
    """None if the member answers a ping and its daemon is alive. Otherwise the reason, in words."""
    member = find_member(local, mesh, node)
    if member is None:
        return "this machine does not list it as a member"
    if not local.answers_ping(address_of(mesh, member)):
        return "it does not answer pings through the mesh"
    return None if member["state"] == "alive" else f"its state in the mesh is {member['state']}"
