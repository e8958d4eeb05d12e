"""Implements `--reach` of `smeg-cli invite` and `device add`, which limits a guest before she gets access."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import click

from smeg.acl.guests import NON_GUESTS
from smeg.cli.output import confirm
from smeg.cli.program import report, report_with_hint
from smeg.cli.settings import CliSettings
from smeg.client.guests import (
    GuestPlan,
    GuestRequest,
    ReachOptions,
    bridges_in_words,
    check_agreed,
    narrowing_in_words,
    plan_guest,
    plan_in_force,
)
from smeg.commands.devices import DeviceOptions
from smeg.commands.invitations import AdmissionArguments

reach_option = click.option(
    "--reach", multiple=True, metavar="NAME[:PORTS]",
    help="Make the --owner a guest who reaches only this, such as nas:ssh; can be repeated. It adds an access rule.",
)  # fmt: skip
accept_bridges_option = click.option(
    "--yes", is_flag=True, help="With --reach: accept that the guest can reach bridged meshes."
)


@contextmanager
def reach_in_force(
    settings: CliSettings, machine: AdmissionArguments | DeviceOptions, reach: Sequence[str], yes: bool
) -> Iterator[None]:
    """Enter once the online members limit the machine's owner to `reach`. Without `reach`, this does nothing."""
    if not reach:
        yield
        return

    mesh = machine["mesh"]
    owner = machine.get("owner") or ""
    request = GuestRequest(mesh=mesh, owner=owner, reach=[*reach], tags=machine.get("tags", []))
    plan = plan_guest(settings.ask, request)

    is_for_person = settings.machine_format is None
    can_ask = is_for_person and sys.stdin.isatty() and sys.stderr.isatty()
    if can_ask:
        _confirm(plan, yes)
        report("note", "waiting until the online members enforce the rules")
    else:
        check_agreed(plan, ReachOptions(accept_bridges=yes))

    with plan_in_force(settings.ask, mesh, plan) as warnings:
        if is_for_person:
            report("note", f"the rules let the guest {owner} reach {' and '.join(reach)}; see `smeg-cli rules show`")
        for warning in warnings:
            report_with_hint("warning", warning)
        yield


def _confirm(plan: GuestPlan, accepts_bridges: bool) -> None:
    """Raises `click.Abort` unless the user agrees."""
    for sentence in narrowing_in_words(plan):
        report("warning", sentence)
    if plan["wide_lines"]:
        confirm(f"Write `from: {NON_GUESTS}` there instead of `all`?", abort=True)
    elif plan["losses"]:
        confirm("Limit these guests too?", abort=True)
    if plan["bridged"]:
        report("warning", bridges_in_words(plan))
        if not accepts_bridges:
            confirm("Continue anyway?", abort=True)
