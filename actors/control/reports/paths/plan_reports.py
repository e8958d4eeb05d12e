"""Builds the response to `plan`: the WireGuard interface, and the changes that are due or that failures would cause."""

from collections.abc import Iterable, Mapping

from actors.control.reports.shared.mesh_view import MeshView
from smeg import messages as m
from smeg.commands.routes import InterfacePlan, OperationRow
from smeg.documents.addresses import overlay_prefix
from smeg.documents.endpoints import Endpoint
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.records import Member
from smeg.errors import LocalError
from smeg.model.addressing.ipv4 import unmapped
from smeg.model.tunnels import interface
from smeg.model.tunnels.interface import InterfaceState, Operation
from smeg.model.tunnels.operations import difference
from smeg.paths.desired_state import desired_state
from smeg.paths.view import View


def describe_interface(view: MeshView, operations: list[OperationRow]) -> InterfacePlan:
    """The interface as `wg showconf` shows it, with the names of the members. `own_routes` are only for packets from
    this node's address, and `unmarked_routes` for those without its firewall mark. Raises `LocalError`."""
    applied = applied_state(view)
    names = _names_by_wireguard_key(view)
    keys_by_name = sorted(applied.peers, key=lambda key: (names.get(key, ""), key))
    peers = {key: applied.peers[key] for key in keys_by_name}
    described: InterfacePlan = {
        "mesh": view.reference,
        "interface": view.interface,
        "public_key": wireguard_text(applied.public_key),
        "listen_port": applied.listen_port,
        "mtu": applied.mtu,
        "addresses": [str(address) for address in applied.addresses],
        "routes": [str(route) for route in (*applied.routes, *applied.unmarked_routes)],
        "own_routes": [str(route) for route in applied.own_routes],
        "peers": [
            {
                "name": names.get(key, ""),
                "public_key": wireguard_text(key),
                "endpoint": str(peer.endpoint) if peer.endpoint is not None else None,
                "allowed_ips": [str(unmapped(prefix)) for prefix in peer.allowed_ips],
                "keepalive": peer.keepalive,
            }
            for key, peer in peers.items()
        ],
        "changes": operations,
    }
    if view.routes is not None and view.routes.address is not None:
        described["ipv4"] = str(view.routes.address.network)
    return described


def pending_operations(
    view: MeshView, own: NodeKey, routes: m.RoutesChanged | None, failed: frozenset[NodeKey], keepalive: int
) -> list[OperationRow]:
    """The changes to the interface for these routes, if the nodes in `failed` were down. Raises `LocalError`."""
    applied = applied_state(view)
    path_view = View(
        view.id, own, view.table, pruned=view.pruned | failed, rekeyed=_rekeyed(view, own, applied),
        routes=(), states=view.path_states, down=view.down,
        listen_port=applied.listen_port, mtu=applied.mtu, keepalive=keepalive,
    )  # fmt: skip
    if routes is not None:
        path_view = path_view.with_routes(routes)

    def present_endpoint(member: Member) -> Endpoint | None:
        """The endpoint that the interface has for a member, or else its first one. Names are not resolved here."""
        peer = applied.peers.get(member.certified.wireguard)
        return peer.endpoint if peer is not None else next(iter(member.direct_endpoints), None)

    desired = desired_state(path_view, lambda members: [present_endpoint(member) for member in members])
    if desired is None:
        return []
    endpoints = {key: peer.endpoint for key, peer in desired.peers.items() if peer.endpoint}
    # `desired` lacks the devices, but their tunnels stay. `listings` is indexed by the devices' WireGuard keys.
    device_removals = set(map(interface.RemovePeer, view.facts.listings))
    operations = difference(applied, desired, endpoints)
    names = _names_by_wireguard_key(view)
    return [_operation_row(op, applied, names) for op in operations if op not in device_removals]


def applied_state(view: MeshView) -> InterfaceState:
    """The configuration that the interface has now. Raises `LocalError` if it is not set up yet."""
    if view.plan is None:
        raise LocalError("no-plan", f"the interface of {view.name} is not set up yet", "see `smeg-cli status`")
    return view.plan


def _rekeyed(view: MeshView, own: NodeKey, applied: InterfaceState) -> frozenset[NodeKey]:
    """The members that have rotated their WireGuard key, and whose former key is still in use."""

    def is_former_key_in_use(key: NodeKey) -> bool:
        former = view.table[key].certified.former
        if former is None:
            return False
        if key == own:
            # Only during its own key rotation does this node route the whole mesh by source address.
            return overlay_prefix(view.id) in applied.own_routes
        return former.wireguard in applied.peers

    return frozenset(filter(is_former_key_in_use, view.table.rekeyed))


def _names_by_wireguard_key(view: MeshView) -> dict[bytes, str]:
    former_keys = {}
    current_keys = {}
    for member in view.table.values():
        current_keys[member.certified.wireguard] = member.record.name
        if former := member.certified.former:
            former_keys[former.wireguard] = f"{member.record.name} (former key)"
    return former_keys | current_keys


def _operation_row(operation: Operation, applied: InterfaceState, names: Mapping[bytes, str]) -> OperationRow:
    match operation:
        case interface.SetInterface(listen_port, mtu):
            return _row("set-interface", f"port {listen_port}, MTU {mtu}")
        case interface.AddAddress(address):
            return _row("add-address", "", gains=[str(address)])
        case interface.RemoveAddress(address):
            return _row("remove-address", "", loses=[str(address)])
        case interface.AddRoute(prefix, table):
            return _row("add-route", table.value, gains=[str(prefix)])
        case interface.RemoveRoute(prefix, table):
            return _row("remove-route", table.value, loses=[str(prefix)])
        case interface.RemovePeer(key):
            allowed_ips = applied.peers[key].allowed_ips if key in applied.peers else ()
            removed = [str(unmapped(prefix)) for prefix in allowed_ips]
            return _row("remove-peer", names.get(key) or wireguard_text(key), loses=removed)
        case interface.SetPeer(peer):
            before = applied.peers.get(peer.public_key)
            old_prefixes = set(before.allowed_ips) if before is not None else set()
            gains = [str(unmapped(prefix)) for prefix in peer.allowed_ips if prefix not in old_prefixes]
            loses = [str(unmapped(prefix)) for prefix in sorted(old_prefixes - set(peer.allowed_ips))]
            kind = "add-peer" if before is None else "set-peer"
            return _row(kind, names.get(peer.public_key) or wireguard_text(peer.public_key), gains, loses)


def _row(operation: str, subject: str, gains: Iterable[str] = (), loses: Iterable[str] = ()) -> OperationRow:
    return {"operation": operation, "subject": subject, "gains": list(gains), "loses": list(loses)}
