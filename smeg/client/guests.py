"""The steps around the admission of a guest: a check before it, and the addition to her reach after it.

The reach comes last, so a command that fails leaves no wider reach. Nobody waits for it: a late one only denies.
"""

from __future__ import annotations

from smeg.commands.declaration import Ask
from smeg.commands.devices import LIST_DEVICES, DeviceOptions
from smeg.commands.invitations import CHECK_NEWCOMER, CheckedNewcomer, NewcomerOptions
from smeg.commands.owners import GRANT_REACH
from smeg.commands.rules import RULES
from smeg.errors import LocalError
from smeg.model.settings.owners import owner_tag, owners_of
from smeg.model.settings.tags import GUEST
from smeg.util.prefixes import parse_networks


def check_newcomer(ask: Ask, request: NewcomerOptions) -> CheckedNewcomer:
    """The checks of `invite` and `device add`. This changes nothing. Raises `LocalError`."""
    if not request.get("owner") and "reach" not in request:
        return CheckedNewcomer(subnets=[], uses_exit=False, warnings=[])
    checked = ask(CHECK_NEWCOMER({**request, "meshes": {}}))
    if "reach" in request:
        _check_keeps_tunnels(ask, request["mesh"])
    return checked


def _check_keeps_tunnels(ask: Ask, mesh: str) -> None:
    """A member without nftables gives up its tunnels while the mesh has a guest."""
    online = (row for row in ask(RULES({"mesh": mesh}))["members"] if row["alive"])
    if unable := [row for row in online if row["needs_nftables"] and row["has_tunnels"]]:
        reasons = "; ".join(f"{row['name']}: {row['problem']}" for row in unable)
        message = f"nothing was changed, because a guest would cost these members their tunnels: {reasons}"
        raise LocalError("rules-not-enforced", message, "see `smeg-cli rules status`")


def subnets_for_renewal(ask: Ask, options: DeviceOptions, public_key: str | None) -> list[str]:
    """The subnets in the reach of the device with this key, once `options` apply. Empty unless it is a guest then."""
    from smeg.acl.reach import read_reach  # Lazily: it loads the parser of rules.

    mesh = options["mesh"]
    rows = ask(LIST_DEVICES({"mesh": mesh}))["devices"]
    tags = {tag for row in rows if row["wireguard"] == public_key for tag in row["tags"]}
    if GUEST not in (*tags, *options.get("tags", ())):
        return []
    new_owner = options.get("owner")
    owner_ids = [owner_tag(new_owner)] if new_owner else [owner.id for owner in owners_of(tags)]
    reaches = ask(RULES({"mesh": mesh}))["reaches"]
    destinations = (read_reach(text).destination for id_ in owner_ids for text in reaches.get(id_, ()))
    return sorted(set(map(str, parse_networks(destinations))))


def add_reach(ask: Ask, request: NewcomerOptions) -> None:
    """Add the request's `reach`, if any, to that of its owner. Raises `LocalError`."""
    owner = request.get("owner")
    if owner and "reach" in request:
        ask(GRANT_REACH({"mesh": request["mesh"], "owner": owner, "reach": request["reach"]}))
