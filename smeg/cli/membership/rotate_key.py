"""`smeg-cli rotate-key`: replaces the WireGuard key of this node, and with it its address."""

from __future__ import annotations

import time

import click

from smeg.argument_limits import MAX_OVERLAP
from smeg.cli.diagnostics.connectivity import MAX_PINGED, ping_all
from smeg.cli.output import local_time
from smeg.cli.parameters import Duration, mesh_argument
from smeg.cli.program import UNHEALTHY, report, show_done, with_settings
from smeg.cli.settings import CliSettings
from smeg.commands.members import MEMBERS, ROTATE_KEY, Rotated
from smeg.commands.meshes import LIST_MESHES, MeshRow
from smeg.errors import LocalError
from smeg.steps.polling import poll_until

_TIMEOUT = 60.0
"""Seconds for the whole command."""
_PING_TIMEOUT_SECONDS = 1.0


@click.command("rotate-key")
@mesh_argument
@click.option("--overlap", type=Duration(MAX_OVERLAP, may_be_zero=True), default="24h", show_default=True,
              help="How long the old address keeps working. With 0s it ends at once.")  # fmt: skip
@click.option("--end-old", is_flag=True,
              help="Keep the current key, and end the overlap of an earlier `rotate-key` now.")  # fmt: skip
@with_settings
def rotate_key(settings: CliSettings, mesh: str, overlap: int, end_old: bool) -> int:
    """Replace this node's WireGuard key in MESH.

    The address is derived from the key, so this node gets a new address. Names resolve to the new address, and the old
    address keeps working for a while. An admin has to be online. The command waits until members answer at the new
    address.
    """
    deadline = time.monotonic() + settings.timeout_or(_TIMEOUT)
    if end_old:
        ended = settings.ask(ROTATE_KEY({"mesh": mesh, "end_old": True}))
        _await_end(settings, mesh, ended, deadline)
        show_done(settings, ended, f"the old address {ended.get('former')} no longer works in {ended.get('mesh')}")
        return 0
    # With the new key the mesh starts again, and has to find out anew which members are offline.
    members = dict(list(_members_not_offline(settings, mesh).items())[:MAX_PINGED])
    answer = settings.ask(ROTATE_KEY({"mesh": mesh, "overlap": overlap}))
    _await_new_address(settings, answer, deadline)
    reached, silent = _ping_members(settings, mesh, members, str(answer.get("address")), deadline)
    # Ask again, because the first row may still have had the old port.
    row = _await_new_address(settings, answer, deadline)
    details = {name: row.get(name) for name in ("interface", "port", "role")}
    settings.show(
        {**answer, **details, "reached": reached, "silent": silent}, lambda _: _show_rotation(answer, row, silent)
    )
    return UNHEALTHY if silent and not reached else 0


def _await_new_address(settings: CliSettings, answer: Rotated, deadline: float) -> MeshRow:
    """Wait until this node has its new address. Returns the mesh's row of `list-meshes`. Raises `LocalError`."""
    for _ in poll_until(deadline):
        for row in settings.ask(LIST_MESHES({})).get("meshes", []):
            if row.get("address") == answer.get("address"):
                return row
    message = f"{answer.get('signer')} has not signed the new key yet"
    raise LocalError("not-signed", message, "the key changes once it is signed; run this again to wait for it")


def _await_end(settings: CliSettings, mesh: str, answer: Rotated, deadline: float) -> None:
    """Wait until this node has a certificate without its old key. Raises `LocalError`."""
    for _ in poll_until(deadline):
        rows = settings.ask(MEMBERS({"mesh": mesh})).get("members", [])
        if not any(row.get("self") is True and "former_address" in row for row in rows):
            return
    message = f"{answer.get('signer')} has not signed the revocation of the old key yet"
    raise LocalError(
        "not-signed", message, "the old key stops working once that is signed; run this again to wait for it"
    )


def _members_not_offline(settings: CliSettings, mesh: str) -> dict[str, str]:
    """The addresses of the other members that may be alive, by name."""
    rows = settings.ask(MEMBERS({"mesh": mesh})).get("members", [])
    others = [row for row in rows if row.get("self") is not True and row.get("state") in ("alive", "unknown")]
    return {str(row.get("name")): str(row.get("address")) for row in others}


def _ping_members(
    settings: CliSettings, mesh: str, members: dict[str, str], source: str, deadline: float
) -> tuple[list[str], list[str]]:
    """Ping these members until each has answered or is offline. Returns the names that answered, and the others."""
    silent = members
    reached: list[str] = []
    for _ in poll_until(deadline):
        reached += ping_all(silent, _PING_TIMEOUT_SECONDS, source)
        silent = {name: address for name, address in silent.items() if name not in reached}
        if not silent or silent.keys().isdisjoint(_members_not_offline(settings, mesh)):
            break
    return reached, list(silent)


def _show_rotation(result: Rotated, row: MeshRow, silent: list[str]) -> None:
    report("done", f"this node is at {result.get('address')} in {result.get('mesh')}")
    if overlap := int(result.get("overlap") or 0):
        until = local_time(int(time.time()) + overlap)
        report("note", f"{result.get('former')} works until {until}, too")
    note = f"the new interface is {row.get('interface')}"
    if row.get("role") != "client":
        note += f", with UDP port {row.get('port')}: open that port in your firewall, too"
    report("note", note)
    if old := result.get("only_new"):
        report("note", f"older versions of smegmesh do not reach the old address any more: {', '.join(old)}")
    if silent:
        report("silent", f"{', '.join(silent)} did not answer; run `smeg-cli doctor` to find out why")
