"""Implements `smeg-cli grant` and `revoke`, which change the permissions, ACL tags and expiry of a member, or the
reach of a guest."""

from contextlib import nullcontext

import click

from smeg.cli.expiry_parameters import LASTS
from smeg.cli.guest_warning import warn_of_tunnels_lost_to_guest
from smeg.cli.id_prefixes import confirm_id_prefix
from smeg.cli.membership.removal_warnings import report_cancelled_tokens, warn_of_lost_devices
from smeg.cli.mesh_of_machine import mesh_of_machine
from smeg.cli.network_parameters import ordinary_tag, prefix, tag
from smeg.cli.outdated_devices import noting_outdated_devices
from smeg.cli.output import local_time, name_and_id
from smeg.cli.parameters import NODE, ReplaceableArgument, owner_option
from smeg.cli.program import report, report_with_hint, with_settings
from smeg.cli.reach import reach_text
from smeg.cli.settings import CliSettings
from smeg.client.people import grant_reach, revoke_reach
from smeg.client.removal_impact import removal_warnings
from smeg.commands.admins import GRANT, GrantRequest, NodePermissions
from smeg.commands.members import RoleName
from smeg.commands.owners import ChangedReach, ReachChange, RevokeReachRequest
from smeg.model.devices.device_list import NEVER
from smeg.model.settings.owners import is_reserved, ordinary_tags, owner_of


@click.command()
@mesh_of_machine("node")
@click.argument("node", type=NODE, cls=ReplaceableArgument, is_replaced=lambda given: "reach" in given)
@click.option("--prefix", "prefixes", type=prefix, multiple=True,
              help="A subnet that NODE may share or advertise; can be repeated.")  # fmt: skip
@click.option("--exit", "exit_", is_flag=True, help="Allow NODE to be an exit node.")
@click.option("--role", type=click.Choice(["peer", "client"]), help="With client, NODE can no longer be a peer.")
@click.option("--tag", "tags", type=ordinary_tag, multiple=True, help="An ACL tag for NODE; can be repeated.")
@click.option("--lasts", type=LASTS,
              help="End the access of NODE after this time, such as 30d or 6mo, on a date, or `never`.")  # fmt: skip
@owner_option
@click.option("--reach", multiple=True, metavar="NAME[:PORTS]",
              help="Instead of NODE: let the guest --owner reach this, such as nas:ssh; can be repeated.")  # fmt: skip
@with_settings
def grant(
    settings: CliSettings,
    mesh: str,
    node: str,
    prefixes: tuple[str, ...],
    exit_: bool,
    role: RoleName | None,
    tags: tuple[str, ...],
    lasts: int | None = None,
    owner: str | None = None,
    reach: tuple[str, ...] = (),
) -> None:
    """Give a member tags or permissions, or set when its access ends.

    Run this on an admin. NODE keeps its address and its tunnels. If NODE is offline, new permissions apply when it is
    back. Tags and --lasts apply at once, also to a device. An expired member that is extended reconnects by itself.
    An earlier expiry cancels the token of NODE, if that has uses left and gives longer access.

    With --owner and --reach, and without NODE, it adds to the reach of all guest machines of that person.
    """
    if reach:
        change = _reach_change(mesh, owner, reach, node or prefixes or exit_ or role or tags or lasts)
        with noting_outdated_devices(settings, mesh):
            settings.show(grant_reach(settings.ask, change), _show_reach)
        return
    if not (prefixes or exit_ or role or tags or lasts or owner):
        raise click.UsageError("say what to allow: --prefix, --exit, --role, --tag, --owner or --lasts")
    node = confirm_id_prefix(settings, mesh, node, "Grant this to {}", devices=True)
    request = GrantRequest(
        mesh=mesh, node=node, prefixes=list(prefixes), exit=exit_, role=role, tags=list(tags), owner=owner
    )
    if role == "client":
        warn_of_lost_devices(removal_warnings(settings.ask, mesh, node))
    warn_of_tunnels_lost_to_guest(settings, mesh, tags)
    if lasts == NEVER:
        request["never_expires"] = True
    elif lasts:
        request["lasts"] = lasts
    may_add_routes = prefixes or owner  # A guest's device has the reach of its owner.
    with noting_outdated_devices(settings, mesh) if may_add_routes else nullcontext():
        settings.show(settings.ask(GRANT(request)), lambda result: _show_permissions(request, result))


@click.command()
@mesh_of_machine("node")
@click.argument("node", type=NODE, cls=ReplaceableArgument, is_replaced=lambda given: "reach" in given)
@click.option("--prefix", "prefixes", type=prefix, multiple=True,
              help="A subnet that NODE may no longer share or advertise.")  # fmt: skip
@click.option("--exit", "exit_", is_flag=True, help="NODE may no longer be an exit node.")
@click.option("--tag", "tags", type=tag, multiple=True, help="A tag to remove.")
@click.option("--owner", metavar="NAME", help="NODE no longer belongs to this person.")
@click.option("--reach", multiple=True, metavar="NAME[:PORTS]",
              help="Instead of NODE: remove this from the reach of the guest --owner; can be repeated.")  # fmt: skip
@with_settings
def revoke(
    settings: CliSettings,
    mesh: str,
    node: str,
    prefixes: tuple[str, ...],
    exit_: bool,
    tags: tuple[str, ...],
    owner: str | None = None,
    reach: tuple[str, ...] = (),
) -> None:
    """Revoke tags or permissions of a member.

    Run this on an admin. The other members apply it at once, even if NODE is offline or does not cooperate. Only
    `smeg-cli grant` undoes it. If NODE could get it back by joining again with its token, that token is cancelled.

    With --owner and --reach, and without NODE, it narrows the reach of a guest. A name alone means all of its ports.
    """
    if reach:
        change = _reach_change(mesh, owner, reach, node or prefixes or exit_ or tags)
        revocation = RevokeReachRequest(mesh=mesh, owner=change["owner"], reach=change["reach"])
        settings.show(revoke_reach(settings.ask, revocation), _show_reach)
        return
    if not (prefixes or exit_ or tags or owner):
        raise click.UsageError("say what to revoke: --prefix, --exit, --tag or --owner")
    node = confirm_id_prefix(settings, mesh, node, "Revoke this from {}", devices=True)
    request = GrantRequest(
        mesh=mesh, node=node, prefixes=list(prefixes), exit=exit_, revoke=True, tags=list(tags), owner=owner
    )
    settings.show(settings.ask(GRANT(request)), lambda result: _show_permissions(request, result))


def _reach_change(mesh: str, owner: str | None, reach: tuple[str, ...], other_arguments: object) -> ReachChange:
    """Raises `UsageError`."""
    if not owner or other_arguments:
        raise click.UsageError("--reach is for a person: give it with --owner, and without NODE and other options")
    return ReachChange(mesh=mesh, owner=owner, reach=list(reach))


def _show_reach(result: ChangedReach) -> None:
    reach = reach_text(result["reach"], (), result.get("gone", ())) or "nothing"
    report("done" if result["changed"] else "unchanged", f"the reach of {result['owner']}: {reach}")
    for warning in result["warnings"]:
        report_with_hint("warning", warning)


def _show_permissions(request: GrantRequest, result: NodePermissions) -> None:
    """Report the new state of those permissions that the request was about."""
    member = name_and_id(result["name"], result["node"], result["device"])
    if request.get("tags"):
        tags = ", ".join(ordinary_tags(result["tags"])) or "none"
        report("done", f"the tags of {member}: {tags}")
    if request.get("owner") or any(map(is_reserved, request.get("tags") or ())):
        owner = owner_of(result["tags"])
        report("done", f"{member} belongs to {owner.name}" if owner else f"{member} has no owner")
    if request.get("lasts") or request.get("never_expires"):
        end = f"ends on {local_time(result['ends'])}" if result["ends"] else "is permanent"
        report("done", f"the access of {member} {end}")

    may = "may" if result["already"] else "may now"
    if request.get("prefixes"):
        subnets = _permitted_subnets(result)
        report("done", f"{member} {may} share {subnets}" if subnets else f"{member} may not share any subnet")
    if request.get("exit"):
        verb = may if result["exit"] else "may not"
        report("done", f"{member} {verb} be an exit node")
    if request.get("role"):
        role = "a peer" if result["role"] == "peer" else "only a client"
        report("done", f"{member} {may} be {role}")

    report_cancelled_tokens(result["cancelled_tokens"])
    for warning in result["warnings"]:
        report_with_hint("warning", warning)


def _permitted_subnets(result: NodePermissions) -> str:
    prefixes = [str(prefix) for prefix in result["prefixes"]]
    # `::/0` means any subnet. It does not include the permission to be an exit node.
    return "any subnet" if "::/0" in prefixes else ", ".join(prefixes)
