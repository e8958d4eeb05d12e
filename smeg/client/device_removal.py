"""Finds a device by any of its names, and removes or suspends it, also at another peer."""

from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_address
from typing import NotRequired

from smeg.client.device_peers import DevicePeer, choose_peer
from smeg.client.granting import may_be_admin
from smeg.commands.admins import ADMIN_LIST
from smeg.commands.declaration import Ask
from smeg.commands.devices import (
    DELETE_DEVICE,
    DEVICE_TEMPLATE,
    DISABLE_DEVICE,
    LIST_DEVICES,
    PREPARE_DEVICE,
    DeletedDevice,
    FileTemplate,
    SwitchDeviceRequest,
    SwitchedDevice,
)
from smeg.commands.members import EVICT, MEMBERS, DeviceRow, Evicted
from smeg.commands.values import joint_delivery
from smeg.errors import LocalError, suppress_codes
from smeg.util.dns_labels import label_or_text
from smeg.util.domains import DEFAULT_ZONE, without_zone


class RemovedDevice(DeletedDevice):
    evicted: bool
    """Whether the device belonged to another peer. Then its key is revoked for good."""
    address: NotRequired[str]
    """The IPv6 address of an evicted device."""
    peer: NotRequired[str]
    """The name of the peer that had added an evicted device."""


def remove_device(ask: Ask, mesh: str, text: str) -> RemovedDevice:
    """Remove a device of this node, or else evict that of another peer. `text`: name, `NAME.PEER`, FQDN or address."""
    name = _canonical_identifier(ask, mesh, text)
    rows = ask(LIST_DEVICES({"mesh": mesh}))["devices"]
    _refuse_shared_name(ask, mesh, name, rows)
    if removed := _try_remove_own(ask, mesh, name):
        return removed

    is_listed = any(name in _identifiers(row) for row in rows)
    if not is_listed:
        removed = _try_evict_absent(ask, mesh, name)
        if removed:
            return removed

    row = _find_device(rows, name)
    if row["added_here"]:
        removed = _try_remove_own(ask, mesh, row["name"])
        if removed:
            return removed

    name = row["name"]
    address = row["address"]
    peer = row["first_peer"]
    with suppress_codes("not-an-admin"):
        evicted = ask(EVICT({"mesh": mesh, "node": address}))
        return _as_removed(evicted, name, address, peer)
    hint = f"run `smeg-cli device remove {mesh} {name}` on {peer}, or on an admin"
    raise LocalError("not-an-admin", f"{name} is a device of {peer}, and this node is not an admin", hint)


def suspend_device(ask: Ask, mesh: str, text: str, peer: str | None = None, key: str | None = None) -> SwitchedDevice:
    """Disable a device on its peer; with `key`, only if that is its public WireGuard key. Raises `LocalError`."""
    located, name = locate_device(ask, mesh, text, peer)
    try:
        return located.ask(DISABLE_DEVICE(switch_request(mesh, name, key)))
    except LocalError as error:
        problem = error.problem
        if problem.code not in ("peer-offline", "peer-unanswered"):
            raise
        # Tunnels outlast their daemon, and a spare serves the device while its peer is down.
        message = f"{problem.message}, so {name} may still have access"
        commands = f"`smeg-cli device remove {mesh} {name}` or `smeg-cli grant {mesh} {name} --lasts 1s`"
        hint = f"try again when its peer is back; to end the access now, evict the device or let it expire: {commands}"
        raise LocalError(problem.code, message, hint) from error


def switch_request(mesh: str, name: str, key: str | None) -> SwitchDeviceRequest:
    request = SwitchDeviceRequest(mesh=mesh, name=name)
    return request if key is None else {**request, "wireguard": key}


def locate_device(ask: Ask, mesh: str, text: str, peer: str | None = None) -> tuple[DevicePeer, str]:
    """The peer of a device, and its name there. An unknown name is left for a daemon to refuse. If several peers
    have such a device, this raises `LocalError` on an admin. On other nodes, the name means their own device."""
    if peer:
        return choose_peer(ask, {"mesh": mesh, "peer": peer}), label_or_text(text.partition(".")[0])

    own_name = own_device_name(ask, mesh, text)
    name = _canonical_identifier(ask, mesh, text)
    rows = ask(LIST_DEVICES({"mesh": mesh}))["devices"]
    _refuse_shared_name(ask, mesh, name, rows)
    named = [row for row in rows if name in _identifiers(row)]
    others = [row for row in named if not row["added_here"]]
    if not others or not may_be_admin(ask, mesh) or _is_own(ask, mesh, own_name):
        return DevicePeer(ask), own_name
    row = _find_device(others, name)
    return DevicePeer(ask, row["first_peer_id"]), row["name"]


def _refuse_shared_name(ask: Ask, mesh: str, name: str, rows: Iterable[DeviceRow]) -> None:
    """Raises `LocalError` on an admin if `name` fits both its own device and that of another peer."""
    found = [row for row in rows if name in _identifiers(row)]
    if all(row["added_here"] for row in found) or not _is_admin(ask, mesh):
        return
    if any(row["added_here"] for row in found):
        raise _ambiguous_name_error(name, _distinct_names(found))
    if _is_own(ask, mesh, name):  # It is not listed, for example because this node is a client now.
        own_peer = ask(DEVICE_TEMPLATE({"mesh": mesh}))["name"]
        own = f"{found[0]['name']}.{own_peer}"
        raise _ambiguous_name_error(name, [own, *_distinct_names(found)])


def _is_admin(ask: Ask, mesh: str) -> bool:
    """Unlike `may_be_admin`, this is false on an ordinary peer after an admin has left."""
    admin_list = ask(ADMIN_LIST({"mesh": mesh}))
    return admin_list["root"] or any(admin["self"] for admin in admin_list["admins"])


def _is_own(ask: Ask, mesh: str, name: str) -> bool:
    """Unlike `list-devices`, this finds a device that has just been added."""
    try:
        ask(PREPARE_DEVICE({"mesh": mesh, "name": name, "renew": True, "spare": ""}))
    except LocalError as error:
        return error.problem.code != "unknown-static"
    return True


def own_device_name(ask: Ask, mesh: str, text: str) -> str:
    """The name of this node's device that `text` refers to. An unknown name is left for the daemon to refuse."""
    if "." not in text and ":" not in text:
        return text
    name = _canonical_identifier(ask, mesh, text)
    rows = ask(LIST_DEVICES({"mesh": mesh}))["devices"]
    return next((row["name"] for row in rows if row["added_here"] and name in _identifiers(row)), name)


def _canonical_identifier(ask: Ask, mesh: str, text: str) -> str:
    """Normalise an address, a name or an FQDN to the form that `device list` shows."""
    with suppress(ValueError):
        return str(ip_address(text))
    if text.count(".") > 1:
        text = without_zone(text, zones_of(ask(DEVICE_TEMPLATE({"mesh": mesh}))))
    return ".".join(map(label_or_text, text.split(".")))


def zones_of(template: FileTemplate) -> tuple[str, ...]:
    return template["domain"], f"{template['mesh']['name']}.{DEFAULT_ZONE}"


def _try_remove_own(ask: Ask, mesh: str, name: str) -> RemovedDevice | None:
    """Remove a device of this node. Returns None if it has no such device."""
    with suppress_codes("unknown-static", "static-needs-peer"):
        deleted = ask(DELETE_DEVICE({"mesh": mesh, "name": name}))
        warnings = deleted["warnings"]
        removed = RemovedDevice(name=deleted["name"], evicted=False, warnings=warnings, changed=deleted["changed"])
        return {**removed, **joint_delivery(deleted)}
    return None


def _try_evict_absent(ask: Ask, mesh: str, name: str) -> RemovedDevice | None:
    """Evict a device that no peer serves now. Returns None if there is no such device.

    A device in the state `removed` counts too, because a peer that was rolled back may only be hiding it.
    """
    absent = ask(MEMBERS({"mesh": mesh, "all": True}))["absent"]
    devices = [row for row in absent if "peer" in row]
    named = [row for row in devices if name in (row["id"], row["name"], f"{row['name']}.{row['peer']}")]
    if not named:
        return None

    unserved = [row for row in named if row["state"] != "removed"]
    if not unserved and not _is_admin(ask, mesh):
        hint = "a backup or an upgrade of its peer may bring it back; to ban its key, run this on an admin"
        raise LocalError("unknown-static", f"no peer lists the device {name} now", hint)
    found = unserved or named
    if len(found) > 1:
        hint = f"choose one of {', '.join(row['id'] for row in found)}"
        raise LocalError("ambiguous-node", f"several absent devices are called {name}", hint)

    row = found[0]
    evicted = ask(EVICT({"mesh": mesh, "node": row["id"]}))
    return _as_removed(evicted, row["name"], row["id"], row["peer"])


def _as_removed(evicted: Evicted, name: str, address: str, peer: str) -> RemovedDevice:
    removed = RemovedDevice(
        name=name, evicted=True, address=address, peer=peer, warnings=evicted["warnings"], changed=evicted["changed"]
    )
    return {**removed, **joint_delivery(evicted)}


def _find_device(rows: Iterable[DeviceRow], name: str) -> DeviceRow:
    """The device with this identifier. Raises `LocalError` if none or several match."""
    found = [row for row in rows if name in _identifiers(row)]
    if not found:
        raise LocalError("unknown-static", f"there is no device called {name[:40]!r}", "see `smeg-cli device list`")
    if len(found) > 1:
        raise _ambiguous_name_error(name, _distinct_names(found))
    return found[0]


def _ambiguous_name_error(name: str, choices: Iterable[str]) -> LocalError:
    hint = f"choose one of {', '.join(sorted(choices))}"
    return LocalError("ambiguous-node", f"several peers have a device called {name}", hint)


def _distinct_names(rows: Iterable[DeviceRow]) -> list[str]:
    """NAME.PEER for each device, or its address if two peers have the same name too."""
    names = {row["address"]: _qualified_name(row) for row in rows}
    counts = Counter(names.values())
    return [name if counts[name] == 1 else address for address, name in names.items()]


def _identifiers(row: DeviceRow) -> tuple[str | None, ...]:
    return row["name"], _qualified_name(row), row["address"], row["ipv4"]


def _qualified_name(row: DeviceRow) -> str:
    return f"{row['name']}.{row['first_peer']}"
