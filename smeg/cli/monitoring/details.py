"""Implements `smeg-cli ip` and `show`, which print the address or the details of a member, device or DNS record."""

import shlex
from collections.abc import Mapping

import click

from smeg.cli.monitoring.members import loss_text, path_with_rtt, presence_text
from smeg.cli.output import ago, local_time, show_fields, size_text
from smeg.cli.parameters import MESH, NODE_OR_DEVICE
from smeg.cli.program import with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.details import SHOW, Details
from smeg.commands.members import DeviceRow, MemberRow, PathFields
from smeg.commands.names import NameRow
from smeg.errors import LocalError
from smeg.model.settings.owners import ordinary_tags

Fields = Mapping[str, str | None]
_RECORD_STATES = {
    "active": "resolves",
    "not-accepted": "its domain is not accepted",
    "needs-dns": "does not resolve: it needs DNS, but this host uses only a hosts file",
    "not-served": "does not resolve: neither dnsAddress nor hostsFile is set",
    "proxy-only": "resolves in the local proxy and in forwards",
    "needs-kernel": "does not resolve: split DNS needs a kernel interface",
    "no-target": "its target is gone",
    "endpoint": "public DNS answers instead, because it is the endpoint of a member",
    "not-found": "a lookup of the name has failed",
    "unchecked": "not checked yet",
}
_mesh_option = click.option("--mesh", type=MESH, metavar="MESH", help="Look only in this mesh.")


@click.command()
@click.argument("name", type=NODE_OR_DEVICE, required=False)
@click.option("-4", "--ipv4", "only_ipv4", is_flag=True, help="Print the IPv4 address, or fail.")
@click.option("-6", "--ipv6", "only_ipv6", is_flag=True, help="Print the IPv6 address, or fail.")
@_mesh_option
@with_settings
def ip(settings: CliSettings, name: str | None, only_ipv4: bool, only_ipv6: bool, mesh: str | None) -> None:
    """Print the IP address of this machine, or of NAME.

    NAME is a member, a device, or a DNS record. The command prints the IPv4 address if there is one, and otherwise the
    IPv6 address.

    `smeg-cli show NAME` prints both.
    """
    if only_ipv4 and only_ipv6:
        raise click.UsageError("give either -4 or -6")
    details = settings.ask(SHOW({"name": name, "mesh": mesh}))
    if problem := details["problem"]:
        raise LocalError(problem["code"], problem["message"], problem["hint"])

    ipv4 = None if only_ipv6 else details["ipv4"]
    ipv6 = None if only_ipv4 else details["address"]
    address = ipv4 or ipv6
    if address is None:
        kind = "IPv4 address" if only_ipv4 else "IPv6 address"
        command = f"smeg-cli show {shlex.quote(name)}" if name else "smeg-cli show"
        raise LocalError("no-address", f"{name or 'this node'} has no {kind}", f"see `{command}`")
    settings.show({"address": address}, lambda _: click.echo(address))


@click.command()
@click.argument("name", type=NODE_OR_DEVICE, required=False)
@_mesh_option
@with_settings
def show(settings: CliSettings, name: str | None, mesh: str | None) -> None:
    """Show the details of a member, a device or a DNS record.

    NAME can also be an address in the mesh. Without NAME, the command shows this machine.
    """
    settings.show(settings.ask(SHOW({"name": name, "mesh": mesh})), show_details)


def show_details(details: Details) -> None:
    dns_record = details["given_name"]
    row = details["member"] or details["device"]
    problem = details["problem"]

    fields: dict[str, str | None] = {}
    if dns_record:
        fields.update(_record_fields(dns_record))
    if row:
        fields["name"] = row["name"]
        fields["dns name"] = row.get("dns_name")
        fields["state"] = presence_text(row)
    fields["mesh"] = details["mesh"]["name"]
    fields["ipv4"] = details["ipv4"]
    fields["ipv6"] = details["address"]
    if problem:
        fields["no address"] = f"{problem['message']}; {problem['hint']}"
    fields["dns records"] = ", ".join(details["names"])
    if details["member"]:
        fields.update(_member_fields(details["member"]))
    if details["device"]:
        fields.update(_device_fields(details["device"]))
    if row:
        fields.update(_tunnel_fields(row))

    show_fields((label, value) for label, value in fields.items() if value)


def _record_fields(row: NameRow) -> Fields:
    has_site = row["site"] and not row["served_by"]  # A site names the location of a shared subnet.
    site = f" at {row['site']}" if has_site else ""
    return {
        "dns record": row["name"],
        "points to": None if row["forwarded"] else row["target"] + site,
        "served by": ", ".join(row["served_by"]),
        "forwarded to": " and ".join(row["servers"]) + site if row["forwarded"] else None,
        "on this host": _RECORD_STATES.get(row["state"], row["state"]),
    }


def _member_fields(row: MemberRow) -> Fields:
    former = f"{row['former_address']} until {local_time(row.get('former_until'))}" if "former_address" in row else None
    services = (f"{each['name']} {each['port']}/{each['protocol']}" for each in row["services"])
    flags = (("this machine", row["self"]), ("leader", row["leader"]), ("ephemeral", row["ephemeral"]))
    subnets = ["any subnet" if prefix == "::/0" else prefix for prefix in row["rights"]["prefixes"]]
    permissions = ["be an exit node"] if row["rights"]["exit"] else []
    permissions += [f"share {subnet}" for subnet in subnets]
    return {
        "former address": former,  # After a key rotation, the old address works for a while.
        "alias": row["alias"],
        "description": row["description"],
        "owner": row.get("owner"),
        "tags": ", ".join(ordinary_tags(row["tags"])),
        "dns-sd": ", ".join(services),
        "shares": ", ".join(row["shares"]),
        "offers": "an exit node" if row["exit"] else None,
        "access ends": local_time(row["ends"]),
        "may": ", ".join(permissions),
        "role": f"{row['role']}: {row['role_reason']}" if row["role_reason"] else row["role"],
        "is": ", ".join(flag for flag, applies in flags if applies),
        **path_fields(row),
        "endpoints": " ".join(row["endpoints"]),
        "version": row["version"],
        "admitted by": row["admitted_by"]["name"] if row["admitted_by"] else None,
        "id": row["node"],
    }


def _device_fields(row: DeviceRow) -> Fields:
    """`first_peer` is the device's primary peer, and `via` the one that serves it now."""
    return {
        "owner": row.get("owner"),
        "tags": ", ".join(ordinary_tags(row["tags"])),
        "device of": row["first_peer"],
        "spare": row["spare"],
        "served by": row["via"] if row["via"] != row["first_peer"] else None,
        "exit": "its peer" if row["uses_exit"] else None,
        "expires": local_time(row["expires"]),
        "access ends": local_time(row["ends"]),
        "needs a new file": "; ".join(row["outdated"]),
    }


def _tunnel_fields(row: MemberRow | DeviceRow) -> Fields:
    traffic = f"{size_text(row['received'])} received, {size_text(row['sent'])} sent"
    return {
        "public key": row["wireguard"],
        "handshake": None if row["handshake_age"] is None else ago(row["handshake_age"]),
        "traffic": traffic if row["received"] or row["sent"] else None,
    }


def path_fields(row: PathFields) -> dict[str, str]:
    """The details of the path to a member, by label. Unknown values are empty."""
    age = row.get("path_age", row.get("silent"))  # `silent`: seconds without a response
    size = row.get("packet_size")
    loss = loss_text(row)
    return {
        "path": path_with_rtt(row),
        "lost earlier": f"{loss} of the test pings that smeg-node sent recently" if loss else "",
        "reason": _reason_text(str(row.get("reason") or "")),
        "since": "" if age is None else ago(age),
        "path mtu": f"{size} bytes" if size else "",
        "preshared key": _preshared_key_text(row),
    }


def _reason_text(reason: str) -> str:
    """Reword the daemon's reason: among the details of another member, "this node" would seem to mean that member.
    The released response has only this text (from `actors.control.reports.paths.path_reports`), and no reason code."""
    text = reason.replace("this node is a client", "the local machine is a client")
    remark = "hole punching runs only while there is traffic, and has found no direct path"
    return f"{text}; {remark}" if reason.endswith(" is a client") else text


def _preshared_key_text(row: PathFields) -> str:
    state = row.get("preshared_key")
    age = row.get("preshared_key_age")
    if state in (None, "none"):
        reason = row.get("preshared_key_reason")
        return f"none: {reason}" if reason else str(state or "")
    agreed = "from before smeg-node started" if age is None else f"agreed on {ago(age)}"
    return agreed if state == "used" else f"{agreed}, used from the next handshake on"
