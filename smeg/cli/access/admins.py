"""Implements `smeg-cli admin`, which lists, adds and removes the admins of a mesh."""

import click

from smeg.cli.access.recovery_code import ask_for_code
from smeg.cli.id_prefixes import confirm_id_prefix
from smeg.cli.membership.removal_warnings import report_cancelled_tokens, warn_of_lost_devices
from smeg.cli.output import Cell, local_time, name_and_id, short_id, show_rows
from smeg.cli.parameters import NODE, Duration, mesh_argument
from smeg.cli.program import report, report_with_hint, shared_options, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.client.removal_impact import removal_warnings
from smeg.commands.admins import ADMIN_ADD, ADMIN_LIST, ADMIN_REMOVE, AddAdminRequest, AdminList, AdminRow, KeptOut
from smeg.commands.argument_limits import ADMIN_CERTIFICATE_LIFETIME
from smeg.commands.meshes import DEVICES_LOST


@click.group()
@shared_options
def admin() -> None:
    """List, add or remove admins, who can invite and evict."""


@admin.command("list")
@mesh_argument
@with_settings
def list_(settings: CliSettings, mesh: str) -> None:
    """List the admins of MESH."""
    settings.show(settings.ask(ADMIN_LIST({"mesh": mesh})), _show_admins)


def _show_admins(result: AdminList) -> None:
    columns: dict[str, Cell[AdminRow]] = {
        "ADMIN": _admin_name,
        "KEY": lambda row: short_id(row, "key"),
        "SINCE": lambda row: local_time(row["since"]),
        "EXPIRES": lambda row: local_time(row["expires"]),
    }
    show_rows(result["admins"], columns)
    if result["root"]:
        report("hint", "the root key is on this node; `smeg-cli recovery-code` moves it off")


def _admin_name(row: AdminRow) -> str:
    if absent := row.get("absent"):
        return f"{absent} (not a member)"
    name = str(row["name"] or "(not a member)")
    return f"{name} (this node)" if row["self"] else name


@admin.command()
@mesh_argument
@click.argument("node", type=NODE)
@with_settings
def add(settings: CliSettings, mesh: str, node: str) -> None:
    """Make NODE an admin of MESH, with a key of its own.

    Run this on any member. Unless the root key is on this node, the command asks for the recovery code, or reads it
    from standard input, and does not save it. It also renews the admins' certificates that are older than five years.
    """
    node = confirm_id_prefix(settings, mesh, node, "Make {} an admin")
    request: AddAdminRequest = {"mesh": mesh, "node": node}
    if not settings.ask(ADMIN_LIST({"mesh": mesh}))["root"]:
        request["root"] = ask_for_code()
    result = settings.ask(ADMIN_ADD(request))
    show_done(settings, result, f"{name_and_id(result['admin'], result['node'])} is an admin of {mesh}")
    if result.get("renewed") and settings.machine_format is None:
        report("done", "renewed the admins' certificates that were older than five years")


@admin.command()
@mesh_argument
@click.argument("node", type=NODE)
@click.option("--undo", type=Duration(ADMIN_CERTIFICATE_LIFETIME), metavar="TIME",
              help="Also undo what NODE did in the last TIME, such as 2h, and remove the nodes that it "
                   "invited.")  # fmt: skip
@click.option("--yes", is_flag=True, help="Do not ask or pause.")
@with_settings
def remove(settings: CliSettings, mesh: str, node: str, undo: int | None, yes: bool = False) -> None:
    """Revoke the admin permissions of NODE.

    NODE stays a member, unless you run `smeg-cli evict`. Its admin key and its tokens stop working, but the members
    that have joined with them stay. NODE can also be a key that `admin list` shows.
    """
    if not yes:
        node = confirm_id_prefix(settings, mesh, node, "Remove {} as an admin")
    if undo:
        warn_of_lost_devices(removal_warnings(settings.ask, mesh, node, undo=undo), yes)

    result = settings.ask(ADMIN_REMOVE({"mesh": mesh, "node": node, "undo": undo}))
    removed = name_and_id(result["removed"], result["node"] or result["key"])
    show_done(settings, result, f"{removed} is no longer an admin of {mesh}")
    if settings.machine_format is None:
        report_cancelled_tokens(result["cancelled_tokens"])

    # A removal lists the admin's signed changes that stay valid, and that list has a size limit.
    if invalidated := result.get("left_out"):
        reason = "it had signed more documents than a removal can keep valid"
        report("warning", f"{reason}, so the {invalidated} least important are now invalid")
    if result.get("by_journal") is False:
        reason = "this node's journal lacks that time, so the dates that the admin has signed have decided"
        report("warning", f"{reason}; check `smeg-cli history` for changes that were dated back")
    for machine in result["kept_out"]:
        _report_kept_out(mesh, machine)
    for warning in result["warnings"]:
        if warning["code"] != DEVICES_LOST:  # That was shown before.
            report_with_hint("warning", warning)


def _report_kept_out(mesh: str, machine: KeptOut) -> None:
    target = f"{mesh} {machine['id']}"
    remove_or_renew = (
        f"run `smeg-cli device remove {target}`; "
        "to keep the device, `device renew` it with its --owner and --tag before you extend it"
    )
    match machine.get("device_was"):
        case "given-key":
            reason = "that admin has made its key"
            hint = remove_or_renew
        case "perhaps-given-key":
            reason = "that admin has set its owner or expiry, and may have made its key"
            hint = remove_or_renew
        case "enabled":
            reason = "that admin has enabled it"
            hint = f"run `smeg-cli device disable {target}`; if it may connect, extend it with `grant --lasts`"
        case _:
            reason = "its earlier owner, tags or limits are lost"
            hint = f"set them again, and extend it: `smeg-cli grant {target} --lasts DURATION`"
    report("warning", f"{machine['name']} is kept out, because {reason}")
    report("hint", hint)
