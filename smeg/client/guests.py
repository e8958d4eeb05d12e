"""The steps around the admission of a guest: a check before it, and the addition to her reach after it.

The reach comes last, so a command that fails leaves no wider reach. Nobody waits for it: a late one only denies.
"""

from collections.abc import Iterable

from smeg.commands.declaration import Ask
from smeg.commands.devices import GUEST_ROUTES, LIST_DEVICES, DeviceOptions, GuestRoutes
from smeg.commands.invitations import CHECK_NEWCOMER, CheckedNewcomer, NewcomerOptions
from smeg.commands.owners import GRANT_REACH
from smeg.commands.rules import RULES_BRIEF
from smeg.errors import LocalError
from smeg.model.settings.owners import GUEST, owner_tag, owners_of


def check_newcomer(ask: Ask, request: NewcomerOptions) -> CheckedNewcomer:
    """The checks of `invite` and `device add`. This changes nothing. Raises `LocalError`."""
    if not request.get("owner") and "reach" not in request:
        return CheckedNewcomer(is_guest=False, destinations=[], subnets=[], uses_exit=False, warnings=[])
    checked = ask(CHECK_NEWCOMER({**request, "meshes": {}}))
    if "reach" in request:
        _check_keeps_tunnels(ask, request["mesh"])
    return checked


def _check_keeps_tunnels(ask: Ask, mesh: str) -> None:
    """A member without nftables gives up its tunnels while the mesh has a guest."""
    online = (row for row in ask(RULES_BRIEF({"mesh": mesh}))["without_nftables"] if row["alive"])
    if unable := [row for row in online if row["has_tunnels"]]:
        reasons = "; ".join(f"{row['name']}: {row['problem']}" for row in unable)
        message = f"nothing was changed, because a guest would cost these members their tunnels: {reasons}"
        raise LocalError("rules-not-enforced", message, "see `smeg-cli rules status`")


def guest_routes(
    ask: Ask, options: DeviceOptions, checked: CheckedNewcomer, old_key: str | None, old_tags: Iterable[str] = ()
) -> GuestRoutes | None:
    """The routes for a device's reach once `options` apply. None unless it is a guest then. A renewal has `old_key`,
    and a move `old_tags`."""
    mesh = options["mesh"]
    if checked["is_guest"]:
        routes = ask(GUEST_ROUTES({"mesh": mesh, "owners": [], "destinations": checked["destinations"]}))
        return {**routes, "subnets": checked["subnets"]}

    tags = {*options.get("tags", ()), *old_tags}
    if old_key:
        rows = ask(LIST_DEVICES({"mesh": mesh}))["devices"]
        tags.update(tag for row in rows if row["wireguard"] == old_key for tag in row["tags"])
    if GUEST not in tags:
        return None
    new_owner = options.get("owner")
    owner_ids = [owner_tag(new_owner)] if new_owner else [owner.id for owner in owners_of(tags)]
    return ask(GUEST_ROUTES({"mesh": mesh, "owners": owner_ids, "destinations": []}))


def add_reach(ask: Ask, request: NewcomerOptions) -> None:
    """Add the request's `reach`, if any, to that of its owner. Raises `LocalError`."""
    owner = request.get("owner")
    if owner and "reach" in request:
        ask(GRANT_REACH({"mesh": request["mesh"], "owner": owner, "reach": request["reach"]}))
