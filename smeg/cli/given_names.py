"""`smeg-cli name`: the names that admins give, and the outside domains that this host accepts."""

from __future__ import annotations

import os
from pathlib import Path

import click

from smeg.answers.wording import first_few
from smeg.cli.parameters import NODE, config_option, mesh_argument
from smeg.cli.program import UNHEALTHY, report, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.tables import Cell, show_rows
from smeg.commands.declaration import Call
from smeg.commands.names import (
    ACCEPT_DOMAIN,
    ADD_NAME,
    DECLINE_DOMAIN,
    FORWARD_DOMAIN,
    LIST_NAMES,
    NEEDS_ROOT,
    REMOVE_NAME,
    ChangedDomain,
    ChangedName,
    NameList,
    NameRow,
)
from smeg.config.accepting import with_domain
from smeg.domains import outside_domain
from smeg.edges.disk.accepted_names import FILE, read_accepted, write_accepted
from smeg.edges.disk.keyfiles import system_calls
from smeg.edges.system.user_files import PUBLIC
from smeg.errors import LocalError, SmegError
from smeg.folders import default_config_file
from smeg.steps.polling import poll_for

_APPLY_SECONDS = 15.0
_site_option = click.option("--site", help="The site of the address, if several sites have that address.")
_replace_option = click.option("--replace", is_flag=True, help="Change the target of a name that exists.")


@click.group("name")
@shared_options
def names() -> None:
    """Give names to services and office machines, or use an office's DNS.

    To change the name of this node, use `smeg-cli rename`.
    """


@names.command()
@mesh_argument
@click.argument("name")
@click.argument("target", type=NODE)
@_site_option
@_replace_option
@with_settings
def add(settings: CliSettings, mesh: str, name: str, target: str, site: str | None, replace: bool) -> None:
    """Let NAME lead to a member, or to an address in a shared network.

    A NAME such as wiki means wiki.MESH.smeg. A NAME with a dot is a full name, and may be a wildcard, such as
    '*.lab.example.org'. Only an admin can give names.
    """
    result = settings.ask(ADD_NAME({"mesh": mesh, "name": name, "target": target, "site": site, "replace": replace}))
    settings.show(result, lambda _: _show_given(result, mesh, f"{result['name']} is a name of {target}"))


@names.command()
@mesh_argument
@click.argument("domain")
@click.argument("server", type=NODE)
@_site_option
@_replace_option
@with_settings
def forward(settings: CliSettings, mesh: str, domain: str, server: str, site: str | None, replace: bool) -> None:
    """Let the DNS server of an office answer for DOMAIN.

    SERVER is an address in a shared network, or a member. The names lead to the office's machines even for a member
    whose own network has the same addresses. Only an admin can forward a domain.
    """
    call = FORWARD_DOMAIN({"mesh": mesh, "domain": domain, "target": server, "site": site, "replace": replace})
    result = settings.ask(call)
    settings.show(result, lambda _: _show_given(result, mesh, f"{result['name']} is forwarded to {server}"))


def _show_given(result: ChangedName, mesh: str, outcome: str) -> None:
    report("done", f"in {mesh}, {outcome}")
    if result["refused"]:
        report("warning", f"the rules do not let {first_few(result['refused'])} reach port 53 of this server")
        report("hint", "allow 53/udp and 53/tcp there with `smeg-cli rules edit`")
    if result["domain"]:
        command = f"smeg-cli name accept {mesh} {result['domain']}"
        report("hint", f"this is outside the mesh's zone, so each host has to agree once: `{command}`")


@names.command()
@mesh_argument
@click.argument("name")
@with_settings
def remove(settings: CliSettings, mesh: str, name: str) -> None:
    """Remove a name or a forwarded domain, on all members."""
    result = settings.ask(REMOVE_NAME({"mesh": mesh, "name": name}))
    show_done(settings, result, f"{mesh} no longer has the name {result['name']}")


@names.command("list")
@mesh_argument
@with_settings
def list_names(settings: CliSettings, mesh: str) -> None:
    """List the given names, and whether this host uses them."""
    settings.show(settings.ask(LIST_NAMES({"mesh": mesh})), _show_names)


def _show_names(result: NameList) -> None:
    columns: dict[str, Cell[NameRow]] = {
        "NAME": "name",
        "TARGET": lambda row: f"DNS server {row['target']}" if row["forwarded"] else row["target"],
        "SITE": "site",
        "HERE": "state",
    }
    show_rows(result["names"], columns)
    if result["accepted"]:
        report("note", f"this host accepts names in {', '.join(result['accepted'])}")
    if older := result["older_members"]:
        report("note", f"the older version of smegmesh on {first_few(older)} does not know these names")
    _show_notes(result)


def _show_notes(result: NameList) -> None:
    for note in result["notes"]:
        report("note", note["message"])
        report("hint", note["hint"])
    if any(row["state"] == "not-served" for row in result["names"]):
        report("note", "the programs of this host find none of these names: it has neither dnsAddress nor hostsFile")
        report("hint", "`smeg-cli manual dns` explains both settings")


@names.command()
@mesh_argument
@click.argument("domain")
@config_option
@with_settings
def accept(settings: CliSettings, mesh: str, domain: str, config_file: Path | None) -> int:
    """Let the admins of MESH decide where the names in DOMAIN lead.

    This applies to this host and its devices, and also to names that are given later. So accept only a domain that
    belongs to these admins.

    The exit status is 3 if the setting is saved, but is not yet in force for the programs of this host.
    """
    domain, known = domain.removeprefix("*."), settings.ask(LIST_NAMES({"mesh": mesh}))["mesh"]
    result = _change(settings, ACCEPT_DOMAIN({"mesh": known["id"], "domain": domain}), known["id"], config_file)
    for _ in poll_for(settings.timeout_or(_APPLY_SECONDS)):
        if (listed := settings.ask(LIST_NAMES({"mesh": known["id"]})))["applied"]:
            break
    settings.show({**result, "applied": listed["applied"]}, lambda _: _show_accepted(result["domain"], listed))
    return 0 if listed["applied"] else UNHEALTHY


def _show_accepted(domain: str, listed: NameList) -> None:
    if listed["applied"]:
        report("done", f"this host accepts the names that {listed['mesh']['name']} has in {domain}")
    else:
        report("problem", f"{domain} is saved as accepted, but the programs of this host do not get its names yet")
        report("hint", "`smeg-cli status` shows the problems of this host")
    _show_notes(listed)


@names.command()
@click.argument("domain")
@config_option
@with_settings
def decline(settings: CliSettings, domain: str, config_file: Path | None) -> None:
    """Undo `name accept` for DOMAIN."""
    result = _change(settings, DECLINE_DOMAIN({"domain": domain.removeprefix("*.")}), None, config_file)
    show_done(settings, result, f"{result['domain']} is not among the accepted domains of this host")


def _change(settings: CliSettings, call: Call[ChangedDomain], mesh: str | None, config: Path | None) -> ChangedDomain:
    """If the daemon cannot save the change, root saves it here. Neither the path nor the domain is the daemon's."""
    try:
        return settings.ask(call)
    except SmegError as error:
        if error.problem.code != NEEDS_ROOT or os.geteuid() != 0:
            raise
    folder = (config or default_config_file(True, {})).parent
    with system_calls(f"create the folder {folder}"):
        folder.mkdir(0o755, exist_ok=True)
    before = read_accepted(folder)
    write_accepted(folder, with_domain(before, outside_domain(str(call.arguments["domain"])), mesh), PUBLIC)
    try:
        return settings.ask(call)
    except SmegError as error:
        if error.problem.code != NEEDS_ROOT:
            raise
        write_accepted(folder, before, PUBLIC)
        hint = "name the configuration file of smeg-node with --config"
        raise LocalError(NEEDS_ROOT, f"smeg-node does not read {folder / FILE}", hint) from None
