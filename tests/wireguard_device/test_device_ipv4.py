"""The IPv4 address of a device takes the tunnel of its IPv6 address, and no other."""

from ipaddress import IPv4Network

from smeg.documents.addresses import host_prefix, overlay_address
from smeg.documents.records import Route
from smeg.model.addressing import ipv4
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device
from smeg.paths.desired_state import desired_state
from smeg.paths.view import View
from smeg.util.replacing import replace
from tests.helpers.builders import MadeMesh, NodeStore
from tests.paths.sample_members import no_endpoints

MESH = MadeMesh("device ipv4")
OWN, PEER, SHARER = map(MESH.founder, ("own", "peer", "sharer"))
OLD = Device("old", b"o" * 32, NEVER)
PHONE = Device("phone", b"p" * 32, NEVER, DeviceDetails(b"p" * 32))
PREFIX = host_prefix(overlay_address(MESH.id, PHONE.wireguard))
ADDRESS = ipv4.mapped(IPv4Network(ipv4.exported_device_address(MESH.id, OLD.wireguard)))


def test_neither_an_old_file_nor_a_share_gets_the_address_of_a_device() -> None:
    store = NodeStore(MESH.id)
    store.take(document for node in (OWN, PEER, SHARER) for document in node.documents())
    view = View(MESH.id, OWN.key, store.members, frozenset(), (Route(PREFIX, PEER.key, True),), 51820, 1420, 25)
    view = replace(view, served_devices=(OLD,), ipv4=(Route(ADDRESS, SHARER.key),), device_ipv4={PREFIX: ADDRESS})

    def tunnels(view: View) -> list[bytes]:
        return [key for key, peer in desired_state(view, no_endpoints).peers.items() if ADDRESS in peer.allowed_ips]

    assert tunnels(view) == [PEER.wireguard_key]
    assert tunnels(replace(view, served_devices=(OLD, PHONE))) == [PHONE.wireguard]
    assert tunnels(replace(view, pruned=frozenset([PEER.key]))) == []
