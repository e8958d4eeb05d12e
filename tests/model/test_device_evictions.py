"""An admin evicts devices without a daemon: which evictions are valid, which device a name means, and that it is gone
everywhere."""

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from smeg.documents.addresses import overlay_address
from smeg.documents.annexes import Annex
from smeg.documents.certificates import AdminCertificate
from smeg.documents.keys import NodeKey, wireguard_text
from smeg.documents.profile import EMPTY_PROFILE
from smeg.documents.verifier import Verifier
from smeg.errors import LocalError
from smeg.model.devices.device_list import LABEL as DEVICES
from smeg.model.devices.device_list import Device, body
from smeg.model.devices.device_names import find_device
from smeg.model.devices.evictions import LABEL, MAX_EVICTED, NOBODY, evicted_by_annexes, read_evictions
from smeg.model.membership.members import Members
from smeg.util.replacing import replace
from tests.daemons.simulated import world
from tests.dns.named_meshes import HOME, alias, members
from tests.helpers.builders import DAY, QUICK, WALL, MadeMesh, secret
from tests.helpers.eviction_annexes import signed_body
from tests.helpers.mesh_facts import facts_of
from tests.routing_table.routed_meshes import annex

OTHER = MadeMesh("another mesh")
keys = st.sets(st.binary(min_size=32, max_size=32), min_size=1, max_size=MAX_EVICTED).map(frozenset)
PHONE = Device("phone", b"\1" * 32, WALL + 100)
LAPTOP = Device("laptop", b"\2" * 32, WALL + 100)
Bodies = dict[NodeKey, dict[str, bytes]]


def signed_by(mesh: MadeMesh, devices: frozenset[bytes], mesh_id: str = HOME.id) -> bytes:
    """The evictions of devices that the admin of `mesh` signs for a mesh."""
    admin = Verifier().read(mesh.admin.raw)
    assert isinstance(admin, AdminCertificate)
    return signed_body(mesh_id, admin, mesh.admin_seed, devices)


def annexes(published: Bodies) -> dict[NodeKey, dict[str, Annex]]:
    return {
        node: {label: annex(HOME.id, node, label, text) for label, text in by.items()} for node, by in published.items()
    }


# Valid evictions.


@QUICK
@given(keys)
def test_evictions_that_an_admin_signed_are_read_back(devices: frozenset[bytes]) -> None:
    assert read_evictions(HOME.id, signed_by(HOME, devices))[0] == devices


@QUICK
@given(st.data())
def test_changed_evictions_evict_nobody(data: st.DataObject) -> None:
    published = signed_by(HOME, frozenset({PHONE.wireguard, LAPTOP.wireguard}))
    fields = orjson.loads(published)
    wrong = data.draw(
        st.sampled_from(
            [
                {**fields, "devices": fields["devices"][:1]},
                {**fields, "devices": fields["devices"][::-1]},
                {**fields, "devices": fields["devices"] * 2},
                {**fields, "devices": []},
                {**fields, "devices": [1]},
                {**fields, "signature": fields["signature"][::-1]},
                {**fields, "admin": orjson.loads(signed_by(OTHER, NOBODY | {PHONE.wireguard}))["admin"]},
                {"devices": fields["devices"]},
                [],
            ]
        )
    )
    assert read_evictions(HOME.id, orjson.dumps(wrong))[0] == NOBODY


@QUICK
@given(st.binary(max_size=300))
def test_random_bytes_evict_nobody(published: bytes) -> None:
    assert read_evictions(HOME.id, published)[0] == NOBODY


def test_an_admin_of_another_mesh_and_one_that_the_root_does_not_know_evict_nobody() -> None:
    gone = frozenset({PHONE.wireguard})
    assert read_evictions(HOME.id, signed_by(OTHER, gone))[0] == NOBODY
    assert read_evictions(HOME.id, signed_by(HOME, gone, OTHER.id))[0] == NOBODY
    admin = Verifier().read(HOME.admin.raw)
    assert isinstance(admin, AdminCertificate)
    assert read_evictions(HOME.id, signed_body(HOME.id, admin, secret("somebody"), gone))[0] == NOBODY


def test_an_eviction_counts_whichever_member_publishes_it_until_the_admin_expires() -> None:
    everybody = members([("one", EMPTY_PROFILE), ("two", EMPTY_PROFILE)])
    one, two = everybody
    gone = frozenset({PHONE.wireguard})
    published = annexes({one: {DEVICES: body((PHONE, LAPTOP))}, two: {LABEL: signed_by(HOME, gone)}})

    def left(known: Members, wall: int) -> set[str]:
        return {client.name for _, client in facts_of(HOME.id, known, published, wall=wall).devices.values()}

    assert left(everybody, WALL) == {"laptop"}
    assert left(Members.of({one: everybody[one]}), WALL) == {"phone", "laptop"}
    assert evicted_by_annexes(HOME.id, everybody, published, WALL) == gone
    assert evicted_by_annexes(HOME.id, everybody, published, WALL + 3001 * DAY) == NOBODY


# Names of devices.


def test_a_device_is_named_by_its_name_its_peer_too_or_its_address() -> None:
    everybody = members([("one", alias("web")), ("two", EMPTY_PROFILE)])
    one, two = everybody
    by_name = {everybody[key].record.name: key for key in (one, two)}
    again = replace(PHONE, wireguard=b"\3" * 32)
    published = annexes({by_name["one"]: {DEVICES: body((PHONE, LAPTOP))}, by_name["two"]: {DEVICES: body((again,))}})
    devices = facts_of(HOME.id, everybody, published).devices
    at = {client: overlay_address(HOME.id, client.wireguard) for client in (PHONE, LAPTOP, again)}
    assert find_device(devices, everybody, "laptop") == find_device(devices, everybody, "Laptop") == at[LAPTOP]
    assert find_device(devices, everybody, "phone.one") == find_device(devices, everybody, "phone.web") == at[PHONE]
    assert find_device(devices, everybody, "phone.two") == at[again]
    assert find_device(devices, everybody, str(at[again])) == at[again]
    for nobody in ("", "one", "web", "lap", "laptop.two"):
        assert find_device(devices, everybody, nobody) is None
    with pytest.raises(LocalError) as caught:
        find_device(devices, everybody, "phone")
    assert caught.value.problem.code == "ambiguous-node"
    assert "phone.two" in caught.value.problem.message


def test_a_member_goes_before_a_device_of_its_name() -> None:
    everybody = members([("one", EMPTY_PROFILE), ("phone", EMPTY_PROFILE)])
    one, _ = everybody
    published = annexes({one: {DEVICES: body((PHONE,))}})
    devices = facts_of(HOME.id, everybody, published).devices
    assert find_device(devices, everybody, "phone") is None
    assert find_device(devices, everybody, f"phone.{everybody[one].record.name}") is not None


# Whole daemons, in virtual time.


@pytest.mark.slow
def test_an_admin_evicts_a_device_of_another_peer_for_ever() -> None:
    made = world(3)
    admin, peer, other = made.hosts

    def add(name: str, key: bytes) -> None:
        peer.ask("add-static", mesh="demo", name=name, wireguard=wireguard_text(key))

    def all_know(*names: str) -> bool:
        known = (host.dashboard.members("demo", wall=host.runtime.wall()).get("statics", []) for host in made.hosts)
        return all({row["name"] for row in rows} == set(names) for rows in known)

    add("phone", PHONE.wireguard)
    add("laptop", LAPTOP.wireguard)
    assert made.run(5.0, lambda: all_know("phone", "laptop"))
    with pytest.raises(LocalError) as caught:
        other.ask("evict", mesh="demo", node="phone")
    assert caught.value.problem.code == "not-an-admin"
    admin.ask("evict", mesh="demo", node=f"phone.{peer.name}")
    assert made.run(5.0, lambda: all_know("laptop"))
    assert made.run(5.0, lambda: [device.name for device in peer.disk.load().meshes[0].devices] == ["laptop"])
    for host in (admin, peer):
        host.crash()
        host.start()
    made.run(10.0)
    assert all_know("laptop")
    add("phone", b"\3" * 32)
    assert made.run(5.0, lambda: all_know("phone", "laptop")), "the name is free for another device"
