"""`smeg-cli evict`: removes a member from a mesh, and can wait until the other members have applied it."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from typing import Any

import click

from smeg.cli import views
from smeg.cli.asking import Settings
from smeg.cli.parameters import NODE, mesh_argument
from smeg.cli.parting import warn_of_losses, yes_option
from smeg.cli.program import UNHEALTHY, report, shared_options

pass_settings = click.make_pass_decorator(Settings, ensure=True)

LOOK_EVERY = 0.1
APPLY_TIMEOUT = 30.0
"""seconds."""
_LEFT = {
    "waiting": "not yet",
    "unreached": "not reached; they will learn of it when they are back",
    "unknown": "cannot say, for they run an older version",
}


@click.command()
@mesh_argument
@click.argument("node", type=NODE)
@click.option("--reason", default="", help="Why; every member can read it.")
@click.option(
    "--with-guests", is_flag=True, help="Also remove the members that NODE admitted, that those admitted, and so on."
)
@click.option(
    "--wait",
    is_flag=True,
    help=f"Wait until all living members have applied it, for at most --timeout (default: {APPLY_TIMEOUT:g}s).",
)
@yes_option
@shared_options
@pass_settings
def evict(settings: Settings, mesh: str, node: str, reason: str, with_guests: bool, wait: bool, yes: bool) -> int:
    """Remove NODE from MESH permanently, on all members.

    This node needs an admin key of the mesh. The command lists the members that NODE admitted, and says which of them
    stay. To remove them later, use --with-guests with the id of NODE. NODE can also be a device without smeg-node: its
    name, NAME.PEER or its address.
    """
    warn_of_losses(settings, mesh, node, yes)
    guests = {"with_guests": True} if with_guests else {}
    began = time.monotonic()
    result = settings.ask("evict", {"mesh": mesh, "node": node, "reason": reason, **guests})
    if wait:
        result = {**result, **_awaited(settings, mesh, result.get("tunnels") or (), began)}
    settings.show(result, lambda _: _evicted(mesh, node, result))
    return UNHEALTHY if result.get("waiting") else 0


def _awaited(settings: Settings, mesh: str, tunnels: Iterable[str], began: float) -> dict[str, Any]:
    """The members that have removed their tunnels to the evicted nodes, those that have not yet, and the seconds that
    it took.

    `tunnels` are the WireGuard keys of the evicted nodes."""
    until = began + (APPLY_TIMEOUT if settings.timeout is None else settings.timeout)
    found: dict[str, Any] = {}
    for tunnel in tunnels:
        while True:
            found = settings.ask("evicted", {"mesh": mesh, "wireguard": tunnel})
            if not found.get("waiting") or time.monotonic() >= until:
                break
            time.sleep(LOOK_EVERY)
        if found.get("waiting"):
            break
    return {**found, "seconds": round(time.monotonic() - began, 2)}


def _evicted(mesh: str, node: str, result: Mapping[str, Any]) -> None:
    """Report the eviction, the members that have applied it, and the members that the evicted node had admitted."""
    report("done", f"evicted {node} from {mesh}")
    if "applied" in result:
        report("applied", f"after {result['seconds']:g} s by {_names(result['applied'])}")
        for kind, said in _LEFT.items():
            if result.get(kind):
                report(kind, f"{_names(result[kind])} ({said})")
    guests = result.get("guests") or []
    for stays, said in ((False, "removed with it"), (True, "admitted by it, and still members")):
        if names := ", ".join(str(guest.get("name")) for guest in guests if guest.get("stays") is stays):
            report("guests", f"{said}: {names}")
    if any(guest.get("stays") is True for guest in guests):
        gone = str(result.get("node"))[: views.ID_SHOWN]
        report("hint", f"`smeg-cli evict {mesh} {gone} --with-guests` removes them too")


def _names(rows: Iterable[Mapping[str, Any]]) -> str:
    return ", ".join(str(row.get("name")) for row in rows)
