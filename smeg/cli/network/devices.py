"""Implements `smeg-cli device`, which manages phones and other plain WireGuard clients that run no daemon.

A device's "file" is its wg-quick configuration. An optional second file connects to a spare peer.
A shared subnet may also have a mapped subnet (1:1 NAT).

Commands that change a device import their workflows late, which would double the run time of `device list`.
"""

import time
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Unpack

import click

from smeg.cli.expiry_parameters import LASTS, Expiry
from smeg.cli.mesh_of_machine import mesh_of_machine
from smeg.cli.output import Cell, ago, cell_text, local_time, show_rows, size_text
from smeg.cli.parameters import DEVICE, NODE, mesh_argument, output_option, owner_option
from smeg.cli.program import report, report_with_hint, shared_options, show_done, show_warning, with_settings
from smeg.cli.reach import reach_option
from smeg.cli.settings import CliSettings
from smeg.commands.devices import (
    ENABLE_DEVICE,
    LIST_DEVICES,
    MAX_DEVICE_LIFETIME,
    MAX_DEVICE_MTU,
    MIN_DEVICE_MTU,
    PREPARE_DEVICE,
    SECOND_DNS_REASON,
    DeviceList,
)
from smeg.commands.members import DeviceRow
from smeg.commands.values import NEVER
from smeg.model.settings.owners import ordinary_tags

if TYPE_CHECKING:
    from smeg.cli.network.device_files import FileValues


def _ordinary_tag(text: str) -> str:
    # Imported late: `device list` needs none of the configuration's parsers.
    from smeg.cli.network_parameters import ordinary_tag

    return ordinary_tag(text)


_FILE_OPTIONS = (
    output_option("Write a file for the apps of Windows and macOS, such as laptop.conf."),
    click.option("--qr", is_flag=True, help="Show the QR code even in a pipe, or with --output."),
    click.option("--exit/--no-exit", default=None, help="Use the peer as the device's exit node (full tunnel)."),
    click.option("--networks", multiple=True, metavar="LIST",
                 help="More shared subnets for the device's AllowedIPs, separated by commas. The word `ranges` routes "
                     "the peer's IPv4 subnets only by their mapped addresses."),
    click.option("--endpoint", metavar="HOST[:PORT]",
                 help="The address or host name at which the device reaches its peer."),
    click.option("--mtu", type=click.IntRange(MIN_DEVICE_MTU, MAX_DEVICE_MTU), metavar="BYTES",
                 help=f"The MTU of the tunnel. Default for a new device: {MIN_DEVICE_MTU}."),
    click.option("--dns", multiple=True, metavar="LIST",
                 help="The device's DNS servers, or `none` to leave its DNS unchanged. Member names resolve only if "
                     "the word `mesh` comes first, as in mesh,9.9.9.9. Default: `mesh`, or for a guest without "
                     "--exit, `none`."),
    click.option("--failover", type=NODE, metavar="PEER",
                 help="Add this other peer to the file. It takes over automatically while the first is down."),
    click.option("--spare", type=NODE, metavar="PEER",
                 help="Create a second WireGuard file for this other peer, as a fallback while the first is down."),
    click.option("--tag", "tags", type=_ordinary_tag, multiple=True, metavar="TAG",
                 help="An ACL tag for the device; can be repeated. Only an admin can assign tags."),
    owner_option,
    click.option("--public-key", metavar="KEY", help="The public key of a key pair generated on the device."),
    click.option("--expires", type=Expiry(MAX_DEVICE_LIFETIME),
                 help="When the device is removed for good: a duration such as 12h or 30d, a time as in `device list`, "
                     "or `never` (the default for a new device)."),
)  # fmt: skip


def _file_options[F: Callable[..., None]](command: F) -> F:
    for option in reversed(_FILE_OPTIONS):
        command = option(command)
    return command


@click.group("device")
@shared_options
def devices_group() -> None:
    """Add, change or remove phones and computers with the WireGuard app."""


@devices_group.command()
@mesh_argument
@click.argument("name")
@click.option("--peer", type=NODE, metavar="PEER", help="On an admin: the peer that the device connects to.")
@click.option("--lasts", type=LASTS,
              help="On an admin: end its access after this time, such as 30d. `grant --lasts` extends it.")  # fmt: skip
@_file_options
@reach_option
@with_settings
def add(
    settings: CliSettings,
    peer: str | None,
    lasts: int | None,
    reach: tuple[str, ...],
    **values: Unpack[FileValues],
) -> None:
    """Add a phone or computer that connects to a peer with the WireGuard app.

    Run this on an admin, or on a peer that the device can reach. An admin behind NAT chooses a public peer. The command
    shows a QR code on a terminal, and prints the WireGuard file in a pipe. This is the only copy of the private key.

    The device can reach members by name, shared subnets and bridged meshes. `smeg-cli device remove NAME` removes it.
    """
    from smeg.cli.network.device_files import issue_files

    issue_files(settings, values, is_renewal=False, peer=peer, lasts=lasts, reach=list(reach) or None)


@devices_group.command()
@mesh_of_machine("name")
@click.argument("name", type=DEVICE)
@click.option("--peer", type=NODE, metavar="PEER", help="On an admin: move it to this peer, even if its own is gone.")
@_file_options
@click.option("--no-spare", is_flag=True, help="Remove the peer of --failover or --spare.")
@with_settings
def renew(settings: CliSettings, peer: str | None, no_spare: bool, **values: Unpack[FileValues]) -> None:
    """Create a new key and WireGuard file for a device, and revoke its old key.

    The device keeps its name, its IPv4 address, its expiry, and the options that you do not give again. The value
    `auto` resets --networks, --endpoint or --dns. Run this on an admin, or on the device's peer if the device has no
    tags and does not appear in the access rules.
    """
    from smeg.cli.network.device_files import issue_files
    from smeg.client.device_removal import locate_device
    from smeg.client.devices import prepare_move

    has_spare = values["spare"] is not None or values["failover"] is not None
    if no_spare and (values["spare"] or values["failover"]):
        raise click.UsageError(f"give either {'--spare' if values['spare'] else '--failover'} or --no-spare")
    move = prepare_move(settings.ask, values["mesh"], values["name"], peer) if peer else None
    # The number of files has to be known before anything is changed.
    if no_spare:
        values["spare"] = ""  # This removes the spare peer.
    elif not has_spare and move is not None:
        has_second_file = move["spare"] and not move["failover"]
        values["spare"] = move["spare"] if has_second_file else None
    elif not has_spare:
        own_peer, name = locate_device(settings.ask, values["mesh"], values["name"])
        current = own_peer.ask(PREPARE_DEVICE({"mesh": values["mesh"], "name": name, "renew": True}))
        values["spare"] = None if current.get("failover") else current["spare_id"] or None
    issue_files(settings, values, is_renewal=True, move=move)


@devices_group.command("list")
@mesh_argument
@with_settings
def list_(settings: CliSettings, mesh: str) -> None:
    """List the devices of all peers, and say which need a new file.

    RECEIVED and SENT count the traffic of this node's own tunnel with a device.
    """
    settings.show(settings.ask(LIST_DEVICES({"mesh": mesh})), _show_devices)


def _show_devices(result: DeviceList) -> None:
    rows = sorted(result["devices"], key=lambda row: cell_text(row, "name"))
    if not rows:
        report("note", "no peer serves a device; `smeg-cli device add NAME` adds one")
        report("hint", "`smeg-cli members --all` lists the devices whose peer is absent or has become a client")
        return

    columns = dict(_COLUMNS)
    for title, field in _OPTIONAL_COLUMNS.items():
        if not any(row.get(field) for row in rows):
            del columns[title]
    show_rows(rows, columns, optional=("ADDRESS", "SENT", "RECEIVED", "EXPIRES", "TAGS", "EXIT"))

    for row in rows:
        for reason in row["outdated"]:
            needs = "may need" if reason == SECOND_DNS_REASON else "needs"
            report("note", f"{row['name']} {needs} a new file: {reason}")
    if any(row["outdated"] for row in rows):
        report("hint", "for a new file, run `smeg-cli device renew NAME` on its peer or an admin")


def _last_connected(row: DeviceRow) -> str:
    if row["disabled"]:
        return "expired" if (row["ends"] or NEVER) <= time.time() else "disabled"
    if row["connected"]:
        return "now"
    if last := row["last_connected"]:
        return ago(max(0, time.time() - last))
    return "never"


def _expiry_text(row: DeviceRow) -> str:
    end = min(row["expires"], row["ends"] or NEVER)
    return "never" if end == NEVER else local_time(end)


_COLUMNS: Mapping[str, Cell[DeviceRow]] = {
    "DEVICE": "name",
    "IPV4": "ipv4",
    "ADDRESS": "address",
    "VIA": "via",
    "SPARE": lambda row: f"{row['spare']} (automatic)" if row.get("failover") else cell_text(row, "spare"),
    "EXIT": lambda row: "yes" if row["uses_exit"] else "",
    "OWNER": "owner",
    "TAGS": lambda row: cell_text({"tags": ordinary_tags(row["tags"])}, "tags"),
    "CONNECTED": _last_connected,
    "EXPIRES": _expiry_text,
    "RECEIVED": lambda row: size_text(row["received"] or None),
    "SENT": lambda row: size_text(row["sent"] or None),
}
_OPTIONAL_COLUMNS = {
    "OWNER": "owner",
    "SPARE": "spare",
    "EXIT": "uses_exit",
    "TAGS": "tags",
    "RECEIVED": "received",
    "SENT": "sent",
}
"""The columns that are omitted if no device has a value in the given field."""


@devices_group.command()
@mesh_argument
@click.argument("name", type=DEVICE)
@with_settings
def remove(settings: CliSettings, mesh: str, name: str) -> None:
    """Remove a device.

    Run this on the peer that added the device ("device of" in `smeg-cli show NAME`). On any other admin, the command
    evicts the device, which bans its key permanently. So it does for a device that only `members --all` shows.

    If several peers have a device of this name, an admin has to write NAME.PEER. Other peers remove their own.
    """
    from smeg.client.device_removal import remove_device

    result = remove_device(settings.ask, mesh, name)
    show_done(settings, result, f"{name} is no longer in {mesh}")
    if settings.machine_format is not None:
        return
    if result["evicted"]:
        device = f"{result['name']} ({result.get('address')}) was a device of {result.get('peer')}"
        report("note", f"{device}, so it is evicted: its key is banned permanently")
    for warning in result["warnings"]:
        report_with_hint("warning", warning)


@devices_group.command()
@mesh_of_machine("name")
@click.argument("name", type=DEVICE)
@with_settings
def disable(settings: CliSettings, mesh: str, name: str) -> None:
    """Suspend a device until `device enable`.

    Run this on its peer or an admin. The device keeps its name, its addresses and its tags.
    """
    from smeg.client.device_removal import suspend_device

    result = suspend_device(settings.ask, mesh, name)
    show_done(settings, result, f"{name} is disabled" if result["changed"] else f"{name} was disabled already")
    show_warning(settings, result.get("warning"))
    if result["spare"] and settings.machine_format is None:
        report("note", f"the spare peer {result['spare']} also blocks all but public DNS once it receives this change")


@devices_group.command()
@mesh_of_machine("name")
@click.argument("name", type=DEVICE)
@with_settings
def enable(settings: CliSettings, mesh: str, name: str) -> None:
    """Let a disabled device connect again, with its existing file."""
    from smeg.client.device_removal import locate_device

    peer, label = locate_device(settings.ask, mesh, name)
    result = peer.ask(ENABLE_DEVICE({"mesh": mesh, "name": label}))
    show_done(settings, result, f"{name} may connect again" if result["changed"] else f"{name} was not disabled")
    show_warning(settings, result.get("warning"))
