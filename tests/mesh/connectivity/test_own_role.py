"""The role and the endpoints that a node puts into its record."""

import pytest

from actors.mesh.connectivity.own_role import OwnRole
from actors.mesh.connectivity.reachability import FALLBACK_AFTER
from actors.mesh.record import OwnRecordWriter
from smeg import messages as m
from smeg.documents.certificates import Role
from smeg.documents.endpoints import Endpoint
from smeg.documents.records import OwnRecord
from smeg.model.devices.device_list import Device
from smeg.model.membership.record_settings import MeshSettings, RoleSetting
from smeg.util.replacing import replace
from smeg.util.schedule import act_until_settled
from tests.helpers.builders import MadeMesh, NodeStore, record_of
from tests.mesh.worlds import context_of

MESH = MadeMesh("own role")
NODE = MESH.founder("own")
STORE = NodeStore(MESH.id)
STORE.take(NODE.documents())
HERE = Endpoint("10.0.0.5", 51800)
AUTO = MeshSettings("own", RoleSetting.AUTO, (HERE,), keepalive=25)
PHONE = Device("phone", bytes(range(32)), 2**40)


class Resumed:
    """A node that starts with these settings. Its record before the start had the contents `earlier`."""

    def __init__(self, settings: MeshSettings, earlier: OwnRecord, devices: tuple[Device, ...] = ()) -> None:
        context, record = context_of(MESH, NODE, devices=devices), record_of(NODE.record(1, earlier))
        self.role = OwnRole(context, settings)
        self.role.update(m.InterfaceReady(MESH.id, "smeg0", "kernel", 51820), 0.0)
        self.role.resume(record)
        self._writer = OwnRecordWriter(MESH.id, NODE.identity, OwnRecord("own"), STORE.members[NODE.key].certified)
        self._writer.resume(record)
        context.publisher.begin(self._writer, (), 0.0)

    def next_record(self) -> OwnRecord:
        self.role.update_record()
        return self._writer.wanted


@pytest.mark.parametrize(
    ("allowed", "setting", "devices", "reason", "has_endpoints"),
    [
        (Role.CLIENT, RoleSetting.PEER, (), "", False),
        (Role.CLIENT, RoleSetting.METERED, (), "metered", False),
        (Role.PEER, RoleSetting.CLIENT, (), "chosen", False),
        (Role.PEER, RoleSetting.PEER, (), "", True),
        (Role.PEER, RoleSetting.AUTO, (PHONE,), "", True),
        (Role.PEER, RoleSetting.AUTO, (), "udp", True),
    ],
)
def test_the_role_of_a_node_that_cannot_be_dialled(
    allowed: Role, setting: RoleSetting, devices: tuple[Device, ...], reason: str, has_endpoints: bool
) -> None:
    node = Resumed(replace(AUTO, role=setting), OwnRecord("own", client="udp"), devices)
    contents = node.role.record_contents(allowed)
    assert (contents.client, bool(contents.gossip), bool(contents.wireguard)) == (reason, has_endpoints, has_endpoints)
    assert contents.keepalive == (25 if reason or devices or allowed is Role.CLIENT else 0)
    assert contents.diallable == (not devices)


def test_a_node_that_forwards_packets_stays_a_peer_and_is_a_client_as_soon_as_it_stops() -> None:
    node = Resumed(replace(AUTO, forwards_for_others=True), OwnRecord("own", (HERE,), diallable=False))
    contents = node.next_record()
    assert (contents.client, contents.diallable) == ("", False)
    node.role.update(m.SelfConfigured(MESH.id, AUTO), 1.0)
    contents = node.next_record()
    assert (contents.client, contents.diallable) == ("tcp+udp", True)


def test_earlier_endpoints_stay_until_the_router_has_answered() -> None:
    earlier = Endpoint("192.168.1.9", 51800)
    node = Resumed(replace(AUTO, provisional=True), OwnRecord("own", (earlier,), (replace(earlier, port=1),)))
    contents = node.next_record()
    assert (contents.gossip, contents.wireguard) == ((earlier,), (replace(earlier, port=51820),))
    opened = Endpoint("8.8.4.4", 1800), Endpoint("8.8.4.4", 1820)
    node.role.update(m.PortsMapped(MESH.id, opened), 1.0)
    contents = node.next_record()
    assert (contents.gossip, contents.wireguard) == ((opened[0], HERE), (opened[1], replace(HERE, port=51820)))


@pytest.mark.parametrize(
    ("own", "nat_address", "first"),
    [
        (["10.0.0.5"], "203.0.113.7", "203.0.113.7"),
        (["10.0.0.5", "2620:fe::9"], "203.0.113.7", "203.0.113.7"),
        (["fd00::5"], "2620:fe::7", "2620:fe::7"),
        # A public address from the configuration, or of the host itself, comes first.
        (["8.8.4.4"], "203.0.113.7", "8.8.4.4"),
        (["home.example.net"], "203.0.113.7", "home.example.net"),
        (["2620:fe::9"], "203.0.113.7", "2620:fe::9"),
    ],
)
def test_the_address_of_a_nat_is_published_first_where_the_host_knows_no_public_one(
    own: list[str], nat_address: str, first: str
) -> None:
    settings = replace(AUTO, gossip=tuple(Endpoint(host, 51800) for host in own))
    contents = Resumed(settings, OwnRecord("own", (Endpoint(nat_address, 51800),))).next_record()
    assert (contents.gossip[0], contents.wireguard[0]) == (Endpoint(first, 51800), Endpoint(first, 51820))
    assert {endpoint.host for endpoint in contents.gossip} == {*own, first}


def test_a_mapped_endpoint_that_is_known_already_is_published_once() -> None:
    public = Endpoint("8.8.4.4", 51800)
    node = Resumed(replace(AUTO, gossip=(HERE, public)), OwnRecord("own"))
    node.role.update(m.PortsMapped(MESH.id, (public, replace(public, port=51820))), 1.0)
    assert node.next_record().gossip == (public, HERE)


def newcomer(settings: MeshSettings, contact: str, backend: str = "kernel") -> OwnRecord:
    """The first record of a node that has joined at this address."""
    role = OwnRole(context_of(MESH, NODE), settings)
    role.update(m.InterfaceReady(MESH.id, "smeg0", backend, 51820), 0.0)
    role.joined_at([Endpoint(contact, 51800)])
    return role.record_contents(Role.PEER)


@pytest.mark.parametrize(
    ("own", "contact", "reason"),
    [
        (["192.168.1.2"], "8.8.4.4", "untested"),
        (["192.168.1.2"], "vpn.example.net", "untested"),
        (["100.64.0.7"], "8.8.4.4", "untested"),
        (["192.168.1.2", "2620:fe::9"], "8.8.4.4", "untested"),
        (["192.168.1.2"], "192.168.1.3", ""),
        (["192.168.1.2", "2620:fe::9"], "2620:fe::7", ""),
        (["2620:fe::9"], "8.8.4.4", ""),
        (["10.0.0.5", "9.9.9.9"], "8.8.4.4", ""),
        (["home.example.net"], "8.8.4.4", ""),
    ],
)
def test_a_newcomer_starts_as_a_client_if_it_seems_to_be_behind_nat(own: list[str], contact: str, reason: str) -> None:
    contents = newcomer(replace(AUTO, gossip=tuple(Endpoint(host, 51800) for host in own)), contact)
    assert contents.client == reason
    assert [endpoint.host for endpoint in contents.gossip] == own


@pytest.mark.parametrize(
    ("settings", "backend"),
    [
        (replace(AUTO, role=RoleSetting.PEER), "kernel"),
        (replace(AUTO, forwards_for_others=True), "kernel"),
        (AUTO, "dry-run"),
    ],
)
def test_a_newcomer_starts_as_a_peer_if_it_must_be_one_or_cannot_be_tested(settings, backend) -> None:
    contents = newcomer(settings, "8.8.4.4", backend)
    assert (contents.client, contents.diallable) == ("", True)


def test_a_newcomer_that_restarts_before_its_test_stays_a_client_unless_it_has_a_device() -> None:
    earlier = OwnRecord("own", (HERE,), client="untested")
    assert Resumed(AUTO, earlier).next_record().client == "untested"
    contents = Resumed(AUTO, earlier, (PHONE,)).next_record()
    assert (contents.client, contents.diallable) == ("", True)


@pytest.mark.parametrize(("devices", "reason_after_restart"), [((), "tcp+udp"), ((PHONE,), "")])
def test_an_untested_fallback_peer_is_undiallable_also_after_a_restart(
    devices: tuple[Device, ...], reason_after_restart: str
) -> None:
    node = Resumed(AUTO, OwnRecord("own", (HERE,), client="untested"), devices)
    node.role.update(m.MembersChanged(MESH.id, STORE.members), 0.0)
    act_until_settled(node.role.act, FALLBACK_AFTER)
    contents = node.next_record()
    assert (contents.client, contents.diallable, contents.keepalive) == ("", False, 25)

    restarted = Resumed(AUTO, contents, devices).next_record()
    assert (restarted.client, restarted.diallable) == (reason_after_restart, not devices)
