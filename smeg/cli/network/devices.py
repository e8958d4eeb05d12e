"""Implements `smeg-cli device`, which manages phones and other plain WireGuard clients that run no daemon.

A device's "file" is its wg-quick configuration. An optional second file connects to a spare peer.
A shared subnet may also have a mapped subnet (1:1 NAT).
"""

from __future__ import annotations

import os
import shlex
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import TypedDict, Unpack

import click
import msgspec

from smeg.cli.expiry_parameters import LASTS, Expiry
from smeg.cli.mesh_of_machine import mesh_of_machine
from smeg.cli.network_parameters import owner_option
from smeg.cli.output import Cell, ago, cell_text, local_time, show_rows, size_text
from smeg.cli.parameters import DEVICE, NODE, mesh_argument, output_option
from smeg.cli.program import report, shared_options, show_done, show_warning, with_settings
from smeg.cli.qr import print_qr_code
from smeg.cli.reach import ignored_yes_option, reach_option, report_reach
from smeg.cli.settings import CliSettings
from smeg.client.device_file_names import MAX_TUNNEL_NAME, SPARE_SUFFIX, is_valid_file_name
from smeg.client.devices import NewFiles, locate_device, new_device, remove_device
from smeg.commands.devices import (
    DISABLE_DEVICE,
    ENABLE_DEVICE,
    LIST_DEVICES,
    MAX_DEVICE_LIFETIME,
    MAX_DEVICE_MTU,
    MIN_DEVICE_MTU,
    PREPARE_DEVICE,
    DeviceList,
    DeviceOptions,
)
from smeg.commands.members import DeviceRow
from smeg.edges.system.user_files import PRIVATE, new_file
from smeg.model.devices.device_list import NEVER
from smeg.model.devices.files import SECOND_DNS_REASON
from smeg.model.settings.owners import ordinary_tags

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
                     "the word `mesh` comes first, as in mesh,9.9.9.9. Default: `mesh`."),
    click.option("--spare", type=NODE, metavar="PEER",
                 help="Create a second WireGuard file for this other peer, as a fallback while the first is down."),
    click.option("--tag", "tags", multiple=True, metavar="TAG",
                 help="An ACL tag for the device; can be repeated. Only an admin can assign tags."),
    owner_option,
    click.option("--public-key", metavar="KEY", help="The public key of a key pair generated on the device."),
    click.option("--expires", type=Expiry(MAX_DEVICE_LIFETIME),
                 help="When the device is removed for good: a duration such as 12h or 30d, a time as in `device list`, "
                     "or `never` (the default for a new device)."),
)  # fmt: skip


class _FileValues(TypedDict):
    """The values of MESH, NAME and `_FILE_OPTIONS`."""

    mesh: str
    name: str
    output: Path | None
    qr: bool
    exit: bool | None
    networks: tuple[str, ...]
    endpoint: str | None
    mtu: int | None
    dns: tuple[str, ...]
    spare: str | None
    tags: tuple[str, ...]
    owner: str | None
    public_key: str | None
    expires: int | None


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
@ignored_yes_option
@with_settings
def add(
    settings: CliSettings,
    peer: str | None,
    lasts: int | None,
    reach: tuple[str, ...],
    **values: Unpack[_FileValues],
) -> None:
    """Add a phone or computer that connects to a peer with the WireGuard app.

    Run this on an admin, or on a peer that the device can reach. An admin behind NAT chooses a public peer. The command
    shows a QR code on a terminal, and prints the WireGuard file in a pipe. This is the only copy of the private key.

    The device can reach members by name, shared subnets and bridged meshes. `smeg-cli device remove NAME` removes it.
    """
    _issue_files(settings, values, is_renewal=False, peer=peer, lasts=lasts, reach=list(reach) or None)


@devices_group.command()
@mesh_of_machine("name")
@click.argument("name", type=DEVICE)
@_file_options
@click.option("--no-spare", is_flag=True, help="Remove the spare peer, and make no second file.")
@with_settings
def renew(settings: CliSettings, no_spare: bool, **values: Unpack[_FileValues]) -> None:
    """Create a new key and WireGuard file for a device, and revoke its old key.

    The device keeps its name, its IPv4 address, its expiry, and the options that you do not give again. The value
    `auto` resets --networks, --endpoint or --dns. Run this on an admin, or on the device's peer if the device has no
    tags and does not appear in the access rules.
    """
    if no_spare and values["spare"]:
        raise click.UsageError("give either --spare or --no-spare")
    if no_spare:
        values["spare"] = ""  # This removes the spare peer.
    elif values["spare"] is None:
        peer, name = locate_device(settings.ask, values["mesh"], values["name"])
        current = peer.ask(PREPARE_DEVICE({"mesh": values["mesh"], "name": name, "renew": True}))
        values["spare"] = current["spare_id"] or None
    _issue_files(settings, values, is_renewal=True)


def _issue_files(
    settings: CliSettings,
    values: _FileValues,
    *,
    is_renewal: bool,
    peer: str | None = None,
    lasts: int | None = None,
    reach: list[str] | None = None,
) -> None:
    """Add or renew a device, and write or print its files. If that output fails, a new device is removed again."""
    output, qr, public_key = values["output"], values["qr"], values["public_key"]
    options = _device_options(values, peer)
    if lasts == NEVER:
        options["never_expires"] = True
        lasts = None
    has_spare = bool(options.get("spare"))
    is_text_output = settings.machine_format is None
    prints_files = output is None and is_text_output
    as_qr = _choose_qr(qr=qr, prints_files=prints_files, has_private_key=public_key is None, has_spare=has_spare)
    paths = _output_paths(output, has_spare)
    shown_warnings: list[str] = []

    def warn(warnings: list[str]) -> None:
        if is_text_output:
            shown_warnings.extend(warnings)
            _warn_and_confirm(warnings, may_prompt=as_qr)

    with ExitStack() as stack:
        # Create the files first, so that an unwritable path fails before the daemon changes anything.
        writers = [stack.enter_context(new_file(path, PRIVATE)) for path in paths]
        files = stack.enter_context(new_device(settings.ask, options, public_key, is_renewal, warn, lasts, reach=reach))
        for write, text in zip(writers, _texts_by_heading(files).values(), strict=False):
            write(text)
        settings.show(_json_result(files, paths), lambda _: _print_files(files, paths, as_qr))
        sys.stdout.flush()
        if is_text_output:
            # These come last, because a QR code would scroll them out of the window.
            for remark in files["remarks"]:
                if remark not in shown_warnings:
                    label = "warning" if remark in files["warnings"] else "note"
                    report(label, remark)

    if is_text_output:
        _report_issued(files, options["mesh"], is_renewal)
        if reach:
            report_reach(values["owner"], reach)
        _show_import_hints(files, options["mesh"], paths, as_qr)


def _report_issued(files: NewFiles, mesh: str, is_renewal: bool) -> None:
    if is_renewal:
        outcome = f"{files['name']} has a new key, and its old file no longer works; it is {files['dns_name']}"
    else:
        outcome = f"{files['name']} is now in {mesh} as {files['dns_name']}"
    report("done", f"{outcome}, at {files['ipv4']} and {files['address']}")
    if ends := files.get("ends"):
        report("note", f"the access ends on {local_time(ends)}; `smeg-cli grant NODE --lasts DURATION` extends it")


def _choose_qr(*, qr: bool, prints_files: bool, has_private_key: bool, has_spare: bool) -> bool:
    """Whether to show QR codes: with --qr, or by default on a terminal. Raises `UsageError` for conflicting options."""
    if qr and not has_private_key:
        reason = "the WireGuard apps cannot import a QR code without a private key"
        raise click.UsageError(f"{reason}: leave out --qr or --public-key")
    if has_spare and prints_files and not (qr or sys.stdout.isatty()):
        reason = "a spare peer means two files, which do not fit into one pipe"
        raise click.UsageError(f"{reason}: add --output FILE or --qr")
    return qr or (prints_files and has_private_key and sys.stdout.isatty())


def _device_options(values: _FileValues, peer: str | None) -> DeviceOptions:
    """The values that have the name of a field. Options that were not given are dropped."""
    fields = {**values, "peer": peer}
    if values["expires"] == NEVER:
        fields |= {"expires": None, "never_expires": True}
    given = {name: value for name, value in fields.items() if value not in (None, ())}
    return msgspec.convert(given, DeviceOptions)


def _warn_and_confirm(warnings: list[str], may_prompt: bool) -> None:
    """Print the warnings. Ask only a user who waits for a QR code, so that scripts that write files do not hang."""
    for warning in warnings:
        report("warning", warning)
    if may_prompt and all(os.isatty(descriptor) for descriptor in (0, 1, 2)):
        click.confirm("Continue anyway?", abort=True, err=True)


def _output_paths(output: Path | None, has_spare: bool) -> list[Path]:
    """The files to write. The apps name a tunnel after its file, so the spare's name is cut to their length limit."""
    if output is None:
        return []
    short_stem = output.stem[: MAX_TUNNEL_NAME - len(SPARE_SUFFIX)]
    spare = output.parent / f"{short_stem}{SPARE_SUFFIX}{output.suffix}"
    return [output, spare] if has_spare else [output]


def _texts_by_heading(files: NewFiles) -> dict[str, str]:
    texts = {f"the main tunnel, via {files['via']}": files["configuration"]}
    if "spare_configuration" in files:
        texts[f"the spare tunnel, via {files['spare']}"] = files["spare_configuration"]
    return texts


def _json_result(files: NewFiles, paths: list[Path]) -> Mapping[str, object]:
    """The result for --json. Written files are given by path, so that their private key is not printed."""
    if not paths:
        return dict(files)
    result = {field: value for field, value in files.items() if not field.endswith("configuration")}
    for field, path in zip(("file", "spare_file"), paths, strict=False):
        result[field] = str(path)
    return result


def _print_files(files: NewFiles, paths: list[Path], as_qr: bool) -> None:
    """Print the files as QR codes or, unless they were written to `paths`, as text."""
    if paths and not as_qr:
        return
    texts = _texts_by_heading(files)
    for number, (heading, text) in enumerate(texts.items(), 1):
        if len(texts) > 1:
            report(f"{number} of {len(texts)}", heading)
        if as_qr:
            print_qr_code(text)
        else:
            click.echo(text, nl=False)


def _show_import_hints(files: NewFiles, mesh: str, paths: list[Path], as_qr: bool) -> None:
    for path, heading in zip(paths, _texts_by_heading(files), strict=False):
        report("note", f"{path} is {heading}" if len(paths) > 1 else f"its file is {path}")
    if paths and not is_valid_file_name(paths[0].name):
        advice = f"rename the file to {files['file_name']}"
        report("warning", f"the apps may refuse the name {paths[0].name} for a tunnel: {advice}")
    if not files["has_private_key"]:
        report("hint", "the private key is missing: in the app, paste the other lines below the device's PrivateKey")
    elif as_qr:
        report("hint", "scan this with the WireGuard app; keep it secret, because it has the private key")
        if not paths:
            command = shlex.join(["smeg-cli", "device", "renew", mesh, files["name"], "--output", files["file_name"]])
            report("hint", f"for a Mac or PC, replace the code with a file: `{command}`")
    elif paths:
        report("hint", "import this into the WireGuard app, and delete it here, because it has the private key")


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
    "SPARE": "spare",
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
    result = remove_device(settings.ask, mesh, name)
    show_done(settings, result, f"{name} is no longer in {mesh}")
    show_warning(settings, result.get("warning"))
    if result["evicted"] and settings.machine_format is None:
        device = f"{result['name']} ({result.get('address')}) was a device of {result.get('peer')}"
        report("note", f"{device}, so it is evicted: its key is banned permanently")


@devices_group.command()
@mesh_of_machine("name")
@click.argument("name", type=DEVICE)
@with_settings
def disable(settings: CliSettings, mesh: str, name: str) -> None:
    """Suspend a device until `device enable`.

    Run this on its peer or an admin. The device keeps its name, its addresses and its tags.
    """
    peer, label = locate_device(settings.ask, mesh, name)
    result = peer.ask(DISABLE_DEVICE({"mesh": mesh, "name": label}))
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
    peer, label = locate_device(settings.ask, mesh, name)
    result = peer.ask(ENABLE_DEVICE({"mesh": mesh, "name": label}))
    show_done(settings, result, f"{name} may connect again" if result["changed"] else f"{name} was not disabled")
    show_warning(settings, result.get("warning"))
