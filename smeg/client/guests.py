"""The steps around the admission of a guest: a check before it, and the addition to her reach after it.

The reach comes last, so a command that fails leaves no wider reach. Nobody waits for it: a late one only denies.
"""

from collections.abc import Collection, Iterable, Sequence
from ipaddress import ip_network

from smeg.commands.declaration import Ask
from smeg.commands.devices import (
    GUEST_DESTINATIONS,
    GUEST_ROUTES,
    LIST_DEVICES,
    Destination,
    DeviceOptions,
    GuestDestinationsRequest,
    GuestRoutes,
)
from smeg.commands.invitations import CHECK_NEWCOMER, CheckedNewcomer, NewcomerOptions
from smeg.commands.owners import GRANT_REACH
from smeg.commands.rules import RULES_BRIEF
from smeg.errors import LocalError
from smeg.model.settings.owners import GUEST, owner_tag, owners_of
from smeg.util.prefixes import Network, is_within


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


def device_tags(
    ask: Ask, options: DeviceOptions, checked: CheckedNewcomer, old_key: str | None, old_tags: Iterable[str] = ()
) -> set[str]:
    """The tags of a device once `options` apply, with its owner's id. A renewal has `old_key`, a move `old_tags`."""
    tags = {*options.get("tags", ()), *old_tags}
    if old_key:
        rows = ask(LIST_DEVICES({"mesh": options["mesh"]}))["devices"]
        tags.update(tag for row in rows if row["wireguard"] == old_key for tag in row["tags"])
    if new_owner := options.get("owner"):
        tags -= {owner.id for owner in owners_of(tags)}
        tags.add(checked.get("owner_id") or owner_tag(new_owner))
    return tags


def guest_routes(ask: Ask, mesh: str, checked: CheckedNewcomer, tags: Collection[str]) -> GuestRoutes | None:
    """The routes for the reach of a device with these tags. None unless it is a guest."""
    if checked["is_guest"]:
        routes = ask(GUEST_ROUTES({"mesh": mesh, "owners": [], "destinations": checked["destinations"]}))
        return {**routes, "subnets": checked["subnets"]}
    if GUEST not in tags:
        return None
    return ask(GUEST_ROUTES({"mesh": mesh, "owners": [owner.id for owner in owners_of(tags)], "destinations": []}))


def guest_destinations(
    ask: Ask, mesh: str, checked: CheckedNewcomer, tags: Collection[str], key: str, routed: Sequence[Network]
) -> list[Destination]:
    """The destinations of a guest's device, at the addresses that its file routes. Raises `LocalError`."""
    request = GuestDestinationsRequest(mesh=mesh, wireguard=key, tags=sorted(tags))
    if checked["is_guest"]:
        request["destinations"] = checked["destinations"]
    found: list[Destination] = []
    for each in ask(GUEST_DESTINATIONS(request))["destinations"]:
        if addresses := [address for address in each["addresses"] if is_within(ip_network(address), routed)]:
            found.append({"name": each["name"], "addresses": addresses})
    return found


def destination_text(destination: Destination) -> str:
    name, addresses = destination["name"], destination["addresses"]
    listed = " or ".join(addresses)
    return listed if name.removesuffix("/32").removesuffix("/128") in addresses else f"{name} at {listed}"


def add_reach(ask: Ask, request: NewcomerOptions) -> None:
    """Add the request's `reach`, if any, to that of its owner. Raises `LocalError`."""
    owner = request.get("owner")
    if owner and "reach" in request:
        ask(GRANT_REACH({"mesh": request["mesh"], "owner": owner, "reach": request["reach"]}))
