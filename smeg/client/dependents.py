"""Lists what the other members lose if this node goes away: a relay, devices, subnets, services or an exit node."""

from collections.abc import Iterable, Iterator, Sequence

from smeg.commands.members import MemberList, MemberRow
from smeg.commands.shares import ServiceAddressRow
from smeg.util.notation import first_few


def dependency_warnings(member_list: MemberList) -> Iterator[str]:
    """A sentence for each way in which the members and devices of one mesh depend on this node."""
    mesh = member_list["mesh"]["name"]
    own = next((row for row in member_list["members"] if row["self"]), None)
    if own is None:
        return
    others = [row for row in member_list["members"] if not row["self"] and row["state"] != "pruned"]

    yield from _relay_warnings(mesh, own, others)
    yield from _device_warnings(mesh, own, member_list)

    shared_by_others = {network for row in others for network in row["shares"]}
    shared_only_here = set(own["shares"]) - shared_by_others
    if shared_only_here:
        yield f"{mesh} reaches subnets only through this machine: {first_few(shared_only_here)}"

    if own["exit"]:
        users = "members that have chosen it" if any(row["exit"] for row in others) else "its users"
        consequence = f"{users} lose internet access unless they have set --or-direct"
        yield f"this machine is an exit node of {mesh}, and {consequence}"


def _relay_warnings(mesh: str, own: MemberRow, others: Sequence[MemberRow]) -> Iterator[str]:
    # The first entry of `via` is a client's relay.
    relayed = [row for row in others if row["via"]]
    clients = [row["name"] for row in relayed if row["via"][0]["node"] == own["node"]]
    if clients:
        has_other_peer = any(row["role"] == "peer" and row["state"] == "alive" for row in others)
        consequence = "they have to move to another peer" if has_other_peer else "no other peer is online"
        yield f"clients in {mesh} use this machine as their relay, and {consequence}: {first_few(clients)}"


def _device_warnings(mesh: str, own: MemberRow, member_list: MemberList) -> Iterator[str]:
    # `statics` lists the devices.
    devices = [row for row in member_list["statics"] if row["peer"] == own["node"] and not row["disabled"]]
    without_spare = [row["name"] for row in devices if not row["spare"]]
    with_spare = [row["name"] for row in devices if row["spare"] and not row.get("failover")]
    if without_spare:
        yield f"devices reach {mesh} only through this machine: {first_few(without_spare)}"
    if with_spare:
        yield f"devices in {mesh} have to switch to their spare tunnel: {first_few(with_spare)}"


def last_provider_warnings(services: Iterable[ServiceAddressRow], own: str) -> Iterator[str]:
    """A sentence for each service whose only healthy provider is the node with the id `own`."""
    for service in services:
        healthy = [each["node"] for each in service["providers"] if each["state"] == "healthy"]
        if healthy == [own]:
            yield f"this machine is the only healthy provider of the service {service['name']} in {service['mesh']}"
