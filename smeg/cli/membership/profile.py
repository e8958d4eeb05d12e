"""Implements the commands that set how this node appears to other members: name, alias, description and services."""

import shlex

import click

from smeg.cli.parameters import mesh_argument, one_of
from smeg.cli.program import UsageErrorWithHint, report, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.details import SHOW
from smeg.commands.node import RENAME, Renamed
from smeg.commands.profile import DELETE_SERVICE, PUT_ALIAS, PUT_DESCRIPTION, SET_SERVICE, OwnService, ServiceProtocol
from smeg.edges.system.argument_types import BoundedInt
from smeg.errors import SmegError
from smeg.util.dns_labels import label_or_text

_PROTOCOL = one_of(["tcp", "udp"])


@click.command(context_settings={"allow_extra_args": True})
@click.argument("name")
@with_settings
def rename(settings: CliSettings, name: str) -> None:
    """Rename this machine in all its meshes.

    To rename another machine, run the command there. Addresses and permissions stay, and the old DNS name stops
    resolving. The new name must be free.

    The new name persists, and overrides the host name and `name` in the configuration file, until you change `name`
    there.
    """
    if extra := click.get_current_context().args:
        message = "rename takes only the new name, and renames the machine on which it runs"
        raise UsageErrorWithHint(message, _how_to_rename(settings, name, extra))
    settings.show(settings.ask(RENAME({"name": name})), _show_renamed)


def _how_to_rename(settings: CliSettings, old: str, extra: list[str]) -> str:
    """The hint for a user who typed `rename OLD NEW`. `OLD` is a device, a DNS record (`given_name`) or a member."""
    new = shlex.quote(extra[-1])
    command = f"`smeg-cli rename {new}`"
    try:
        details = settings.ask(SHOW({"name": old}))
    except SmegError:
        return f"run {command} on the machine that you want to rename"
    if details["device"] is not None:
        remove = f"`smeg-cli device remove {shlex.quote(old)}`"
        return f"a device cannot be renamed: run {remove}, then `smeg-cli device add {new}` for a new file"
    if details["given_name"] is not None or details["member"] is None:
        return f"{old} is a DNS record: run `smeg-cli name add {new} TARGET`, then `smeg-cli name remove {old}`"
    member = details["member"]
    where = "here" if member["self"] else f"on {member['name']}"
    return f"run {command} {where}"


def _show_renamed(result: Renamed) -> None:
    before = f", no longer {result['former']}" if result["changed"] else " already"
    report("done", f"this node is called {result['name']}{before}")
    if result["replaces"]:
        report("note", "the new name persists across restarts; the host name and the configuration file are unchanged")


@click.command("put-alias")
@mesh_argument
@click.argument("alias")
@with_settings
def put_alias(settings: CliSettings, mesh: str, alias: str) -> None:
    """Give this node a second name in MESH.

    An empty ALIAS ('') removes the alias. An alias has 1 to 63 letters, digits and hyphens. It also works in DNS, as
    ALIAS.MESH.smeg.
    """
    outcome = f"is now also called {label_or_text(alias)}" if alias else "no longer has an alias"
    result = settings.ask(PUT_ALIAS({"mesh": mesh, "alias": alias}))
    show_done(settings, result, f"this node {outcome} in {mesh}")
    if alias and result["replaced"] and settings.machine_format is None:
        report("note", f"this replaces the alias {result['replaced']}, because a node has only one alias")
        report("hint", "an admin can give it more names with `smeg-cli name add NAME NODE`")


@click.command("put-description")
@mesh_argument
@click.argument("text")
@with_settings
def put_description(settings: CliSettings, mesh: str, text: str) -> None:
    """Describe this node in one line for other members.

    An empty TEXT ('') removes the description. The limit is 256 bytes.
    """
    if text:
        message = f"the members of {mesh} can now see the description"
    else:
        message = f"this node no longer has a description in {mesh}"
    show_done(settings, settings.ask(PUT_DESCRIPTION({"mesh": mesh, "description": text})), message)


@click.command("set-service")
@mesh_argument
@click.argument("name")
@click.option("--port", type=BoundedInt(1, 65535), required=True, help="The port to announce.")
@click.option("--protocol", type=_PROTOCOL, default="tcp", show_default=True, help="The protocol of the port.")
@click.option("--text", "texts", multiple=True, metavar="KEY=VALUE",
              help="An attribute for the TXT record; can be repeated.")  # fmt: skip
@with_settings
def set_service(
    settings: CliSettings, mesh: str, name: str, port: int, protocol: ServiceProtocol, texts: tuple[str, ...]
) -> None:
    """Announce a port of this node in a DNS-SD record.

    Other members find a NAME, such as http, as _NAME._tcp.ALIAS.MESH.smeg. Announcing it again replaces it. A node can
    have 16 records with 16 attributes each, and 1536 bytes in all.

    For a service, which is one address that fails over between members, use `smeg-cli name add --served-by`.
    """
    service: OwnService = {"name": name.lower(), "port": port, "protocol": protocol, "text": list(texts)}
    message = f"announced {name.lower()} on {protocol} port {port} to {mesh}"
    show_done(settings, settings.ask(SET_SERVICE({"mesh": mesh, "service": service})), message)


@click.command("delete-service")
@mesh_argument
@click.argument("name")
@click.option("--protocol", type=_PROTOCOL, help="Withdraw the record only for this protocol. Default: both.")
@with_settings
def delete_service(settings: CliSettings, mesh: str, name: str, protocol: ServiceProtocol | None) -> None:
    """Withdraw a DNS-SD record of this node."""
    result = settings.ask(DELETE_SERVICE({"mesh": mesh, "name": name, "protocol": protocol}))
    show_done(settings, result, f"{name.lower()} is no longer announced to {mesh}")
