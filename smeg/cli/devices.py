"""`smeg-cli device`: adds, lists and removes phones and other devices that have WireGuard but no daemon."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path

import click

from smeg.cli.parameters import NODE, Duration, mesh_argument, output_option
from smeg.cli.program import shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.devices import DELETE_STATIC, MAX_STATIC_LIFETIME, DeviceWishes
from smeg.dns_labels import label_or_text
from smeg.edges.system.user_files import PRIVATE, new_file
from smeg.steps.devices import add_device


@click.group()
@shared_options
def device() -> None:
    """Add, list or remove phones and computers with the WireGuard app."""


@device.command()
@mesh_argument
@click.argument("name")
@output_option("Write a file that the apps for Windows and macOS import.")
@click.option("--exit", "uses_exit", is_flag=True, help="Send all of its traffic to the internet by way of this node.")
@click.option("--spare", type=NODE, metavar="PEER", help="Make a second file, for when this node is down.")
@click.option("--public-key", metavar="KEY", help="A key that was made on the device.")
@click.option("--expires", type=Duration(MAX_STATIC_LIFETIME), help="How long it may connect. Default: for ever.")
@with_settings
def add(
    settings: CliSettings,
    mesh: str,
    name: str,
    output: Path | None,
    uses_exit: bool,
    spare: str | None,
    public_key: str | None,
    expires: int | None,
) -> None:
    """Add a device called NAME, which connects to this node."""
    wishes = DeviceWishes(mesh=mesh, name=name, exit=uses_exit, spare=spare, expires=expires)
    with new_file(output, PRIVATE) if output is not None else nullcontext() as write:
        made = add_device(settings.ask, wishes, public_key)
        if write is not None:
            write(made["configuration"])
    if output is None:
        settings.show(made, lambda _: click.echo(made["configuration"], nl=False))
    else:
        show_done(settings, {"file": str(output)}, f"{name} is now in {mesh}")


@device.command()
@mesh_argument
@click.argument("name")
@with_settings
def remove(settings: CliSettings, mesh: str, name: str) -> None:
    """Remove the device called NAME."""
    result = settings.ask(DELETE_STATIC({"mesh": mesh, "name": label_or_text(name)}))
    show_done(settings, result, f"{name} is no longer in {mesh}")
