"""Implements `smeg-cli owners` and `extend-owner`."""

import click

from smeg.cli.expiry_parameters import LASTS
from smeg.cli.output import local_time, show_table
from smeg.cli.parameters import mesh_argument
from smeg.cli.program import UNHEALTHY, report, report_with_hint, with_settings
from smeg.cli.reach import reach_text
from smeg.cli.settings import CliSettings
from smeg.client.owners import access_of
from smeg.client.people import ExtendedOwner, People, PersonRow, extend_access, list_people
from smeg.commands.owners import OwnedMachine
from smeg.commands.values import NEVER


@click.command()
@mesh_argument
@with_settings
def owners(settings: CliSettings, mesh: str) -> None:
    """List people with their machines, invitations, expiry and reach.

    A machine gets its owner from --owner, or by single sign-on: see `smeg-cli manual sso`.
    """
    settings.show(list_people(settings.ask, mesh), _show_people)


def _show_people(people: People) -> None:
    if people["owners"]:
        headings = "NAME", "MACHINES", "DEVICES", "INVITED", "TAGS", "NEXT EXPIRY", "SIGNS IN", "REACH"
        show_table(headings, [_cells(person) for person in people["owners"]])
    else:
        report("note", "no machine belongs to a person yet; `invite`, `device add` and `grant` take --owner NAME")


def _cells(person: PersonRow) -> tuple[str, ...]:
    members = [_with_state(each) for each in person["machines"] if not each["device"]]
    members += [f"{each['name']} (admin role)" for each in person["admin_roles"]]
    return (
        person["title"],
        ", ".join(members),
        ", ".join(_with_state(each) for each in person["machines"] if each["device"]),
        str(len(person["tokens"]) or ""),
        ", ".join(person["tags"]),
        local_time(person["next_expiry"]),
        "yes" if person["signs_in"] else "no",
        reach_text(person["reach"], person["void_reach"], person["gone_reach"]),
    )


def _with_state(machine: OwnedMachine) -> str:
    state = machine.get("state", "present")
    return machine["name"] if state == "present" else f"{machine['name']} ({state})"


@click.command("extend-owner")
@mesh_argument
@click.argument("owner")
@click.option(
    "--lasts", type=LASTS, required=True, help="The time from now, such as 30d or 6mo, or until 00:00 on a date."
)
@with_settings
def extend_owner(settings: CliSettings, mesh: str, owner: str, lasts: int) -> int:
    """Extend the temporary access of a person's machines.

    Run this on an admin. It shortens nothing, and skips permanent machines. The exit status is 3 if one has failed.
    """
    if lasts == NEVER:
        raise click.UsageError("give a time; `smeg-cli grant NAME --lasts never` makes one machine permanent")
    result = extend_access(settings.ask, mesh, access_of(settings.ask, mesh, owner), lasts)
    settings.show(result, _show_extension)
    return UNHEALTHY if result["failures"] else 0


def _show_extension(result: ExtendedOwner) -> None:
    for label, machines in (("done", result["extended"]), ("unchanged", result["unchanged"])):
        for each in machines:
            expiry = f"ends on {local_time(each['ends'])}" if each["ends"] else "is permanent"
            report(label, f"the access of {each['name']} {expiry}")
    if not (result["extended"] or result["unchanged"] or result["failures"]):
        report("note", "this person has no machine in the mesh")
    for label, problems in (("problem", result["failures"]), ("warning", result["warnings"])):
        for problem in problems:
            report_with_hint(label, problem)
