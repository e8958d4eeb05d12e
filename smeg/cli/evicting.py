"""`smeg-cli evict`: removes a member from a mesh, and can wait until the other members have applied the eviction.

The daemon signs the eviction in `smeg/local/evicting.py`, and gossip spreads it.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from typing import Literal

import click

from smeg.cli.losses import warn_of_losses, yes_option
from smeg.cli.parameters import NODE, mesh_argument
from smeg.cli.program import UNHEALTHY, report, with_settings
from smeg.cli.settings import CliSettings
from smeg.cli.tables import names_of, short_id
from smeg.commands.members import EVICT, EVICTED, Evicted, EvictionProgress
from smeg.steps.polling import poll_until

APPLY_TIMEOUT_SECONDS = 30.0
_NOT_APPLIED: Mapping[Literal["waiting", "unreached", "unknown"], str] = {
    "waiting": "not yet",
    "unreached": "not reached; they will learn of it when they are back",
    "unknown": "cannot confirm it, because they run an older version",
}


@click.command()
@mesh_argument
@click.argument("node", type=NODE)
@click.option("--reason", default="", help="The reason for the eviction, which every member can read.")
@click.option(
    "--with-guests", is_flag=True, help="Also evict the members that NODE admitted, directly or through others."
)
@click.option(
    "--wait",
    is_flag=True,
    help="Wait until all members that are alive have applied it, for at most --timeout "
    f"(default: {APPLY_TIMEOUT_SECONDS:g}s).",
)
@yes_option
@with_settings
def evict(settings: CliSettings, mesh: str, node: str, reason: str, with_guests: bool, wait: bool, yes: bool) -> int:
    """Remove NODE from MESH permanently, on all members.

    This node needs an admin key of the mesh. The command lists the members that NODE admitted, and says which of them
    stay. To remove them later, use --with-guests with the id of NODE. NODE can also be a device without smeg-node: its
    name, NAME.PEER or its address.
    """
    warn_of_losses(settings, mesh, node, yes)
    start = time.monotonic()
    result = settings.ask(EVICT({"mesh": mesh, "node": node, "reason": reason, "with_guests": with_guests}))
    progress, seconds, waited = None, 0.0, {}
    if wait:
        progress = _await_applied(settings, mesh, result.get("tunnels", ()), start)
        waited = {**(progress or {}), "seconds": round(seconds := time.monotonic() - start, 2)}
    settings.show({**result, **waited}, lambda _: _show_eviction(mesh, node, result, progress, seconds))
    return UNHEALTHY if progress and progress["waiting"] else 0


def _await_applied(settings: CliSettings, mesh: str, tunnels: Iterable[str], start: float) -> EvictionProgress | None:
    """Wait until all members have removed their tunnels to these WireGuard keys. Returns the last answer of `evicted`,
    if there is any key."""
    deadline = start + settings.timeout_or(APPLY_TIMEOUT_SECONDS)
    answer = None
    for tunnel in tunnels:
        for _ in poll_until(deadline):
            answer = settings.ask(EVICTED({"mesh": mesh, "wireguard": tunnel}))
            if not answer.get("waiting"):
                break
        else:
            break
    return answer


def _show_eviction(mesh: str, node: str, result: Evicted, progress: EvictionProgress | None, seconds: float) -> None:
    """Report the eviction, the members that have applied it, and the members that the evicted node had admitted."""
    report("done", f"evicted {node} from {mesh}")
    if progress is not None:
        report("applied", f"after {round(seconds, 2):g} s by {names_of(progress['applied'])}")
        for kind, explanation in _NOT_APPLIED.items():
            if progress.get(kind):
                report(kind, f"{names_of(progress[kind])} ({explanation})")
    admitted = result.get("guests", [])
    for stays, explanation in ((False, "removed with it"), (True, "admitted by it, and still members")):
        if names := names_of(row for row in admitted if row.get("stays") is stays):
            report("guests", f"{explanation}: {names}")
    if any(row.get("stays") is True for row in admitted):
        evicted = short_id(result, "node")
        report("hint", f"`smeg-cli evict {mesh} {evicted} --with-guests` removes them too")
