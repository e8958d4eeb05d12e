"""No tunnel accepts a guest's packets before the table for her is loaded, or any but an admin's without a table."""

from ipaddress import IPv6Address, IPv6Network

import pytest

from actors.wireguard_device.tunnel_gate import TunnelGate
from smeg import messages as m
from smeg.documents.addresses import host_prefix, overlay_address
from smeg.documents.certificates import Role
from smeg.documents.records import Route
from smeg.model.devices.device_list import NEVER, Device
from smeg.paths.desired_state import BLACKHOLE_KEY, desired_state
from smeg.paths.view import View
from smeg.util.replacing import replace
from tests.helpers.builders import MadeMesh, Node, NodeStore, grant, without_net_raw
from tests.paths.sample_members import no_endpoints

MESH = MadeMesh("gate")
PEER = MESH.founder("peer")
INVITE = MESH.invite("clients", uses=2, given=grant(Role.CLIENT))
LAPTOP, GUEST = (MESH.joined(name, INVITE, PEER, given=grant(Role.CLIENT)) for name in ("laptop", "guest"))
PHONE = Device("phone", b"p" * 32, NEVER)
PHONE_ADDRESS = overlay_address(MESH.id, PHONE.wireguard)
HER_SUBNET = IPv6Network("2001:db8::/64")
HER_IPV4, PHONE_IPV4 = IPv6Network("::ffff:10.1.0.2"), IPv6Network("::ffff:10.1.0.3")


def view_of(own: Node, relay_decrypts: bool = False) -> View:
    store = NodeStore(MESH.id)
    for node in (PEER, LAPTOP, GUEST):
        store.take(node.documents())
    members = without_net_raw(store.members, [PEER.key] if relay_decrypts else [])
    routes = Route(HER_SUBNET, GUEST.key), Route(host_prefix(PHONE_ADDRESS), PEER.key)
    view = View(MESH.id, own.key, members, frozenset(), routes, 51820, 1420, 25)
    view = replace(view, ipv4_addresses={GUEST.key: HER_IPV4}, device_ipv4={host_prefix(PHONE_ADDRESS): PHONE_IPV4})
    return replace(view, served_devices=(PHONE,)) if own is PEER else view


def accepted(gate: TunnelGate, view: View, sources: list[IPv6Address]) -> list[IPv6Address]:
    """Those of the sources whose packets some tunnel accepts, by the longest match."""
    peers = gate.restrict(desired_state(view, no_endpoints).peers, view)
    prefixes = [(prefix, key) for key, peer in peers.items() for prefix in peer.allowed_ips]
    assert len(prefixes) == len(dict(prefixes)), "no prefix belongs to two peers"

    def owner(source: IPv6Address) -> bytes:
        matches = ((prefix.prefixlen, key) for prefix, key in prefixes if source in prefix)
        return max(matches, default=(0, BLACKHOLE_KEY))[1]

    return [source for source in sources if owner(source) != BLACKHOLE_KEY]


def allowed(*guests: IPv6Address) -> m.TunnelsAllowed:
    return m.TunnelsAllowed(MESH.id, "smeg-gate", True, frozenset(guests))


every_path = pytest.mark.parametrize(
    "view",
    [view_of(PEER), view_of(LAPTOP), view_of(LAPTOP, relay_decrypts=True)],
    ids=["on her peer", "through a relay", "through a relay that decrypts"],
)


@every_path
@pytest.mark.parametrize("is_device", [False, True])
def test_all_addresses_of_a_guest_wait_for_her_table_and_no_others(view: View, is_device: bool) -> None:
    of_member = [view.members[GUEST.key].address, HER_SUBNET[1], HER_IPV4[0]]
    of_device = [PHONE_ADDRESS, PHONE_IPV4[0]]
    sources = [*of_member, *of_device, *(view.members[node.key].address for node in (PEER, LAPTOP))]
    hers = of_device if is_device else of_member
    gate = TunnelGate()
    usual = accepted(gate, view, sources)
    assert hers[0] in usual

    gate.guests = frozenset(hers[:1])
    gate.allow(allowed())
    assert accepted(gate, view, sources) == [each for each in usual if each not in hers]
    assert gate.allow(allowed(hers[0]))
    assert accepted(gate, view, sources) == usual


@every_path
@pytest.mark.parametrize("had_tunnel", [True, False])
def test_a_restart_changes_nothing_for_a_guest_until_a_table_is_loaded(view: View, had_tunnel: bool) -> None:
    guests = [view.members[GUEST.key].address]
    before, after = TunnelGate(), TunnelGate(awaits_firewall=True)
    before.guests = after.guests = frozenset(guests)
    before.allow(allowed(*guests) if had_tunnel else allowed())
    after.adopt(before.restrict(desired_state(view, no_endpoints).peers, view), MESH.id)
    after.allow(replace(allowed(), guests=None))
    assert accepted(after, view, guests) == (guests if had_tunnel else [])


def test_a_closed_interface_has_only_the_peers_of_reachability_tests() -> None:
    view = replace(view_of(PEER), dial_back_keys=(b"t" * 32,))
    closed = TunnelGate(awaits_firewall=True).restrict(desired_state(view, no_endpoints).peers, view)
    assert set(closed) == {b"t" * 32}

    restarted = TunnelGate(awaits_firewall=True)
    restarted.adopt(closed, MESH.id)
    assert not restarted.is_open


def admitting_only(admin: Node) -> TunnelGate:
    gate = TunnelGate()
    assert gate.allow(m.TunnelsAllowed(MESH.id, "smeg-gate", False, admins=frozenset([admin.key])))
    return gate


@every_path
@pytest.mark.parametrize("admin", [PEER, GUEST], ids=["the relay", "a client"])
def test_without_a_table_only_the_own_addresses_of_admins_are_accepted(view: View, admin: Node) -> None:
    exit_routes = Route(IPv6Network("::/0"), PEER.key), Route(IPv6Network("::ffff:0:0/96"), PEER.key)
    view = replace(view, routes=(*view.routes, exit_routes[0]), ipv4=exit_routes[1:])
    addresses = {node.key: view.members[node.key].address for node in (PEER, LAPTOP, GUEST)}
    behind = [HER_SUBNET[1], PHONE_ADDRESS, PHONE_IPV4[0], IPv6Address("2001:db8:1::1"), IPv6Address("::ffff:1.2.3.4")]
    sources = [*addresses.values(), HER_IPV4[0], *behind]

    expected = [addresses[admin.key]] if admin.key != view.own else []
    if admin is GUEST and not view.members.decrypting_relays:
        expected.append(HER_IPV4[0])
    assert accepted(admitting_only(admin), view, sources) == expected


@every_path
def test_without_a_table_members_stay_peers_so_that_they_relay_and_devices_do_not(view: View) -> None:
    usual = desired_state(view, no_endpoints).peers
    assert {*admitting_only(GUEST).restrict(usual, view)} == {*usual, BLACKHOLE_KEY} - {PHONE.wireguard}


@every_path
def test_the_tunnel_of_an_admin_does_not_open_the_gate_of_the_next_daemon(view: View) -> None:
    restarted = TunnelGate(awaits_firewall=True)
    restarted.adopt(admitting_only(GUEST).restrict(desired_state(view, no_endpoints).peers, view), MESH.id)
    assert restarted.awaits_firewall
