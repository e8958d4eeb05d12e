"""Names of devices without a daemon: which devices a name means, that it never hides a member's name, and when it
ends."""

from collections.abc import Mapping
from ipaddress import IPv6Address

from hypothesis import given
from hypothesis import strategies as st

from smeg.dns.zone import Target, Zone
from smeg.dns.zone_meshes import reverse_name
from smeg.documents.addresses import overlay_address
from smeg.documents.keys import NodeKey
from smeg.documents.profile import EMPTY_PROFILE
from smeg.model.devices.device_list import LABEL, Device, body
from smeg.model.membership.members import Members
from tests.dns.named_meshes import HOME, SERVER, alias, id_of, labels, members, show
from tests.helpers.builders import QUICK, WALL
from tests.helpers.mesh_facts import facts_changed
from tests.routing_table.routed_meshes import annex

NAMES = ("a", "b", "phone", "printer")
profiles = st.sampled_from([EMPTY_PROFILE, alias("b"), alias("phone")])
member_tables = st.lists(st.tuples(st.sampled_from(["a", "b", "c"]), profiles), min_size=1, max_size=4).map(members)
DevicesByPeer = Mapping[NodeKey, tuple[Device, ...]]


def device(name: str, number: int, expires: int = WALL + 100) -> Device:
    return Device(name, bytes([number]) * 32, expires)


def address_of(client: Device) -> IPv6Address:
    return overlay_address(HOME.id, client.wireguard)


@st.composite
def meshes(draw: st.DrawFn) -> tuple[Members, frozenset[NodeKey], DevicesByPeer]:
    """Members, some of them dead, each with devices. Every device has a key of its own."""
    everybody = draw(member_tables)
    devices = {
        key: tuple(device(name, 1 + 8 * at + number) for number, name in enumerate(draw(name_lists)))
        for at, key in enumerate(everybody)
    }
    return everybody, frozenset(draw(st.sets(st.sampled_from(list(everybody))))), devices


name_lists = st.lists(st.sampled_from(NAMES), unique=True, max_size=3)


def zone_with(everybody: Members, devices: DevicesByPeer, dead: frozenset[NodeKey] = frozenset()) -> Zone:
    zone = Zone([SERVER])
    show(zone, everybody, dead)
    publish(zone, everybody, devices)
    return zone


def publish(zone: Zone, everybody: Members, devices: DevicesByPeer, wall: int = WALL) -> None:
    annexes = {key: {LABEL: annex(HOME.id, key, LABEL, body(clients))} for key, clients in devices.items()}
    zone.update(facts_changed(HOME.id, everybody, annexes, wall=wall))


def resolve(zone: Zone, name: str) -> set[IPv6Address]:
    answer = zone.find(labels(f"{name}.home.smeg"))
    assert answer is not None
    assert answer.exists == bool(answer.records)
    return set(answer.records.get("AAAA", ()))  # type: ignore[arg-type]


@QUICK
@given(meshes())
def test_a_name_means_members_or_all_devices_of_that_name_whose_peers_are_alive(
    mesh: tuple[Members, frozenset[NodeKey], DevicesByPeer],
) -> None:
    everybody, dead, devices = mesh
    zone, without = zone_with(everybody, devices, dead), zone_with(everybody, {}, dead)
    for name in NAMES:
        having = {key: address_of(each) for key, clients in devices.items() for each in clients if each.name == name}
        living = {key: address for key, address in having.items() if key not in dead} or having
        assert resolve(zone, name) == (resolve(without, name) or set(living.values()))


@QUICK
@given(meshes())
def test_before_the_label_of_its_peer_a_name_means_that_device_alone(
    mesh: tuple[Members, frozenset[NodeKey], DevicesByPeer],
) -> None:
    everybody, dead, devices = mesh
    zone = zone_with(everybody, devices, dead)
    for key, clients in devices.items():
        for name in NAMES:
            own = {address_of(each) for each in clients if each.name == name}
            assert resolve(zone, f"{name}.{id_of(everybody[key])}") == own


@QUICK
@given(meshes())
def test_the_address_of_a_device_leads_back_to_it_alone(
    mesh: tuple[Members, frozenset[NodeKey], DevicesByPeer],
) -> None:
    everybody, dead, devices = mesh
    zone = zone_with(everybody, devices, dead)
    for client in (each for clients in devices.values() for each in clients):
        answer = zone.find(reverse_name(address_of(client)))
        assert answer is not None
        (target,) = answer.records["PTR"]
        assert isinstance(target, Target)
        assert resolve(zone, ".".join(target.name[:-2])) == {address_of(client)}
        assert target.name in zone.names()
    assert all(zone.find(name).records for name in zone.names())  # type: ignore[union-attr]


def test_a_device_has_its_name_until_its_time_is_over_or_its_peer_is_gone() -> None:
    everybody = members([("one", EMPTY_PROFILE), ("two", EMPTY_PROFILE)])
    one, two = everybody
    devices = {one: (device("phone", 1, WALL + 5),), two: (device("printer", 2),)}
    zone = zone_with(everybody, devices)
    assert resolve(zone, "phone")
    assert resolve(zone, "printer")
    version = zone.version
    publish(zone, everybody, devices, WALL + 4)
    assert zone.version == version
    publish(zone, everybody, devices, WALL + 5)
    assert not resolve(zone, "phone")
    assert zone.version > version
    publish(zone, Members.of({one: everybody[one]}), devices, WALL + 5)
    assert not resolve(zone, "printer")
    publish(zone, everybody, devices, WALL + 5)
    assert resolve(zone, "printer")
    publish(zone, everybody, {})
    assert not resolve(zone, "printer")


def test_a_device_takes_no_name_from_a_member_that_comes_later() -> None:
    everybody = members([("one", EMPTY_PROFILE), ("phone", EMPTY_PROFILE)])
    one, late = everybody
    zone = zone_with(Members.of({one: everybody[one]}), {one: (device("phone", 1),)})
    address = address_of(device("phone", 1))
    assert resolve(zone, "phone") == {address}
    publish(zone, everybody, {one: (device("phone", 1),)})
    assert resolve(zone, "phone") == {everybody[late].address}
    assert resolve(zone, "phone.one") == {address}
    answer = zone.find(reverse_name(address))
    assert answer is not None
    assert answer.records["PTR"] == (Target(("phone", "one", "home", "smeg")),)
