"""Implements `smeg-cli export`, which writes a wg-quick file for this node or a new device, and `delete-static`.

These commands call a device "static". This node's private key is read from the state folder, because the daemon never
sends it over the control socket.
"""

import sys
from collections.abc import Sequence
from pathlib import Path

import click

from smeg.cli.mesh_of_machine import mesh_of_machine
from smeg.cli.network_parameters import address
from smeg.cli.parameters import DEVICE, FILE, Duration, mesh_argument, output_option
from smeg.cli.program import report, report_with_hint, show_done, with_settings
from smeg.cli.qr import print_qr_code
from smeg.cli.settings import CliSettings
from smeg.client.configuring import load_config
from smeg.client.exported_devices import new_exported_device
from smeg.client.wg_quick import wg_quick
from smeg.commands.devices import DELETE_DEVICE, MAX_DEVICE_LIFETIME
from smeg.commands.routes import PLAN, InterfacePlan
from smeg.documents.keys import Secret, wireguard_text, x25519_public
from smeg.edges.disk.keyfiles import read_secret
from smeg.edges.system.daemon_user import as_owner
from smeg.edges.system.user_files import PRIVATE, new_file
from smeg.errors import LocalError, RemoteError
from smeg.util.dns_labels import label_or_text


@click.command()
@mesh_argument
@output_option("Write to a new file that only you can read.")
@click.option("--with-private-key", is_flag=True, help="Include the private key of this node. Keep the file secret.")
@click.option("--static", "static", metavar="NAME",
              help="Add a new device called NAME, connected through this node, and export the device's "
                   "file.")  # fmt: skip
@click.option("--expires", type=Duration(MAX_DEVICE_LIFETIME),
              help="How long the new device may connect, such as 12h or 30d. Default: a year.")  # fmt: skip
@click.option("--dns", type=address, multiple=True, metavar="ADDRESS",
              help="A DNS server for the new device. Can be repeated.")  # fmt: skip
@click.option("--qr", is_flag=True, help="Show the new device's file as a QR code.")
@click.option("--config", "config_file", type=FILE, metavar="FILE",
              help="The configuration file, to find the private key. Default: the file that smeg-node "
                   "reads.")  # fmt: skip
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
    """Export the interface of this node as a file for wg-quick.

    Stop smeg-node here before you use the file with the private key on another machine. On Ubuntu, wg-quick can read
    the file only in /etc/wireguard.

    --static NAME instead adds a device to MESH, and prints its file, which has the only copy of its private key. Prefer
    `smeg-cli device add NAME`, whose devices also get DNS, their own IPv4 address, and exit nodes.
    """
    if static is not None:
        # --with-private-key and --config are harmless here: the file always has the device's new key.
        _export_device(settings, mesh, static, expires=expires, dns=dns, output=output, qr=qr)
        return
    if expires is not None or dns or qr:
        raise click.UsageError("--expires, --dns and --qr need --static NAME")
    if with_private_key and output is None and sys.stdout.isatty():
        raise click.UsageError("private keys are not printed on a terminal: add --output FILE, or use a pipe")
    plan = settings.ask(PLAN({"mesh": mesh}))
    text = wg_quick(plan, private_key(plan, config_file) if with_private_key else None)
    if output is None:
        settings.show_text("configuration", text)
        return
    with new_file(output, PRIVATE) as write:
        write(text)
    show_done(settings, {"file": str(output), "changed": True}, f"saved for wg-quick in {output}")


def _export_device(
    settings: CliSettings, mesh: str, name: str, expires: int | None, dns: Sequence[str], output: Path | None, qr: bool
) -> None:
    if output is None and not qr and settings.machine_format is None and sys.stdout.isatty():
        raise click.UsageError("private keys are not printed on a terminal: add --output FILE or --qr, or use a pipe")
    if output is not None:
        with new_file(output, PRIVATE) as write, new_exported_device(settings.ask, mesh, name, expires, dns) as added:
            device, text = added
            write(text)
        message = f"{name} is now in {mesh}; its configuration is in {output}"
        show_done(settings, {**device, "file": str(output)}, message)
    else:
        with new_exported_device(settings.ask, mesh, name, expires, dns) as (device, text):
            if settings.machine_format is not None or not qr:
                settings.show({**device, "configuration": text}, lambda _: click.echo(text, nl=False))
    if qr and settings.machine_format is None:
        print_qr_code(text)
        report("hint", "the code contains the private key: anyone who scans it can connect as this device")


@click.command("delete-static")
@mesh_of_machine("name")
@click.argument("name", type=DEVICE)
@with_settings
def delete_static(settings: CliSettings, mesh: str, name: str) -> None:
    """Remove a device that `export --static` has added."""
    result = settings.ask(DELETE_DEVICE({"mesh": mesh, "name": label_or_text(name)}))
    show_done(settings, result, f"{name} is no longer in {mesh}")
    if settings.machine_format is None:
        for warning in result["warnings"]:
            report_with_hint("warning", warning)


def private_key(plan: InterfacePlan, config_file: Path | None) -> str:
    """Read the private key of the interface that `plan` describes, in base64. Raises `LocalError` or `RemoteError`."""
    mesh = plan["mesh"]["id"]
    if not mesh.isalnum():  # The id becomes part of a path.
        hint = "use the same release of smeg-cli and smeg-node"
        raise RemoteError("bad-reply", "smeg-node did not say which mesh this is", hint)
    path = load_config(config_file).state_dir / "meshes" / mesh / "wireguard.key"
    hint = "run this as root, and give the configuration file of smeg-node with --config"
    try:
        key = Secret(as_owner(path, lambda: read_secret(path).reveal(), result=bytes))
    except (LocalError, OSError) as error:
        reason = error.problem.message if isinstance(error, LocalError) else error.strerror or str(error)
        raise LocalError("key-unreadable", f"cannot read {path}: {reason}", hint) from None
    if wireguard_text(x25519_public(key)) != plan["public_key"]:
        raise LocalError("key-unreadable", f"the key in {path} does not belong to this interface", hint)
    return wireguard_text(key.reveal())
