"""`smeg-cli export`: writes the configuration of an interface, or of a new static client, as a file for wg-quick.

The private key never passes the control socket. It is read from its file in `stateDir`, which needs the permission to
do so.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Mapping, Sequence
from contextlib import nullcontext, suppress
from ipaddress import IPv4Network, ip_network
from pathlib import Path
from typing import Any

import click

from smeg.cli.configuring import configured
from smeg.cli.files import PRIVATE, new_file
from smeg.cli.network_parameters import address
from smeg.cli.parameters import FILE, duration, mesh_argument, output_option
from smeg.cli.program import Ask, report, show_done, with_settings
from smeg.cli.qr import print_qr_code
from smeg.cli.settings import CliSettings, only_set
from smeg.device.wg_quick import static_client, wg_quick
from smeg.dns_labels import label_or_text
from smeg.documents.keys import new_secret, wireguard_text, x25519_public
from smeg.edges.disk.keyfiles import read_secret
from smeg.errors import LocalError, RemoteError


@click.command()
@mesh_argument
@output_option("Write to a new file that only you can read.")
@click.option("--with-private-key", is_flag=True, help="Include the private key of this node. Keep the file secret.")
@click.option(
    "--static",
    "static",
    metavar="NAME",
    help="Add a new device called NAME, connected through this node, and export that.",
)
@click.option(
    "--expires", type=duration, help="How long the new device may connect, such as 12h or 30d. Default: a year."
)
@click.option(
    "--dns", type=address, multiple=True, metavar="ADDRESS", help="A DNS server for the new device. Can be repeated."
)
@click.option("--qr", is_flag=True, help="Show the file of the new device as a QR code for its camera.")
@click.option(
    "--config",
    "config_file",
    type=FILE,
    metavar="FILE",
    help="The configuration file, to find the private key. Default: the one that smeg-node reads.",
)
@with_settings
def export(
    settings: CliSettings,
    mesh: str,
    output: Path | None,
    with_private_key: bool,
    static: str | None,
    expires: int | None,
    dns: tuple[str, ...],
    qr: bool,
    config_file: Path | None,
) -> None:
    """Export a wg-quick file for a phone or another device.

    --static NAME adds such a device to MESH. It connects to this node, which relays its traffic, and all members can
    reach it. Its private key is in the printed file and nowhere else.

    Without --static, the file has the current configuration of this node. Before you use it with the private key on
    another machine, stop smeg-node here.
    """
    if static is not None:
        _export_static(settings, mesh, static, expires, dns, output, qr)
        return
    if expires is not None or dns or qr:
        raise click.UsageError("--expires, --dns and --qr need --static NAME")
    if with_private_key and output is None and sys.stdout.isatty():
        raise click.UsageError("private keys are not printed on a terminal: add --output FILE, or use a pipe")
    plan = settings.ask("plan", {"mesh": mesh})
    text = wg_quick(plan, private_key(plan, config_file) if with_private_key else None)
    if output is None:
        settings.show_text("configuration", text)
        return
    with new_file(output, PRIVATE) as write:
        write(text)
    show_done(settings, {"file": str(output)}, f"saved for wg-quick in {output}")


def _export_static(
    settings: CliSettings,
    mesh: str,
    name: str,
    expires: int | None,
    dns: tuple[str, ...],
    output: Path | None,
    qr: bool,
) -> None:
    if output is None and not qr and settings.machine_format is None and sys.stdout.isatty():
        raise click.UsageError("private keys are not printed on a terminal: add --output FILE or --qr, or use a pipe")
    with new_file(output, PRIVATE) if output is not None else nullcontext() as write:
        client, text = add_static_client(settings.ask, mesh, name, expires, dns)
        if write is not None:
            write(text)
    if write is not None:
        show_done(
            settings, {**client, "file": str(output)}, f"{name} is now in {mesh}; its configuration is in {output}"
        )
    elif settings.machine_format is not None:
        settings.write({**client, "configuration": text})
    elif not qr:
        click.echo(text, nl=False)
    if qr and settings.machine_format is None:
        print_qr_code(text)
        report("hint", "the code contains the private key: anyone who scans it can connect as this device")


def _dns_zone() -> str:
    """The DNS zone in the configuration, or the default if this user cannot read that."""
    with suppress(LocalError):
        return configured(None).dns_zone
    return "smeg"


def add_static_client(
    ask: Ask, mesh: str, name: str, expires: int | None, dns: Sequence[str]
) -> tuple[dict[str, Any], str]:
    """Add a static client. Returns its name, address and expiry, and its configuration file. This file has the only
    copy of the private key."""
    key = new_secret(os.urandom)
    # The daemon gets only the public key.
    arguments = {"mesh": mesh, "name": label_or_text(name), "wireguard": wireguard_text(x25519_public(key))}
    plan = ask("plan", {"mesh": mesh})
    added = ask("add-static", {**arguments, **only_set(expires=expires)})
    shared = _shared_networks(ask, plan, added.get("endpoints") or []) if plan.get("ipv4") else []
    plan = {**plan, "routes": [*(plan.get("routes") or []), *shared]}
    client = {field: added.get(field) for field in ("name", "address", "expires")}
    return client, static_client(added, plan, wireguard_text(key.reveal()), dns, _dns_zone() if dns else "")


def _shared_networks(ask: Ask, plan: Mapping[str, Any], endpoints: Iterable[str]) -> list[str]:
    """The shared IPv4 networks for which a static client needs routes: each by its range from `--as`, if it has one.

    Networks that overlap the mesh's own are left out. So are networks that contain one of this node's `endpoints`,
    because the tunnel would be routed through itself.
    """
    rows = [row for row in ask("shares", {})["shares"] if row["mesh"] == plan["mesh"]["name"]]
    networks = {ip_network(row["range"] or row["network"]) for row in rows}
    excluded = [IPv4Network(plan["ipv4"])]
    for endpoint in endpoints:
        with suppress(ValueError):
            excluded.append(IPv4Network(endpoint.rpartition(":")[0]))
    ipv4 = sorted(network for network in networks if isinstance(network, IPv4Network))
    return [str(network) for network in ipv4 if not any(map(network.overlaps, excluded))]


@click.command("delete-static")
@mesh_argument
@click.argument("name")
@with_settings
def delete_static(settings: CliSettings, mesh: str, name: str) -> None:
    """Remove a device that `export --static` has added."""
    result = settings.ask("delete-static", {"mesh": mesh, "name": label_or_text(name)})
    show_done(settings, result, f"{name} is no longer in {mesh}")


def private_key(plan: Mapping[str, Any], config_file: Path | None) -> str:
    """The private key for an interface from `plan`, in base64. Raises `LocalError`."""
    mesh = str((plan.get("mesh") or {}).get("id", ""))
    if not mesh.isalnum():
        raise RemoteError(
            "bad-reply", "smeg-node did not say which mesh this is", "use the same release of smeg-cli and smeg-node"
        )
    path = configured(config_file).state_dir / "meshes" / mesh / "wireguard.key"
    hint = "run this as the user that runs smeg-node, and give its configuration file with --config"
    try:
        key = read_secret(path)
    except (LocalError, OSError) as error:
        raise LocalError("key-unreadable", f"cannot read {path}: {_reason(error)}", hint) from None
    if wireguard_text(x25519_public(key)) != plan.get("public_key"):
        raise LocalError("key-unreadable", f"the key in {path} does not belong to this interface", hint)
    return wireguard_text(key.reveal())


def _reason(error: LocalError | OSError) -> str:
    return error.problem.message if isinstance(error, LocalError) else error.strerror or str(error)
