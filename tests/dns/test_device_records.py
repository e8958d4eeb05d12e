"""A device with an IPv4 address of its own has A and PTR records, whichever of its annexes comes first."""

from itertools import permutations

import pytest

from smeg import messages as m
from smeg.dns.zone import Target
from smeg.documents.addresses import overlay_address
from smeg.model.addressing import ipv4
from smeg.model.devices.details import DeviceDetails
from smeg.model.devices.device_list import NEVER, Device, encode_annexes
from smeg.model.devices.numbers import assignable_numbers
from tests.dns.named_meshes import HOME, labels, zone_of
from tests.helpers.builders import NodeStore
from tests.helpers.mesh_facts import facts_changed

PEER = HOME.founder("web")
NETWORK = ipv4.derived_network(HOME.id)
ADDRESS = NETWORK[min(assignable_numbers(PEER.key))]
PHONE = Device("phone", b"p" * 32, NEVER, DeviceDetails(b"p" * 32, ipv4=str(ADDRESS)))


@pytest.mark.parametrize(
    "annexes", list(permutations(encode_annexes([PHONE]).items())), ids=["details first", "list first"]
)
def test_names_lead_to_the_ipv4_address_and_back(annexes: tuple[tuple[str, bytes], ...]) -> None:
    store = NodeStore(HOME.id)
    store.take([*PEER.documents(), PEER.annex(ipv4.LABEL, 2, ipv4.encode_number(7)).raw])
    zone = zone_of(store.members)
    for label, body in annexes:
        store.take([PEER.annex(label, 3, body).raw])
        version = zone.version
        zone.update(facts_changed(HOME.id, store.members, store.replica.annexes))
    assert zone.version > version
    assert zone.find(labels("phone.home.smeg")).records["A"] == (ADDRESS,)
    assert ("phone", "home", (overlay_address(HOME.id, PHONE.wireguard), ADDRESS)) in zone.host_entries()
    for address, name in ((ADDRESS, "phone"), (NETWORK[7], store.members[PEER.key].record.name)):
        assert zone.find(labels(address.reverse_pointer)).records == {"PTR": (Target((name, "home", "smeg")),)}
    assert zone.find(labels(NETWORK[8].reverse_pointer)) is None
    assert zone.find(labels("a.b.c.d.in-addr.arpa")) is None


def test_the_reverse_zone_of_the_network_is_served_only_while_the_host_routes_the_network_into_the_mesh() -> None:
    store = NodeStore(HOME.id)
    store.take([*PEER.documents(), PEER.annex(ipv4.LABEL, 2, ipv4.encode_number(7)).raw])
    zone, unused = zone_of(store.members), labels(NETWORK[8].reverse_pointer)
    version, apex = zone.version, unused[2:]
    zone.update(m.Ipv4Routed({HOME.id: NETWORK}))
    assert zone.version > version
    assert zone.reverse_zones(HOME.id)[1:] == (".".join(apex),)
    assert "NS" in zone.find(apex).records
    found = [zone.find(name) for name in (unused[1:], unused, ("x", *unused), ("x", *unused[1:]))]
    assert [(each.apex, each.exists) for each in found] == [(apex, True), *[(apex, False)] * 3]
    assert zone.find(apex[1:]) is None
    zone.update(m.Ipv4Routed({}))
    assert (zone.reverse_zones(HOME.id)[1:], zone.find(unused), zone.find(apex)) == ((), None, None)
